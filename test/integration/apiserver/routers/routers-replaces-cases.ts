// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates a GitOps tool that applies first and prunes later, splitting a pool and renaming a BGPPeer while FRR has
 * sessions with BFD.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { kubectlOrFail, waitForBfdSessions, waitForBgpSessions, waitForRoutes } from './routers-assertions.ts'
import { NODE_NAMES } from './routers-fixture.ts'
import * as guideSetup from './routers-guide-setup.ts'
import { fixture } from './routers-shared-fixture.ts'

const { cluster } = fixture
const { NAMESPACE_ARGS } = guideSetup
const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'

function buildObjectJson(kind: string, name: string, spec: object, replaces?: string): string {
  const apiVersion = `metallb.io/${kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1'}`
  const annotations = replaces === undefined ? {} : { 'metallb.io/replaces': replaces }
  return `${JSON.stringify({ apiVersion, kind, metadata: { name, namespace: 'metallb-system', annotations }, spec })}\n`
}

const buildPoolJson = (name: string, range: string, replaces?: string) =>
  buildObjectJson('IPAddressPool', name, { addresses: [range] }, replaces)
const PEER = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.168.1.1', bfdProfile: 'slow' }
const buildAdvertisementJson = (peer: string, ...pools: readonly string[]) =>
  buildObjectJson('BGPAdvertisement', 'all', { peers: [peer], ipAddressPools: pools })
const formatExpectedRoutes = (...addresses: readonly string[]) =>
  addresses.flatMap((address) => NODE_NAMES.map((node) => `${address}/32 ${node} [64500]`))

/** Returns the start time of each session and the number of UPDATEs that the router has received in it. */
async function snapshotSessions(): Promise<readonly string[]> {
  const seen = await Promise.all(
    NODE_NAMES.map((node) => fixture.router('router-1').getSession(fixture.getAddress(node))),
  )
  return seen.map(({ upSince, updates }) => `${upSince} ${updates}`)
}

async function waitForPoolAnnotation(service: string, name: string): Promise<void> {
  const holds = (one: unknown) =>
    getNestedField(one, 'metadata', 'annotations', 'metallb.io/ip-allocated-from-pool') === name
  await waitForObject(
    cluster.client,
    { path: '/api/v1/namespaces/default/services', name: service },
    holds,
    `${service} is in ${name}`,
  )
}

/** Waits until each speaker has exactly one established session, under this BGPPeer name. */
async function waitForSessionStates(peer: string): Promise<void> {
  const isUp = (state: unknown) =>
    getNestedField(state, 'status', 'bgpPeer') === peer &&
    getNestedField(state, 'status', 'bgpStatus') === 'Established'
  await waitForObjects(cluster.client, `${METALLB_API_PATH}/bgpsessionstates`, {
    holds: (all) => all.size === NODE_NAMES.length && all.values().every(isUp),
    what: `all sessions belong to ${peer}`,
  })
}

test('splitting a pool and renaming a BGPPeer with metallb.io/replaces causes no session reset and no UPDATE', async () => {
  await cluster.clear()
  await fixture.assignAddresses(guideSetup.LAN_ADDRESSES)
  await fixture.startRouter('router-1', {
    ...guideSetup.GUIDE_ROUTER_OPTIONS,
    bfd: { intervalMs: 1000, multiplier: 5 },
  })
  const profile = buildObjectJson('BFDProfile', 'slow', {
    receiveInterval: 1000,
    transmitInterval: 1000,
    detectMultiplier: 5,
  })
  await cluster.applyOrFail(
    [
      buildPoolJson('lan', '192.0.2.2-192.0.2.254'),
      profile,
      buildObjectJson('BGPPeer', 'tor', PEER),
      buildAdvertisementJson('tor', 'lan'),
    ].join(''),
  )
  await guideSetup.createPlainService('gw', '{ metallb.io/loadBalancerIPs: 192.0.2.129 }')
  await waitForBgpSessions(fixture, { 'router-1': NODE_NAMES })
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
  await waitForRoutes(fixture, { 'router-1': formatExpectedRoutes('192.0.2.129') })
  await waitForSessionStates('tor')
  const before = await snapshotSessions()

  const { stderr } = await cluster.apply(
    buildPoolJson('lan-gateway', '192.0.2.129/32') + buildObjectJson('BGPPeer', 'rack', PEER),
  )
  assert.match(stderr, /give lan-gateway the annotation metallb\.io\/replaces: lan \(poolOverlap\)/)
  assert.match(stderr, /give rack the annotation metallb\.io\/replaces: tor \(peersShareAddress\)/)

  await cluster.applyOrFail(
    buildPoolJson('lan-gateway', '192.0.2.129/32', 'lan') + buildObjectJson('BGPPeer', 'rack', PEER, 'tor'),
  )
  await waitForPoolAnnotation('gw', 'lan-gateway')
  await waitForSessionStates('rack')
  await cluster.applyOrFail(
    buildAdvertisementJson('rack', 'lan-gateway', 'lan-rest') +
      buildPoolJson('lan-rest', '192.0.2.130-192.0.2.254', 'lan'),
  )
  await kubectlOrFail(fixture, 'delete', ...NAMESPACE_ARGS, 'ipaddresspool/lan', 'bgppeer/tor')
  await cluster.waitForAvailableAddresses({ 'lan-gateway': 0, 'lan-rest': 125 })
  assert.deepEqual(await snapshotSessions(), before, 'the sessions are unchanged and no UPDATE was sent')

  assert.equal(await guideSetup.createPlainService('later'), '192.0.2.130')
  await waitForRoutes(fixture, { 'router-1': formatExpectedRoutes('192.0.2.129', '192.0.2.130') })
  const oneMore = before.map((session) => session.replace(/\d+$/, (updates) => String(Number(updates) + 1)))
  assert.deepEqual(await snapshotSessions(), oneMore)
  await waitForBfdSessions(fixture, 'router-1', NODE_NAMES)
})
