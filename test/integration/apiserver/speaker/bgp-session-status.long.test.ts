// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what `kubectl get` and `kubectl describe` show an administrator about misconfigured BGPPeers. The tests run in
 * order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { runKubectl } from '../../../framework/apiserver/kubectl.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { NODE_NAME, startInstalledCluster, startPod } from '../install/installation-fixture.ts'
import { StubBgpRouter } from './stub-bgp-router.ts'

const SESSIONS = '/apis/metallb.io/v1beta1/namespaces/metallb-system/bgpsessionstates'
const PEERS = '/apis/metallb.io/v1beta2/namespaces/metallb-system/bgppeers'
const PEER_EVENTS = '/api/v1/namespaces/metallb-system/events'
const L2_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
const SERVICES = '/api/v1/namespaces/default/services'
const ROUTER = { address: '10.0.0.2', port: 1790, asn: 64501 }

let server: ApiServer
let client: ApiClient
const programs: MetallbProcess[] = []
const router = new StubBgpRouter(ROUTER.asn)

before(async () => {
  server = await startInstalledCluster()
  client = server.client
  runIp('address', 'add', `${ROUTER.address}/32`, 'dev', 'lo')
  await router.listen(ROUTER.address, ROUTER.port, 'right')
  const controller = await startComponent('controller', 9120)
  await Promise.all([controller.waitForLog('leading'), controller.waitForLog('webhooks are ready')])
  await (await startComponent('speaker', 9122)).waitForLog('ready')
})
after(async () => {
  router.stop()
  await Promise.all(programs.map(async (program) => await program.kill()))
  await server.stop()
})

async function startComponent(program: 'controller' | 'speaker', port: number): Promise<MetallbProcess> {
  const started = await startPod(server, { program, name: `${program}-a`, port })
  programs.push(started)
  return started
}

const kubectl = (...args: readonly string[]) => runKubectl({ server }, ...args)

function buildPasswordSecret(password: string): Manifest {
  const metadata = { name: 'tor', namespace: 'metallb-system' }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'kubernetes.io/basic-auth', stringData: { password } }
}

/** Builds a correct BGPPeer and overrides these fields. */
function buildPeer(name: string, fields: object): Manifest {
  const validSpec = { myASN: 64500, peerASN: ROUTER.asn, peerAddress: ROUTER.address, peerPort: ROUTER.port }
  return buildMetallbObject('BGPPeer', name, { ...validSpec, passwordSecret: { name: 'tor' }, ...fields }, 'v1beta2')
}

/** Waits until the message of an event of the BGPPeer matches. */
async function waitForPeerEvent(name: string, what: RegExp): Promise<void> {
  const path = `${PEER_EVENTS}?fieldSelector=involvedObject.name%3D${name}`
  const holds = (all: ReadonlyMap<string, Manifest>) =>
    [...all.values()].some((event) => what.test(String(getNestedField(event, 'message'))))
  await waitForObjects(client, path, { holds, what: `an event of ${name} matches ${what}`, deadlineMs: 60_000 })
}

async function waitForSessionState(name: string, expected: RegExp): Promise<void> {
  const holds = (all: ReadonlyMap<string, Manifest>) =>
    [...all.values()].some(
      ({ status }) => getNestedField(status, 'bgpPeer') === name && expected.test(JSON.stringify(status)),
    )
  await waitForObjects(client, SESSIONS, {
    holds,
    what: `the session with ${name} matches ${expected}`,
    deadlineMs: 60_000,
  })
}

/** Waits until the BGPPeer's status.sessions has this value, and returns its row of `kubectl get`. */
async function waitForPeerRow(name: string, sessions: string): Promise<string> {
  const holds = (object: Manifest | undefined) => getNestedField(object, 'status', 'sessions') === sessions
  await waitForObject(client, { path: PEERS, name }, holds, `${name} has ${sessions} sessions`)
  return await getSingleRow('bgppeers')
}

/** Returns the only row that `kubectl get` prints, without the object's name. */
async function getSingleRow(...args: readonly string[]): Promise<string> {
  const rows = (await kubectl('-n', 'metallb-system', 'get', ...args, '--no-headers')).trim().split('\n')
  assert.equal(rows.length, 1)
  return rows
    .join()
    .replace(/^\S+ +/, '')
    .replaceAll(/ +/g, ' ')
}

async function waitForSessionCount(count: number): Promise<void> {
  await waitForObjects(client, SESSIONS, {
    holds: ({ size }) => size === count,
    what: `the cluster has ${count} sessions`,
  })
}

async function waitForAnnouncedCondition(expected: RegExp): Promise<void> {
  const holds = (object: Manifest | undefined) => {
    const conditions = getNestedField(object, 'status', 'conditions')
    const all: readonly unknown[] = Array.isArray(conditions) ? conditions : []
    const found = all.find((one) => getNestedField(one, 'type') === 'metallb.io/Announced')
    return expected.test(['status', 'reason', 'message'].map((field) => String(getNestedField(found, field))).join(' '))
  }
  await waitForObject(
    client,
    { path: SERVICES, name: 'web' },
    holds,
    `the Announced condition of web matches ${expected}`,
  )
}

test('a wrong BGP password is reported in a BGPPeer event, the BGPSessionState and the Service condition', async () => {
  await applyManifests(client, [
    buildPasswordSecret('wrong'),
    buildPool('a', '192.0.2.0/24'),
    buildMetallbObject('BGPAdvertisement', 'a', {}),
  ])
  await applyManifests(client, [buildPeer('password', {}), buildService('web'), buildEndpointSlice('web', [NODE_NAME])])

  const causes = ['firewall', 'another password'] as const
  await waitForSessionState('password', mention('"Active"', ...causes))
  await waitForPeerEvent('password', mention('node-1', 'no BGP session', 'peer password', ...causes))
  await waitForAnnouncedCondition(mention('False NoSession default/web', 'node-1', 'BGPPeer'))

  const shown = await kubectl('-n', 'metallb-system', 'describe', 'bgppeer', 'password')
  assert.match(shown, mention('Warning BGPSessionDown', ...causes))
  const [head = '', row = ''] = (await kubectl('-n', 'metallb-system', 'get', 'bgpsessionstates')).split('\n')
  assert.deepEqual(head.split(/ +/), ['NAME', 'NODE', 'PEER', 'VRF', 'BGP', 'BFD'])
  assert.match(row, /^node-1-password-\S+ +node-1 +10\.0\.0\.2 +Active +N\/A$/)
  assert.doesNotMatch(await kubectl('describe', 'service', 'web'), /nodeAssigned/)
})

test('a wrong peer ASN is reported in a BGPPeer event, the BGPSessionState and the BGPPeer status', async () => {
  await client.delete(buildPeer('password', {}))
  await waitForSessionCount(0) // Otherwise the speaker may receive the correct password first and establish the old session.
  await applyManifests(client, [buildPasswordSecret('right'), buildPeer('asn', { peerASN: 64999 })])
  const expected = mention('AS 64501', 'expected 64999')
  await waitForSessionState('asn', expected)
  await waitForPeerEvent('asn', expected)
  assert.match(await kubectl('-n', 'metallb-system', 'describe', 'bgppeer', 'asn'), expected)
  assert.match(await kubectl('-n', 'metallb-system', 'get', 'bgpsessionstates', '-o', 'wide'), expected)
  assert.equal(await waitForPeerRow('asn', '0/1'), '10.0.0.2 64999 0/1')
})

test('after the BGPPeer is corrected, the session comes up and a Service event names the peer that gets the routes', async () => {
  await applyManifests(client, [buildPeer('asn', {})])
  await waitForSessionState('asn', /"Established"/)
  await waitForAnnouncedCondition(/^True Announced/)
  await waitForSessionCount(1)

  const facts = ['node-1', 'bgp', 'sent to asn'] as const
  const isExpected = ({ reason, message }: Manifest) =>
    reason === 'nodeAssigned' && mention(...facts).test(String(message))
  const holds = (all: ReadonlyMap<string, Manifest>) => [...all.values()].some(isExpected)
  await waitForObjects(client, '/api/v1/namespaces/default/events', {
    holds,
    what: 'an event names the peer that gets the routes',
  })
  assert.match(await kubectl('describe', 'service', 'web'), mention('nodeAssigned', ...facts))
})

test('kubectl get shows the state of BGPPeers, pools, Service statuses and sessions in their printer columns', async () => {
  assert.equal(await waitForPeerRow('asn', '1/1'), '10.0.0.2 64501 1/1')
  const layer2 = buildMetallbObject('L2Advertisement', 'a', { interfaces: ['eth0'] })
  await applyManifests(client, [layer2])
  await waitForObjects(client, L2_STATUSES, {
    holds: (all) => [...all.values()].some(({ status }) => status !== undefined),
    what: 'a node announces web over layer 2',
  })
  const kinds = [['ipaddresspools'], ['servicebgpstatuses'], ['servicel2statuses', '-o', 'wide'], ['bgpsessionstates']]
  const rows: string[] = []
  for (const kind of kinds) rows.push(await getSingleRow(...kind))
  assert.deepEqual(rows, [
    'true false ["192.0.2.0/24"] 1 255',
    'node-1 web default ["asn"]',
    'node-1 web default [{"name":"eth0"}]',
    'node-1 10.0.0.2 Established N/A',
  ])
  await client.delete(layer2)
})

test('a Service reports noSession when its router stops, and deleting the BGPPeer deletes its BGPSessionState', async () => {
  router.stop()
  await waitForSessionState('asn', /"Active"/)
  // The colon introduces the cause, whose words depend on how the connection ended.
  await waitForAnnouncedCondition(mention('False NoSession', 'node-1', 'BGPPeer asn:'))
  await client.delete(buildPeer('asn', {}))
  await waitForSessionCount(0)
})

test('the speaker is never denied a request and patches BGPSessionStates at most 12 times', () => {
  const events = server.readAuditEvents().filter(({ user }) => user.username.endsWith(':metallb-system:speaker'))
  assert.deepEqual(
    events.filter(({ responseStatus }) => responseStatus?.code === 403),
    [],
  )
  const writes = events.filter(({ verb, objectRef }) => verb === 'patch' && objectRef?.resource === 'bgpsessionstates')
  assert.ok(writes.length <= 12, `${writes.length} writes`)
})
