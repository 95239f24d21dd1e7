// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that an invalid object affects only itself, and that a restart in that state changes nothing, because the
 * controller and speaker start from the last valid configuration. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { isDeniedByRbac } from '../../../framework/apiserver/audit-log.ts'
import { formatCondition, SERVICES_PATH, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import type { LogLine, MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { getsArpReply, waitForArpReplyState } from '../../../framework/netns/arp-client.ts'
import { EthernetTap, runIp } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { NODE_NAME, startInstalledCluster, startPod } from '../install/installation-fixture.ts'
import { StubBgpRouter } from '../speaker/stub-bgp-router.ts'

const OTHER_NODE = 'node-2'
const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const LAST_VALID_CONFIGMAP_PATH = '/api/v1/namespaces/metallb-system/configmaps/metallb-last-valid'
const SPEAKER_PORT = 9122
const READYZ = `http://127.0.0.1:${SPEAKER_PORT + 1000}/readyz`
const ROUTER = { port: 1790, asn: 64501 }
const SECRET: Manifest = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'password', namespace: 'metallb-system' },
  type: 'kubernetes.io/basic-auth',
  stringData: { password: 'sesame' },
}

let server: ApiServer
let client: ApiClient
let tap: EthernetTap
let speaker: MetallbProcess
let controller: MetallbProcess
let starts = 0
const tor = new StubBgpRouter(ROUTER.asn)
const spine = new StubBgpRouter(ROUTER.asn)

before(async () => {
  server = await startInstalledCluster()
  client = server.client
  await createNode(client, OTHER_NODE, { address: '10.0.0.99' })
  runIp('link', 'set', 'far', 'arp', 'off') // The client's end of the veth pair must not act as an interface of the node.
  tap = new EthernetTap('far')
  await tap.ready
  for (const [router, address] of [[tor, '10.0.0.2'] as const, [spine, '10.0.0.3'] as const]) {
    runIp('address', 'add', `${address}/32`, 'dev', 'lo')
    await router.listen(address, ROUTER.port)
  }
  await startBoth()
  await controller.waitForLog('webhooks are ready')
  await applyManifests(client, [buildPool('lan', '192.0.2.0/24'), buildMetallbObject('L2Advertisement', 'lan', {})])
  await applyManifests(client, [
    buildMetallbObject('BGPAdvertisement', 'lan', {}),
    SECRET,
    buildPeer('tor', '10.0.0.2', NODE_NAME),
  ])
  await createAnnouncedService('held')
})
after(async () => {
  tor.stop()
  spine.stop()
  await Promise.all([controller.kill(), speaker.kill()])
  await tap.close()
  await server.stop()
})

async function startBoth(): Promise<void> {
  starts++
  controller = await startPod(server, { program: 'controller', name: `controller-${starts}`, port: 9120 })
  speaker = await startPod(server, { program: 'speaker', name: `speaker-${starts}`, port: SPEAKER_PORT })
  await controller.waitForLog('leading')
}

/** Restarts both components. The controller stops gracefully, so that its successor need not wait for the Lease. */
async function restartBoth(): Promise<void> {
  await Promise.all([controller.stop(), speaker.kill()])
  await startBoth()
}

function buildPeer(name: string, address: string, node: string, fields: object = {}): Manifest {
  const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
  const session = { myASN: 64500, peerASN: ROUTER.asn, peerAddress: address, peerPort: ROUTER.port }
  return buildMetallbObject('BGPPeer', name, { ...session, nodeSelectors, ...fields }, 'v1beta2')
}

/** Creates a Service and returns its address once it gets ARP replies and the router has a route to it. */
async function createAnnouncedService(name: string, annotations: Record<string, string> = {}): Promise<string> {
  await applyManifests(client, [buildService(name, {}, { annotations }), buildEndpointSlice(name, [NODE_NAME])])
  const address = await waitForAddress(server, name)
  await waitForArpReplyState(tap, address, true)
  await waitForRoute(tor, address)
  return address
}

async function waitForRoute(router: StubBgpRouter, address: string): Promise<void> {
  await waitUntil(() => router.routes.has(`${address}/32`), `a router to receive a route to ${address}`, 15_000)
}

async function waitForErrorSummary(name: string, pattern: RegExp): Promise<void> {
  const target = { path: `${METALLB_API_PATH}/configurationstates`, name }
  const matches = (object: Manifest | undefined) =>
    pattern.test(String(getNestedField(object, 'status', 'errorSummary')))
  await waitForObject(client, target, matches, `${name} reports ${pattern}`)
}

const isNotConfigured = (object: Manifest | undefined) => formatCondition(object) === 'False NotConfigured'
const isUnknownProfileLine = ({ code }: LogLine) => code === 'unknownBfdProfile'

test('the speaker applies new BGP configuration although a BGPPeer for another node is invalid', async () => {
  await applyManifests(client, [buildPeer('odd', '10.0.0.4', OTHER_NODE, { bfdProfile: 'none' })])
  await speaker.waitForLog(isUnknownProfileLine)
  await applyManifests(client, [buildPeer('spine', '10.0.0.3', NODE_NAME)])
  await waitForRoute(spine, await waitForAddress(server, 'held'))
  for (const name of [`speaker-${NODE_NAME}`, 'controller']) await waitForErrorSummary(name, /^$/)
})

test('an invalid BGPPeer for this node freezes its BGP configuration, while new pools, Services and layer 2 keep working', async () => {
  await applyManifests(client, [buildPeer('spine', '10.0.0.3', NODE_NAME, { bfdProfile: 'none' })])
  await waitForErrorSummary(`speaker-${NODE_NAME}`, mention('last valid', 'BGP configuration stays'))
  await controller.waitForLog((line) => isUnknownProfileLine(line) && String(line['object']).endsWith('/spine'))
  await waitForErrorSummary('controller', /^$/)
  await applyManifests(client, [buildPool('more', '198.51.100.0/24')])
  const address = await createAnnouncedService('new', { 'metallb.io/address-pool': 'more' })
  assert.match(address, /^198\.51\.100\./)
  await waitForRoute(spine, address)
  const selector = encodeURIComponent('involvedObject.name=new,source=metallb-controller')
  const what = "IPAllocated is the controller's only event for the Service"
  await waitForObjects(client, `/api/v1/namespaces/default/events?fieldSelector=${selector}`, {
    holds: (all) => [...all.values()].map((event) => getNestedField(event, 'reason')).join() === 'IPAllocated',
    what,
  })
})

test('a controller and speaker that restart with an invalid BGPPeer announce as before and handle new Services', async () => {
  const addresses = [await waitForAddress(server, 'held'), await waitForAddress(server, 'new')]
  await restartBoth()
  await speaker.waitForLog('ready')
  assert.equal((await fetch(READYZ)).status, 200)
  for (const address of addresses) {
    await waitForArpReplyState(tap, address, true)
    for (const router of [tor, spine]) await waitForRoute(router, address)
  }
  await createAnnouncedService('later')
})

test('the stored last valid configuration has no passwords, and after a restart only the peer without its Secret waits', async () => {
  const locked = { passwordSecret: { name: 'password' } }
  await applyManifests(client, [
    buildPeer('spine', '10.0.0.3', NODE_NAME),
    buildPeer('odd', '10.0.0.4', NODE_NAME, locked),
  ])
  await waitForErrorSummary(`speaker-${NODE_NAME}`, /^$/)
  const copy = { path: '/api/v1/namespaces/metallb-system/secrets', name: 'metallb-bgp-passwords' }
  await waitForObject(client, copy, (secret) => secret !== undefined, 'the password is copied')
  await client.delete(SECRET)
  // The speakers' copy outlives the Secret.
  await client.delete({ ...SECRET, metadata: { ...SECRET.metadata, name: copy.name } })
  await waitForErrorSummary(`speaker-${NODE_NAME}`, mention('last valid BGP', 'on node-1 stays'))
  await restartBoth()
  await speaker.waitForLog('ready')
  const address = await waitForAddress(server, 'held')
  for (const router of [tor, spine]) await waitForRoute(router, address)
  const lastValid = await client.get(LAST_VALID_CONFIGMAP_PATH)
  assert.doesNotMatch(JSON.stringify(lastValid), /sesame|c2VzYW1l/)
})

test('components that start with invalid pools use the last valid pools', async () => {
  await client.delete({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'metallb-webhook-configuration' },
  })
  await applyManifests(client, [buildPool('overlap', '192.0.2.128/25')])
  await waitForErrorSummary('controller', mention('last valid pools'))
  await restartBoth()
  await speaker.waitForLog('ready')
  await createAnnouncedService('latest')
})

test('without a last valid configuration, a new Service reports why it is pending and the speaker is not ready until the error is fixed', async () => {
  await Promise.all([controller.stop(), speaker.kill()])
  await client.delete({ ...(await client.get(LAST_VALID_CONFIGMAP_PATH)), apiVersion: 'v1', kind: 'ConfigMap' })
  await startBoth()
  const line = await speaker.waitForLog(({ msg }) => mention('not ready configuration').test(msg))
  assert.match(line.msg, mention('IPAddressPool overlap spec.addresses[0]'))
  const response = await fetch(READYZ)
  assert.equal(response.status, 503)
  assert.equal(await getsArpReply(tap, await waitForAddress(server, 'held')), false)
  await applyManifests(client, [buildService('waits')])
  const target = { path: SERVICES_PATH, name: 'waits' }
  const pending = await waitForObject(client, target, isNotConfigured, 'the condition has the reason NotConfigured')
  assert.match(String(getNestedField(pending, 'status', 'conditions', 0, 'message')), /IPAddressPool overlap/)
  await client.delete(buildPool('overlap'))
  await waitForAddress(server, 'waits')
  await applyManifests(client, [SECRET])
  await speaker.waitForLog('ready')
  await waitForArpReplyState(tap, await waitForAddress(server, 'held'), true)
})

test('the API server denied no request of the controller or speaker during starts with invalid configuration', async () => {
  const denied = server.readAuditEvents().filter((event) => {
    return isDeniedByRbac(event) && event.user.username.startsWith('system:serviceaccount:metallb-system:')
  })
  assert.deepEqual(
    denied.map(({ user, verb, requestURI }) => `${user.username} ${verb} ${requestURI}`),
    [],
  )
})
