// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a scenario in which the controller and speaker need each of their RBAC permissions, then compares the granted
 * permissions with the audit log.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { after, before, test } from 'node:test'
import { asRecord } from '../../../../src/lib/unstructured.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { AuditEvent } from '../../../framework/apiserver/audit-log.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import {
  findPermissionMismatches,
  listAuditedRequests,
  listGrantedPermissions,
} from '../../../framework/apiserver/rbac-audit.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { installedObjects, NODE_NAME, startInstalledCluster, startPod } from './installation-fixture.ts'

const PROMETHEUS = createServiceAccountUser('prometheus', 'monitoring')
const SERVICES = '/api/v1/namespaces/default/services'
const EVENTS = '/api/v1/namespaces/default/events'
const L2_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
const BGP_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicebgpstatuses'
const SESSION_STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/bgpsessionstates'
const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const OLD_KINDS = new Set(['addresspools.metallb.io'])
const CONTROLLER_PORT = 9120
const STANDBY_PORT = 9121
const SPEAKER_PORT = 9122
const ANOTHER_PORT = 9123

let server: ApiServer
let client: ApiClient
const programs: MetallbProcess[] = []

before(async () => {
  server = await startInstalledCluster([PROMETHEUS])
  client = server.client
})
after(async () => {
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

test('the controller and speaker are never denied a request and use every RBAC permission that they are granted', async () => {
  await startAll()
  await configure()
  await repeatAllocationFailure()
  await scrape()
  await withdrawAndReannounce()
  await createServiceWithoutEndpoints()
  await createAndDeleteEachKind()
  await replaceSpeaker()
  await stepDownAndStop()
  const mismatches = ['controller', 'speaker'].flatMap((name) => {
    const account = { name, namespace: 'metallb-system' }
    const uses = listAuditedRequests(`system:serviceaccount:metallb-system:${name}`, server.readAuditEvents())
    return findPermissionMismatches(account, listGrantedPermissions(account, installedObjects), uses)
  })
  // The controller reads endpoints only if the BGP sessions of some nodes are down and others are up, and this cluster
  // has one node. src/controller/status/not-announced-reason.test.ts covers that.
  assert.deepEqual(mismatches, ['controller may list endpointslices.discovery.k8s.io everywhere and never does'])
  assert.deepEqual([...new Set(getPodListSelectors())], ['app=metallb,component=speaker', 'spec.nodeName=node-1'])
})

test("the memberlist Secret has the format that MetalLB's speakers also accept, and no owner whose deletion would change the key", async () => {
  const secret = await client.get('/api/v1/namespaces/metallb-system/secrets/memberlist')
  assert.deepEqual(Object.keys(Object(getNestedField(secret, 'data'))), ['secretkey'])
  const key = Buffer.from(String(getNestedField(secret, 'data', 'secretkey')), 'base64').toString()
  assert.match(key, /^[A-Za-z0-9+/]{22}$/)
  assert.equal(Buffer.from(key, 'base64').length, 16)
  assert.equal(getNestedField(secret, 'metadata', 'ownerReferences'), undefined)
})

/**
 * Returns the selectors with which speakers listed Pods: for memberlist peers, and for their own Pod if its name is not
 * in the environment.
 */
function getPodListSelectors(): string[] {
  const lists = server.readAuditEvents().filter(({ verb, objectRef, user }) => {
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
  await Promise.all([controller.waitForLog('leading'), controller.waitForLog('webhooks are ready')])
  const args = ['--webhook-mode=disabled'] // The first controller already uses the webhook port.
  const standby = await startPod(server, { program: 'controller', name: 'controller-b', port: STANDBY_PORT, args })
  programs.push(standby)
  await standby.waitForLog('ready')
  const speaker = await startPod(server, { program: 'speaker', name: 'speaker-a', port: SPEAKER_PORT })
  programs.push(speaker)
  await speaker.waitForLog('ready')
  const { details } = await speaker.waitForLog('memberlist is configured')
  const { bind, encryption } = asRecord(details)
  assert.deepEqual({ bind, encryption }, { bind: '10.0.0.1:7946', encryption: 'AES-GCM' })
}

/**
 * Configures layer 2 and BGP. Nothing listens at the peer's address. The peer has graceful restart, to keep routes
 * while a speaker is replaced.
 */
async function configure(): Promise<void> {
  const passwordSecret = { name: 'tor-password' }
  const peering = { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.9', enableGracefulRestart: true, passwordSecret }
  const spec = { addresses: ['192.0.2.1-192.0.2.9'], retainFor: '1s', announceClasses: ['example.com/gateway'] }
  await applyManifests(client, [buildMetallbObject('IPAddressPool', 'a', spec)])
  await applyManifests(client, [
    buildMetallbObject('L2Advertisement', 'a', {}),
    buildMetallbObject('BGPAdvertisement', 'a', {}),
  ])
  await applyManifests(client, [buildMetallbObject('BGPPeer', 'tor', peering, 'v1beta2'), buildPasswordSecret('first')])
  await applyManifests(client, [buildService('web'), buildEndpointSlice('web', [NODE_NAME])])
  const web = await waitForObject(client, { path: SERVICES, name: 'web' }, hasAddress, 'web has an address')
  assert.equal(getNestedField(web, 'status', 'loadBalancer', 'ingress', 0, 'ip'), '192.0.2.1')
  await waitForServiceStatuses('the speaker reports that it announces', (subjects) => subjects.includes('web'))
  const first = await waitForPasswordsCopy(() => true)
  await applyManifests(client, [buildPasswordSecret('second')])
  await waitForPasswordsCopy((copy) => copy.metadata.resourceVersion !== first?.metadata.resourceVersion)
}

function buildPasswordSecret(text: string): Manifest {
  const metadata = { name: 'tor-password', namespace: 'metallb-system' }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'Opaque', stringData: { password: text } }
}

function waitForPasswordsCopy(holds: (copy: Manifest) => boolean): Promise<Manifest | undefined> {
  const target = { path: '/api/v1/namespaces/metallb-system/secrets', name: 'metallb-bgp-passwords' }
  return waitForObject(client, target, (copy) => copy !== undefined && holds(copy), 'the passwords are copied')
}

function buildServiceRequestingIp(address: string): Manifest {
  return buildService('asks', {}, { annotations: { 'metallb.io/loadBalancerIPs': address } })
}

/** Provokes the same allocation failure twice, so that its Event is created and then patched with a new count. */
async function repeatAllocationFailure(): Promise<void> {
  await client.create(buildServiceRequestingIp('203.0.113.1'))
  await waitForEventCount('asks', 1)
  await client.apply(buildServiceRequestingIp('192.0.2.2'))
  await waitForObject(client, { path: SERVICES, name: 'asks' }, hasAddress, 'asks has an address')
  await client.apply(buildServiceRequestingIp('203.0.113.1'))
  await waitForEventCount('asks', 2)
}

async function scrape(): Promise<void> {
  const rules = [{ nonResourceURLs: ['/metrics', '/api/v1/report'], verbs: ['get'] }]
  await applyManifests(client, [
    { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'ClusterRole', metadata: { name: 'scraper' }, rules },
    {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'ClusterRoleBinding',
      metadata: { name: 'scraper' },
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'scraper' },
      subjects: [{ apiGroup: 'rbac.authorization.k8s.io', kind: 'User', name: PROMETHEUS.name }],
    },
  ])
  for (const port of [CONTROLLER_PORT, SPEAKER_PORT]) assert.equal(await getHttpStatus(port, '/metrics'), 200)
  assert.equal(await getHttpStatus(CONTROLLER_PORT, '/api/v1/report?refresh=true'), 200)
}

async function getHttpStatus(port: number, path: string): Promise<number> {
  const headers = { Authorization: `Bearer ${PROMETHEUS.token}` }
  const sent = request({ host: '127.0.0.1', port, path, headers, rejectUnauthorized: false, agent: false })
  sent.end()
  const [response] = await once(sent, 'response')
  response.resume()
  return response.statusCode
}

/** Makes the speaker withdraw a Service, announce it again, and finally delete its status objects. */
async function withdrawAndReannounce(): Promise<void> {
  await client.delete(buildEndpointSlice('web', [NODE_NAME]))
  await waitForServiceStatuses('the speaker reports that it does not announce', (subjects) => !subjects.includes('web'))
  await client.create(buildEndpointSlice('web', [NODE_NAME]))
  await waitForServiceStatuses('the speaker reports that it announces again', (subjects) => subjects.includes('web'))
  await client.delete(buildService('web'))
  await waitForServiceStatuses(
    'the speaker has no status for the deleted Service',
    (subjects) => !subjects.includes('web'),
  )
}

/**
 * Creates a Service without endpoints, which no node announces. The controller then reports the reason.
 */
async function createServiceWithoutEndpoints(): Promise<void> {
  await client.create(buildService('quiet'))
  const quiet = await waitForObject(
    client,
    { path: SERVICES, name: 'quiet' },
    isUnannounced,
    'quiet is reported as not announced',
  )
  assert.match(String(getAnnouncedCondition(quiet)?.['message']), /^default\/quiet has no ready endpoint/)
  await client.create(buildEndpointSlice('quiet', [NODE_NAME]))
  await waitForObject(client, { path: SERVICES, name: 'quiet' }, isAnnounced, 'quiet is reported as announced')
}

/**
 * Creates and deletes one object of each kind, so that each of the three processes checks whether its CRD was removed.
 */
async function createAndDeleteEachKind(): Promise<void> {
  const extra = [
    buildPool('extra', '198.51.100.0/28'),
    ...['L2Advertisement', 'BGPAdvertisement', 'BFDProfile', 'Community'].map((kind) =>
      buildMetallbObject(kind, 'extra', {}),
    ),
    buildMetallbObject('BGPPeer', 'extra', { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.8' }, 'v1beta2'),
  ]
  await applyManifests(client, extra)
  // The session state is written after three seconds, by which time all three processes have seen these objects.
  await waitForObjects(client, SESSION_STATES, {
    holds: (all) => [...all.values()].some(({ status }) => getNestedField(status, 'bgpPeer') === 'extra'),
    what: 'the speaker reports that it has no session with extra',
  })
  await client.create(buildService('brief'))
  const record = { path: RESERVATIONS, name: 'service.default.brief' }
  await waitForObject(client, record, (object) => object !== undefined, 'the controller creates a retention record')
  await client.delete(buildService('brief'))
  await waitForObject(client, record, (object) => object === undefined, 'the address is no longer retained')
  for (const object of extra) await client.delete(object)
  const expected = programs.length * (extra.length + 1) // Each process also reads a CRD once at startup.
  await pollUntil(
    () => countCrdReads() >= expected || undefined,
    () => `${countCrdReads()} CRD reads`,
    10_000,
  )
}

function countCrdReads(): number {
  return server.readAuditEvents().filter(isCrdRead).length
}

function isCrdRead({ verb, objectRef }: AuditEvent): boolean {
  return verb === 'get' && objectRef?.resource === 'customresourcedefinitions' && !OLD_KINDS.has(objectRef.name ?? '')
}

function getAnnouncedCondition(object: Manifest | undefined): Readonly<Record<string, unknown>> | undefined {
  const conditions = getNestedField(object, 'status', 'conditions')
  const all: readonly Readonly<Record<string, unknown>>[] = Array.isArray(conditions) ? conditions : []
  return all.find(({ type }) => type === 'metallb.io/Announced')
}

function isUnannounced(object: Manifest | undefined): boolean {
  return getAnnouncedCondition(object)?.['status'] === 'False'
}

function isAnnounced(object: Manifest | undefined): boolean {
  return getAnnouncedCondition(object)?.['status'] === 'True'
}

/**
 * Replaces the speaker by one that has no Pod name in its environment and must find its Pod among those of the node.
 * Because a BGPPeer is invalid, that speaker and an additional controller start from the last valid configuration.
 */
async function replaceSpeaker(): Promise<void> {
  const [, , speaker] = programs
  const invalidPeer = buildMetallbObject(
    'BGPPeer',
    'odd',
    { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.8', bfdProfile: 'x' },
    'v1beta2',
  )
  await client.create(invalidPeer)
  assert.ok(speaker)
  await client.delete({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'speaker-a', namespace: 'metallb-system' } })
  await speaker.stop()
  const podOptions = { program: 'speaker', name: 'speaker-b', port: SPEAKER_PORT, isUnnamed: true } as const
  programs[2] = await startPod(server, podOptions)
  await client.create(buildService('owned'))
  await client.create(buildEndpointSlice('owned', [NODE_NAME]))
  await waitForObjects(client, L2_STATUSES, {
    holds: (all) =>
      [...all.values()].some((one) => getNestedField(one, 'metadata', 'ownerReferences', 0, 'name') === 'speaker-b'),
    what: 'a status is owned by the Pod of the second speaker',
  })
  const args = ['--webhook-mode=disabled']
  const another = await startPod(server, { program: 'controller', name: 'controller-c', port: ANOTHER_PORT, args })
  programs.push(another)
  await another.waitForLog('ready')
  await another.stop()
  await client.delete(invalidPeer)
}

/** Stops the leader, lets the standby take over, and then stops all components. */
async function stepDownAndStop(): Promise<void> {
  const [leader, standby, speaker] = programs
  assert.ok(leader && standby && speaker)
  await leader.stop()
  await standby.waitForLog('leading')
  await client.create(buildService('late'))
  await waitForObject(client, { path: SERVICES, name: 'late' }, hasAddress, 'late has an address')
  await Promise.all([standby.stop(), speaker.stop()])
}

function hasAddress(object: Manifest | undefined): boolean {
  return getNestedField(object, 'status', 'loadBalancer', 'ingress', 0, 'ip') !== undefined
}

async function waitForEventCount(name: string, times: number): Promise<void> {
  await waitForObjects(client, `${EVENTS}?fieldSelector=involvedObject.name%3D${name}`, {
    holds: (events) => [...events.values()].some((event) => Number(getNestedField(event, 'count')) >= times),
    what: `an Event for ${name} has a count of ${times}`,
  })
}

/** Waits until the Service names in both the ServiceL2Status and the ServiceBGPStatus objects satisfy the predicate. */
async function waitForServiceStatuses(what: string, holds: (services: readonly unknown[]) => boolean): Promise<void> {
  for (const path of [L2_STATUSES, BGP_STATUSES]) {
    await waitForObjects(client, path, {
      holds: (all) => holds([...all.values()].map((one) => getNestedField(one, 'status', 'serviceName'))),
      what: `${what} (${path})`,
    })
  }
}
