// SPDX-License-Identifier: Apache-2.0
/** Provides the manifests and setup steps that the router tests of the guides share. */
import assert from 'node:assert/strict'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildEndpointSlice } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { readGuideBlock, selectYamlDocuments } from '../guides/guide-text.ts'
import { NODE_NAMES, type NodeName, type RouterName } from './routers-fixture.ts'
import { fixture } from './routers-shared-fixture.ts'

export const NAMESPACE_ARGS = ['-n', 'metallb-system'] as const
/** Host addresses in the multi-router, high-availability and introductory guides. */
export const LAN_ADDRESSES = {
  'node-1': '192.168.1.10/24',
  'node-2': '192.168.1.11/24',
  'node-3': '192.168.1.12/24',
  'router-1': '192.168.1.1/24',
  'router-2': '192.168.1.2/24',
  'router-3': '192.168.1.3/24',
} as const
/** BGP settings of the routers in the multi-router guide. */
export const GUIDE_ROUTER_OPTIONS = { asn: 64_501, remoteAs: 64_500 } as const
export const BGP_PASSWORD = 'bgp-shared-secret'
export const PRODUCTION_ADVERTISEMENT_YAML = selectYamlDocuments(
  readGuideBlock('2.8-advertisements.yaml'),
  'production-advertisement',
)
export const CRITICAL_SERVICE_YAML = readGuideBlock('2.18-critical-service.yaml')
export const SERVICE_ROUTE = '192.168.1.240/32'

/** Returns a record with the same value for each router. */
export function forAllRouters<T>(value: T): Readonly<Record<RouterName, T>> {
  return { 'router-1': value, 'router-2': value, 'router-3': value }
}

/**
 * Resets the cluster and applies the guide's pools, advertisement and Service (with endpoints on all nodes), plus these
 * BGPPeers.
 */
export async function applyBgpScenario(peers: string): Promise<void> {
  const { cluster } = fixture
  await cluster.clear()
  await cluster.client.apply(buildEndpointSlice('critical-service', NODE_NAMES))
  await cluster.applyOrFail(
    [readGuideBlock('2.4-pools.yaml'), peers, PRODUCTION_ADVERTISEMENT_YAML, CRITICAL_SERVICE_YAML].join('---\n'),
  )
  assert.equal(await cluster.waitForAddress('critical-service'), '192.168.1.240')
}

/** Returns the YAML of a minimal LoadBalancer Service. */
export function buildServiceYaml(name: string, annotations = '{}'): string {
  return `apiVersion: v1
kind: Service
metadata: { name: ${name}, annotations: ${annotations} }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
`
}

/** Creates a minimal Service with endpoints on all nodes, and returns its address. */
export async function createPlainService(name: string, annotations?: string): Promise<string> {
  await fixture.cluster.client.apply(buildEndpointSlice(name, NODE_NAMES))
  await fixture.cluster.applyOrFail(buildServiceYaml(name, annotations))
  return await fixture.cluster.waitForAddress(name)
}

const isValid = (state: unknown) => getNestedField(state, 'status', 'result') === 'Valid'

/** Waits until a node's speaker reports a valid configuration. */
export async function waitForValidSpeakerConfig(node: NodeName): Promise<void> {
  const path = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
  await waitForObject(
    fixture.cluster.client,
    { path, name: `speaker-${node}` },
    isValid,
    `${node} reports a valid configuration`,
  )
}
