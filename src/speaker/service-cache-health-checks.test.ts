// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPool } from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { APPROVED_ADDRESSES_CONFIG_MAP } from '../model/pool/other-class-address-allowlist.ts'
import { PoolIndex } from '../model/pool/pool-index.ts'
import { ServiceCache } from './service-cache.ts'

const ADDRESS = '192.0.2.1'
const CLASS = 'example.com/gateway'
const HEALTH_CHECK = { 'metallb.io/healthCheckNodePort': '8080' }

function buildService(namespace: string, spec: object, extra: Readonly<Record<string, string>> = {}): KubeObject {
  const annotations = { 'metallb.io/allow-shared-ip': namespace, ...extra }
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace, labels: {}, annotations },
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: [{ ip: ADDRESS }] } },
  }
}

function buildApprovals(...namespaces: readonly string[]): KubeObject {
  const metadata = { name: APPROVED_ADDRESSES_CONFIG_MAP, namespace: 'metallb-system', labels: {}, annotations: {} }
  const addresses = namespaces.map((namespace) => `${namespace}/web ${ADDRESS}`).join('\n')
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { addresses } }
}

function createCache(announceClasses: string[], objects: readonly KubeObject[]): ServiceCache {
  const cache = new ServiceCache({ classes: [], namespace: 'metallb-system', needsApprovals: true })
  cache.setPools(new PoolIndex([buildPool('p', '192.0.2.0/24', { announceClasses })]))
  for (const object of objects) cache.apply({ type: 'applied', object })
  return cache
}

const VICTIM = buildService('bank', {}, HEALTH_CHECK)
const GATEWAY = buildService('tenant', { loadBalancerClass: CLASS })

for (const { name, classes, objects } of [
  { name: 'the pool does not list its class', classes: [], objects: [VICTIM, GATEWAY] },
  { name: 'it is not approved', classes: [CLASS], objects: [VICTIM, GATEWAY] },
  { name: 'it was approved first', classes: [CLASS], objects: [buildApprovals('tenant'), GATEWAY, VICTIM] },
]) {
  test(`a Service of another class takes no part in the election of another Service's address if ${name}`, () => {
    assert.equal(createCache(classes, objects).sharers.get('bank/web'), undefined)
  })
}

test('the speaker replans a Service with a health check when the controller approves another Service to use the same address', () => {
  const checked = buildService('bank', { loadBalancerClass: CLASS }, HEALTH_CHECK)
  const cache = createCache([CLASS], [buildApprovals('bank'), checked, GATEWAY])
  assert.equal(cache.sharers.get('bank/web'), undefined)
  cache.sharers.takeAffected()

  cache.apply({ type: 'applied', object: buildApprovals('bank', 'tenant') })
  assert.ok(cache.sharers.takeAffected().includes('bank/web'))
  assert.equal(cache.sharers.get('bank/web')?.length, 2)

  cache.setPools(new PoolIndex([]))
  assert.equal(cache.sharers.get('bank/web'), undefined)
})
