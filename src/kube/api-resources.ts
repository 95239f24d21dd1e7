// SPDX-License-Identifier: Apache-2.0
/** Identifies a Kubernetes API resource by group, version, plural name and kind, from which its URL paths are built. */
export type ApiResource = Readonly<{
  /** API group, or '' for the core group. */
  group: string
  version: string
  plural: string
  kind: string
  namespaced: boolean
}>

/**
 * Returns the descriptor of a namespaced API resource. `apiVersion` is written as in manifests, for example `v1` or
 * `apps/v1`.
 */
export function defineResource(apiVersion: string, plural: string, kind: string): ApiResource {
  const [version = '', group = ''] = apiVersion.split('/').toReversed()
  return { group, version, plural, kind, namespaced: true }
}

export const SERVICES = defineResource('v1', 'services', 'Service')
export const NODES = { ...defineResource('v1', 'nodes', 'Node'), namespaced: false }
export const NAMESPACES = { ...defineResource('v1', 'namespaces', 'Namespace'), namespaced: false }
export const SECRETS = defineResource('v1', 'secrets', 'Secret')
export const CONFIG_MAPS = defineResource('v1', 'configmaps', 'ConfigMap')
export const PODS = defineResource('v1', 'pods', 'Pod')
export const SERVICE_ACCOUNTS = defineResource('v1', 'serviceaccounts', 'ServiceAccount')
export const EVENTS = defineResource('v1', 'events', 'Event')
export const ENDPOINT_SLICES = defineResource('discovery.k8s.io/v1', 'endpointslices', 'EndpointSlice')
export const SERVICE_CIDRS = {
  ...defineResource('networking.k8s.io/v1', 'servicecidrs', 'ServiceCIDR'),
  namespaced: false,
}
export const NETWORK_POLICIES = defineResource('networking.k8s.io/v1', 'networkpolicies', 'NetworkPolicy')
export const LEASES = defineResource('coordination.k8s.io/v1', 'leases', 'Lease')
export const DEPLOYMENTS = defineResource('apps/v1', 'deployments', 'Deployment')
export const STATEFUL_SETS = defineResource('apps/v1', 'statefulsets', 'StatefulSet')
export const DAEMON_SETS = defineResource('apps/v1', 'daemonsets', 'DaemonSet')
export const CUSTOM_RESOURCE_DEFINITIONS = {
  ...defineResource('apiextensions.k8s.io/v1', 'customresourcedefinitions', 'CustomResourceDefinition'),
  namespaced: false,
}
export const IP_ADDRESS_POOLS = defineResource('metallb.io/v1beta1', 'ipaddresspools', 'IPAddressPool')
export const L2_ADVERTISEMENTS = defineResource('metallb.io/v1beta1', 'l2advertisements', 'L2Advertisement')
export const BGP_ADVERTISEMENTS = defineResource('metallb.io/v1beta1', 'bgpadvertisements', 'BGPAdvertisement')
export const BGP_PEERS = defineResource('metallb.io/v1beta2', 'bgppeers', 'BGPPeer')
export const BFD_PROFILES = defineResource('metallb.io/v1beta1', 'bfdprofiles', 'BFDProfile')
export const COMMUNITIES = defineResource('metallb.io/v1beta1', 'communities', 'Community')
/** The MetalLB custom resources that make up the user's configuration. */
export const CONFIG_RESOURCES: readonly ApiResource[] = [
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  BFD_PROFILES,
  COMMUNITIES,
]
export const SERVICE_L2_STATUSES = defineResource('metallb.io/v1beta1', 'servicel2statuses', 'ServiceL2Status')
export const SERVICE_BGP_STATUSES = defineResource('metallb.io/v1beta1', 'servicebgpstatuses', 'ServiceBGPStatus')
export const BGP_SESSION_STATES = defineResource('metallb.io/v1beta1', 'bgpsessionstates', 'BGPSessionState')
export const CONFIGURATION_STATES = defineResource('metallb.io/v1beta1', 'configurationstates', 'ConfigurationState')
export const GLOBAL_SERVICES = defineResource('fleet.metallb.io/v1alpha1', 'globalservices', 'GlobalService')
export const ADDRESS_RESERVATIONS = defineResource(
  'ipam.metallb.io/v1alpha1',
  'addressreservations',
  'AddressReservation',
)
/** The DNSEndpoint custom resource of ExternalDNS. */
export const DNS_ENDPOINTS = defineResource('externaldns.k8s.io/v1alpha1', 'dnsendpoints', 'DNSEndpoint')

type ResourcePathOptions = Readonly<{ namespace?: string; name?: string; subresource?: string }>

/**
 * Returns the URL path of a collection, an object or a subresource. Without `namespace`, the path covers all
 * namespaces.
 */
export function buildResourcePath(
  { group, version, plural, namespaced }: ApiResource,
  options: ResourcePathOptions = {},
): string {
  const root = group === '' ? `/api/${version}` : `/apis/${group}/${version}`
  const { namespace, name, subresource } = options
  const namespacePath = namespaced && namespace !== undefined ? `/namespaces/${encodeURIComponent(namespace)}` : ''
  const parts = [name, subresource].filter((part) => part !== undefined).map(encodeURIComponent)
  return [`${root}${namespacePath}/${plural}`, ...parts].join('/')
}
