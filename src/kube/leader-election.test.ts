// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { runInBackground } from '../lib/background-task.ts'
import { sleep, systemClock } from '../lib/clock.ts'
import { getNestedString } from '../lib/unstructured.ts'
import { type KubeApi, KubeError, type KubeRequest } from './api.ts'
import { LeaderElection } from './leader-election.ts'

const CANDIDATE = { identity: 'me', pod: '' }
const TIMING = { leaseDurationMs: 15_000, renewDeadlineMs: 10_000, retryPeriodMs: 2000 }
const MAX_INT32 = 2_147_483_647

/** Lease specs that a manual edit can produce and that the API server accepts. */
const EDITED_SPEC_CASES: readonly Readonly<{ name: string; spec: unknown; transitions: number }>[] = [
  { name: 'an empty spec', spec: {}, transitions: 1 },
  { name: 'no spec', spec: undefined, transitions: 1 },
  {
    name: 'a maximal duration but no holder',
    spec: { leaseDurationSeconds: MAX_INT32, leaseTransitions: 3 },
    transitions: 4,
  },
  { name: 'the maximum leaseTransitions', spec: { leaseTransitions: MAX_INT32 }, transitions: MAX_INT32 },
]
for (const { name, spec, transitions } of EDITED_SPEC_CASES) {
  test(`LeaderElection acquires a manually edited Lease with ${name}`, async () => {
    const sent: KubeRequest[] = []
    const leading = Promise.withResolvers<void>()
    const api: KubeApi = {
      request: async (request) => {
        sent.push(request)
        if (request.method === 'GET') return { metadata: { resourceVersion: '7' }, spec }
        return { metadata: { resourceVersion: String(7 + sent.length) }, ...Object(request.body), kind: 'Lease' }
      },
      // oxlint-disable-next-line require-yield
      async *stream() {
        throw new KubeError({ code: 'unavailable', status: 0, retryAfterMs: null }, 'no watch')
      },
      close: () => {},
    }

    const lease = new LeaderElection({
      api,
      namespace: 'metallb-system',
      name: 'metallb-controller',
      timing: TIMING,
      clock: systemClock,
      bootMs: () => systemClock.monotonicMs(),
      random: () => 0,
    })

    await lease.start(CANDIDATE, { onStartedLeading: leading.resolve, onStoppedLeading: () => {}, onError: () => {} })
    await leading.promise

    assert.ok(lease.mayWrite())
    const written = sent.find(({ method }) => method === 'PUT')
    const { leaseTransitions, holderIdentity } = Object(Object(written?.body).spec)
    assert.deepEqual({ leaseTransitions, holderIdentity }, { leaseTransitions: transitions, holderIdentity: 'me' })
    await lease.stop()
  })
}

test('LeaderElection.gap begins at the last renewal of the previous leader, also after a short term', async () => {
  const clock = new SimClock()
  const renewedMs = clock.wallMs() - 3_600_000
  let stored: unknown = { metadata: { resourceVersion: '1' }, spec: { renewTime: new Date(renewedMs).toISOString() } }
  let version = 1
  let isAvailable = true
  const api = new ScriptedKubeApi()
  api.request = async ({ method, body }) => {
    if (!isAvailable) throw createApiError('unavailable')
    if (method === 'PUT') stored = { ...Object(body), metadata: { resourceVersion: String(++version) } }
    return stored
  }

  const options = { api, namespace: 'metallb-system', name: 'metallb-controller', timing: TIMING, clock }
  const lease = new LeaderElection({ ...options, bootMs: () => clock.monotonicMs(), random: () => 0 })
  await lease.start(CANDIDATE, { onStartedLeading: () => {}, onStoppedLeading: () => {}, onError: () => {} })
  assert.deepEqual(lease.gap, { fromMs: renewedMs, toMs: clock.wallMs() })

  const interruptAfter = async (termMs: number) => {
    await clock.advance(termMs)
    const fromMs = clock.wallMs()
    isAvailable = false
    await clock.advance(30_000)
    isAvailable = true
    await clock.advance(5000)
    assert.ok(lease.mayWrite())
    return fromMs
  }

  await interruptAfter(10_000)
  assert.equal(lease.gap?.fromMs, renewedMs)

  const fromMs = await interruptAfter(120_000)
  assert.ok(Math.abs(fromMs - (lease.gap?.fromMs ?? 0)) <= TIMING.retryPeriodMs)
  await lease.stop()
})

test('LeaderElection sends at most one request per second to an unavailable API server', async () => {
  for (const random of [0, 0.2, 0.5, 0.8, 0.999]) {
    const clock = new SimClock()
    const api = new ScriptedKubeApi()
    api.responses.push(...Array.from({ length: 1000 }, () => createApiError('unavailable')))
    const lease = new LeaderElection({
      api,
      namespace: 'metallb-system',
      name: 'metallb-controller',
      timing: TIMING,
      clock,
      bootMs: () => clock.monotonicMs(),
      random: () => random,
    })

    const noopCallbacks = { onStoppedLeading: () => {}, onError: () => {} }
    runInBackground(
      'seeking',
      lease.start(CANDIDATE, {
        ...noopCallbacks,
        onStartedLeading: () => assert.fail('became leader without acquiring the Lease'),
      }),
    )
    await clock.advance(300_000)

    const requestCount = api.requests.length
    assert.ok(requestCount <= 301 && requestCount >= 140, `${requestCount} requests in 300 s with jitter ${random}`)
    await lease.stop()
  }
})

/** Starts the only candidate for a free Lease, with an API server that takes `writeMs` for each write. */
function startWithSlowWrites(writeMs: number, timing = TIMING) {
  const clock = new SimClock()
  const writes: Readonly<{ holder: string; sentMs: number; spec: unknown }>[] = []
  const api: KubeApi = {
    async request({ method, body, timeoutMs = 0 }) {
      if (method === 'GET') return { metadata: { resourceVersion: '1' } }
      const { spec } = Object(body)
      writes.push({ holder: getNestedString(spec, 'holderIdentity'), sentMs: clock.monotonicMs(), spec })
      await sleep(clock, Math.min(writeMs, timeoutMs))
      if (writeMs > timeoutMs) throw createApiError('timeout')
      return { metadata: { resourceVersion: String(1 + writes.length) }, spec }
    },
    async *stream() {},
    close: () => {},
  }
  const bootMs = () => clock.monotonicMs()
  const election = new LeaderElection({ api, namespace: 'own', name: 'lease', timing, clock, bootMs, random: () => 1 })
  const changes: string[] = []
  const listener = {
    onStartedLeading: () => changes.push('started'),
    onStoppedLeading: () => changes.push('stopped'),
    onError: () => {},
  }
  runInBackground('seeking', election.start(CANDIDATE, listener))
  return { clock, election, writes, changes }
}

const SLOW_WRITE_CASES = [
  { writeMs: 10, timing: TIMING },
  { writeMs: 4900, timing: TIMING },
  { writeMs: 14_000, timing: { leaseDurationMs: 45_000, renewDeadlineMs: 30_000, retryPeriodMs: 5000 } },
  { writeMs: 10, timing: { leaseDurationMs: 400, renewDeadlineMs: 300, retryPeriodMs: 200 } },
]
for (const { writeMs, timing } of SLOW_WRITE_CASES) {
  test(`LeaderElection leads without interruption with writes of ${writeMs} ms and a renew deadline of ${timing.renewDeadlineMs} ms`, async () => {
    const { clock, election, writes, changes } = startWithSlowWrites(writeMs, timing)
    await clock.advance(10 * timing.leaseDurationMs)
    assert.deepEqual([changes, election.mayWrite()], [['started'], true])
    assert.ok(Object(writes[0]?.spec).leaseDurationSeconds * 1000 >= timing.leaseDurationMs)
  })
}

test('LeaderElection.stop waits for a slow renewal and for other writes at the same time, and then releases the Lease', async () => {
  const { clock, election, writes } = startWithSlowWrites(4000)
  await clock.advance(5000)
  const stopping = election.stop(sleep(clock, 3500))
  await clock.advance(7500)
  await stopping
  assert.deepEqual(
    writes.map(({ holder, sentMs }) => ({ holder, sentMs: sentMs - (writes[0]?.sentMs ?? 0) })),
    [
      { holder: 'me', sentMs: 0 },
      { holder: 'me', sentMs: 4000 },
      { holder: '', sentMs: 8500 },
    ],
  )
})
