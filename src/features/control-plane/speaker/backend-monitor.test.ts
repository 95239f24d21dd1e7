// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { PROBE_PATHS, type ProbeOutcome } from './backend-health.ts'
import { BackendMonitor } from './backend-monitor.ts'

/** Returns the outcome of a probe of a path, or null if the server does not answer. */
type Server = (path: string) => ProbeOutcome | null
type Servers = Readonly<Record<string, Server>>

const READY: Server = () => 'passed'
const DOWN: Server = () => 'refused'
const HUNG: Server = () => null
const WITHOUT_ETCD: Server = (path) => (path === PROBE_PATHS.live ? 'passed' : 'failed')
const SHUTTING_DOWN: Server = (path) => (path === PROBE_PATHS.ready ? 'failed' : 'passed')

/** Starts the monitor of node `a` with the peers `b` and `c`. A server that is not given is ready. */
function startMonitor(servers: Servers = {}) {
  const clock = new SimClock()
  const seen = { selected: [] as string[], reset: [] as string[], openProbes: 0 }
  const environment = { servers, canReset: true }
  const monitor = new BackendMonitor({
    localAddress: 'a',
    port: 6443,
    createProbe({ host, path, onOutcome }) {
      seen.openProbes++
      const send = () => {
        const outcome = (environment.servers[host] ?? READY)(path)
        if (outcome) queueMicrotask(() => onOutcome(outcome))
      }
      return {
        send,
        close: () => {
          seen.openProbes--
        },
      }
    },
    onSelected: (address) => seen.selected.push(address),
    onStates() {},
    resetConnections: (address) => environment.canReset && seen.reset.push(address) > 0,
    clock,
    log: createLog('error', () => {}),
  })
  monitor.setBackends(['b', 'c'])
  const run = (next: Servers, ms: number) => {
    environment.servers = next
    return clock.advance(ms)
  }
  return { monitor, clock, seen, environment, run }
}

const CASES: readonly Readonly<{ name: string; steps: readonly Servers[]; selected: string; reset?: string }>[] = [
  { name: 'uses its own server while all are ready', steps: [{}], selected: 'a' },
  { name: 'starts with another server if it has none', steps: [{ a: DOWN, b: HUNG }], selected: 'c', reset: 'b' },
  { name: 'selects its own server before kubeadm init', steps: [{ a: DOWN, b: HUNG, c: HUNG }], selected: 'a' },
  { name: 'returns to its own server after a restart', steps: [{}, { a: DOWN }, {}], selected: 'aba' },
  { name: 'stays with a working peer', steps: [{ a: DOWN, b: DOWN }, { a: DOWN }], selected: 'c' },
  { name: 'resets once for each hang', steps: [{}, { a: HUNG }, {}, { a: HUNG }], selected: 'abab', reset: 'aa' },
  { name: 'resets a server that has lost etcd', steps: [{}, { a: WITHOUT_ETCD }], selected: 'ab', reset: 'a' },
  { name: 'lets a server shut down gracefully', steps: [{}, { a: SHUTTING_DOWN }], selected: 'ab' },
  { name: 'resets nothing if all servers hang', steps: [{}, { a: HUNG, b: HUNG, c: HUNG }], selected: 'a' },
  {
    name: 'ends at its own server and resets nothing if etcd has no quorum',
    steps: [{}, { a: WITHOUT_ETCD, b: WITHOUT_ETCD, c: WITHOUT_ETCD }],
    // The three readiness probes fail one after the other.
    selected: 'abca',
  },
]
for (const { name, steps, selected, reset = '' } of CASES) {
  test(`BackendMonitor ${name}`, async () => {
    const { monitor, seen, run } = startMonitor(steps[0])
    for (const servers of steps) await run(servers, 12_000)
    assert.deepEqual([seen.selected.join(''), seen.reset.join('')], [selected, reset])
    assert.deepEqual(monitor.counters, { changes: selected.length - 1, resets: reset.length })
  })
}

test('BackendMonitor does not wait for silent peers if its own server is ready', async () => {
  const { monitor, clock } = startMonitor({ b: HUNG, c: HUNG })
  assert.equal(monitor.selected, null)
  await clock.advance(0)
  assert.equal(monitor.selected, 'a')
})

test('BackendMonitor leaves a dead member at once, and offers only servers that answer', async () => {
  const { monitor, clock } = startMonitor({ a: DOWN })
  await clock.advance(1000)
  assert.deepEqual(monitor.listCandidates(), ['b', 'c'])
  monitor.markUnreachable('b')
  assert.deepEqual([monitor.selected, monitor.listCandidates()], ['c', ['c']])
})

test('BackendMonitor repeats a reset that has failed', async () => {
  const { seen, environment, run } = startMonitor()
  environment.canReset = false
  await run({ a: HUNG }, 5000)
  environment.canReset = true
  await run({ a: HUNG }, 250)
  assert.deepEqual(seen.reset, ['a'])
})

test('BackendMonitor follows the members, and closes every probe and timer', async () => {
  const { monitor, clock, seen } = startMonitor({ a: DOWN })
  await clock.advance(1000)
  monitor.setBackends(['a', 'd'])
  await clock.advance(0)
  assert.deepEqual([monitor.selected, Object.fromEntries(monitor.listStates())], ['d', { a: 'Down', d: 'Ready' }])
  monitor.close()
  assert.deepEqual([seen.openProbes, clock.pendingTimerCount], [0, 0])
})
