// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a scenario in which the controller and speaker need each of their RBAC permissions, then compares the granted
 * permissions with the audit log. rights.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { after, before, test } from 'node:test'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import type { AuditEvent } from '../../lab/cluster/audit.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { until } from '../../lab/wait.ts'
import { fieldsOf } from '../../src/lib/unchecked.ts'
import { install, installed, NODE, startPod } from './installation.ts'
import { grantedTo, usesOf, wrongRights } from './used-rights.ts'

const PROMETHEUS = serviceAccount('prometheus', 'monitoring')
const SERVICES = '/api/v1/namespaces/default/services'
const EVENTS = '/api/v1/namespaces/default/events'
const L2_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
const BGP_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicebgpstatuses'
const SESSION_STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/bgpsessionstates'
const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const OLD_KINDS = new Set(['addresspools.metallb.io', 'bgpsessionstates.frrk8s.metallb.io'])
const CONTROLLER_PORT = 9120
const STANDBY_PORT = 9121
const SPEAKER_PORT = 9122
const ANOTHER_PORT = 9123

let server: ApiServer
let client: ApiClient
const programs: ClusterProgram[] = []

before(async () => {
  server = await install([PROMETHEUS])
  client = server.client
})
after(async () => {
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

test('the controller and speaker are never denied a request and use every RBAC permission that they are granted', async () => {
  await startAll()
  await configure()
  await refuseAndServe()
  await scrape()
  await moveAround()
  await silence()
  await tidyUp()
  await replaceSpeaker()
  await endTheDay()
  const wrong = ['controller', 'speaker'].flatMap((name) => {
    const account = { name, namespace: 'metallb-system' }
    const uses = usesOf(`system:serviceaccount:metallb-system:${name}`, server.auditEvents())
    return wrongRights(account, grantedTo(account, installed), uses)
  })
  assert.deepEqual(wrong, [])
  assert.deepEqual([...new Set(podLists())], ['app=metallb,component=speaker', 'spec.nodeName=node-1'])
})

test("the memberlist Secret has the format that MetalLB's speakers also accept, and is owned by the controller Deployment", async () => {
  const secret = await client.get('/api/v1/namespaces/metallb-system/secrets/memberlist')
  assert.deepEqual(Object.keys(Object(fieldAt(secret, 'data'))), ['secretkey'])
  const key = Buffer.from(String(fieldAt(secret, 'data', 'secretkey')), 'base64').toString()
  assert.match(key, /^[A-Za-z0-9+/]{22}$/)
  assert.equal(Buffer.from(key, 'base64').length, 16)
  const { metadata } = await client.get('/apis/apps/v1/namespaces/metallb-system/deployments/controller')
  const owner = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'controller', uid: metadata.uid }
  assert.deepEqual(fieldAt(secret, 'metadata', 'ownerReferences'), [owner])
})

/**
 * Returns the selectors with which speakers listed Pods: for memberlist peers, and for their own Pod if its name is not
 * in the environment.
 */
function podLists(): string[] {
  const lists = server.auditEvents().filter(({ verb, objectRef, user }) => {
    return verb === 'list' && objectRef?.resource === 'pods' && user.username.endsWith(':speaker')
  })
  return lists.map(({ requestURI }) => {
    const query = new URL(requestURI, 'https://x').searchParams
    return query.get('fieldSelector') ?? query.get('labelSelector') ?? ''
  })
}

/** Starts two controllers, of which one serves webhooks, and a speaker. */
async function startAll(): Promise<void> {
  const controller = await startPod(server, { program: 'controller', name: 'controller-a', port: CONTROLLER_PORT })
  programs.push(controller)
  await Promise.all([controller.said('leading'), controller.said('webhooks are ready')])
  const args = ['--webhook-mode=disabled'] // The first controller already uses the webhook port.
  const standby = await startPod(server, { program: 'controller', name: 'controller-b', port: STANDBY_PORT, args })
  programs.push(standby)
  await standby.said('ready')
  const speaker = await startPod(server, { program: 'speaker', name: 'speaker-a', port: SPEAKER_PORT })
  programs.push(speaker)
  await speaker.said('ready')
  const { details } = await speaker.said('the ring of speakers is set up')
  const { bind, encryption } = fieldsOf(details)
  assert.deepEqual({ bind, encryption }, { bind: '10.0.0.1:7946', encryption: 'AES-GCM' })
}

/**
 * Configures layer 2 and BGP. Nothing listens at the peer's address. The peer has graceful restart, to keep routes
 * while a speaker is replaced.
 */
async function configure(): Promise<void> {
  const passwordSecret = { name: 'tor-password' }
  const peering = { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.9', enableGracefulRestart: true, passwordSecret }
  const spec = { addresses: ['192.0.2.1-192.0.2.9'], keepFor: '1s', announceClasses: ['example.com/gateway'] }
  await apply(client, [metallb('IPAddressPool', 'a', spec)])
  await apply(client, [metallb('L2Advertisement', 'a', {}), metallb('BGPAdvertisement', 'a', {})])
  await apply(client, [metallb('BGPPeer', 'tor', peering, 'v1beta2'), password('first')])
  await apply(client, [service('web'), endpointSlice('web', [NODE])])
  const web = await observed(client, { path: SERVICES, name: 'web' }, hasAddress, 'web has an address')
  assert.equal(fieldAt(web, 'status', 'loadBalancer', 'ingress', 0, 'ip'), '192.0.2.1')
  await statuses('the speaker reports that it announces', (subjects) => subjects.includes('web'))
  const first = await copyOfPasswords(() => true)
  await apply(client, [password('second')])
  await copyOfPasswords((copy) => copy.metadata.resourceVersion !== first?.metadata.resourceVersion)
}

function password(text: string): Manifest {
  const metadata = { name: 'tor-password', namespace: 'metallb-system' }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'Opaque', stringData: { password: text } }
}

function copyOfPasswords(holds: (copy: Manifest) => boolean): Promise<Manifest | undefined> {
  const place = { path: '/api/v1/namespaces/metallb-system/secrets', name: 'metallb-bgp-passwords' }
  return observed(client, place, (copy) => copy !== undefined && holds(copy), 'the passwords are copied')
}

function asks(address: string): Manifest {
  return service('asks', {}, { annotations: { 'metallb.io/loadBalancerIPs': address } })
}

/** Provokes the same allocation failure twice, so that its Event is created and then patched with a new count. */
async function refuseAndServe(): Promise<void> {
  await client.create(asks('203.0.113.1'))
  await eventAbout('asks', 1)
  await client.apply(asks('192.0.2.2'))
  await observed(client, { path: SERVICES, name: 'asks' }, hasAddress, 'asks has an address')
  await client.apply(asks('203.0.113.1'))
  await eventAbout('asks', 2)
}

async function scrape(): Promise<void> {
  await apply(client, [service('shared', {}, { annotations: { 'fleet.metallb.io/rank': '0' } })])
  const rules = [
    { nonResourceURLs: ['/metrics', '/api/v1/status', '/api/v1/doctor', '/api/v1/explain'], verbs: ['get'] },
  ]
  await apply(client, [
    { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'ClusterRole', metadata: { name: 'scraper' }, rules },
    {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'ClusterRoleBinding',
      metadata: { name: 'scraper' },
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'scraper' },
      subjects: [{ apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: PROMETHEUS.name }],
    },
  ])
  for (const port of [CONTROLLER_PORT, SPEAKER_PORT]) assert.equal(await statusAt(port, '/metrics'), 200)
  assert.equal(await statusAt(CONTROLLER_PORT, '/api/v1/status'), 200)
  assert.equal(await statusAt(CONTROLLER_PORT, '/api/v1/doctor'), 200)
  assert.equal(await statusAt(CONTROLLER_PORT, '/api/v1/explain?kind=service&name=default/web'), 200)
}

async function statusAt(port: number, path: string): Promise<number> {
  const headers = { Authorization: `Bearer ${PROMETHEUS.token}` }
  const sent = request({ host: '127.0.0.1', port, path, headers, rejectUnauthorized: false, agent: false })
  sent.end()
  const [response] = await once(sent, 'response')
  response.resume()
  return response.statusCode
}

/** Makes the speaker withdraw a Service, announce it again, and finally delete its status objects. */
async function moveAround(): Promise<void> {
  await client.delete(endpointSlice('web', [NODE]))
  await statuses('the speaker reports that it does not announce', (subjects) => !subjects.includes('web'))
  await client.create(endpointSlice('web', [NODE]))
  await statuses('the speaker reports that it announces again', (subjects) => subjects.includes('web'))
  await client.delete(service('web'))
  await statuses('the speaker has no status for the deleted Service', (subjects) => !subjects.includes('web'))
}

/**
 * Creates a Service without endpoints, which no node announces. The controller then reads its EndpointSlices and
 * reports the reason.
 */
async function silence(): Promise<void> {
  await client.create(service('quiet'))
  const quiet = await observed(
    client,
    { path: SERVICES, name: 'quiet' },
    isUnannounced,
    'quiet is reported as not announced',
  )
  assert.match(String(announcedOf(quiet)?.['message']), /^default\/quiet has no endpoint that can serve/)
  await client.create(endpointSlice('quiet', [NODE]))
  await observed(client, { path: SERVICES, name: 'quiet' }, isAnnounced, 'quiet is reported as announced')
}

/**
 * Creates and deletes one object of each kind, so that each of the three processes checks whether its CRD was removed.
 */
async function tidyUp(): Promise<void> {
  const extra = [
    pool('extra', '198.51.100.0/28'),
    ...['L2Advertisement', 'BGPAdvertisement', 'BFDProfile', 'Community'].map((kind) => metallb(kind, 'extra', {})),
    metallb('BGPPeer', 'extra', { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.8' }, 'v1beta2'),
  ]
  await apply(client, extra)
  // The session state is written after three seconds, by which time all three processes have seen these objects.
  await observedAll(client, SESSION_STATES, {
    holds: (all) => [...all.values()].some(({ status }) => fieldAt(status, 'bgpPeer') === 'extra'),
    what: 'the speaker reports that it has no session with extra',
  })
  await client.create(service('brief'))
  const note = { path: RESERVATIONS, name: 'service.default.brief' }
  await observed(client, note, (object) => object !== undefined, 'the controller creates a retention record')
  await client.delete(service('brief'))
  await observed(client, note, (object) => object === undefined, 'the address is no longer retained')
  for (const object of extra) await client.delete(object)
  const expected = programs.length * (extra.length + 1) // Each process also reads a CRD once at startup.
  await until(
    () => countLooks() >= expected || undefined,
    () => `${countLooks()} CRD reads`,
    10_000,
  )
}

function countLooks(): number {
  return server.auditEvents().filter(isLook).length
}

function isLook({ verb, objectRef }: AuditEvent): boolean {
  return verb === 'get' && objectRef?.resource === 'customresourcedefinitions' && !OLD_KINDS.has(objectRef.name ?? '')
}

function announcedOf(object: Manifest | undefined): Readonly<Record<string, unknown>> | undefined {
  const conditions = fieldAt(object, 'status', 'conditions')
  const all: readonly Readonly<Record<string, unknown>>[] = Array.isArray(conditions) ? conditions : []
  return all.find(({ type }) => type === 'metallb.io/Announced')
}

function isUnannounced(object: Manifest | undefined): boolean {
  return announcedOf(object)?.['status'] === 'False'
}

function isAnnounced(object: Manifest | undefined): boolean {
  return announcedOf(object)?.['status'] === 'True'
}

/**
 * Replaces the speaker by one that has no Pod name in its environment and must find its Pod among those of the node.
 * Because a BGPPeer is invalid, that speaker and an additional controller start from the last valid configuration.
 */
async function replaceSpeaker(): Promise<void> {
  const [, , speaker] = programs
  const odd = metallb(
    'BGPPeer',
    'odd',
    { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.8', bfdProfile: 'x' },
    'v1beta2',
  )
  await client.create(odd)
  assert.ok(speaker)
  await speaker.stop()
  await client.delete({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'speaker-a', namespace: 'metallb-system' } })
  const plan = { program: 'speaker', name: 'speaker-b', port: SPEAKER_PORT, isUnnamed: true } as const
  programs[2] = await startPod(server, plan)
  await client.create(service('owned'))
  await client.create(endpointSlice('owned', [NODE]))
  await observedAll(client, L2_STATUSES, {
    holds: (all) =>
      [...all.values()].some((one) => fieldAt(one, 'metadata', 'ownerReferences', 0, 'name') === 'speaker-b'),
    what: 'a status is owned by the Pod of the second speaker',
  })
  const args = ['--webhook-mode=disabled']
  const another = await startPod(server, { program: 'controller', name: 'controller-c', port: ANOTHER_PORT, args })
  programs.push(another)
  await another.said('ready')
  await another.stop()
  await client.delete(odd)
}

/** Stops the leader, lets the standby take over, and then stops all components. */
async function endTheDay(): Promise<void> {
  const [leader, standby, speaker] = programs
  assert.ok(leader && standby && speaker)
  await leader.stop()
  await standby.said('leading')
  await client.create(service('late'))
  await observed(client, { path: SERVICES, name: 'late' }, hasAddress, 'late has an address')
  await Promise.all([standby.stop(), speaker.stop()])
}

function hasAddress(object: Manifest | undefined): boolean {
  return fieldAt(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') !== undefined
}

async function eventAbout(name: string, times: number): Promise<void> {
  await observedAll(client, `${EVENTS}?fieldSelector=involvedObject.name%3D${name}`, {
    holds: (events) => [...events.values()].some((event) => Number(fieldAt(event, 'count')) >= times),
    what: `an Event for ${name} has a count of ${times}`,
  })
}

/** Waits until the Service names in both the ServiceL2Status and the ServiceBGPStatus objects satisfy the predicate. */
async function statuses(what: string, holds: (services: readonly unknown[]) => boolean): Promise<void> {
  for (const path of [L2_STATUSES, BGP_STATUSES]) {
    await observedAll(client, path, {
      holds: (all) => holds([...all.values()].map((one) => fieldAt(one, 'status', 'serviceName'))),
      what: `${what} (${path})`,
    })
  }
}
