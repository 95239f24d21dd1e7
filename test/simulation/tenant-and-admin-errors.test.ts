// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that hostile tenants and careless administrators cannot take addresses from other Services or leak passwords.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConfigStore } from '../../src/daemon/config-store.ts'
import { serializeLastGoodConfig } from '../../src/daemon/last-good-config-codec.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { runToCompletion } from '../../src/lib/steps.ts'
import { AllocatorFixture } from '../framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool as buildIpamPool,
  buildService,
  withMetallbAnnotations,
  withPorts,
} from '../framework/builders/ipam/parsed-objects.ts'
import { buildPeerObject, buildPoolObject, NAMESPACE } from '../framework/builders/model/kube-objects.ts'

const listAddresses = ({ services }: AllocatorFixture) =>
  Object.fromEntries([...services.values()].map(({ name, ingress }) => [name, ingress.map(({ ip }) => ip).join()]))

const [LOW, HIGH] = [['192.0.2.0/31'], ['198.51.100.0/31']]
const POOL_EDITS: Readonly<{ name: string; steps: [type: 'applied' | 'deleted', object: KubeObject][] }>[] = [
  {
    name: 'two pools swap their ranges',
    steps: [
      ['applied', buildPoolObject('a', HIGH)],
      ['applied', buildPoolObject('b', LOW)],
    ],
  },
  {
    name: 'a pool is renamed and the old pool is deleted last',
    steps: [
      ['applied', buildPoolObject('c', LOW)],
      ['deleted', buildPoolObject('a', LOW)],
    ],
  },
]
for (const { name, steps } of POOL_EDITS) {
  test(`no Service loses its address when ${name}, although the objects arrive one at a time`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    for (const object of [buildPoolObject('a', LOW), buildPoolObject('b', HIGH)]) {
      configuration.apply({ type: 'applied', object })
    }
    const cluster = new AllocatorFixture(configuration.reload()?.pools ?? [])
    cluster.apply(...['s1', 's2', 's3', 's4'].map((each) => buildService(each)))
    const before = listAddresses(cluster)
    assert.deepEqual(Object.values(before), ['192.0.2.0', '192.0.2.1', '198.51.100.0', '198.51.100.1'])
    for (const [type, object] of steps) {
      configuration.apply({ type, object })
      cluster.configure(configuration.reload()?.pools ?? [])
      assert.deepEqual(listAddresses(cluster), before)
    }
    assert.equal(configuration.getBlockingError(), null)
    assert.notEqual(cluster.table.findPool({ family: 'ipv4', bits: 0xc0000200n })?.name, 'a')
  })
}

const shared = withMetallbAnnotations({ 'allow-shared-ip': 'guessed' })
const SHARING_VIOLATIONS: Readonly<{ name: string; fields: object }>[] = [
  { name: "adds the other Service's port", fields: { ...shared, ...withPorts('TCP/80', 'TCP/81') } },
  {
    name: 'adds ten thousand ports',
    fields: { ...shared, ...withPorts(...Array.from({ length: 10_000 }, (_, at) => `TCP/${at + 1}`)) },
  },
  { name: 'changes its sharing key', fields: withMetallbAnnotations({ 'allow-shared-ip': 'mine' }) },
]
for (const { name, fields } of SHARING_VIOLATIONS) {
  test(`a Service that shares an address and ${name} is the one that moves, even though it is older`, () => {
    const pools = [buildIpamPool('a', '192.0.2.0/31')]
    const cluster = new AllocatorFixture(pools)
    cluster.apply(buildService('web', { ...shared, createdMs: 2 }))
    cluster.apply(buildService('evil/x', { ...shared, ...withPorts('TCP/81'), createdMs: 1 }))
    assert.deepEqual(listAddresses(cluster), { web: '192.0.2.0', x: '192.0.2.0' })
    cluster.apply(buildService('web', { ...shared, createdMs: 2 }), buildService('evil/x', { ...fields, createdMs: 1 }))
    assert.deepEqual(listAddresses(cluster), { web: '192.0.2.0', x: '192.0.2.1' })
  })
}

test('the last valid configuration and its errors never contain a BGP password, in any field or form', () => {
  const annotated = buildPeerObject('applied', { password: 'hunter2' })
  const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(annotated.spec) }
  const specs = [{ password: ['hunter2'] }, { password: { value: 'hunter2' } }, { passwordSecret: 'hunter2' }]
  const peers = [
    { ...annotated, metadata: { ...annotated.metadata, annotations } },
    ...specs.map((spec, at) => buildPeerObject(`odd${at}`, { ...spec, peerAddress: `192.0.2.${at}` })),
  ]
  for (const object of peers) {
    const configuration = new ConfigStore(NAMESPACE)
    for (const each of [buildPoolObject('a', LOW), object]) configuration.apply({ type: 'applied', object: each })
    configuration.reload()
    const text = runToCompletion(serializeLastGoodConfig(configuration.lastGood))
    assert.match(text, new RegExp(`"name":"${object.metadata.name}"`))
    assert.doesNotMatch(text + JSON.stringify(configuration.problems), /hunter2/)
  }
})

test('a stored last valid configuration that is nested too deeply is ignored', () => {
  const deep = `${'{"a":'.repeat(100_000)}1${'}'.repeat(100_000)}`
  const metadata = '{"name": "a", "namespace": "metallb-system"}'
  const wrapPoolSpec = (spec: string) =>
    `{"pools": [{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": ${metadata}, "spec": ${spec}}]}`
  for (const text of [deep, `{"pools": ${deep}}`, wrapPoolSpec(deep), wrapPoolSpec(`{"addresses": ${deep}}`)]) {
    const started = new ConfigStore(NAMESPACE)
    started.apply({ type: 'applied', object: buildPoolObject('b', []) })
    started.reload()
    const before = started.getBlockingError()
    started.restoreLastGood(text)
    assert.equal(started.reload(), null)
    assert.equal(started.getBlockingError(), before)
  }
})
