// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { type FakeLiveApiOptions, installFakeLiveApi } from '../../../test/framework/fake/live-api.ts'
import { probeAddressOwners } from '../../features/l2-probe/cli/address-owners.ts'
import { KubeError, type KubeErrorCode } from '../../kube/api.ts'
import { BGP_SESSION_STATES } from '../../kube/api-resources.ts'
import { runNodePeers } from '../peers/node-peers.ts'
import { LiveApiError, requestLiveApi } from './client.ts'
import { getBrowserCommand } from './open-browser.ts'

function createContext(respond: FakeLiveApiOptions['respond']): FakeCommandContext {
  const context = new FakeCommandContext()
  installFakeLiveApi(context.cluster, { nodes: ['n1', 'n2', 'n3', 'n4'], respond })
  return context
}

function throwStatus(code: KubeErrorCode, status: number): never {
  throw new KubeError({ code, status, retryAfterMs: null }, 'the reason')
}

const ERROR_CASES: Readonly<{ code: KubeErrorCode; status: number; expected: object }>[] = [
  { code: 'forbidden', status: 403, expected: { code: 'missingPermission', permission: 'get services/proxy' } },
  { code: 'unavailable', status: 503, expected: { code: 'noController' } },
  { code: 'timeout', status: 0, expected: { code: 'noController' } },
  { code: 'unavailable', status: 502, expected: { code: 'relayFailed' } },
  { code: 'throttled', status: 429, expected: { code: 'refused' } },
]
for (const { code, status, expected } of ERROR_CASES) {
  test(`requestLiveApi reports status ${status} as ${JSON.stringify(expected)}`, async () => {
    const { cluster } = createContext(() => throwStatus(code, status))
    await assert.rejects(requestLiveApi(cluster, 'report'), { kind: expected })
  })
}

test('requestLiveApi reuses its token, and renews it before it expires', async (t) => {
  t.mock.timers.enable({ apis: ['Date'] })
  const { cluster } = createContext(() => ({}))
  await requestLiveApi(cluster, 'report')
  await requestLiveApi(cluster, 'report')
  assert.equal(cluster.api.writes.length, 1)
  t.mock.timers.tick(590_000)
  await requestLiveApi(cluster, 'report')
  assert.equal(cluster.api.writes.length, 2)
})

test('concurrent calls of requestLiveApi share one token, because a controller reviews only four at a time', async () => {
  const { cluster } = createContext(() => ({}))
  await Promise.all(Array.from({ length: 6 }, () => requestLiveApi(cluster, 'report')))
  assert.equal(cluster.api.writes.length, 1)
})

const buildReply = (node: string) => ({ node, link: 'eth0', isOwner: false, nodes: ['n1'], externalHosts: [] })
const WHO_HAS_CASES: Readonly<{
  name: string
  responses: Record<string, object>
  asked: string[]
  expected: string | null
}>[] = [
  {
    name: 'follows a referral',
    responses: { n1: { instead: 'n3' }, n3: buildReply('n3') },
    asked: ['n1', 'n3'],
    expected: 'n3',
  },
  { name: 'skips an unreachable speaker', responses: { n2: buildReply('n2') }, asked: ['n1', 'n2'], expected: 'n2' },
  {
    name: 'ignores a referral to a node without a speaker',
    responses: { n1: { instead: '../x' }, n2: buildReply('n2') },
    asked: ['n1', 'n2'],
    expected: 'n2',
  },
  {
    name: 'ignores a result in the name of another node',
    responses: { n1: buildReply('n4'), n2: buildReply('n2') },
    asked: ['n1', 'n2'],
    expected: 'n2',
  },
  {
    name: 'gives up after three speakers',
    responses: { n4: buildReply('n4') },
    asked: ['n1', 'n2', 'n3'],
    expected: null,
  },
]
for (const { name, responses, asked, expected } of WHO_HAS_CASES) {
  test(`probeAddressOwners ${name}`, async () => {
    const tokens: unknown[] = []
    const { cluster } = createContext(({ node, headers }) => {
      tokens.push(headers?.['x-metallb-speaker-token'])
      return responses[node] ?? throwStatus('unavailable', 502)
    })
    const probing = probeAddressOwners(cluster, '192.0.2.1')
    if (expected === null) await assert.rejects(probing, LiveApiError)
    else assert.deepEqual(await probing, buildReply(expected))
    assert.deepEqual(
      tokens,
      asked.map((node) => `token for metallb.io/speaker/${node}`),
    )
  })
}

const SESSIONS = { node: 'n1', peers: [{ name: 'tor-a', address: '10.0.0.1', state: 'Established' }] }
const PEERS_CASES: Readonly<{
  name: string
  peer?: string
  respond(): unknown
  status: number
  stdout: RegExp
  stderr: RegExp
}>[] = [
  {
    name: "prints the speaker's sessions",
    respond: () => SESSIONS,
    status: 0,
    stdout: /^BGP PEERS OF n1\n.*tor-a/s,
    stderr: /^$/,
  },
  {
    name: 'prints the details of one peer',
    peer: 'tor-a',
    respond: () => SESSIONS,
    status: 0,
    stdout: /^BGP PEER tor-a\n/,
    stderr: /^$/,
  },
  {
    name: 'exits with 1 for an unknown peer',
    peer: 'tor-b',
    respond: () => SESSIONS,
    status: 1,
    stdout: /^$/,
    stderr: /did you mean tor-a/,
  },
  {
    name: "prints the node's BGPSessionStates and names the permission that a viewer lacks",
    respond: () => throwStatus('forbidden', 403),
    status: 0,
    stdout: /^PEER .*\ntor-a +10\.0\.0\.1 +Active\n$/,
    stderr: /missing permission to get services\/proxy/,
  },
  {
    name: 'exits with 2 if the speaker is unreachable, because its BGPSessionStates may be stale',
    respond: () => throwStatus('unavailable', 502),
    status: 2,
    stdout: /LAST REPORTED STATE/,
    stderr: /routes and timers are not shown: the reason/,
  },
]
for (const { name, peer, respond, status, stdout, stderr } of PEERS_CASES) {
  test(`runNodePeers ${name}`, async () => {
    const context = createContext(respond)
    for (const node of ['n1', 'n2']) {
      const state = { node, bgpPeer: 'tor-a', peer: '10.0.0.1', bgpStatus: 'Active' }
      context.cluster.api.put(BGP_SESSION_STATES, {
        metadata: { namespace: 'metallb-system', name: node },
        status: state,
      })
    }
    assert.equal(await context.run(() => runNodePeers(context, { node: 'node/n1', peer, output: 'table' })), status)
    assert.match(context.stdout, stdout)
    assert.match(context.stderr, stderr)
  })
}

test("runNodePeers shows a session's age although the local clock is wrong", async () => {
  const since = '2030-01-01T00:00:00Z'
  const context = createContext(() => ({ ...SESSIONS, peers: [{ ...SESSIONS.peers[0], since }] }))
  context.cluster.clockOffsetMs = Date.parse(since) + 300_000 - context.clock.wallMs()
  await context.run(() => runNodePeers(context, { node: 'n1', output: 'table' }))
  assert.match(context.stdout, / 5 min/)
})

const BROWSER_CASES: Readonly<{ platform: NodeJS.Platform; env: NodeJS.ProcessEnv; expected: string | undefined }>[] = [
  { platform: 'darwin', env: {}, expected: 'open' },
  { platform: 'win32', env: {}, expected: 'rundll32' },
  { platform: 'linux', env: { WAYLAND_DISPLAY: 'wayland-0' }, expected: 'xdg-open' },
  { platform: 'linux', env: {}, expected: undefined },
]
for (const { platform, env, expected } of BROWSER_CASES) {
  test(`getBrowserCommand selects ${expected ?? 'no program'} on ${platform} with ${JSON.stringify(env)}`, () => {
    assert.equal(getBrowserCommand(platform, env)?.[0], expected)
  })
}
