// SPDX-License-Identifier: Apache-2.0
/** Builds the numbered objects of which the shapes consist. A real API server accepts all of them. */
import { formatIp, parseIp } from '../../../src/net/ip.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'

export type ShapeObject = Manifest & Readonly<{ spec?: Fields; status?: Fields }>

type Fields = Readonly<Record<string, unknown>>
type Labels = Readonly<Record<string, string>>

export const METALLB_NAMESPACE = 'metallb-system'
export const NODES_PER_RACK = 20

/** Returns the results of `build` for the indexes from 0 to `count - 1`, as one list. */
export function repeat<T>(count: number, build: (index: number) => T | readonly T[]): T[] {
  return Array.from({ length: count }, (_, index) => index).flatMap((index) => build(index))
}

/** Returns the address that lies `offset` addresses after `base`. */
export function formatAddress(base: string, offset: number): string {
  const ip = parseIp(base)
  if (!ip) throw new Error(`${base} is not an address`)
  return formatIp({ ...ip, bits: ip.bits + BigInt(offset) })
}

/** Builds the ready Node `node-INDEX`, whose address is in 172.16.0.0/16. */
export function buildNode(index: number): ShapeObject {
  const name = `node-${index}`
  const labels = { 'kubernetes.io/hostname': name, rack: `rack-${Math.floor(index / NODES_PER_RACK)}` }
  const status = {
    addresses: [{ type: 'InternalIP', address: formatAddress('172.16.0.10', index) }],
    conditions: [{ type: 'Ready', status: 'True' }],
  }
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, labels }, status }
}

/** Builds a Namespace with the label that the API server gives each of them. */
export function buildNamespace(name: string, labels: Labels = {}): ShapeObject {
  const allLabels = { 'kubernetes.io/metadata.name': name, ...labels }
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels: allLabels } }
}

export type ServiceOptions = Readonly<{ namespace?: string; annotations?: Labels; spec?: Fields }>

/** Builds the LoadBalancer Service `svc-INDEX`. */
export function buildService(
  index: number,
  { namespace = 'default', annotations, spec }: ServiceOptions = {},
): ShapeObject {
  const labels = { app: `app-${index}` }
  const ports = [{ protocol: 'TCP', port: 80 }]
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: `svc-${index}`, namespace, labels, ...(annotations && { annotations }) },
    spec: { type: 'LoadBalancer', allocateLoadBalancerNodePorts: false, selector: labels, ports, ...spec },
  }
}

/** Builds the ClusterIP Service `svc-INDEX`. */
export function buildClusterIpService(index: number): ShapeObject {
  const spec = { type: 'ClusterIP', selector: { app: `app-${index}` }, ports: [{ protocol: 'TCP', port: 80 }] }
  return { ...buildService(index), spec }
}

export type EndpointSliceOptions = Readonly<{
  namespace?: string
  endpoints?: number
  /** The number of nodes over which the endpoints of all Services are spread. */
  nodes?: number
  /** Further fields of each endpoint. */
  endpointFields?: Fields
}>

/** Builds the EndpointSlice of the Service `svc-INDEX`. Its endpoints are ready, the first on `INDEX % nodes`. */
export function buildEndpointSlice(
  index: number,
  { namespace = 'default', endpoints = 2, nodes = 3, endpointFields }: EndpointSliceOptions = {},
): ShapeObject {
  const buildEndpoint = (position: number) => ({
    addresses: [formatAddress('10.128.0.1', index * endpoints + position)],
    nodeName: `node-${(index + position) % nodes}`,
    conditions: { ready: true },
    ...endpointFields,
  })

  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: `svc-${index}`, namespace, labels: { 'kubernetes.io/service-name': `svc-${index}` } },
    addressType: 'IPv4',
    ports: [{ protocol: 'TCP', port: 80 }],
    endpoints: repeat(endpoints, buildEndpoint),
  }
}

/** Builds an object of metallb.io in the installation's namespace. */
export function buildMetallbObject(kind: string, name: string, spec: Fields, labels?: Labels): ShapeObject {
  const apiVersion = kind === 'BGPPeer' ? 'metallb.io/v1beta2' : 'metallb.io/v1beta1'
  return { apiVersion, kind, metadata: { name, namespace: METALLB_NAMESPACE, ...(labels && { labels }) }, spec }
}

/** Returns the prefix of the given length that has this position in 10.0.0.0/9. */
export function formatPoolCidr(index: number, prefixBits: number): string {
  return `${formatAddress('10.0.0.0', index * 2 ** (32 - prefixBits))}/${prefixBits}`
}

/** Builds the IPAddressPool `pool-INDEX`, with the label `tenant: tenant-INDEX`. */
export function buildPool(index: number, prefixBits = 24, spec: Fields = {}): ShapeObject {
  const addresses = [formatPoolCidr(index, prefixBits)]
  return buildMetallbObject('IPAddressPool', `pool-${index}`, { addresses, ...spec }, { tenant: `tenant-${index}` })
}

/** Builds the iBGP peer `peer-INDEX`, whose address is in 172.20.0.0/16. */
export function buildPeer(index: number, spec: Fields = {}): ShapeObject {
  const session = { myASN: 64512, peerASN: 64512, peerAddress: formatAddress('172.20.0.1', index) }
  return buildMetallbObject('BGPPeer', `peer-${index}`, { ...session, ...spec })
}

/** Builds a Deployment of ordinary length, which does not concern MetalLB. */
export function buildDeployment(index: number): ShapeObject {
  const labels = { app: `app-${index}` }
  const env = repeat(20, (position) => ({ name: `SETTING_${position}`, value: `value ${position}` }))
  const containers = [{ name: 'app', image: `example.org/app:${index}`, env }]
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: `app-${index}`, namespace: 'default' },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } },
  }
}
