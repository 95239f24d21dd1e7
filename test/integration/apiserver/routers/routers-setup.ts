// SPDX-License-Identifier: Apache-2.0
/** Provides the addresses, objects and setup steps that the tests in this directory share. */
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildEndpointSlice, buildMetallbObject, buildService } from '../../../framework/apiserver/object-builders.ts'
import {
  NODE_NAMES,
  type NodeName,
  ROUTER_NAMES,
  type RouterName,
  type RouterOptions,
  type RoutersFixture,
} from './routers-fixture.ts'

export const NAMESPACE_ARGS = ['-n', 'metallb-system'] as const
export const CLUSTER_ASN = 64_496
export const ROUTER_ASN = 64_510
export const ADDRESSES = {
  'node-1': '192.0.2.21',
  'node-2': '192.0.2.22',
  'node-3': '192.0.2.23',
  'router-1': '192.0.2.251',
  'router-2': '192.0.2.252',
  'router-3': '192.0.2.253',
} as const
/** The address of the Service `shop`, which is the first usable one of the pool `public`. */
export const SHOP_ADDRESS = '198.51.100.1'

/** Gives the hosts their addresses and starts the speakers. That of node-3 has no capability but NET_RAW. */
export async function startSpeakers(fixture: RoutersFixture): Promise<void> {
  await fixture.assignAddresses(Object.fromEntries(Object.entries(ADDRESSES).map(([name, ip]) => [name, `${ip}/24`])))
  await Promise.all(
    NODE_NAMES.map((node) => fixture.startSpeaker(node, node === 'node-3' ? { capability: 'net_raw' } : {})),
  )
}

/**
 * Restarts the given routers and stops the others. Leaves the cluster with the pool `public`, the BGPAdvertisement
 * `main`, the Service `shop` and no BGPPeer.
 */
export async function resetNetwork(
  fixture: RoutersFixture,
  routers: Readonly<Partial<Record<RouterName, Partial<RouterOptions>>>>,
): Promise<void> {
  await fixture.cluster.clear()
  for (const name of ROUTER_NAMES) {
    if (routers[name] === undefined) await fixture.stopRouter(name)
    else await fixture.startRouter(name, { asn: ROUTER_ASN, remoteAs: CLUSTER_ASN, ...routers[name] })
  }
  await applyObjects(
    fixture,
    buildMetallbObject('IPAddressPool', 'public', { addresses: ['198.51.100.0/26'], avoidBuggyIPs: true }),
    buildAdvertisement('main', { ipAddressPools: ['public'] }),
    buildEndpointSlice('shop', NODE_NAMES),
    buildService('shop'),
  )
  await fixture.cluster.waitForSpecificAddress('shop', SHOP_ADDRESS)
}

/** Applies the objects in order with kubectl, and asserts that all are admitted. */
export async function applyObjects({ cluster }: RoutersFixture, ...items: readonly Manifest[]): Promise<void> {
  await cluster.applyOrFail(JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

/** Builds a BGPPeer that is named after its router. `fields` are merged into its spec. */
export function buildPeer(router: RouterName, fields: object = {}, version = 'v1beta2'): Manifest {
  const spec = { peerAddress: ADDRESSES[router], peerASN: ROUTER_ASN, myASN: CLUSTER_ASN, ...fields }
  return buildMetallbObject('BGPPeer', router, spec, version)
}

export function buildAdvertisement(name: string, spec: object): Manifest {
  return buildMetallbObject('BGPAdvertisement', name, spec)
}

type RouteFields = Readonly<{ prefix?: string; asPath?: readonly number[]; communities?: readonly string[] }>

/** Returns one path per node in the format of `listRoutes`. The defaults describe the Service `shop`. */
export function formatRoutes(
  nodes: readonly NodeName[],
  { prefix = `${SHOP_ADDRESS}/32`, asPath = [CLUSTER_ASN], communities = [] }: RouteFields = {},
): string[] {
  return nodes.map((node) => [prefix, node, `[${asPath.join(' ')}]`, ...communities].join(' '))
}
