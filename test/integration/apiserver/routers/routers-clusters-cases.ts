// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the first cluster of the third-party multi-cluster guide, as seen by two routers with passwords and BFD and by
 * a client on the link.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import { getBgpSessionId, waitForBfdSessions, waitForBgpSessions, waitForRoutes } from './routers-assertions.ts'
import { NODE_NAMES } from './routers-fixture.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const ADDRESSES = {
  'node-1': '10.0.0.11/24',
  'node-2': '10.0.0.12/24',
  'node-3': '10.0.0.13/24',
  'router-1': '10.0.0.1/24',
  'router-2': '10.0.0.2/24',
} as const
const ROUTER_OPTIONS = {
  asn: 64_501,
  remoteAs: 64_500,
  password: 'secure-bgp-password',
  bfd: { intervalMs: 300, multiplier: 3 },
} as const
const ALL_SESSIONS = { 'router-1': NODE_NAMES, 'router-2': NODE_NAMES } as const

function buildExpectedRoutes(community: string): Readonly<Record<'router-1' | 'router-2', readonly string[]>> {
  const paths = NODE_NAMES.map((node) => `192.168.100.1/32 ${node} [64500] ${community}`)
  return { 'router-1': paths, 'router-2': paths }
}

const getSessionIds = async () =>
  await Promise.all(
    (['router-1', 'router-2'] as const).flatMap((name) =>
      NODE_NAMES.map(async (node) => await getBgpSessionId(fixture, name, node)),
    ),
  )

test("0.9, 0.12: in a guide's setup, both routers have a session with password and BFD to each node and receive the application's route", async () => {
  await cluster.clear()
  await fixture.assignAddresses(ADDRESSES)
  await Promise.all([fixture.startRouter('router-1', ROUTER_OPTIONS), fixture.startRouter('router-2', ROUTER_OPTIONS)])
  await cluster.applyOrFail(readGuideBlock('0.5-clusters-pool.yaml'))
  await cluster.applyOrFail(readGuideBlock('0.9-clusters-bgp.yaml'))
  await cluster.client.apply(buildEndpointSlice('demo-app', NODE_NAMES))
  await cluster.applyOrFail(readGuideBlock('0.16-demo-app.yaml'))
  assert.equal(await cluster.waitForAddress('demo-app'), '192.168.100.1')
  await waitForBgpSessions(fixture, ALL_SESSIONS)
  for (const name of ['router-1', 'router-2'] as const) {
    for (const session of await waitForBfdSessions(fixture, name, NODE_NAMES)) {
      const { 'remote-detect-multiplier': times, 'remote-transmit-interval': everyMs } = session
      assert.deepEqual([times, everyMs], [3, 300])
    }
  }
  await waitForRoutes(fixture, buildExpectedRoutes('64500:100'))
  await waitUntil(
    async () => {
      const { '10.0.0.1': first = 0, '10.0.0.2': second = 0 } = await fixture.readPeerMetric(
        'node-1',
        'metallb_bfd_echo_packet_input',
      )
      return first > 0 && second > 0
    },
    'both routers return BFD echo packets',
    SLOW_POLLING,
  )
})

test("0.5, 0.9: in a third-party guide's setup, the address that is advertised over BGP also gets ARP replies", async () => {
  const arping = ['arping', '-c', '1', '-w', '5', '-I', 'eth0', '192.168.100.1']
  const output = await fixture.host('client').run(arping)
  assert.match(output, /(?:reply|bytes) from .*(?:02:00:00:00:00:0[bcd])/i)
})

test("0.9: in a third-party guide's setup, BGP sessions stay up when the BFD profile or a community changes", async () => {
  for (const name of ['router-1', 'router-2'] as const) await waitForBfdSessions(fixture, name, NODE_NAMES)
  await waitForBgpSessions(fixture, ALL_SESSIONS)
  const before = await getSessionIds()
  const bgp = readGuideBlock('0.9-clusters-bgp.yaml')
  const slower = replaceOrFail(bgp, 'transmitInterval: 300', 'transmitInterval: 400')
  await cluster.applyOrFail(replaceOrFail(slower, 'communities: [64500:100]', 'communities: [64500:101]'))
  await waitForRoutes(fixture, buildExpectedRoutes('64500:101'))
  assert.deepEqual(await getSessionIds(), before)
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
})

test("0.24: in a third-party guide's setup, vtysh and the speaker log show the established BGP sessions", async () => {
  const { status, stdout, stderr } = await fixture.execInPod('node-2', 'vtysh', '-c', 'show bgp summary')
  assert.deepEqual([status, stderr], [0, ''])
  for (const at of [1, 2]) assert.match(stdout, new RegExp(`^10\\.0\\.0\\.${at} +4 +64501 `, 'm'))
  assert.ok(fixture.speaker('node-2').lines.some(({ msg }) => msg === 'session up'))
})
