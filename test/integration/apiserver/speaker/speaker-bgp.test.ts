// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how BGP shows up in the cluster: ServiceBGPStatus objects, events, the ConfigurationState, and the Service
 * condition that the controller derives from them. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { NO_CAPABILITIES_FALLBACK_DELAY_MS } from '../../../../src/bgp/capability-fallback.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, removeCrds } from '../../../framework/apiserver/apply-manifests.ts'
import { isDeniedByRbac } from '../../../framework/apiserver/audit-log.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { type ObjectsByName, waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { NODE_NAME, startInstalledCluster, startPod } from '../install/installation-fixture.ts'
import { StubBgpRouter } from './stub-bgp-router.ts'

const METALLB_API_PATH = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const STATUSES = `${METALLB_API_PATH}/servicebgpstatuses`
const SERVICES = '/api/v1/namespaces/default/services'
const EVENTS = '/api/v1/namespaces/default/events'
const PEER_EVENTS = '/api/v1/namespaces/metallb-system/events'
const CONTROLLER_PORT = 9120
const SPEAKER_PORT = 9122
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }
/** Port of the router `tor`, which is up throughout the tests. */
const TOR_PORT = 1799

let server: ApiServer
let client: ApiClient
let speaker: MetallbProcess
const programs: MetallbProcess[] = []
const router = new StubBgpRouter(ROUTER.asn)
const tor = new StubBgpRouter(ROUTER.asn)

before(async () => {
  server = await startInstalledCluster()
  client = server.client
  runIp('address', 'add', `${ROUTER.address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port)
  await tor.listen(ROUTER.address, TOR_PORT)
  const controller = await startComponent('controller', 'controller-a', CONTROLLER_PORT)
  await Promise.all([controller.waitForLog('leading'), controller.waitForLog('webhooks are ready')])
  speaker = await startComponent('speaker', 'speaker-a', SPEAKER_PORT)
  await speaker.waitForLog('ready')
})
after(async () => {
  router.stop()
  tor.stop()
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

async function startComponent(program: 'controller' | 'speaker', name: string, port: number): Promise<MetallbProcess> {
  const started = await startPod(server, { program, name, port })
  programs.push(started)
  return started
}

/** Builds a BGPPeer. Sessions come up only with peers, such as `tor` and `near`, at which a test router listens. */
function buildPeer(name: string, address: string, fields: object = {}): Manifest {
  return buildMetallbObject(
    'BGPPeer',
    name,
    { myASN: 64500, peerASN: 64501, peerAddress: address, ...fields },
    'v1beta2',
  )
}

const buildStatusPath = (name: string) => `${STATUSES}?labelSelector=metallb.io/service-name%3D${name}`
const formatPeers = (object: Manifest | undefined) => {
  const peers = getNestedField(object, 'status', 'peers')
  return Array.isArray(peers) ? peers.join() : ''
}

const filterLocal = (all: ObjectsByName) =>
  [...all.values()].filter(({ metadata }) => metadata.labels?.['metallb.io/node'] === NODE_NAME)

/**
 * Waits until this node has exactly one ServiceBGPStatus for the Service and it lists these peers. Returns that object.
 */
async function waitForBgpStatus(name: string, peers: string): Promise<Manifest> {
  const all = await waitForObjects(client, buildStatusPath(name), {
    holds: (objects) => filterLocal(objects).length === 1 && formatPeers(filterLocal(objects)[0]) === peers,
    what: `there is one ServiceBGPStatus of ${name}, which names ${peers}`,
  })
  const [only] = filterLocal(all)
  assert.ok(only)
  return only
}

async function waitForNoBgpStatus(name: string): Promise<void> {
  const what = `there is no ServiceBGPStatus of ${name}`
  await waitForObjects(client, buildStatusPath(name), { holds: ({ size }) => size === 0, what })
}

const buildEventSelector = (name: string, reason: string) =>
  `fieldSelector=${encodeURIComponent(`involvedObject.name=${name},reason=${reason}`)}`

async function waitForEvent(path: string, name: string, reason: string): Promise<Manifest> {
  const [event] = (
    await waitForObjects(client, `${path}?${buildEventSelector(name, reason)}`, {
      holds: ({ size }) => size > 0,
      what: `${name} has a ${reason} event`,
    })
  ).values()
  assert.ok(event)
  return event
}

/** Returns the count of each nodeAssigned event of a Service, keyed by message. */
async function countAssignedEvents(name: string): Promise<Record<string, unknown>> {
  const { items } = await client.list(`${EVENTS}?${buildEventSelector(name, 'nodeAssigned')}`)
  return Object.fromEntries(
    items.map((event) => [String(getNestedField(event, 'message')), getNestedField(event, 'count')]),
  )
}

const BGP_ASSIGNED_MESSAGE = `announcing from node "${NODE_NAME}" with protocol "bgp": routes are sent to tor`

test('the speaker writes a ServiceBGPStatus with peers, node and owner Pod, and records a nodeAssigned event', async () => {
  const elsewhere = { nodeSelectors: [{ matchLabels: { rack: 'another' } }] }
  await applyManifests(client, [buildPool('a', '192.0.2.1-192.0.2.9'), buildMetallbObject('BGPAdvertisement', 'a', {})])
  await applyManifests(client, [
    buildPeer('tor', ROUTER.address, { peerPort: TOR_PORT }),
    buildPeer('elsewhere', '10.0.0.7', elsewhere),
  ])

  await applyManifests(client, [buildService('web'), buildEndpointSlice('web', [NODE_NAME])])
  const { metadata, status } = await waitForBgpStatus('web', 'tor')
  assert.match(metadata.name, /^bgp-/)
  assert.deepEqual(status, { node: NODE_NAME, serviceName: 'web', serviceNamespace: 'default', peers: ['tor'] })
  assert.deepEqual(metadata.labels, {
    'metallb.io/node': NODE_NAME,
    'metallb.io/service-name': 'web',
    'metallb.io/service-namespace': 'default',
  })

  const pod = await client.get('/api/v1/namespaces/metallb-system/pods/speaker-a')
  const owner = { apiVersion: 'v1', kind: 'Pod', name: 'speaker-a', uid: pod.metadata.uid }
  assert.deepEqual(getNestedField(metadata, 'ownerReferences'), [owner])

  const event = await waitForEvent(EVENTS, 'web', 'nodeAssigned')
  const web = await client.get(`${SERVICES}/web`)
  assert.equal(getNestedField(event, 'involvedObject', 'uid'), web.metadata.uid)
  assert.deepEqual(await countAssignedEvents('web'), { [BGP_ASSIGNED_MESSAGE]: 1 })
})

test('ServiceBGPStatus follows added and removed peers without another nodeAssigned event', async () => {
  await client.create(buildPeer('agg', '10.0.0.9'))
  const { metadata } = await waitForBgpStatus('web', 'agg,tor')
  await client.delete(buildPeer('agg', '10.0.0.9'))
  assert.equal((await waitForBgpStatus('web', 'tor')).metadata.name, metadata.name)
  assert.deepEqual(await countAssignedEvents('web'), { [BGP_ASSIGNED_MESSAGE]: 1 })
})

/** Builds a Service with a shared address, for which each sharing Service contributes a route. */
function buildSharingService(name: string, port: number): Manifest {
  const annotations = { 'metallb.io/allow-shared-ip': 'both', 'metallb.io/loadBalancerIPs': '192.0.2.9' }
  const ports = [{ name: 'http', protocol: 'TCP', port }]
  return buildService(name, { ports }, { labels: { app: name }, annotations })
}

function buildAppAdvertisement(app: string, peers: readonly string[]): Manifest {
  return buildMetallbObject('BGPAdvertisement', app, { peers, serviceSelectors: [{ matchLabels: { app } }] })
}

test('the ServiceBGPStatus of each Service on a shared address lists only the peers of its own routes', async () => {
  await client.create(buildPeer('agg', '10.0.0.9'))
  await client.delete(buildMetallbObject('BGPAdvertisement', 'a', {}))
  await applyManifests(client, [buildAppAdvertisement('one', ['tor']), buildAppAdvertisement('two', ['agg'])])
  await waitForNoBgpStatus('web')
  for (const name of ['one', 'two']) await applyManifests(client, [buildEndpointSlice(name, [NODE_NAME])])
  await applyManifests(client, [buildSharingService('one', 80), buildSharingService('two', 81)])
  await Promise.all([waitForBgpStatus('one', 'tor'), waitForBgpStatus('two', 'agg')])
  for (const name of ['one', 'two']) await client.delete(buildService(name))
  await Promise.all([waitForNoBgpStatus('one'), waitForNoBgpStatus('two')])
  await client.delete(buildPeer('agg', '10.0.0.9'))
  for (const name of ['one', 'two']) await client.delete(buildMetallbObject('BGPAdvertisement', name, {}))
  await applyManifests(client, [buildMetallbObject('BGPAdvertisement', 'a', {})])
  await waitForBgpStatus('web', 'tor')
})

/** Builds a ServiceBGPStatus such as an earlier speaker would leave behind. */
function buildLeftoverStatus(name: string, node: string, serviceName: string): Manifest {
  const object = buildMetallbObject('ServiceBGPStatus', name, {})
  const labels = {
    'metallb.io/node': node,
    'metallb.io/service-name': serviceName,
    'metallb.io/service-namespace': 'default',
  }
  return { ...object, metadata: { ...object.metadata, labels } }
}

test('the speaker keeps the ServiceBGPStatus objects of other nodes, deletes its own orphans and recreates deleted ones', async () => {
  const first = await waitForBgpStatus('web', 'tor')
  for (const object of [
    buildLeftoverStatus('bgp-theirs', 'node-9', 'web'),
    buildLeftoverStatus('bgp-orphan', NODE_NAME, 'gone'),
  ]) {
    await client.create(object)
  }

  await waitForNoBgpStatus('gone')

  await client.delete({ ...first, apiVersion: 'metallb.io/v1beta1', kind: 'ServiceBGPStatus' })
  await waitForObjects(client, buildStatusPath('web'), {
    holds: (all) =>
      all.size === 2 && !all.has(first.metadata.name) && [...all.values()].some((one) => formatPeers(one) === 'tor'),
    what: 'the status of this node is recreated next to that of the other node',
  })

  // Without an endpoint, this node stops announcing.
  await client.delete(buildEndpointSlice('web', [NODE_NAME]))
  const names = await waitForObjects(client, buildStatusPath('web'), {
    holds: ({ size }) => size === 1,
    what: 'the status of this node is deleted',
  })
  assert.deepEqual([...names.keys()], ['bgp-theirs'])

  // Restore the state for the following tests.
  await client.delete(buildLeftoverStatus('bgp-theirs', 'node-9', 'web'))
  await client.create(buildEndpointSlice('web', [NODE_NAME]))
  await waitForBgpStatus('web', 'tor')
})

test("a replacement speaker adopts its predecessor's ServiceBGPStatus without rewriting it", async () => {
  const found = await waitForBgpStatus('web', 'tor')
  const eventsBefore = await countAssignedEvents('web')
  await speaker.kill()
  await applyManifests(client, [buildService('leaves'), buildEndpointSlice('leaves', [NODE_NAME])])
  await client.create(buildLeftoverStatus('bgp-left', NODE_NAME, 'left'))
  speaker = await startComponent('speaker', 'speaker-b', SPEAKER_PORT)
  await speaker.waitForLog('ready')
  await waitForNoBgpStatus('left')
  await waitForBgpStatus('leaves', 'tor')
  assert.equal((await waitForBgpStatus('web', 'tor')).metadata.resourceVersion, found.metadata.resourceVersion)
  assert.deepEqual(await countAssignedEvents('web'), eventsBefore)
  await client.delete(buildService('leaves'))
  await waitForNoBgpStatus('leaves')
})

const formatAnnouncedCondition = (object: Manifest | undefined) => {
  const conditions = getNestedField(object, 'status', 'conditions')
  const all: readonly unknown[] = Array.isArray(conditions) ? conditions : []
  const found = all.find((one) => getNestedField(one, 'type') === 'metallb.io/Announced')
  return found === undefined
    ? ''
    : `${String(getNestedField(found, 'status'))} ${String(getNestedField(found, 'reason'))}`
}

test('the Announced condition is False for a Service without endpoints and becomes True once its routes are advertised', async () => {
  const target = { path: SERVICES, name: 'quiet' }
  await client.create(buildService('quiet'))
  await waitForObject(
    client,
    target,
    (object) => formatAnnouncedCondition(object) === 'False noEndpoints',
    'quiet is reported as not announced',
  )
  await client.create(buildEndpointSlice('quiet', [NODE_NAME]))
  await waitForObject(
    client,
    target,
    (object) => formatAnnouncedCondition(object) === 'True Announced',
    'quiet is reported as announced',
  )
  const { items } = await client.list(`${METALLB_API_PATH}/servicel2statuses`)
  assert.deepEqual(items, [])
  // It has no condition, because it was announced from the start.
  assert.equal(formatAnnouncedCondition(await client.get(`${SERVICES}/web`)), '')
})

test("the Announced condition becomes False when the only eligible node dies, despite that node's stale status", async () => {
  const labels = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
  await createNode(client, 'spare', { address: '10.0.0.3', labels })
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: NODE_NAME } }
  const conditions = getNestedField(await client.get(`/api/v1/nodes/${NODE_NAME}`), 'status', 'conditions')
  const target = { path: SERVICES, name: 'quiet' }
  const waitForCondition = async (expected: string) => {
    await waitForObject(
      client,
      target,
      (object) => formatAnnouncedCondition(object) === expected,
      `quiet is ${expected}`,
    )
  }
  await client.patchStatus(node, { conditions: [{ type: 'Ready', status: 'Unknown', reason: 'NodeStatusUnknown' }] })
  await waitForCondition('False NoSpeakerOnEligibleNodes') // The other node has no speaker.
  await client.patchStatus(node, { conditions })
  await waitForCondition('True Announced')
  await client.delete({ ...node, metadata: { name: 'spare' } })
})

const getStateResult = (object: Manifest | undefined) => getNestedField(object, 'status', 'result')

test('the speaker reports an invalid BGPPeer in its ConfigurationState and keeps the last valid peers', async () => {
  const target = { path: `${METALLB_API_PATH}/configurationstates`, name: `speaker-${NODE_NAME}` }
  await waitForObject(client, target, (object) => getStateResult(object) === 'Valid', 'the state is Valid')
  await client.create(buildPeer('odd', '10.0.0.6', { bfdProfile: 'none' }))
  const invalid = await waitForObject(
    client,
    target,
    (object) => getStateResult(object) === 'Invalid',
    'the state is Invalid',
  )
  assert.match(String(getNestedField(invalid, 'status', 'errorSummary')), /BGPPeer odd.*none/s)
  await applyManifests(client, [buildService('later'), buildEndpointSlice('later', [NODE_NAME])])
  await waitForBgpStatus('later', 'tor')
  await client.delete(buildPeer('odd', '10.0.0.6'))
  await waitForObject(client, target, (object) => getStateResult(object) === 'Valid', 'the state is Valid again')
})

test('the speaker records session up, limited and down events on a BGPPeer, but none for peers of other nodes', async () => {
  await client.create(buildPeer('near', ROUTER.address, { peerPort: ROUTER.port, dualStackAddressFamily: true }))
  const up = await waitForEvent(PEER_EVENTS, 'near', 'BGPSessionUp')
  const { metadata } = await client.get('/apis/metallb.io/v1beta2/namespaces/metallb-system/bgppeers/near')
  const object = { apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', namespace: 'metallb-system', name: 'near' }
  assert.deepEqual(getNestedField(up, 'involvedObject'), { ...object, uid: metadata.uid })
  assert.equal(getNestedField(up, 'type'), 'Normal')
  assert.equal(getNestedField(up, 'message'), `node "${NODE_NAME}" has a BGP session with peer "near"`)
  const limited = await waitForEvent(PEER_EVENTS, 'near', 'BGPSessionLimited')
  assert.equal(getNestedField(limited, 'type'), 'Warning')
  const lacks = /the session lacks IPv6, which the BGPPeer requests/
  assert.match(String(getNestedField(limited, 'message')), lacks)
  await waitForObjects(client, `${METALLB_API_PATH}/bgpsessionstates`, {
    holds: (all) => all.values().some((state) => lacks.test(String(getNestedField(state, 'status', 'message')))),
    what: 'a BGPSessionState reports the limitation too',
  })
  await waitForBgpStatus('web', 'near,tor')
  const web = await client.get(`${SERVICES}/web`)
  const route = `${String(getNestedField(web, 'status', 'loadBalancer', 'ingress', 0, 'ip'))}/32`
  await waitUntil(() => router.routes.has(route), `the router to receive a route to ${route}`, 10_000)

  router.stop()
  const down = await waitForEvent(PEER_EVENTS, 'near', 'BGPSessionDown')
  assert.equal(getNestedField(down, 'type'), 'Warning')
  assert.match(
    String(getNestedField(down, 'message')),
    new RegExp(`^node "${NODE_NAME}" has lost its BGP session with peer "near": .`),
  )
  await waitForBgpStatus('web', 'near,tor') // The status lists the configured peers, not the established ones.
  const { items } = await client.list(`${PEER_EVENTS}?fieldSelector=involvedObject.name%3Delsewhere`)
  assert.deepEqual(items, [])
})

const withReplaces = (object: Manifest, name: string): Manifest => ({
  ...object,
  metadata: { ...object.metadata, annotations: { 'metallb.io/replaces': name } },
})

const isMoved = (web?: Manifest) => web?.metadata.annotations?.['metallb.io/ip-allocated-from-pool'] === 'b'

test('renaming a pool and a BGPPeer with metallb.io/replaces keeps the address and the BGP session', async () => {
  const [newPool, newPeer] = [
    buildPool('b', '192.0.2.1-192.0.2.9'),
    buildPeer('rack', ROUTER.address, { peerPort: TOR_PORT }),
  ]
  const { totalSessions } = tor
  const addressBefore = getNestedField(await client.get(`${SERVICES}/web`), 'status', 'loadBalancer')
  await assert.rejects(client.create(newPool), /give b the annotation "metallb\.io\/replaces: a"/)
  const labels = { 'app.kubernetes.io/component': 'speaker' }
  const spec = { nodeName: 'node-9', serviceAccountName: 'speaker', containers: [{ name: 'speaker', image: 'none' }] }
  const foreign = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'theirs', namespace: 'metallb-system', labels },
    spec,
  }
  await client.create(foreign)
  await assert.rejects(client.create(withReplaces(newPool, 'a')), /MetalLB's speakers run on node-9/)
  await client.patchStatus(foreign, { phase: 'Succeeded' })

  await applyManifests(client, [withReplaces(newPool, 'a'), withReplaces(newPeer, 'tor')])
  await waitForBgpStatus('web', 'near,rack')
  await waitForObject(client, { path: SERVICES, name: 'web' }, isMoved, 'web is in the new pool')
  for (const old of [buildPool('a', ''), buildPeer('tor', '')]) await client.delete(old)
  await applyManifests(client, [buildService('last'), buildEndpointSlice('last', [NODE_NAME])])
  await waitForBgpStatus('last', 'near,rack')
  assert.deepEqual(getNestedField(await client.get(`${SERVICES}/web`), 'status', 'loadBalancer'), addressBefore)
  assert.deepEqual([tor.totalSessions, tor.activeSessions], [totalSessions, 1])
})

test('the speaker falls back to an OPEN without capabilities early when another node has confirmed that the router needs it', async (t) => {
  const old = new StubBgpRouter(ROUTER.asn)
  old.acceptsCapabilities = false
  t.after(() => old.stop())
  await old.listen(ROUTER.address, ROUTER.port + 2)
  const labels = { 'metallb.io/node': 'node-9', 'metallb.io/peer': ROUTER.address }
  const metadata = { name: 'node-9-old', namespace: 'metallb-system', labels }
  const foreign = { apiVersion: 'metallb.io/v1beta1', kind: 'BGPSessionState', metadata }
  await client.create(foreign)
  const omittedCapabilities = ['routeRefresh', 'fourOctetAs', 'ipv4']
  await client.patchStatus(foreign, { node: 'node-9', bgpPeer: 'old', bgpStatus: 'Established', omittedCapabilities })
  const localPeer = await client.create(buildPeer('old', ROUTER.address, { peerPort: ROUTER.port + 2 }))
  await waitUntil(() => old.routes.size > 0, 'the router to receive a route', NO_CAPABILITIES_FALLBACK_DELAY_MS / 2)
  await client.delete(localPeer)
})

test('the API server denied no request of the controller or speaker during the BGP status tests', () => {
  const denied = server.readAuditEvents().filter((event) => {
    return isDeniedByRbac(event) && event.user.username.startsWith('system:serviceaccount:metallb-system:')
  })
  assert.deepEqual(
    denied.map(({ user, verb, requestURI }) => `${user.username} ${verb} ${requestURI}`),
    [],
  )
})

test('the speaker keeps its BGP session and routes when the CRDs are deleted with all configuration', async () => {
  const last = new StubBgpRouter(ROUTER.asn)
  await last.listen(ROUTER.address, ROUTER.port + 1)
  await client.create(buildPeer('last', ROUTER.address, { peerPort: ROUTER.port + 1 }))
  await waitUntil(() => last.routes.size > 0, 'the router to receive a route', 10_000)
  await removeCrds(client)
  await speaker.waitForLog(
    'configuration objects are being deleted with their CRD or namespace; the previous configuration stays in use',
  )
  await sleep(1000)
  assert.deepEqual([last.activeSessions, last.routes.size > 0], [1, true])
  last.stop()
})
