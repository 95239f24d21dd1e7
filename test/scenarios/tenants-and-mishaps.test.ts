// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that hostile tenants and careless administrators cannot take addresses from other Services or leak passwords.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../src/lib/object.ts'
import { Configuration } from '../../src/programs/daemon/configuration.ts'
import { textOf } from '../../src/programs/daemon/last-valid.ts'
import { Cluster } from '../ipam/cluster.ts'
import { asks, pool as poolOf, ports, service } from '../ipam/objects.ts'
import { NAMESPACE, peer, pool } from '../model/objects.ts'

const addressesOf = ({ services }: Cluster) =>
  Object.fromEntries([...services.values()].map(({ name, ingress }) => [name, ingress.map(({ ip }) => ip).join()]))

const [LOW, HIGH] = [['192.0.2.0/31'], ['198.51.100.0/31']]
const MISHAPS: [name: string, steps: [type: 'applied' | 'deleted', object: KubeObject][]][] = [
  [
    'two pools swap their ranges',
    [
      ['applied', pool('a', HIGH)],
      ['applied', pool('b', LOW)],
    ],
  ],
  [
    'a pool is renamed and the old pool is deleted last',
    [
      ['applied', pool('c', LOW)],
      ['deleted', pool('a', LOW)],
    ],
  ],
]
for (const [name, steps] of MISHAPS) {
  test(`no Service loses its address when ${name}, although the objects arrive one at a time`, () => {
    const configuration = new Configuration(NAMESPACE)
    for (const object of [pool('a', LOW), pool('b', HIGH)]) configuration.apply({ type: 'applied', object })
    const cluster = new Cluster(configuration.reload()?.pools ?? [])
    cluster.apply(...['s1', 's2', 's3', 's4'].map((each) => service(each)))
    const before = addressesOf(cluster)
    assert.deepEqual(Object.values(before), ['192.0.2.0', '192.0.2.1', '198.51.100.0', '198.51.100.1'])
    for (const [type, object] of steps) {
      configuration.apply({ type, object })
      cluster.configure(configuration.reload()?.pools ?? [])
      assert.deepEqual(addressesOf(cluster), before)
    }
    assert.equal(configuration.obstacle(null), null)
    assert.notEqual(cluster.ledger.poolAt({ family: 'ipv4', bits: 0xc0000200n })?.name, 'a')
  })
}

const shared = asks({ 'allow-shared-ip': 'guessed' })
const GREED: [name: string, fields: object][] = [
  ["adds the other Service's port", { ...shared, ...ports('TCP/80', 'TCP/81') }],
  ['adds ten thousand ports', { ...shared, ...ports(...Array.from({ length: 10_000 }, (_, at) => `TCP/${at + 1}`)) }],
  ['changes its sharing key', asks({ 'allow-shared-ip': 'mine' })],
]
for (const [name, fields] of GREED) {
  test(`a Service that shares an address and ${name} is the one that moves, even though it is older`, () => {
    const pools = [poolOf('a', '192.0.2.0/31')]
    const cluster = new Cluster(pools)
    cluster.apply(service('web', { ...shared, createdMs: 2 }))
    cluster.apply(service('evil/x', { ...shared, ...ports('TCP/81'), createdMs: 1 }))
    assert.deepEqual(addressesOf(cluster), { web: '192.0.2.0', x: '192.0.2.0' })
    cluster.apply(service('web', { ...shared, createdMs: 2 }), service('evil/x', { ...fields, createdMs: 1 }))
    assert.deepEqual(addressesOf(cluster), { web: '192.0.2.0', x: '192.0.2.1' })
  })
}

test('the last valid configuration and its errors never contain a BGP password, in any field or form', () => {
  const annotated = peer('applied', { password: 'hunter2' })
  const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(annotated.spec) }
  const specs = [{ password: ['hunter2'] }, { password: { value: 'hunter2' } }, { passwordSecret: 'hunter2' }]
  const peers = [
    { ...annotated, metadata: { ...annotated.metadata, annotations } },
    ...specs.map((spec, at) => peer(`odd${at}`, { ...spec, peerAddress: `192.0.2.${at}` })),
  ]
  for (const object of peers) {
    const configuration = new Configuration(NAMESPACE)
    for (const each of [pool('a', LOW), object]) configuration.apply({ type: 'applied', object: each })
    configuration.reload()
    const text = textOf(configuration.valid)
    assert.match(text, new RegExp(`"name":"${object.metadata.name}"`))
    assert.doesNotMatch(text + JSON.stringify(configuration.problems), /hunter2/)
  }
})

test('a stored last valid configuration that is nested too deeply is ignored', () => {
  const deep = `${'{"a":'.repeat(100_000)}1${'}'.repeat(100_000)}`
  const metadata = '{"name": "a", "namespace": "metallb-system"}'
  const of = (spec: string) =>
    `{"pools": [{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": ${metadata}, "spec": ${spec}}]}`
  for (const text of [deep, `{"pools": ${deep}}`, of(deep), of(`{"addresses": ${deep}}`)]) {
    const started = new Configuration(NAMESPACE)
    started.apply({ type: 'applied', object: pool('b', []) })
    started.reload()
    const before = started.obstacle(null)
    started.recall(text)
    assert.equal(started.reload(), null)
    assert.equal(started.obstacle(null), before)
  }
})
