// SPDX-License-Identifier: Apache-2.0
/**
 * Tests per-node peers, graceful restart and BFD from the multi-router guide with real routers, and the BGP parts of
 * the high-availability and introductory guides.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { readGuideBlock, replaceOrFail } from '../guides/guide-text.ts'
import {
  cutRouterLink,
  getBgpSessionId,
  getFrrNeighbor,
  kubectlOrFail,
  listRoutes,
  waitForBfdSessions,
  waitForBgpSessions,
  waitForRoutes,
} from './routers-assertions.ts'
import { NODE_NAMES, type NodeName } from './routers-fixture.ts'
import * as guideSetup from './routers-guide-setup.ts'
import { runGuideScript } from './routers-kubectl-wrapper.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const { GUIDE_ROUTER_OPTIONS, LAN_ADDRESSES, SERVICE_ROUTE, NAMESPACE_ARGS } = guideSetup
/** BFD settings of a router, which give a detection time of 900 ms. */
const BFD = { intervalMs: 300, multiplier: 3 }
/** The BFD detection time plus the time that a busy machine needs to query the router and read the log. */
const MAX_DETECTION_MS = 3000
const DEFAULT_PROFILE = `apiVersion: metallb.io/v1beta1
kind: BFDProfile
metadata: { name: default, namespace: metallb-system }
`
const formatRoute = (node: NodeName) => `${SERVICE_ROUTE} ${node} [64500] 64500:100`
const isFresh = async () => (await fixture.router('router-1').listRoutes()).every(({ stale }) => !stale)
const labelNode = async (node: NodeName, text: string) =>
  await kubectlOrFail(fixture, 'label', 'node', node, '--overwrite', text)

test("2.9: in a third-party guide's setup, each router has a session with its own node, and sessions follow changes of the node labels", async () => {
  await fixture.assignAddresses(LAN_ADDRESSES)
  for (const name of ['router-1', 'router-2', 'router-3'] as const)
    await fixture.startRouter(name, GUIDE_ROUTER_OPTIONS)
  await guideSetup.applyBgpScenario(readGuideBlock('2.9-node-peers.yaml'))
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'], 'router-2': ['node-2'], 'router-3': ['node-3'] })
  await waitForRoutes(fixture, {
    'router-1': [formatRoute('node-1')],
    'router-2': [formatRoute('node-2')],
    'router-3': [formatRoute('node-3')],
  })
  const third = await getBgpSessionId(fixture, 'router-3', 'node-3')
  await labelNode('node-1', 'kubernetes.io/hostname=node-2')
  await labelNode('node-2', 'kubernetes.io/hostname=node-1')
  await waitForBgpSessions(fixture, { 'router-1': ['node-2'], 'router-2': ['node-1'], 'router-3': ['node-3'] })
  await waitForRoutes(fixture, { 'router-1': [formatRoute('node-2')], 'router-2': [formatRoute('node-1')] })
  assert.equal(await getBgpSessionId(fixture, 'router-3', 'node-3'), third)
  for (const node of ['node-1', 'node-2'] as const) await labelNode(node, `kubernetes.io/hostname=${node}`)
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'], 'router-2': ['node-2'], 'router-3': ['node-3'] })
})

test("2.12: in a third-party guide's setup, with graceful restart, the router keeps a speaker's route while the speaker is killed and restarted", async () => {
  await fixture.stopRouter('router-2')
  await fixture.stopRouter('router-3')
  // FRR drops the routes as soon as BFD goes down, so the detection time must exceed the speaker's startup time.
  await fixture.startRouter('router-1', { ...GUIDE_ROUTER_OPTIONS, bfd: { intervalMs: 2000, multiplier: 5 } })
  await guideSetup.applyBgpScenario(`${readGuideBlock('2.12-graceful.yaml')}---\n${DEFAULT_PROFILE}`)
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES })
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
  const paths = NODE_NAMES.map(formatRoute)
  await waitForRoutes(fixture, { 'router-1': paths })
  const routerInfo = JSON.stringify((await getFrrNeighbor(fixture, 'router-1', 'node-1'))['gracefulRestartInfo'])
  assert.match(routerInfo, /"receivedRestartTimer":120\b/)
  const session = await getBgpSessionId(fixture, 'router-1', 'node-1')
  await fixture.speaker('node-1').kill()
  const starting = fixture.startSpeaker('node-1')
  const isBack = async () => {
    assert.deepEqual(await listRoutes(fixture, 'router-1'), paths, 'no route is missing at any time')
    const now = await getBgpSessionId(fixture, 'router-1', 'node-1')
    return now !== '' && now !== session
  }
  await waitUntil(isBack, 'the new speaker has a session', SLOW_POLLING)
  await starting
  await waitUntil(isFresh, 'its routes are no longer stale', SLOW_POLLING)
  assert.deepEqual(await listRoutes(fixture, 'router-1'), paths)
})

/** Waits until the speaker logs, from line index `from` on, that BFD took a BGP session down. */
async function waitForBfdSessionDownLog(speaker: MetallbProcess, from: number): Promise<void> {
  const findLine = () => speaker.lines.slice(from).find(({ event }) => event === 'sessionDown')
  const line = await speaker.waitUntil(findLine, { what: 'the speaker did not log that the session is down' })
  assert.match(line.msg, /^session down: .*BFD/)
}

/**
 * Cuts the link between node-1 and router-1, checks that both detect it by BFD and that the route is gone, and restores
 * the link.
 */
async function cutFirstLinkAndVerify(remainingRoutes: readonly string[]): Promise<void> {
  const speaker = fixture.speaker('node-1')
  const from = speaker.lines.length
  const cutMs = performance.now()
  const restoreLink = await cutRouterLink(fixture, 'router-1', 'node-1')
  await waitForRoutes(fixture, { 'router-1': remainingRoutes })
  await waitForBfdSessionDownLog(speaker, from)
  assert.ok(performance.now() - cutMs < MAX_DETECTION_MS, `${performance.now() - cutMs} ms`)
  assert.equal((await fixture.readPeerMetric('node-1', 'metallb_bfd_session_up'))['192.168.1.1'], 0)
  assert.equal((await fixture.readPeerMetric('node-1', 'metallb_bgp_session_up'))['192.168.1.1:179'], 0)
  await restoreLink()
}

test("2.13: in a third-party guide's setup, BFD comes up, and a cut link removes the route and is reported by both sides", async () => {
  await fixture.startRouter('router-1', { ...GUIDE_ROUTER_OPTIONS, bfd: BFD })
  await guideSetup.applyBgpScenario(readGuideBlock('2.13-bfd.yaml'))
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES })
  for (const session of await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)) {
    const { 'remote-detect-multiplier': times, 'remote-transmit-interval': everyMs } = session
    assert.deepEqual([times, everyMs], [3, 300])
  }
  await waitForRoutes(fixture, { 'router-1': NODE_NAMES.map(formatRoute) })
  assert.equal((await fixture.readPeerMetric('node-1', 'metallb_bfd_session_up'))['192.168.1.1'], 1)
  await cutFirstLinkAndVerify([formatRoute('node-2'), formatRoute('node-3')])
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES })
  await waitForRoutes(fixture, { 'router-1': NODE_NAMES.map(formatRoute) })
})

const SPEAKER_LABEL = 'metallb.universe.tf/speaker'
const HA_GUIDE_PREFIX = '10.0.100.1/32'
const formatHaRoutes = (nodes: readonly NodeName[]) =>
  nodes.map((node) => `${HA_GUIDE_PREFIX} ${node} [64512] 64512:100`)

test("1.4, 1.7, 1.8: in a third-party guide's setup, only labelled nodes have BGP sessions, with a separate password for each router", async () => {
  await cluster.clear()
  // Restart one speaker with only the capability that the guide grants.
  await fixture.speaker('node-3').kill()
  await fixture.startSpeaker('node-3', { capability: 'net_raw' })
  const routerInfo = { asn: 64_501, remoteAs: 64_512, bfd: BFD }
  await fixture.startRouter('router-1', { ...routerInfo, password: 'bgp-secret-1' })
  await fixture.startRouter('router-2', { ...routerInfo, password: 'another' })
  await cluster.applyOrFail(readGuideBlock('1.7-bgp.yaml'))
  assert.equal(await guideSetup.createPlainService('plain'), '10.0.100.1', '.0 is skipped')
  for (const node of ['node-1', 'node-2'] as const) await labelNode(node, `${SPEAKER_LABEL}=true`)
  await waitForBgpSessions(fixture, { 'router-1': ['node-1', 'node-2'], 'router-2': [] })
  await waitForRoutes(fixture, { 'router-1': formatHaRoutes(['node-1', 'node-2']), 'router-2': [] })
  assert.deepEqual(await fixture.getPeers('node-3'), [])
  await fixture.startRouter('router-2', { ...routerInfo, password: 'bgp-secret-2' })
  await labelNode('node-3', `${SPEAKER_LABEL}=true`)
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES, 'router-2': NODE_NAMES })
  await waitForRoutes(fixture, { 'router-1': formatHaRoutes(NODE_NAMES), 'router-2': formatHaRoutes(NODE_NAMES) })
})

test("1.15: in a third-party guide's setup, the speaker exports metrics for each BGP and BFD session and logs the sessions", async () => {
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
  await waitForBfdSessions(fixture, 'router-2', NODE_NAMES)
  const bgp = { '192.168.1.1:179': 1, '192.168.1.2:179': 1 }
  await waitUntil(
    async () => isDeepStrictEqual(await fixture.readPeerMetric('node-1', 'metallb_bgp_session_up'), bgp),
    'BGP is up',
    SLOW_POLLING,
  )
  const bfd = { '192.168.1.1': 1, '192.168.1.2': 1 }
  await waitUntil(
    async () => isDeepStrictEqual(await fixture.readPeerMetric('node-1', 'metallb_bfd_session_up'), bfd),
    'BFD is up',
    SLOW_POLLING,
  )
  const logged = fixture.speaker('node-1').lines.map((line) => JSON.stringify(line))
  assert.ok(logged.some((line) => /BGP|peer|session/.test(line)))
})

test("1.7, 1.22: a cut link removes that node's route from that router only, and a third-party guide's health check script finds the log lines", async () => {
  await cutFirstLinkAndVerify(formatHaRoutes(['node-2', 'node-3']))
  await waitForRoutes(fixture, { 'router-2': formatHaRoutes(NODE_NAMES) })
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES })
  const { status, stdout } = await runGuideScript(fixture, {
    host: 'client',
    text: readGuideBlock('1.22-healthcheck.sh'),
  })
  assert.equal(status, 0)
  assert.match(stdout, /session (?:up|down).*\n(?:.*\n)*Health check completed at /)
  for (const node of NODE_NAMES) await labelNode(node, `${SPEAKER_LABEL}-`)
  await kubectlOrFail(fixture, 'delete', 'service', 'plain')
})

test("3.9: in a third-party guide's setup, the router receives no route while spec.peers has hostnames, and receives it with the BGPPeer's name", async () => {
  await cluster.clear()
  await fixture.stopRouter('router-2')
  await fixture.assignAddresses({ 'node-1': LAN_ADDRESSES['node-1'], 'router-1': LAN_ADDRESSES['router-1'] })
  await fixture.startRouter('router-1', { asn: 65_000, remoteAs: 65_001 })
  await cluster.applyOrFail(readGuideBlock('3.9-bgp.yaml'))
  await cluster.client.apply(buildEndpointSlice('nginx-service', NODE_NAMES))
  await cluster.applyOrFail(readGuideBlock('3.6-service.yaml'))
  assert.equal(await cluster.waitForAddress('nginx-service'), '203.0.113.0')
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'] })
  assert.deepEqual(await listRoutes(fixture, 'router-1'), [])
  const { remoteRouterId, bgpTimerHoldTimeMsecs, bgpTimerKeepAliveIntervalMsecs } = await getFrrNeighbor(
    fixture,
    'router-1',
    'node-1',
  )
  assert.deepEqual(
    [remoteRouterId, bgpTimerHoldTimeMsecs, bgpTimerKeepAliveIntervalMsecs],
    ['192.168.1.10', 30_000, 10_000],
  )
  const hosts = 'peers: [router1.example.com, router2.example.com]'
  await cluster.applyOrFail(replaceOrFail(readGuideBlock('3.9-bgp.yaml'), hosts, 'peers: [router1]'))
  await waitForRoutes(fixture, { 'router-1': ['203.0.113.0/32 node-1 [65001] 65000:100'] })
  await kubectlOrFail(fixture, 'delete', 'bgppeer', 'router1', ...NAMESPACE_ARGS)
})
