// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what a starting controller may and may not wait for. Others depend on its readiness, including the API server.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { afterEach, before as setUp, after as tearDown, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, CRDS, installation, readManifests } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { metallb, namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import type { LogLine } from '../../lab/cluster/program.ts'
import { until } from '../../lab/wait.ts'
import { addressOf, ipOf, SERVICES } from './controller-stage.ts'
import { ControllerPod, HUB, leadTo, makePodNetwork } from './webhook-pods.ts'

const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller'
const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const OURS = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const EVENTS = '/api/v1/namespaces/metallb-system/events'
const PEERS = '/apis/metallb.io/v1beta2/namespaces/metallb-system/bgppeers'
/** A controller that may lead tries to acquire a free Lease at once, and again after 2 s. */
const LEASE_ASKED_MS = 2500
/** The maximum backoff between two list attempts, plus the time for the list itself. */
const LISTED_AGAIN_MS = 35_000
const rights = installation('rights')

let server: ApiServer
let client: ApiClient
let number = 0
const pods: ControllerPod[] = []

setUp(async () => {
  makePodNetwork()
  server = await startApiServer({ address: HUB, flags: { 'enable-aggregator-routing': 'true' } })
  client = server.client
  await apply(client, [namespace(), ...rights, crdOfOld()])
  await client.create(metallb('BGPPeer', 'old', { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.1' }))
  await applyCrds(client)
  await apply(client, installation('webhooks'))
})
afterEach(async () => {
  await Promise.all(pods.splice(0).map((pod) => pod.stop()))
  await client.send('DELETE', LEASE)
})
tearDown(async () => await server.stop())

async function start(...args: readonly string[]): Promise<ControllerPod> {
  const pod = await ControllerPod.start(++number, server.kubeconfigFor('controller'), args)
  pods.push(pod)
  return pod
}

/** Waits until the Pod is ready and then adds it to the endpoints of the webhook Service, as Kubernetes would. */
async function ready(pod: ControllerPod): Promise<void> {
  const isReady = async () => (await pod.readyStatus()) === 200 || undefined
  await until(isReady, () => `the Pod does not become ready; ${pod.program.lastWords()}`, 30_000)
  await leadTo(client, [pod])
}

/** Builds the BGPPeer CRD of older clusters, whose storage version is v1beta1. */
function crdOfOld(): Manifest {
  const [crd] = readManifests(join(CRDS, 'bgppeers.metallb.io.yaml'))
  const versions = fieldAt(crd, 'spec', 'versions')
  assert.ok(crd && Array.isArray(versions))
  const stored = versions.map((version) => ({ ...version, storage: fieldAt(version, 'name') === 'v1beta1' }))
  return { ...crd, spec: { ...Object(crd['spec']), versions: stored } }
}

test('the controller becomes ready although a BGPPeer stored as v1beta1 is unreadable until its conversion webhook is up', async () => {
  let answer: unknown
  const isUnreadable = async () => {
    answer = (await client.send('GET', PEERS)).body
    return String(fieldAt(answer, 'message')).includes('conversion webhook') || undefined
  }
  await until(
    isUnreadable,
    () => `the BGPPeer is readable without the conversion webhook: ${JSON.stringify(answer)}`,
    30_000,
  )
  const pod = await start()
  await ready(pod)
  await pod.program.said('leading', LISTED_AGAIN_MS)
  assert.equal((await client.list(PEERS)).items.length, 1)
  await client.request('DELETE', `${PEERS}/old`)
})

test('the controller picks up objects that were applied before it started, and records an event on a conflicting pool', async () => {
  const advertisement = metallb('L2Advertisement', 'lan', {})
  await apply(client, [pool('lan', '198.51.100.1-198.51.100.9'), advertisement, service('first')])
  await ready(await start())
  assert.equal(await addressOf(server, 'first'), '198.51.100.1')
  await Promise.all(pods.splice(0).map((pod) => pod.stop()))
  await apply(client, [pool('later', '198.51.100.9/32')])
  await start()
  const { metadata } = await client.get(`${OURS}/ipaddresspools/later`)
  const selector = encodeURIComponent(`involvedObject.uid=${metadata.uid}`)
  const events = await observedAll(client, `${EVENTS}?fieldSelector=${selector}`, {
    holds: (all) => all.size > 0,
    what: 'the conflicting pool has an event',
  })
  const [event] = events.values()
  assert.deepEqual([events.size, fieldAt(event, 'reason')], [1, 'heldBack'])
  assert.match(
    String(fieldAt(event, 'message')),
    /^spec\.addresses\[0\]: .*overlaps.* of pool lan; .* \(poolOverlap\)$/,
  )
  for (const object of [pool('later'), pool('lan'), advertisement, service('first')]) await client.delete(object)
})

function mayCreateSecret(rule: unknown): boolean {
  return String(fieldAt(rule, 'resources')) === 'secrets' && String(fieldAt(rule, 'verbs')).includes('create')
}

test('the controller becomes ready and leads without permission to create the memberlist Secret or read its owner', async () => {
  const narrowed = rights.filter(({ kind, metadata }) => kind === 'Role' && metadata.name === 'controller')
  for (const role of narrowed) {
    const rules = fieldAt(role, 'rules')
    assert.ok(Array.isArray(rules) && rules.some(mayCreateSecret))
    const narrow = (rule: unknown) => (mayCreateSecret(rule) ? { ...Object(rule), verbs: ['list', 'watch'] } : rule)
    await client.apply({ ...role, rules: rules.map(narrow) })
  }
  const pod = await start('--ml-secret-name=memberlist', '--deployment=renamed')
  await pod.program.said('the Secret of the member list could not be made, will be retried')
  await ready(pod)
  await pod.program.said('leading')
  await apply(client, narrowed)
  const place = { path: SECRETS, name: 'memberlist' }
  const secret = await observed(client, place, (it) => it !== undefined, 'the Secret is created once that is permitted')
  assert.equal(fieldAt(secret, 'metadata', 'ownerReferences'), undefined)
  await pod.program.said('created the Secret of the member list')
  const warnings = pod.program.lines.filter(({ level, msg }) => level === 'warn' && msg.includes('Deployment renamed'))
  assert.equal(warnings.length, 1)
})

test('with --webhook-mode=onlywebhook the controller becomes ready but acquires no Lease and assigns no address', async () => {
  const pod = await start('--webhook-mode=onlywebhook')
  await ready(pod)
  await pod.program.said('ready') // All caches are synced, so a normal controller would become leader now.
  await apply(client, [pool('a', '192.0.2.1-192.0.2.9')])
  await client.create(service('web'))
  await sleep(LEASE_ASKED_MS)
  assert.equal((await client.send('GET', LEASE)).status, 404)
  assert.equal(ipOf(await client.get(`${SERVICES}/web`)), '')
  await start()
  assert.equal(await addressOf(server, 'web'), '192.0.2.1')
})

const ADDRESS_POOLS = 'addresspools.metallb.io'
const crdOfAddressPools: Manifest = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: ADDRESS_POOLS, annotations: { 'api-approved.kubernetes.io': 'unapproved, a test' } },
  spec: {
    group: 'metallb.io',
    scope: 'Namespaced',
    names: { kind: 'AddressPool', plural: 'addresspools', singular: 'addresspool', listKind: 'AddressPoolList' },
    versions: [{ name: 'v1beta1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }],
  },
}

function warnsOfPools({ level, msg }: LogLine): boolean {
  return level === 'warn' && msg.includes('IPAddressPool')
}

test('the controller warns once that the obsolete AddressPool CRD is ignored, and what to use instead', async () => {
  const before = await start()
  await before.program.said('leading')
  await before.stop()
  assert.equal(before.program.lines.some(warnsOfPools), false, 'the AddressPool CRD does not exist yet')
  await apply(client, [crdOfAddressPools])
  const pod = await start()
  const { msg } = await pod.program.said(warnsOfPools)
  assert.ok(msg.includes(ADDRESS_POOLS), msg)
  await pod.program.said('leading')
  assert.equal(pod.program.lines.filter(warnsOfPools).length, 1)
})
