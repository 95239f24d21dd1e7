// SPDX-License-Identifier: Apache-2.0
/** Identifies a Kubernetes API resource by group, version, plural name and kind, from which its URL paths are built. */
export type Resource = Readonly<{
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
export function resourceOf(apiVersion: string, plural: string, kind: string): Resource {
  const [version = '', group = ''] = apiVersion.split('/').toReversed()
  return { group, version, plural, kind, namespaced: true }
}

export const SERVICES = resourceOf('v1', 'services', 'Service')
export const NODES = { ...resourceOf('v1', 'nodes', 'Node'), namespaced: false }
export const NAMESPACES = { ...resourceOf('v1', 'namespaces', 'Namespace'), namespaced: false }
export const SECRETS = resourceOf('v1', 'secrets', 'Secret')
export const CONFIG_MAPS = resourceOf('v1', 'configmaps', 'ConfigMap')
export const PODS = resourceOf('v1', 'pods', 'Pod')
export const EVENTS = resourceOf('v1', 'events', 'Event')
export const ENDPOINT_SLICES = resourceOf('discovery.k8s.io/v1', 'endpointslices', 'EndpointSlice')
export const SERVICE_CIDRS = { ...resourceOf('networking.k8s.io/v1', 'servicecidrs', 'ServiceCIDR'), namespaced: false }
export const LEASES = resourceOf('coordination.k8s.io/v1', 'leases', 'Lease')
export const DEPLOYMENTS = resourceOf('apps/v1', 'deployments', 'Deployment')
export const DAEMON_SETS = resourceOf('apps/v1', 'daemonsets', 'DaemonSet')
export const CUSTOM_RESOURCE_DEFINITIONS = {
  ...resourceOf('apiextensions.k8s.io/v1', 'customresourcedefinitions', 'CustomResourceDefinition'),
  namespaced: false,
}
export const IP_ADDRESS_POOLS = resourceOf('metallb.io/v1beta1', 'ipaddresspools', 'IPAddressPool')
export const L2_ADVERTISEMENTS = resourceOf('metallb.io/v1beta1', 'l2advertisements', 'L2Advertisement')
export const BGP_ADVERTISEMENTS = resourceOf('metallb.io/v1beta1', 'bgpadvertisements', 'BGPAdvertisement')
export const BGP_PEERS = resourceOf('metallb.io/v1beta2', 'bgppeers', 'BGPPeer')
export const BFD_PROFILES = resourceOf('metallb.io/v1beta1', 'bfdprofiles', 'BFDProfile')
export const COMMUNITIES = resourceOf('metallb.io/v1beta1', 'communities', 'Community')
/** The MetalLB custom resources that make up the user's configuration. */
export const CONFIGURATION: readonly Resource[] = [
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  BFD_PROFILES,
  COMMUNITIES,
]
export const SERVICE_L2_STATUSES = resourceOf('metallb.io/v1beta1', 'servicel2statuses', 'ServiceL2Status')
export const SERVICE_BGP_STATUSES = resourceOf('metallb.io/v1beta1', 'servicebgpstatuses', 'ServiceBGPStatus')
export const BGP_SESSION_STATES = resourceOf('metallb.io/v1beta1', 'bgpsessionstates', 'BGPSessionState')
export const CONFIGURATION_STATES = resourceOf('metallb.io/v1beta1', 'configurationstates', 'ConfigurationState')
export const GLOBAL_SERVICES = resourceOf('fleet.metallb.io/v1alpha1', 'globalservices', 'GlobalService')
export const ADDRESS_RESERVATIONS = resourceOf('ipam.metallb.io/v1alpha1', 'addressreservations', 'AddressReservation')
/** The DNSEndpoint custom resource of ExternalDNS. */
export const DNS_ENDPOINTS = resourceOf('externaldns.k8s.io/v1alpha1', 'dnsendpoints', 'DNSEndpoint')

type Place = Readonly<{ namespace?: string; name?: string; subresource?: string }>

/**
 * Returns the URL path of a collection, an object or a subresource. Without `namespace`, the path covers all
 * namespaces.
 */
export function pathOf({ group, version, plural, namespaced }: Resource, place: Place = {}): string {
  const root = group === '' ? `/api/${version}` : `/apis/${group}/${version}`
  const { namespace, name, subresource } = place
  const within = namespaced && namespace !== undefined ? `/namespaces/${encodeURIComponent(namespace)}` : ''
  const parts = [name, subresource].filter((part) => part !== undefined).map(encodeURIComponent)
  return [`${root}${within}/${plural}`, ...parts].join('/')
}
