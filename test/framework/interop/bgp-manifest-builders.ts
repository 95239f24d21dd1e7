// SPDX-License-Identifier: Apache-2.0
/** Builders for the Kubernetes objects that the speakers read in the BGP interoperability tests. */

export type Manifest = Readonly<Record<string, unknown>>

const NAMESPACE = 'metallb-system'
/** Pool ranges that cover every address that a test may assign to a Service. */
const POOL_ADDRESSES = ['198.51.100.0/24', '203.0.113.0/24', 'fd11::/64']

export function buildNode(name: string, address: string, labels: Readonly<Record<string, string>> = {}): Manifest {
  const status = { addresses: [{ type: 'InternalIP', address }] }
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, labels }, status }
}

export function buildAddressPool(): Manifest {
  return buildMetalLbObject('v1beta1', 'IPAddressPool', 'pool', { addresses: POOL_ADDRESSES })
}

/** Returns a BGPPeer manifest. */
export function buildBgpPeerManifest(name: string, spec: object): Manifest {
  return buildMetalLbObject('v1beta2', 'BGPPeer', name, spec)
}

/** Returns a BGPAdvertisement manifest. */
export function buildBgpAdvertisement(name: string, spec: object = {}): Manifest {
  return buildMetalLbObject('v1beta1', 'BGPAdvertisement', name, spec)
}

/** Returns a basic-auth Secret for a BGPPeer's `passwordSecret`. */
export function buildPasswordSecret(name: string, password: string): Manifest {
  const metadata = { name, namespace: NAMESPACE }
  const data = { password: Buffer.from(password).toString('base64') }
  return { apiVersion: 'v1', kind: 'Secret', metadata, type: 'kubernetes.io/basic-auth', data }
}

/**
 * Returns a Service with the given addresses already assigned, and an EndpointSlice with one endpoint on `nodeName`.
 */
export function buildServiceWithEndpoint(name: string, ips: readonly string[], nodeName = 'elsewhere'): Manifest[] {
  const metadata = { name, namespace: 'default', labels: { app: name } }
  return [
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { type: 'LoadBalancer', ports: [{ name: 'http', protocol: 'TCP', port: 80 }] },
      status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
    },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels: { 'kubernetes.io/service-name': name } },
      addressType: 'IPv4',
      ports: [{ name: 'http', protocol: 'TCP', port: 80 }],
      endpoints: [{ addresses: ['10.244.1.10'], nodeName, conditions: { ready: true } }],
    },
  ]
}

function buildMetalLbObject(version: string, kind: string, name: string, spec: object): Manifest {
  return { apiVersion: `metallb.io/${version}`, kind, metadata: { name, namespace: NAMESPACE }, spec }
}
