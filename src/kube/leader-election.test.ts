// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { runInBackground } from '../lib/background-task.ts'
import { systemClock } from '../lib/clock.ts'
import { type KubeApi, KubeError, type KubeRequest } from './api.ts'
import { LeaderElection } from './leader-election.ts'

const CANDIDATE = { identity: 'me', pod: '' }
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

test('LeaderElection sends at most one request per second to an unavailable API server', async () => {
  for (const random of [0, 0.2, 0.5, 0.8, 0.999]) {
    const clock = new SimClock()
    const api = new ScriptedKubeApi()
    api.responses.push(...Array.from({ length: 1000 }, () => createApiError('unavailable')))
    const lease = new LeaderElection({
      api,
      namespace: 'metallb-system',
      name: 'metallb-controller',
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
