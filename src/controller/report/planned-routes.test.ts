// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStandingField } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildHostnameSelector,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { systemClock } from '../../lib/clock.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { STOPPED_CONDITION } from '../../model/configuration-state.ts'
import { Controller } from '../controller.ts'
import { listPlannedRoutes } from './planned-routes.ts'

const buildService = (name: string, externalTrafficPolicy = 'Cluster') => {
  const spec = { type: 'LoadBalancer', externalTrafficPolicy, ports: [{ port: 80 }] }
  return buildCoreObject('Service', name, { spec }, { namespace: 'default' })
}
const withAddress = (address: string) => ({ addresses: [{ type: 'InternalIP', address }] })
const ROUTED = [
  buildPoolObject('a', ['192.0.2.0/30']),
  buildBgpAdvertisement('out', { localPref: 200, communities: ['65535:65281'] }),
  buildNodeObject('iris1', {}, withAddress('10.0.0.11')),
  buildNodeObject('iris2', {}, withAddress('fd00::12')),
]

async function planRoutes(...objects: readonly KubeObject[]): Promise<readonly unknown[]> {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const client = api.createClient()
  const deps = { source: client, sink: client, log: createLog('none'), clock: systemClock }
  const options = { ...deps, namespace: 'metallb-system', classes: [], fillDefaults: true }
  const controller = new Controller(options)
  await controller.start()
  const routes = [...listPlannedRoutes(controller.view)]
  await controller.stop()
  return routes
}

const common = { prefix: '192.0.2.0/32', origin: 'igp', med: null, communities: ['no-export'], largeCommunities: [] }
const web = { ...common, service: 'default/web' }

test('listPlannedRoutes lists routes from every node to eBGP and iBGP peers, with the next hop if known', async () => {
  const internal = buildPeerObject('rr', { peerASN: 64_500, peerAddress: '192.0.2.253', sourceAddress: '10.9.9.9' })
  const routes = await planRoutes(...ROUTED, buildPeerObject('tor'), internal, buildService('web'))
  const toRr = { ...web, peer: 'rr', asPath: '', nextHops: ['10.9.9.9'], localPref: 200 }
  const toTor = { ...web, peer: 'tor', asPath: '64500', localPref: null }
  assert.deepEqual(routes, [
    { ...toRr, node: 'iris1' },
    { ...toTor, node: 'iris1', nextHops: ['10.0.0.11'] },
    { ...toRr, node: 'iris2' },
    { ...toTor, node: 'iris2', nextHops: [] },
  ])
})

test('listPlannedRoutes lists only nodes that the peer selects, and uses localASN in the AS path', async () => {
  const tor = buildPeerObject('tor', { nodeSelectors: [buildHostnameSelector('iris2')], localASN: 64_999 })
  const routes = await planRoutes(...ROUTED, tor, buildService('web', 'Local'), buildService('internal'))
  assert.deepEqual(
    routes
      .map((route) => ['service', 'node', 'asPath'].map((field) => getNestedString(route, field)).join(' '))
      .toSorted(),
    ['default/internal iris2 64999', 'default/web iris2 64999'],
  )
})

test('listPlannedRoutes omits a node that is being deleted while other nodes remain', async () => {
  const leaving = { ...buildNodeObject('iris1'), spec: { taints: [{ key: 'ToBeDeletedByClusterAutoscaler' }] } }
  const routes = await planRoutes(...ROUTED, leaving, buildPeerObject('tor'), buildService('web', 'Local'))
  assert.deepEqual(
    routes.map((route) => getNestedString(route, 'node')),
    ['iris2'],
  )
})

function buildState(node: string, status: object): KubeObject {
  const object = buildCoreObject('ConfigurationState', `speaker-${node}`, { status }, { namespace: 'metallb-system' })
  return { ...object, apiVersion: 'metallb.io/v1beta1' }
}

for (const { name, conditions, expected } of [
  { name: 'omits a node that has published that it is drained', conditions: [], expected: ['iris2'] },
  {
    name: 'keeps a drained node if the other speaker has stopped',
    conditions: [{ ...STOPPED_CONDITION, lastTransitionTime: '2027-01-01T00:00:00Z' }],
    expected: ['iris1'],
  },
]) {
  test(`listPlannedRoutes ${name}`, async () => {
    const drained = buildState('iris1', buildStandingField({ drained: true }))
    const other = buildState('iris2', { ...buildStandingField(), conditions })

    const routes = await planRoutes(...ROUTED, drained, other, buildPeerObject('tor'), buildService('web'))

    assert.deepEqual(
      routes.map((route) => getNestedString(route, 'node')),
      expected,
    )
  })
}

test('listPlannedRoutes returns nothing without peers, without addresses, or for non-LoadBalancer Services', async () => {
  assert.deepEqual(await planRoutes(...ROUTED, buildService('web')), [])
  assert.deepEqual(await planRoutes(...ROUTED.slice(1), buildPeerObject('tor'), buildService('web')), [])
  const plain = buildCoreObject('Service', 'plain', { spec: { ports: [{ port: 80 }] } }, { namespace: 'default' })
  assert.deepEqual(await planRoutes(...ROUTED, buildPeerObject('tor'), plain), [])
})
