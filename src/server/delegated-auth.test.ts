// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type KubeApi, KubeError, type KubeRequest } from '../kube/api.ts'
import type { Clock } from '../lib/clock.ts'
import { DelegatedAuthorizer } from './delegated-auth.ts'

const PROMETHEUS = '192.0.2.1'
const ATTACKER = '192.0.2.2'

/**
 * Creates an authorizer with a simulated clock and a fake API server that knows the tokens `user-may` and
 * `user-may-not` and records its requests.
 */
function createFixture() {
  const state = { nowMs: 0, requests: [] as KubeRequest[], down: false, hold: Promise.resolve() }
  const clock: Clock = {
    monotonicMs: () => state.nowMs,
    wallMs: () => 0,
    after: () => assert.fail('the authorizer must not set timers'),
  }
  const api: KubeApi = {
    request: async (request) => {
      state.requests.push(request)
      await state.hold
      if (state.down) throw new KubeError({ code: 'unavailable', status: 0, retryAfterMs: null }, 'away')
      const body = JSON.stringify(request.body)
      if (!request.path.endsWith('tokenreviews')) {
        const isDiscoveryPath = body.includes('"path":"/api/')
        return { status: { allowed: isDiscoveryPath || body.includes('"user":"may"') } }
      }
      const [, username] = /"token":"user-([a-z-]+)"/.exec(body) ?? []
      return { status: { authenticated: username !== undefined, user: { username } } }
    },
    stream: () => assert.fail('a review must not open a watch'),
    close: () => {},
  }
  return { state, authorizer: new DelegatedAuthorizer(api, clock) }
}

const HEADER_CASES: Readonly<{ name: string; header: string | undefined; decision: string; requests: number }>[] = [
  { name: 'a token whose user has permission', header: 'Bearer user-may', decision: 'allowed', requests: 2 },
  { name: 'a lower-case bearer scheme', header: 'bearer  user-may', decision: 'allowed', requests: 2 },
  { name: 'a token whose user lacks permission', header: 'Bearer user-may-not', decision: 'forbidden', requests: 2 },
  { name: 'an unknown token', header: 'Bearer nobody', decision: 'unauthorized', requests: 1 },
  { name: 'a missing Authorization header', header: undefined, decision: 'unauthorized', requests: 0 },
  { name: 'an empty Authorization header', header: '', decision: 'unauthorized', requests: 0 },
  { name: 'the Basic scheme', header: 'Basic user-may', decision: 'unauthorized', requests: 0 },
  { name: 'a header with two tokens', header: 'Bearer user-may user-may', decision: 'unauthorized', requests: 0 },
]
for (const { name, header, decision, requests } of HEADER_CASES) {
  test(`DelegatedAuthorizer returns ${decision} for ${name}`, async () => {
    const { state, authorizer } = createFixture()
    assert.equal(await authorizer.authorize(header, '/metrics', PROMETHEUS), decision)
    assert.equal(state.requests.length, requests)
  })
}

test('DelegatedAuthorizer requires the /metrics permission for the admin API, because every user may get /api/*', async () => {
  const { authorizer } = createFixture()
  assert.equal(await authorizer.authorize('Bearer user-may', '/api/v1/state', PROMETHEUS), 'allowed')
  assert.equal(await authorizer.authorize('Bearer user-may-not', '/api/v1/state', PROMETHEUS), 'forbidden')
})

test('DelegatedAuthorizer caches a decision for 10 s per token and path', async () => {
  const { state, authorizer } = createFixture()
  const countReviewRequests = async (token: string, path = '/metrics') => {
    const before = state.requests.length
    await authorizer.authorize(`Bearer ${token}`, path, PROMETHEUS)
    return state.requests.length - before
  }
  assert.equal(await countReviewRequests('user-may'), 2)
  assert.equal(await countReviewRequests('user-may'), 0)
  assert.equal(await countReviewRequests('user-may', '/api/v1/state'), 3)
  assert.equal(await countReviewRequests('nobody'), 1)
  assert.equal(await countReviewRequests('nobody'), 0, 'a denial is cached too')
  state.nowMs = 9999
  assert.equal(await countReviewRequests('user-may'), 0)
  state.nowMs = 10_000
  assert.equal(await countReviewRequests('user-may'), 2)
})

test('DelegatedAuthorizer reviews concurrent requests with the same token only once', async () => {
  const { state, authorizer } = createFixture()
  const decisions = await Promise.all(
    [1, 2, 3].map(() => authorizer.authorize('Bearer user-may', '/metrics', PROMETHEUS)),
  )
  assert.deepEqual(decisions, ['allowed', 'allowed', 'allowed'])
  assert.equal(state.requests.length, 2)
})

test('DelegatedAuthorizer throws if the API server is unavailable and does not cache the failure', async () => {
  const { state, authorizer } = createFixture()
  state.down = true
  await assert.rejects(authorizer.authorize('Bearer user-may', '/metrics', PROMETHEUS), KubeError)
  state.down = false
  assert.equal(await authorizer.authorize('Bearer user-may', '/metrics', PROMETHEUS), 'allowed')
})

test('DelegatedAuthorizer limits a source of forged tokens to 4 concurrent reviews without blocking other sources', async () => {
  const { state, authorizer } = createFixture()
  const gate = Promise.withResolvers<void>()
  state.hold = gate.promise
  const flood = Array.from({ length: 40 }, (_, i) => authorizer.authorize(`Bearer made-up-${i}`, '/metrics', ATTACKER))
  const legitimate = authorizer.authorize('Bearer user-may', '/metrics', PROMETHEUS)
  gate.resolve()
  const decisions = await Promise.all(flood)
  assert.equal(decisions.filter((decision) => decision === 'busy').length, 36)
  assert.equal(await legitimate, 'allowed')
  assert.equal(await authorizer.authorize('Bearer made-up', '/metrics', ATTACKER), 'unauthorized')
})

test('DelegatedAuthorizer caches 256 decisions and evicts denials before allowed tokens', async () => {
  const { state, authorizer } = createFixture()
  const countReviewRequests = async (token: string) => {
    const before = state.requests.length
    await authorizer.authorize(`Bearer ${token}`, '/metrics', ATTACKER)
    return state.requests.length - before
  }
  await countReviewRequests('user-may')
  await countReviewRequests('user-may-not')
  for (let i = 0; i < 255; i++) await countReviewRequests(`made-up-${i}`)
  assert.equal(await countReviewRequests('user-may'), 0)
  assert.equal(await countReviewRequests('user-may-not'), 2, 'the oldest denial was evicted')
  state.nowMs = 9999
  for (let i = 0; i < 256; i++) await countReviewRequests(`other-${i}`)
  assert.equal(await countReviewRequests('user-may'), 0)
})
