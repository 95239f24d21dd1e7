// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type KubeApi, KubeFault, type KubeRequest } from '../../kube/api.ts'
import type { Clock } from '../../lib/clock.ts'
import { Gatekeeper } from './gatekeeper.ts'

const PROMETHEUS = '192.0.2.1'
const STRANGER = '192.0.2.2'

/**
 * Creates an authorizer with a simulated clock and a fake API server that knows the tokens `user-may` and
 * `user-may-not` and records its requests.
 */
function world() {
  const state = { nowMs: 0, asked: [] as KubeRequest[], down: false, hold: Promise.resolve() }
  const clock: Clock = {
    monotonicMs: () => state.nowMs,
    wallMs: () => 0,
    after: () => assert.fail('the authorizer must not set timers'),
  }
  const api: KubeApi = {
    request: async (request) => {
      state.asked.push(request)
      await state.hold
      if (state.down) throw new KubeFault({ code: 'unavailable', status: 0, retryAfterMs: null }, 'away')
      const body = JSON.stringify(request.body)
      if (!request.path.endsWith('tokenreviews')) {
        const discovers = body.includes('"path":"/api/')
        return { status: { allowed: discovers || body.includes('"user":"may"') } }
      }
      const [, username] = /"token":"user-([a-z-]+)"/.exec(body) ?? []
      return { status: { authenticated: username !== undefined, user: { username } } }
    },
    stream: () => assert.fail('a review must not open a watch'),
    close: () => {},
  }
  return { state, gatekeeper: new Gatekeeper(api, clock) }
}

const HEADERS: [string, string | undefined, string, number][] = [
  ['a token whose user has permission', 'Bearer user-may', 'allowed', 2],
  ['a lower-case bearer scheme', 'bearer  user-may', 'allowed', 2],
  ['a token whose user lacks permission', 'Bearer user-may-not', 'forbidden', 2],
  ['an unknown token', 'Bearer nobody', 'unauthorized', 1],
  ['a missing Authorization header', undefined, 'unauthorized', 0],
  ['an empty Authorization header', '', 'unauthorized', 0],
  ['the Basic scheme', 'Basic user-may', 'unauthorized', 0],
  ['a header with two tokens', 'Bearer user-may user-may', 'unauthorized', 0],
]
for (const [name, header, decision, requests] of HEADERS) {
  test(`DelegatedAuthorizer returns ${decision} for ${name}`, async () => {
    const { state, gatekeeper } = world()
    assert.equal(await gatekeeper.admit(header, '/metrics', PROMETHEUS), decision)
    assert.equal(state.asked.length, requests)
  })
}

test('DelegatedAuthorizer requires the /metrics permission for the admin API, because every user may get /api/*', async () => {
  const { gatekeeper } = world()
  assert.equal(await gatekeeper.admit('Bearer user-may', '/api/v1/state', PROMETHEUS), 'allowed')
  assert.equal(await gatekeeper.admit('Bearer user-may-not', '/api/v1/state', PROMETHEUS), 'forbidden')
})

test('DelegatedAuthorizer caches a decision for 10 s per token and path', async () => {
  const { state, gatekeeper } = world()
  const admit = async (token: string, path = '/metrics') => {
    const before = state.asked.length
    await gatekeeper.admit(`Bearer ${token}`, path, PROMETHEUS)
    return state.asked.length - before
  }
  assert.equal(await admit('user-may'), 2)
  assert.equal(await admit('user-may'), 0)
  assert.equal(await admit('user-may', '/api/v1/state'), 3)
  assert.equal(await admit('nobody'), 1)
  assert.equal(await admit('nobody'), 0, 'a denial is cached too')
  state.nowMs = 9999
  assert.equal(await admit('user-may'), 0)
  state.nowMs = 10_000
  assert.equal(await admit('user-may'), 2)
})

test('DelegatedAuthorizer reviews concurrent requests with the same token only once', async () => {
  const { state, gatekeeper } = world()
  const decisions = await Promise.all([1, 2, 3].map(() => gatekeeper.admit('Bearer user-may', '/metrics', PROMETHEUS)))
  assert.deepEqual(decisions, ['allowed', 'allowed', 'allowed'])
  assert.equal(state.asked.length, 2)
})

test('DelegatedAuthorizer throws if the API server is unavailable and does not cache the failure', async () => {
  const { state, gatekeeper } = world()
  state.down = true
  await assert.rejects(gatekeeper.admit('Bearer user-may', '/metrics', PROMETHEUS), KubeFault)
  state.down = false
  assert.equal(await gatekeeper.admit('Bearer user-may', '/metrics', PROMETHEUS), 'allowed')
})

test('DelegatedAuthorizer limits a source of forged tokens to 4 concurrent reviews without blocking other sources', async () => {
  const { state, gatekeeper } = world()
  const held = Promise.withResolvers<void>()
  state.hold = held.promise
  const flood = Array.from({ length: 40 }, (_, i) => gatekeeper.admit(`Bearer made-up-${i}`, '/metrics', STRANGER))
  const honest = gatekeeper.admit('Bearer user-may', '/metrics', PROMETHEUS)
  held.resolve()
  const decisions = await Promise.all(flood)
  assert.equal(decisions.filter((decision) => decision === 'busy').length, 36)
  assert.equal(await honest, 'allowed')
  assert.equal(await gatekeeper.admit('Bearer made-up', '/metrics', STRANGER), 'unauthorized')
})

test('DelegatedAuthorizer caches 256 decisions and evicts denials before allowed tokens', async () => {
  const { state, gatekeeper } = world()
  const admit = async (token: string) => {
    const before = state.asked.length
    await gatekeeper.admit(`Bearer ${token}`, '/metrics', STRANGER)
    return state.asked.length - before
  }
  await admit('user-may')
  await admit('user-may-not')
  for (let i = 0; i < 255; i++) await admit(`made-up-${i}`)
  assert.equal(await admit('user-may'), 0)
  assert.equal(await admit('user-may-not'), 2, 'the oldest denial was evicted')
  state.nowMs = 9999
  for (let i = 0; i < 256; i++) await admit(`other-${i}`)
  assert.equal(await admit('user-may'), 0)
})
