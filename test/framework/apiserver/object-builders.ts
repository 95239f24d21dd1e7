// SPDX-License-Identifier: Apache-2.0
/** Builds Kubernetes objects as users or control plane components would create them. */
import type { ApiClient, Manifest } from './api-client.ts'
import { NAMESPACE } from './credentials.ts'

export function buildNamespace(name: string = NAMESPACE, labels: Readonly<Record<string, string>> = {}): Manifest {
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } }
}

/** Builds a Service of type LoadBalancer. `fields` are merged into its spec. */
export function buildService(
  name: string,
  fields: object = {},
  metadata: Partial<Manifest['metadata']> = {},
): Manifest {
  const ports = [{ name: 'http', protocol: 'TCP', port: 80 }]
  // Node ports are a limited resource, and these tests do not use them.
  const spec = { type: 'LoadBalancer', allocateLoadBalancerNodePorts: false, selector: { app: name }, ports, ...fields }
  return { apiVersion: 'v1', kind: 'Service', metadata: { name, namespace: 'default', ...metadata }, spec }
}

/** Builds an EndpointSlice for a Service, with one ready endpoint on each node. */
export function buildEndpointSlice(serviceName: string, nodes: readonly string[]): Manifest {
  const endpoints = nodes.map((nodeName, index) => ({
    addresses: [`10.244.${index}.10`],
    conditions: { ready: true, serving: true, terminating: false },
    nodeName,
  }))

  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: serviceName, namespace: 'default', labels: { 'kubernetes.io/service-name': serviceName } },
    addressType: 'IPv4',
    ports: [{ name: 'http', protocol: 'TCP', port: 80 }],
    endpoints,
  }
}

/** Builds an IPAddressPool in metallb-system with the given ranges. */
export function buildPool(name: string, ...addresses: readonly string[]): Manifest {
  return buildMetallbObject('IPAddressPool', name, { addresses })
}

/** Builds a metallb.io object in metallb-system. The API version defaults to v1beta1. */
export function buildMetallbObject(kind: string, name: string, spec: object, version = 'v1beta1'): Manifest {
  return { apiVersion: `metallb.io/${version}`, kind, metadata: { name, namespace: NAMESPACE }, spec }
}

/** Creates a Ready Node with `address` as its InternalIP, as a kubelet would. */
export async function createNode(
  client: ApiClient,
  name: string,
  { address, labels = {} }: { address: string; labels?: Readonly<Record<string, string>> },
): Promise<void> {
  const allLabels = { 'kubernetes.io/hostname': name, ...labels }
  const node: Manifest = { apiVersion: 'v1', kind: 'Node', metadata: { name, labels: allLabels }, spec: {} }
  await client.create(node)

  const conditions = [{ type: 'Ready', status: 'True', reason: 'KubeletReady', message: 'kubelet is ready' }]
  await client.patchStatus(node, { addresses: [{ type: 'InternalIP', address }], conditions })
}
