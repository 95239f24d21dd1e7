// SPDX-License-Identifier: Apache-2.0
/** Tests the manifests of examples/production with a controller, and the mistakes that users make in adapting them. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { formatCondition } from '../../../framework/apiserver/controller-fixture.ts'
import { buildMetallbObject, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { GuideClusterFixture } from './guide-fixture.ts'

const MANIFESTS = join(import.meta.dirname, '../../../../examples/production/manifests')
const SECRETS = ['edge-a-password', 'edge-b-password'] as const
let cluster: GuideClusterFixture

before(async () => {
  cluster = await GuideClusterFixture.create()
  await cluster.addNodes({ 'node-1': { address: '192.0.2.11' } })
  await cluster.startController()
  for (const name of SECRETS) await createPasswordSecret(name)
})
after(async () => await cluster.close())
beforeEach(async () => {
  await cluster.clear()
  await cluster.kubectlOrFail('apply', '-f', MANIFESTS)
})

async function createPasswordSecret(name: string): Promise<void> {
  await cluster.kubectlOrFail('-n', 'metallb-system', 'create', 'secret', 'generic', name, '--from-literal=password=x')
}

test('the Services of the production example get an external and an internal address, with no flag for their class', async () => {
  assert.equal(await cluster.waitForAddress('storefront', 'shop'), '203.0.113.40')
  assert.equal(await cluster.waitForAddress('back-office', 'shop'), '192.0.2.128')
  await cluster.waitForConfigState('Valid')
})

test('the external pool serves a namespace only after it is labelled', async () => {
  const annotations = { 'metallb.io/address-pool': 'external' }
  await cluster.kubectlOrFail('create', 'namespace', 'blog')
  await cluster.client.create(buildService('web', {}, { namespace: 'blog', annotations }))
  await cluster.waitForAssignedCondition('web', 'False PoolNotForService', 'blog')
  await cluster.kubectlOrFail('label', 'namespace', 'blog', 'example.com/external-addresses=allowed')
  assert.equal(await cluster.waitForAddress('web', 'blog'), '203.0.113.32')
})

test('a pool with serviceSelectors says that a Service lacks a label, and the external pool is no fallback', async () => {
  const serviceAllocation = { serviceSelectors: [{ matchLabels: { audience: 'staff' } }] }
  const patch = JSON.stringify({ spec: { serviceAllocation } })
  await cluster.waitForAddress('back-office', 'shop')
  await cluster.kubectlOrFail('-n', 'metallb-system', 'patch', 'ipaddresspool/internal', '--type=merge', '-p', patch)
  await cluster.waitForAssignedCondition('back-office', 'False AutoAssignOff', 'shop')

  const annotations = { 'metallb.io/loadBalancerIPs': '192.0.2.150' }
  await cluster.client.create(buildService('wiki', {}, { annotations }))
  await cluster.waitForAssignedCondition('wiki', 'False PoolNotForService')
  await cluster.waitForEvents('wiki', ['Warning AllocationFailed 1'])
  assert.match(
    await cluster.kubectlOrFail('events', '--for=service/wiki'),
    mention('AllocationFailed', 'serviceSelectors'),
  )
  await cluster.kubectlOrFail('label', 'service', 'wiki', 'audience=staff')
  assert.equal(await cluster.waitForAddress('wiki'), '192.0.2.150')
})

test('a Service whose static address is in no pool reports that', async () => {
  await cluster.client.create(buildService('stray', { loadBalancerIP: '203.0.113.200' }))
  await cluster.waitForAssignedCondition('stray', 'False AddressInNoPool')
})

test('the configuration is invalid while the password Secret of a BGPPeer is missing', async () => {
  const [name] = SECRETS
  await cluster.kubectlOrFail('-n', 'metallb-system', 'delete', 'secret', name)
  await cluster.waitForConfigState('Invalid', name)
  await createPasswordSecret(name)
  await cluster.waitForConfigState('Valid')
})

const isUnannounced = (service: Manifest | undefined) =>
  formatCondition(service, 'Announced') === 'False noMatchingAdvertisement'

test('a Service whose pool has no advertisement reports that it is not announced', async () => {
  await cluster.kubectlOrFail('-n', 'metallb-system', 'delete', 'l2advertisement', 'internal')
  const target = { path: '/api/v1/namespaces/shop/services', name: 'back-office' }
  await waitForObject(cluster.client, target, isUnannounced, 'the Service reports noMatchingAdvertisement')
})

test('the webhooks deny an overlapping pool and a second BGPPeer for a router, and admit the rest of the file', async () => {
  const items = [
    buildPool('staging', '192.0.2.160/28'),
    buildMetallbObject('BGPPeer', 'uplink', { myASN: 64_497, peerASN: 64_496, peerAddress: '192.0.2.1' }, 'v1beta2'),
    buildPool('spare', '192.0.2.192/28'),
  ]
  const { status, stdout, stderr } = await cluster.apply(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  assert.deepEqual([status, stdout], [1, 'ipaddresspool.metallb.io/spare created\n'])
  for (const word of ['staging', 'internal', 'poolOverlap', 'uplink', 'edge-a', 'peersShareAddress']) {
    assert.ok(stderr.includes(word), stderr)
  }
})
