// SPDX-License-Identifier: Apache-2.0
/** Provides the manifests and setup steps that the router tests of the guides share. */
import assert from 'node:assert/strict'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { guide, only } from './guide-text.ts'
import { scene } from './routers-open.ts'
import { NODES, type NodeName, type RouterName } from './routers-scene.ts'

export const SYSTEM = ['-n', 'metallb-system'] as const
/** Host addresses in the multi-router, high-availability and introductory guides. */
export const LAN = {
  'node-1': '192.168.1.10/24',
  'node-2': '192.168.1.11/24',
  'node-3': '192.168.1.12/24',
  'router-1': '192.168.1.1/24',
  'router-2': '192.168.1.2/24',
  'router-3': '192.168.1.3/24',
} as const
/** BGP settings of the routers in the multi-router guide. */
export const CLUSTER = { asn: 64_501, remoteAs: 64_500 } as const
export const PASSWORD = 'bgp-shared-secret'
export const PRODUCTION = only(guide('2.8-advertisements.yaml'), 'production-advertisement')
export const SERVICE = guide('2.18-critical-service.yaml')
export const SERVICE_ROUTE = '192.168.1.240/32'

/** Returns a record with the same value for each router. */
export function atAll<T>(value: T): Readonly<Record<RouterName, T>> {
  return { 'router-1': value, 'router-2': value, 'router-3': value }
}

/**
 * Resets the cluster and applies the guide's pools, advertisement and Service (with endpoints on all nodes), plus these
 * BGPPeers.
 */
export async function serve(peers: string): Promise<void> {
  const { world } = scene
  await world.clear()
  await world.client.apply(endpointSlice('critical-service', NODES))
  await world.applied([guide('2.4-pools.yaml'), peers, PRODUCTION, SERVICE].join('---\n'))
  assert.equal(await world.addressOf('critical-service'), '192.168.1.240')
}

/** Returns the YAML of a minimal LoadBalancer Service. */
export function plain(name: string, annotations = '{}'): string {
  return `apiVersion: v1
kind: Service
metadata: { name: ${name}, annotations: ${annotations} }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
`
}

/** Creates a minimal Service with endpoints on all nodes, and returns its address. */
export async function addPlain(name: string, annotations?: string): Promise<string> {
  await scene.world.client.apply(endpointSlice(name, NODES))
  await scene.world.applied(plain(name, annotations))
  return await scene.world.addressOf(name)
}

const isValid = (state: unknown) => fieldAt(state, 'status', 'result') === 'Valid'

/** Waits until a node's speaker reports a valid configuration. */
export async function findsNoError(node: NodeName): Promise<void> {
  const path = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
  await observed(
    scene.world.client,
    { path, name: `speaker-${node}` },
    isValid,
    `${node} reports a valid configuration`,
  )
}
