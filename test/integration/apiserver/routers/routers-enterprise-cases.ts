// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the third-party enterprise guide with real routers: one router alongside layer 2, then a primary and a
 * secondary router with passwords in Secrets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import { readGuideBlock, selectYamlDocuments } from '../guides/guide-text.ts'
import {
  getBgpSessionId,
  getFrrNeighbor,
  kubectlOrFail,
  waitForBfdSessions,
  waitForBgpSessions,
  waitForRoutes,
} from './routers-assertions.ts'
import type { NodeName } from './routers-fixture.ts'
import * as guideSetup from './routers-guide-setup.ts'
import { runGuideScript } from './routers-kubectl-wrapper.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const { NAMESPACE_ARGS } = guideSetup
const ADDRESSES = {
  'node-1': '10.0.2.10/16',
  'node-2': '10.0.2.11/16',
  'node-3': '10.0.2.12/16',
  'router-1': '10.0.1.1/16',
  'router-2': '10.0.1.2/16',
  client: '10.0.9.9/16',
} as const
/** The router offers a longer hold time than the guide, so that the guide's value is negotiated. */
const ROUTER_OPTIONS = { asn: 65_000, remoteAs: 65_001, holdS: 240, bfd: { intervalMs: 150, multiplier: 3 } } as const
const [PRIMARY, SECONDARY] = ['secure-bgp-password-primary', 'secure-bgp-password-secondary']
const CORE = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: core, namespace: metallb-system }
spec: { addresses: [10.0.3.200/29] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: core, namespace: metallb-system }
spec: { communities: [high-priority] }
`

async function makeSecret(name: string, password: string): Promise<void> {
  await kubectlOrFail(
    fixture,
    'create',
    'secret',
    'generic',
    name,
    `--from-literal=password=${password}`,
    ...NAMESPACE_ARGS,
  )
}

const formatExpectedRoute = (node: NodeName) => `10.0.3.200/32 ${node} [65001] 65000:100`

test("4.5: in a guide's setup, only the node that has the source address establishes a session, with a password from a Secret and 450 ms BFD", async () => {
  await cluster.clear()
  await fixture.assignAddresses(ADDRESSES)
  await fixture.startRouter('router-1', { ...ROUTER_OPTIONS, password: PRIMARY, nodes: ['node-1'] })
  await makeSecret('bgp-auth', PRIMARY)
  await cluster.applyOrFail(
    [readGuideBlock('4.5-pools.yaml'), selectYamlDocuments(readGuideBlock('4.6-peers.yaml'), 'kind: BFDProfile')].join(
      '---\n',
    ),
  )
  assert.equal(await guideSetup.createPlainService('plain'), '10.0.3.200')
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'] })
  await waitForRoutes(fixture, { 'router-1': [formatExpectedRoute('node-1')] })
  const [session] = await waitForBfdSessions(fixture, 'router-1', ['node-1'])
  assert.deepEqual([session?.['remote-detect-multiplier'], session?.['remote-transmit-interval']], [3, 150])
  for (const node of ['node-2', 'node-3'] as const) {
    const blockers = (await fixture.getPeers(node)).map(
      ({ dialBlocker, attempts }) => `${dialBlocker?.reason} ${attempts}`,
    )
    assert.deepEqual(blockers, ['sourceAddressMissing 0'])
    await guideSetup.waitForValidSpeakerConfig(node)
  }
})

test("4.5: in a third-party guide's setup, a Service in the layer 2 pool gets ARP replies", async () => {
  const address = await guideSetup.createPlainService('lan', '{ metallb.io/address-pool: layer2-pool }')
  assert.equal(address, '10.0.3.100')
  const arping = ['arping', '-c', '1', '-w', '5', '-I', 'eth0', address]
  assert.match(await fixture.host('client').run(arping), /(?:reply|bytes) from .*(?:02:00:00:00:00:0[bcd])/i)
  await kubectlOrFail(fixture, 'delete', 'service', 'lan')
})

test("4.17, 4.18: in a third-party guide's setup, vtysh shows the summary and enables message logging, and nc probes the router's BGP port", async () => {
  const summary = await fixture.execInPod('node-1', 'vtysh', '-c', 'show bgp summary')
  assert.equal(summary.status, 0)
  assert.match(summary.stdout, /^10\.0\.1\.1 +4 +65000 /m)
  // The router ignores unsigned segments from a node that must use TCP MD5 signatures (RFC 2385).
  assert.equal((await fixture.execInPod('node-2', 'nc', '-zv', '10.0.1.1', '179')).status, 0)
  const unsigned = await fixture.execInPod('node-1', 'nc', '-zv', '-w', '1', '10.0.1.1', '179')
  assert.match(unsigned.stderr, /timed out/)
  const ownPort = await fixture.execInPod('node-1', 'nc', '-zv', '10.0.2.11', '179')
  assert.equal(ownPort.status, 1, 'the other node does not listen on port 179')
  assert.match(ownPort.stderr, /refused/)
  const debugging = await fixture.execInPod('node-1', 'vtysh', '-c', 'debug bgp neighbor 10.0.1.1')
  assert.deepEqual([debugging.status, debugging.stderr], [0, ''])
  assert.match(debugging.stdout, /^debug logging for BGP peer router-1 is now enabled/)
  const speaker = fixture.speaker('node-1')
  const from = speaker.lines.length
  await fixture.router('router-1').refresh('10.0.2.10')
  const isMessage = () => speaker.lines.slice(from).find((line) => /refresh/i.test(JSON.stringify(line)))
  await speaker.waitUntil(isMessage, { what: 'the message of the router is not logged' })
  assert.equal((await fixture.execInPod('node-1', 'vtysh', '-c', 'no debug bgp neighbor 10.0.1.1')).status, 0)
})

test("4.17: a third-party guide's diagnostic script prints all its sections and finds port 179 closed on every node", async () => {
  const { status, stdout, stderr } = await runGuideScript(fixture, {
    host: 'client',
    text: readGuideBlock('4.17-diagnostics.sh'),
  })
  assert.equal(status, 1, 'the exit status is that of its last command')
  const sections = stdout.split(/^=== .* ===\n/m).slice(1)
  assert.deepEqual(
    sections.map((section) => section.trim() !== ''),
    Array<boolean>(7).fill(true),
    stdout,
  )
  assert.match(stdout, /^10\.0\.1\.1 +4 +65000 /m)
  assert.equal([...stderr.matchAll(/^nc: .*179.*refused/gm)].length, 3, stderr)
})

test("4.6, 4.10: once the Secrets exist, each router has one session with a third-party guide's timers and community alias", async () => {
  await cluster.clear()
  await fixture.startRouter('router-2', { ...ROUTER_OPTIONS, password: SECONDARY, nodes: ['node-2'] })
  await cluster.applyOrFail(`${readGuideBlock('4.6-peers.yaml')}---\n${CORE}`)
  await makeSecret('bgp-auth-primary', PRIMARY)
  await makeSecret('bgp-auth-secondary', SECONDARY)
  await kubectlOrFail(fixture, 'label', 'node', 'node-1', 'metallb.io/bgp-node=primary')
  await kubectlOrFail(fixture, 'label', 'node', 'node-2', 'metallb.io/bgp-node=secondary')
  assert.equal(await guideSetup.createPlainService('plain'), '10.0.3.200')
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'], 'router-2': ['node-2'] })
  await waitForRoutes(fixture, {
    'router-1': [formatExpectedRoute('node-1')],
    'router-2': [formatExpectedRoute('node-2')],
  })
  for (const [router, node] of [
    ['router-1', 'node-1'],
    ['router-2', 'node-2'],
  ] as const) {
    const timers = await getFrrNeighbor(fixture, router, node)
    assert.deepEqual([timers['bgpTimerHoldTimeMsecs'], timers['bgpTimerKeepAliveIntervalMsecs']], [180_000, 60_000])
  }
})

test("4.10: in a third-party guide's setup, changing the password in a Secret restarts only the session that uses it", async () => {
  await waitForBfdSessions(fixture, 'router-1', ['node-1'])
  await waitForBfdSessions(fixture, 'router-2', ['node-2'])
  await waitForBgpSessions(fixture, { 'router-1': ['node-1'], 'router-2': ['node-2'] })
  const [first, second] = [
    await getBgpSessionId(fixture, 'router-1', 'node-1'),
    await getBgpSessionId(fixture, 'router-2', 'node-2'),
  ]
  await fixture
    .router('router-2')
    .runCommand(`configure terminal\nrouter bgp 65000\nneighbor 10.0.2.11 password changed`)
  const stringData = { password: 'changed' }
  await kubectlOrFail(
    fixture,
    'patch',
    'secret',
    'bgp-auth-secondary',
    ...NAMESPACE_ARGS,
    '-p',
    JSON.stringify({ stringData }),
  )
  await waitUntil(
    async () => {
      const now = await getBgpSessionId(fixture, 'router-2', 'node-2')
      return now !== '' && now !== second
    },
    'the session is re-established',
    SLOW_POLLING,
  )
  await waitForRoutes(fixture, {
    'router-1': [formatExpectedRoute('node-1')],
    'router-2': [formatExpectedRoute('node-2')],
  })
  assert.equal(await getBgpSessionId(fixture, 'router-1', 'node-1'), first)
})
