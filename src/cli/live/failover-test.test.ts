// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { installFakeLiveApi } from '../../../test/framework/fake/live-api.ts'
import { KubeError } from '../../kube/api.ts'
import { CONFIGURATION_STATES, NODES, SERVICE_L2_STATUSES, SERVICES } from '../../kube/api-resources.ts'
import { sleep } from '../../lib/clock.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { DRAIN_ANNOTATION } from '../../model/node/node.ts'
import { evaluateFailover, type FailoverObservations } from './evaluate-failover.ts'
import { createCommandClient } from './failover-clients.ts'
import { type FailoverTestOptions, runFailoverTest } from './failover-test.ts'

const namespace = 'metallb-system'
const ANNOUNCEMENT = { service: 'default/web', protocol: 'layer2' } as const
const buildResult = (longestOutageMs: number) => ({ attempts: 900, failed: 3, longestOutageMs })
const buildOutcome = (node: string | null, outageMs = 40) => ({ node, result: buildResult(outageMs), latestStartMs: 0 })
const UNREPORTED = [{ ...ANNOUNCEMENT, outcome: 'unreported' }] as const

/** By default, the Service has moved to n2. `expected` is the outage in milliseconds, or matches why there is none. */
const EVALUATION_CASES: Readonly<{ name: string; input: Partial<FailoverObservations>; expected: number | RegExp }>[] =
  [
    {
      name: 'ignores a client whose node took over',
      input: { outcomes: [buildOutcome('n2', 900), buildOutcome('n3')] },
      expected: 40,
    },
    {
      name: 'takes the worse of two clients',
      input: { outcomes: [buildOutcome('n3'), buildOutcome('n4', 70)] },
      expected: 70,
    },
    {
      name: "is inconclusive if the only client's node took over",
      input: { outcomes: [buildOutcome('n2')] },
      expected: /moved to the only node that could probe it.* --client/,
    },
    {
      name: 'is inconclusive if the client produced no result',
      input: { outcomes: [{ node: 'n3', error: 'no such program' }] },
      expected: /no client could measure the failover: no such program/,
    },
    {
      name: 'is inconclusive if the probe may have started after the drain',
      input: { outcomes: [{ ...buildOutcome(null), latestStartMs: 5001 }] },
      expected: /missed the failover/,
    },
    {
      name: 'is inconclusive if the Service stayed',
      input: { drainOutcomes: [{ ...ANNOUNCEMENT, outcome: 'stays', reason: 'noOtherNode' }] },
      expected: /stayed on the drained node/,
    },
    {
      name: "is inconclusive if the new owner is unknown and may be a client's node",
      input: { drainOutcomes: UNREPORTED },
      expected: /the probing node may have taken it over/,
    },
    {
      name: 'accepts an unknown new owner with an external client',
      input: { drainOutcomes: UNREPORTED, outcomes: [buildOutcome(null)] },
      expected: 40,
    },
    {
      name: "is inconclusive if the Service may be missing from the speaker's truncated list",
      input: { drainOutcomes: UNREPORTED, outcomes: [buildOutcome(null)], report: { remaining: 1, listed: [] } },
      expected: /may have stayed/,
    },
  ]
for (const { name, input, expected } of EVALUATION_CASES) {
  test(`evaluateFailover ${name}`, () => {
    const measurement = evaluateFailover({
      drainOutcomes: [{ ...ANNOUNCEMENT, outcome: 'moved', nodes: ['n2'] }],
      report: { remaining: 0, listed: [] },
      drainStartMs: 5000,
      outcomes: [buildOutcome('n3')],
      ...input,
    })
    if (typeof expected === 'number') assert.equal(measurement.ok && measurement.result.longestOutageMs, expected)
    else assert.match(measurement.ok ? '' : measurement.reason, expected)
  })
}

/** Three nodes. n1 announces default/web and hands it to n2 when it is drained, unless its speaker is stuck. */
class Scenario {
  readonly context = new FakeCommandContext()
  readonly api = this.context.cluster.api
  result: unknown = buildResult(40)
  isProbeRefused = false
  isSpeakerStuck = false
  wasDrained = false

  constructor() {
    this.putService('192.0.2.1')
    this.announceFrom('n1')
    this.api.put(NODES, { metadata: { name: 'n1' } })
    this.api.put(CONFIGURATION_STATES, { metadata: { namespace, name: 'speaker-n1' } })
    installFakeLiveApi(this.context.cluster, {
      nodes: ['n1', 'n2', 'n3'],
      respond: async ({ query, signal }) => {
        if (this.isProbeRefused) throw new KubeError({ code: 'forbidden', status: 403, retryAfterMs: null }, '')
        await sleep(this.context.clock, Number(query?.['seconds']) * 1000 + 1000, signal)
        return this.result
      },
    })
    this.api.onWrite(() => {
      if (this.drainId === '') return
      this.wasDrained = true
      if (this.isSpeakerStuck) return
      this.announceFrom('n2')
      this.api.patch(
        CONFIGURATION_STATES,
        { namespace, name: 'speaker-n1' },
        { status: { drain: { id: this.drainId, remaining: 0 } } },
      )
    })
  }

  get drainId(): string {
    return getNestedString(this.api.get(NODES, { name: 'n1' }), 'metadata', 'annotations', DRAIN_ANNOTATION)
  }

  putService(ip: string, protocol = 'TCP'): void {
    const status = { loadBalancer: { ingress: [{ ip }] } }
    this.api.put(SERVICES, {
      metadata: { namespace: 'default', name: 'web' },
      spec: { ports: [{ protocol, port: 80 }] },
      status,
    })
  }

  announceFrom(node: string, { isRestored = false } = {}): void {
    const labels = {
      'metallb.io/node': node,
      'metallb.io/service-namespace': 'default',
      'metallb.io/service-name': 'web',
    }
    this.api.put(SERVICE_L2_STATUSES, {
      metadata: { namespace, name: isRestored ? 'l2-restored' : 'l2', labels },
      ...(!isRestored && { status: { node } }),
    })
  }

  /** Fails the requests that patch the Node once it has been drained. */
  failUndrain(times: number): void {
    this.api.fail(({ verb }) => verb === 'patch' && this.wasDrained, 'unavailable', { times })
  }
}

type CommandCase = Readonly<{
  name: string
  args?: readonly string[]
  options?: Partial<FailoverTestOptions>
  prepare?(scenario: Scenario): unknown
  status: number
  output: RegExp
  drains: boolean
  staysDrained?: true
}>

const COMMAND_CASES: readonly CommandCase[] = [
  {
    name: 'passes within the limit',
    status: 0,
    output:
      /announced by n2\nnode n1 undrained\nnode n3: 900 connections, 3 failed, longest gap 40 ms\npassed: the longest gap is within the limit of 1000 ms$/m,
    drains: true,
  },
  {
    name: 'ignores a ServiceL2Status that was restored without its status',
    prepare: (s) => s.announceFrom('former', { isRestored: true }),
    status: 0,
    output: /announced by n2\nnode n1 undrained/,
    drains: true,
  },
  { name: 'accepts KIND NAMESPACE/NAME', args: ['service', 'default/web'], status: 0, output: /passed/, drains: true },
  {
    name: 'fails if the longest gap exceeds the limit',
    prepare: (s) => (s.result = buildResult(1001)),
    status: 1,
    output: /exceeds the limit of 1000 ms/,
    drains: true,
  },
  {
    name: 'does not trust a malformed result',
    prepare: (s) => (s.result = buildResult(-1)),
    status: 2,
    output: /not the result of a probe/,
    drains: true,
  },
  {
    name: 'undrains if the speaker never confirms',
    prepare: (s) => (s.isSpeakerStuck = true),
    status: 2,
    output: /timed out/,
    drains: true,
  },
  {
    name: 'undrains when interrupted during the drain',
    prepare(s) {
      s.isSpeakerStuck = true
      s.api.onWrite(() => s.context.interrupt())
    },
    status: 2,
    output: /undrained\nerror: interrupted/,
    drains: true,
  },
  {
    name: 'gives no verdict when interrupted after the drain',
    prepare: (s) => s.context.clock.after(20_000, () => s.context.interrupt()),
    status: 2,
    output: /interrupted before the probe ended/,
    drains: true,
  },
  {
    name: 'undrains if a request fails during the drain',
    prepare: (s) => s.api.fail(({ verb }) => verb === 'get' && s.wasDrained, 'unavailable'),
    status: 2,
    output: /node n1 undrained/,
    drains: true,
  },
  {
    name: 'retries the undrain',
    prepare: (s) => s.failUndrain(2),
    status: 0,
    output: /node n1 undrained/,
    drains: true,
  },
  {
    name: 'says how to undrain if it cannot',
    prepare: (s) => s.failUndrain(100),
    status: 2,
    output: /may still be drained.*kubectl metallb undrain n1/,
    drains: true,
    staysDrained: true,
  },
  {
    name: 'does not drain without a working probe',
    prepare: (s) => (s.isProbeRefused = true),
    status: 2,
    output: /missing permission to get services\/proxy.*no node was drained/,
    drains: false,
  },
  {
    name: 'does not drain in a dry run',
    options: { dryRun: 'server' },
    status: 0,
    output: /^node n1 would be drained while 192\.0\.2\.1:80 is probed from node n2 and node n3/,
    drains: false,
  },
  {
    name: 'leaves an existing drain alone',
    prepare: (s) => s.api.patch(NODES, { name: 'n1' }, { metadata: { annotations: { [DRAIN_ANNOTATION]: 'kernel' } } }),
    status: 2,
    output: /already drained/,
    drains: false,
    staysDrained: true,
  },
  {
    name: 'rejects a Service without a TCP port',
    prepare: (s) => s.putService('192.0.2.1', 'UDP'),
    status: 2,
    output: /no TCP port/,
    drains: false,
  },
  {
    name: 'rejects a Service name that looks like a flag',
    args: ['service', 'd/-A'],
    status: 2,
    output: /invalid name/,
    drains: false,
  },
  {
    name: 'rejects a node name from a status that contains a path',
    prepare: (s) => s.announceFrom('../x'),
    status: 2,
    output: /invalid node name/,
    drains: false,
  },
  {
    name: 'rejects a Service address that contains a shell command',
    options: { client: 'ssh client' },
    prepare: (s) => s.putService('192.0.2.1;id'),
    status: 2,
    output: /no IPv4 load balancer address/,
    drains: false,
  },
]
for (const { name, args = ['web'], options, prepare, status, output, drains, staysDrained = false } of COMMAND_CASES) {
  test(`failover-test ${name}`, async () => {
    const scenario = new Scenario()
    const { context } = scenario
    prepare?.(scenario)
    const actual = await context.run(() => runFailoverTest(context, args, { limit: 1000, dryRun: 'none', ...options }))
    assert.match(context.stdout + context.stderr, output)
    assert.deepEqual([actual, scenario.wasDrained, scenario.drainId !== ''], [status, drains, staysDrained])
  })
}

test('the client of --client runs probe-address and parses its JSON, or reports its error', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-client-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const script = join(directory, 'client.cjs')
  writeFileSync(
    script,
    `const args = process.argv.slice(2).join(' ')
    if (args === 'metallb probe-address 192.0.2.1:80 --for 25 -o json') console.log('${JSON.stringify(buildResult(7))}')
    else { console.error('unknown arguments'); process.exitCode = 2 }`,
  )
  const target = { service: 'default/web', address: '192.0.2.1', port: 80, seconds: 25 }
  const probe = (word: string) => createCommandClient(`${process.execPath} ${script} ${word}`).probe(target, t.signal)
  assert.deepEqual(await probe('metallb'), buildResult(7))
  await assert.rejects(probe('other'), /failed: unknown arguments$/)
})

for (const { name, atMs, output } of [
  { name: 'while the probes start', atMs: 6000, output: /node n1 is already drained/ },
  { name: "during the test's own drain", atMs: 12_000, output: /someone else has drained node n1/ },
]) {
  test(`failover-test keeps a drain that someone requests ${name}`, async () => {
    const scenario = new Scenario()
    const { context, api } = scenario
    scenario.isSpeakerStuck = true
    const metadata = { annotations: { [DRAIN_ANNOTATION]: 'kernel' } }
    context.clock.after(atMs, () => api.patch(NODES, { name: 'n1' }, { metadata }))
    const status = await context.run(() => runFailoverTest(context, ['web'], { limit: 1000, dryRun: 'none' }))
    assert.deepEqual([status, scenario.drainId], [2, 'kernel'])
    assert.match(context.stderr, output)
  })
}

test('failover-test does not let a second Ctrl-C cut off the undrain, which a rerun would not make up for', async (t) => {
  const { context } = new Scenario()
  const trap = t.mock.method(context, 'trapInterrupts')
  await context.run(() => runFailoverTest(context, ['web'], { limit: 1000, dryRun: 'none' }))
  assert.deepEqual(trap.mock.calls[0]?.arguments, [{ ignoreRepeats: true }])
})

for (const { value, status } of [
  { value: '', status: 2 },
  { value: 'false', status: 0 },
]) {
  test(`failover-test reads the drain annotation "${value}" as the speaker does`, async () => {
    const { context, api } = new Scenario()
    api.patch(NODES, { name: 'n1' }, { metadata: { annotations: { [DRAIN_ANNOTATION]: value } } })
    assert.equal(await context.run(() => runFailoverTest(context, ['web'], { limit: 1000, dryRun: 'client' })), status)
  })
}
