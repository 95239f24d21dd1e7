// SPDX-License-Identifier: Apache-2.0
/**
 * Builders of short YAML manifests for golden cases whose results can be derived by hand. Field arguments are in YAML
 * flow style.
 */

function formatMetallbObject(kind: string, name: string, spec: string, version = 'v1beta1'): string {
  return `---\napiVersion: metallb.io/${version}\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: { ${spec} }\n`
}

export const formatPoolYaml = (name: string, addresses: string, more = ''): string =>
  formatMetallbObject('IPAddressPool', name, `addresses: [${addresses}]${more}`)

export const formatL2AdYaml = (spec = ''): string => formatMetallbObject('L2Advertisement', 'l', spec)

export const formatBgpAdYaml = (spec = '', name = 'b'): string => formatMetallbObject('BGPAdvertisement', name, spec)

/** Returns the YAML of an eBGP BGPPeer. */
export const formatPeerYaml = (name = 'p', spec = 'peerAddress: 10.0.0.1'): string =>
  formatMetallbObject('BGPPeer', name, `myASN: 64500, peerASN: 64501, ${spec}`, 'v1beta2')

export const formatGlobalServiceYaml = (name: string, spec: string): string =>
  `---\napiVersion: fleet.metallb.io/v1alpha1\nkind: GlobalService\nmetadata: { name: ${name} }\nspec: { ${spec} }\n`

export const formatNodeYaml = (name: string, labels = ''): string =>
  `---\napiVersion: v1\nkind: Node\nmetadata: { name: ${name}, labels: { ${labels} } }\n`

export const formatServiceYaml = (name: string, spec = '', metadata = ''): string =>
  `---\napiVersion: v1\nkind: Service\nmetadata: { name: ${name}${metadata} }\nspec: { type: LoadBalancer, ports: [{ port: 80 }]${spec} }\n`

/** Returns the YAML of a LoadBalancer Service whose status already has the given addresses. */
export const formatAssignedServiceYaml = (name: string, ips: readonly string[], spec = ''): string =>
  `${formatServiceYaml(name, spec)}status: { loadBalancer: { ingress: [${ips.map((ip) => `{ ip: "${ip}" }`).join(', ')}] } }\n`

/** Returns the YAML of an EndpointSlice with one endpoint of the Service on each of the given nodes. */
export const formatEndpointSliceYaml = (name: string, ...nodes: readonly string[]): string => {
  const all = nodes.map((nodeName, index) => `{ addresses: [10.9.0.${index + 1}], nodeName: ${nodeName} }`)
  return `---\napiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata: { name: ${name}-x, labels: { kubernetes.io/service-name: ${name} } }\nendpoints: [${all.join(', ')}]\n`
}
