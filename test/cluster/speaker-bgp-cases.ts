// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how BGP shows up in the cluster: ServiceBGPStatus objects, events, the ConfigurationState, and the Service
 * condition that the controller derives from them. The tests run in order. speaker-bgp.test.ts runs this file in a
 * network namespace.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply, removeCrds } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode, endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { type Objects, observed, observedAll } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { REFUSING_MS } from '../../src/bgp/offer.ts'
import { ip, until } from '../lab/wire-namespace.ts'
import { install, NODE, startPod } from './installation.ts'
import { PlainRouter } from './plain-router.ts'

const OURS = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const STATUSES = `${OURS}/servicebgpstatuses`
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
let speaker: ClusterProgram
const programs: ClusterProgram[] = []
const router = new PlainRouter(ROUTER.asn)
const tor = new PlainRouter(ROUTER.asn)

before(async () => {
  server = await install()
  client = server.client
  ip('address', 'add', `${ROUTER.address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port)
  await tor.listen(ROUTER.address, TOR_PORT)
  const controller = await start('controller', 'controller-a', CONTROLLER_PORT)
  await Promise.all([controller.said('leading'), controller.said('webhooks are ready')])
  speaker = await start('speaker', 'speaker-a', SPEAKER_PORT)
  await speaker.said('ready')
})
after(async () => {
  router.stop()
  tor.stop()
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

async function start(program: 'controller' | 'speaker', name: string, port: number): Promise<ClusterProgram> {
  const started = await startPod(server, { program, name, port })
  programs.push(started)
  return started
}

/** Builds a BGPPeer. Sessions come up only with peers, such as `tor` and `near`, at which a test router listens. */
function peer(name: string, address: string, fields: object = {}): Manifest {
  return metallb('BGPPeer', name, { myASN: 64500, peerASN: 64501, peerAddress: address, ...fields }, 'v1beta2')
}

const ofService = (name: string) => `${STATUSES}?labelSelector=metallb.io/service-name%3D${name}`
const peersOf = (object: Manifest | undefined) => {
  const peers = fieldAt(object, 'status', 'peers')
  return Array.isArray(peers) ? peers.join() : ''
}

const mine = (all: Objects) => [...all.values()].filter(({ metadata }) => metadata.labels?.['metallb.io/node'] === NODE)

/**
 * Waits until this node has exactly one ServiceBGPStatus for the Service and it lists these peers. Returns that object.
 */
async function statusOf(name: string, peers: string): Promise<Manifest> {
  const all = await observedAll(client, ofService(name), {
    holds: (objects) => mine(objects).length === 1 && peersOf(mine(objects)[0]) === peers,
    what: `there is one ServiceBGPStatus of ${name}, which names ${peers}`,
  })
  const [only] = mine(all)
  assert.ok(only)
  return only
}

async function noStatusOf(name: string): Promise<void> {
  const what = `there is no ServiceBGPStatus of ${name}`
  await observedAll(client, ofService(name), { holds: ({ size }) => size === 0, what })
}

const about = (name: string, reason: string) =>
  `fieldSelector=${encodeURIComponent(`involvedObject.name=${name},reason=${reason}`)}`

async function eventAbout(path: string, name: string, reason: string): Promise<Manifest> {
  const [event] = (
    await observedAll(client, `${path}?${about(name, reason)}`, {
      holds: ({ size }) => size > 0,
      what: `${name} has a ${reason} event`,
    })
  ).values()
  assert.ok(event)
  return event
}

/** Returns the count of each nodeAssigned event of a Service, keyed by message. */
async function assignments(name: string): Promise<Record<string, unknown>> {
  const { items } = await client.list(`${EVENTS}?${about(name, 'nodeAssigned')}`)
  return Object.fromEntries(items.map((event) => [String(fieldAt(event, 'message')), fieldAt(event, 'count')]))
}

const BY_BGP = `announcing from node "${NODE}" with protocol "bgp": routes are sent to tor`

test('the speaker writes a ServiceBGPStatus with peers, node and owner Pod, and records a nodeAssigned event', async () => {
  const elsewhere = { nodeSelectors: [{ matchLabels: { rack: 'another' } }] }
  await apply(client, [pool('a', '192.0.2.1-192.0.2.9'), metallb('BGPAdvertisement', 'a', {})])
  await apply(client, [peer('tor', ROUTER.address, { peerPort: TOR_PORT }), peer('elsewhere', '10.0.0.7', elsewhere)])
  await apply(client, [service('web'), endpointSlice('web', [NODE])])
  const { metadata, status } = await statusOf('web', 'tor')
  assert.match(metadata.name, /^bgp-/)
  assert.deepEqual(status, { node: NODE, serviceName: 'web', serviceNamespace: 'default', peers: ['tor'] })
  assert.deepEqual(metadata.labels, {
    'metallb.io/node': NODE,
    'metallb.io/service-name': 'web',
    'metallb.io/service-namespace': 'default',
  })
  const pod = await client.get('/api/v1/namespaces/metallb-system/pods/speaker-a')
  const owner = { apiVersion: 'v1', kind: 'Pod', name: 'speaker-a', uid: pod.metadata.uid }
  assert.deepEqual(fieldAt(metadata, 'ownerReferences'), [owner])
  const event = await eventAbout(EVENTS, 'web', 'nodeAssigned')
  const web = await client.get(`${SERVICES}/web`)
  assert.equal(fieldAt(event, 'involvedObject', 'uid'), web.metadata.uid)
  assert.deepEqual(await assignments('web'), { [BY_BGP]: 1 })
})

test('ServiceBGPStatus follows added and removed peers without another nodeAssigned event', async () => {
  await client.create(peer('agg', '10.0.0.9'))
  const { metadata } = await statusOf('web', 'agg,tor')
  await client.delete(peer('agg', '10.0.0.9'))
  assert.equal((await statusOf('web', 'tor')).metadata.name, metadata.name)
  assert.deepEqual(await assignments('web'), { [BY_BGP]: 1 })
})

/** Builds a Service with a shared address, for which each sharing Service contributes a route. */
function sharing(name: string, port: number): Manifest {
  const annotations = { 'metallb.io/allow-shared-ip': 'both', 'metallb.io/loadBalancerIPs': '192.0.2.9' }
  const ports = [{ name: 'http', protocol: 'TCP', port }]
  return service(name, { ports }, { labels: { app: name }, annotations })
}

function adFor(app: string, peers: readonly string[]): Manifest {
  return metallb('BGPAdvertisement', app, { peers, serviceSelectors: [{ matchLabels: { app } }] })
}

test('the ServiceBGPStatus of each Service on a shared address lists only the peers of its own routes', async () => {
  await client.create(peer('agg', '10.0.0.9'))
  await client.delete(metallb('BGPAdvertisement', 'a', {}))
  await apply(client, [adFor('one', ['tor']), adFor('two', ['agg'])])
  await noStatusOf('web')
  for (const name of ['one', 'two']) await apply(client, [endpointSlice(name, [NODE])])
  await apply(client, [sharing('one', 80), sharing('two', 81)])
  await Promise.all([statusOf('one', 'tor'), statusOf('two', 'agg')])
  for (const name of ['one', 'two']) await client.delete(service(name))
  await Promise.all([noStatusOf('one'), noStatusOf('two')])
  await client.delete(peer('agg', '10.0.0.9'))
  for (const name of ['one', 'two']) await client.delete(metallb('BGPAdvertisement', name, {}))
  await apply(client, [metallb('BGPAdvertisement', 'a', {})])
  await statusOf('web', 'tor')
})

/** Builds a ServiceBGPStatus such as an earlier speaker would leave behind. */
function left(name: string, node: string, of: string): Manifest {
  const object = metallb('ServiceBGPStatus', name, {})
  const labels = { 'metallb.io/node': node, 'metallb.io/service-name': of, 'metallb.io/service-namespace': 'default' }
  return { ...object, metadata: { ...object.metadata, labels } }
}

test('the speaker keeps the ServiceBGPStatus objects of other nodes, deletes its own orphans and recreates deleted ones', async () => {
  const first = await statusOf('web', 'tor')
  for (const object of [left('bgp-theirs', 'node-9', 'web'), left('bgp-orphan', NODE, 'gone')])
    await client.create(object)
  await noStatusOf('gone')
  await client.delete({ ...first, apiVersion: 'metallb.io/v1beta1', kind: 'ServiceBGPStatus' })
  await observedAll(client, ofService('web'), {
    holds: (all) =>
      all.size === 2 && !all.has(first.metadata.name) && [...all.values()].some((one) => peersOf(one) === 'tor'),
    what: 'the status of this node is recreated next to that of the other node',
  })
  await client.delete(endpointSlice('web', [NODE]))
  const names = await observedAll(client, ofService('web'), {
    holds: ({ size }) => size === 1,
    what: 'the status of this node is deleted',
  })
  assert.deepEqual([...names.keys()], ['bgp-theirs'])
  await client.delete(left('bgp-theirs', 'node-9', 'web'))
  await client.create(endpointSlice('web', [NODE]))
  await statusOf('web', 'tor')
})

test("a replacement speaker adopts its predecessor's ServiceBGPStatus without rewriting it", async () => {
  const found = await statusOf('web', 'tor')
  const said = await assignments('web')
  await speaker.kill()
  await apply(client, [service('leaves'), endpointSlice('leaves', [NODE])])
  await client.create(left('bgp-left', NODE, 'left'))
  speaker = await start('speaker', 'speaker-b', SPEAKER_PORT)
  await speaker.said('ready')
  await noStatusOf('left')
  await statusOf('leaves', 'tor')
  assert.equal((await statusOf('web', 'tor')).metadata.resourceVersion, found.metadata.resourceVersion)
  assert.deepEqual(await assignments('web'), said)
  await client.delete(service('leaves'))
  await noStatusOf('leaves')
})

const announced = (object: Manifest | undefined) => {
  const conditions = fieldAt(object, 'status', 'conditions')
  const all: readonly unknown[] = Array.isArray(conditions) ? conditions : []
  const found = all.find((one) => fieldAt(one, 'type') === 'metallb.io/Announced')
  return found === undefined ? '' : `${String(fieldAt(found, 'status'))} ${String(fieldAt(found, 'reason'))}`
}

test('the Announced condition is False for a Service without endpoints and becomes True once its routes are advertised', async () => {
  const place = { path: SERVICES, name: 'quiet' }
  await client.create(service('quiet'))
  await observed(
    client,
    place,
    (object) => announced(object) === 'False noEndpoints',
    'quiet is reported as not announced',
  )
  await client.create(endpointSlice('quiet', [NODE]))
  await observed(client, place, (object) => announced(object) === 'True Announced', 'quiet is reported as announced')
  const { items } = await client.list(`${OURS}/servicel2statuses`)
  assert.deepEqual(items, [])
  // It has no condition, because it was announced from the start.
  assert.equal(announced(await client.get(`${SERVICES}/web`)), '')
})

test("the Announced condition becomes False when the only eligible node dies, despite that node's stale status", async () => {
  const labels = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
  await createNode(client, 'spare', { address: '10.0.0.3', labels })
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: NODE } }
  const conditions = fieldAt(await client.get(`/api/v1/nodes/${NODE}`), 'status', 'conditions')
  const place = { path: SERVICES, name: 'quiet' }
  const becomes = async (words: string) => {
    await observed(client, place, (object) => announced(object) === words, `quiet is ${words}`)
  }
  await client.patchStatus(node, { conditions: [{ type: 'Ready', status: 'Unknown', reason: 'NodeStatusUnknown' }] })
  await becomes('False speakerSilent') // The other node has no speaker.
  await client.patchStatus(node, { conditions })
  await becomes('True Announced')
  await client.delete({ ...node, metadata: { name: 'spare' } })
})

const result = (object: Manifest | undefined) => fieldAt(object, 'status', 'result')

test('the speaker reports an invalid BGPPeer in its ConfigurationState and keeps the last valid peers', async () => {
  const place = { path: `${OURS}/configurationstates`, name: `speaker-${NODE}` }
  await observed(client, place, (object) => result(object) === 'Valid', 'the state is Valid')
  await client.create(peer('odd', '10.0.0.6', { bfdProfile: 'none' }))
  const invalid = await observed(client, place, (object) => result(object) === 'Invalid', 'the state is Invalid')
  assert.match(String(fieldAt(invalid, 'status', 'errorSummary')), /BGPPeer odd.*none/s)
  await apply(client, [service('later'), endpointSlice('later', [NODE])])
  await statusOf('later', 'tor')
  await client.delete(peer('odd', '10.0.0.6'))
  await observed(client, place, (object) => result(object) === 'Valid', 'the state is Valid again')
})

test('the speaker records session up, limited and down events on a BGPPeer, but none for peers of other nodes', async () => {
  await client.create(peer('near', ROUTER.address, { peerPort: ROUTER.port, dualStackAddressFamily: true }))
  const up = await eventAbout(PEER_EVENTS, 'near', 'BGPSessionUp')
  const { metadata } = await client.get('/apis/metallb.io/v1beta2/namespaces/metallb-system/bgppeers/near')
  const object = { apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', namespace: 'metallb-system', name: 'near' }
  assert.deepEqual(fieldAt(up, 'involvedObject'), { ...object, uid: metadata.uid })
  assert.equal(fieldAt(up, 'type'), 'Normal')
  assert.equal(fieldAt(up, 'message'), `node "${NODE}" has a BGP session with peer "near"`)
  const limited = await eventAbout(PEER_EVENTS, 'near', 'BGPSessionLimited')
  assert.equal(fieldAt(limited, 'type'), 'Warning')
  const lacks = /the session lacks IPv6, which the BGPPeer asks for/
  assert.match(String(fieldAt(limited, 'message')), lacks)
  await observedAll(client, `${OURS}/bgpsessionstates`, {
    holds: (all) => all.values().some((state) => lacks.test(String(fieldAt(state, 'status', 'message')))),
    what: 'a BGPSessionState reports the limitation too',
  })
  await statusOf('web', 'near,tor')
  const web = await client.get(`${SERVICES}/web`)
  const route = `${String(fieldAt(web, 'status', 'loadBalancer', 'ingress', 0, 'ip'))}/32`
  await until(() => router.routes.has(route), `the router to receive a route to ${route}`, 10_000)

  router.stop()
  const down = await eventAbout(PEER_EVENTS, 'near', 'BGPSessionDown')
  assert.equal(fieldAt(down, 'type'), 'Warning')
  assert.match(
    String(fieldAt(down, 'message')),
    new RegExp(`^node "${NODE}" has lost its BGP session with peer "near": .`),
  )
  await statusOf('web', 'near,tor') // The status lists the configured peers, not the established ones.
  const { items } = await client.list(`${PEER_EVENTS}?fieldSelector=involvedObject.name%3Delsewhere`)
  assert.deepEqual(items, [])
})

const replacing = (object: Manifest, name: string): Manifest => ({
  ...object,
  metadata: { ...object.metadata, annotations: { 'metallb.io/replaces': name } },
})

const isMoved = (web?: Manifest) => web?.metadata.annotations?.['metallb.io/ip-allocated-from-pool'] === 'b'

test('renaming a pool and a BGPPeer with metallb.io/replaces keeps the address and the BGP session', async () => {
  const [newPool, newPeer] = [pool('b', '192.0.2.1-192.0.2.9'), peer('rack', ROUTER.address, { peerPort: TOR_PORT })]
  const { sessions } = tor
  const held = fieldAt(await client.get(`${SERVICES}/web`), 'status', 'loadBalancer')
  await assert.rejects(client.create(newPool), /give b the annotation metallb\.io\/replaces: a/)
  const labels = { 'app.kubernetes.io/component': 'speaker' }
  const spec = { nodeName: 'node-9', serviceAccountName: 'speaker', containers: [{ name: 'speaker', image: 'none' }] }
  const theirs = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'theirs', namespace: 'metallb-system', labels },
    spec,
  }
  await client.create(theirs)
  await assert.rejects(client.create(replacing(newPool, 'a')), /MetalLB's speakers run \(on node-9\)/)
  await client.patchStatus(theirs, { phase: 'Succeeded' })

  await apply(client, [replacing(newPool, 'a'), replacing(newPeer, 'tor')])
  await statusOf('web', 'near,rack')
  await observed(client, { path: SERVICES, name: 'web' }, isMoved, 'web is in the new pool')
  for (const old of [pool('a', ''), peer('tor', '')]) await client.delete(old)
  await apply(client, [service('last'), endpointSlice('last', [NODE])])
  await statusOf('last', 'near,rack')
  assert.deepEqual(fieldAt(await client.get(`${SERVICES}/web`), 'status', 'loadBalancer'), held)
  assert.deepEqual([tor.sessions, tor.open], [sessions, 1])
})

test('the speaker falls back to an OPEN without capabilities early when another node has confirmed that the router needs it', async (t) => {
  const old = new PlainRouter(ROUTER.asn)
  old.takesCapabilities = false
  t.after(() => old.stop())
  await old.listen(ROUTER.address, ROUTER.port + 2)
  const labels = { 'metallb.io/node': 'node-9', 'metallb.io/peer': ROUTER.address }
  const metadata = { name: 'node-9-old', namespace: 'metallb-system', labels }
  const theirs = { apiVersion: 'metallb.io/v1beta1', kind: 'BGPSessionState', metadata }
  await client.create(theirs)
  const omittedCapabilities = ['routeRefresh', 'fourOctetAs', 'ipv4']
  await client.patchStatus(theirs, { node: 'node-9', bgpPeer: 'old', bgpStatus: 'Established', omittedCapabilities })
  const own = await client.create(peer('old', ROUTER.address, { peerPort: ROUTER.port + 2 }))
  await until(() => old.routes.size > 0, 'the router to receive a route', REFUSING_MS / 2)
  await client.delete(own)
})

test('the API server denied no request of the controller or speaker during the BGP status tests', () => {
  const refused = server.auditEvents().filter(({ responseStatus, user }) => {
    return responseStatus?.code === 403 && user.username.startsWith('system:serviceaccount:metallb-system:')
  })
  assert.deepEqual(
    refused.map(({ user, verb, requestURI }) => `${user.username} ${verb} ${requestURI}`),
    [],
  )
})

test('the speaker keeps its BGP session and routes when the CRDs are deleted with all configuration', async () => {
  const last = new PlainRouter(ROUTER.asn)
  await last.listen(ROUTER.address, ROUTER.port + 1)
  await client.create(peer('last', ROUTER.address, { peerPort: ROUTER.port + 1 }))
  await until(() => last.routes.size > 0, 'the router to receive a route', 10_000)
  await removeCrds(client)
  await speaker.said('the configuration vanishes, which nobody decided: it stays in use as it was')
  await sleep(1000)
  assert.deepEqual([last.open, last.routes.size > 0], [1, true])
  last.stop()
})
