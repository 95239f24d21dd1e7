// SPDX-License-Identifier: Apache-2.0
import type * as k8s from '@kubernetes/client-node'
import type { CustomResource, Json } from '../lib/kube-json.ts'
import type * as crd from '../model/resources.generated.ts'

/**
 * Identifies a Kubernetes API resource by group, version, plural name and kind, from which its URL paths are built. `T`
 * is the type of its objects.
 */
export type ApiResource<T = unknown> = Readonly<{
  /** This field is never set. It exists only so that TypeScript can infer `T` from a descriptor. */
  objectType?: T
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
export function defineResource<T>(apiVersion: string, plural: string, kind: string): ApiResource<T> {
  // The version comes last, and the core group has no name before it.
  const [version = '', group = ''] = apiVersion.split('/').toReversed()
  return { group, version, plural, kind, namespaced: true }
}

/** Returns the descriptor of a cluster-scoped API resource. */
export function defineClusterResource<T>(apiVersion: string, plural: string, kind: string): ApiResource<T> {
  return { ...defineResource<T>(apiVersion, plural, kind), namespaced: false }
}

/** Returns the `apiVersion` of a resource's objects, such as `v1` or `apps/v1`. */
export function formatApiVersion({ group, version }: ApiResource): string {
  return group === '' ? version : `${group}/${version}`
}

export const SERVICES = defineResource<Json<k8s.V1Service>>('v1', 'services', 'Service')
export const NODES = defineClusterResource<Json<k8s.V1Node>>('v1', 'nodes', 'Node')
export const NAMESPACES = defineClusterResource<Json<k8s.V1Namespace>>('v1', 'namespaces', 'Namespace')
export const SECRETS = defineResource<Json<k8s.V1Secret>>('v1', 'secrets', 'Secret')
export const CONFIG_MAPS = defineResource<Json<k8s.V1ConfigMap>>('v1', 'configmaps', 'ConfigMap')
export const PODS = defineResource<Json<k8s.V1Pod>>('v1', 'pods', 'Pod')
export const SERVICE_ACCOUNTS = defineResource<Json<k8s.V1ServiceAccount>>('v1', 'serviceaccounts', 'ServiceAccount')
export const EVENTS = defineResource<Json<k8s.CoreV1Event>>('v1', 'events', 'Event')
export const ENDPOINT_SLICES = defineResource<Json<k8s.V1EndpointSlice>>(
  'discovery.k8s.io/v1',
  'endpointslices',
  'EndpointSlice',
)
export const SERVICE_CIDRS = defineClusterResource<Json<k8s.V1ServiceCIDR>>(
  'networking.k8s.io/v1',
  'servicecidrs',
  'ServiceCIDR',
)
export const NETWORK_POLICIES = defineResource<Json<k8s.V1NetworkPolicy>>(
  'networking.k8s.io/v1',
  'networkpolicies',
  'NetworkPolicy',
)
export const LEASES = defineResource<Json<k8s.V1Lease>>('coordination.k8s.io/v1', 'leases', 'Lease')
export const DEPLOYMENTS = defineResource<Json<k8s.V1Deployment>>('apps/v1', 'deployments', 'Deployment')
export const STATEFUL_SETS = defineResource<Json<k8s.V1StatefulSet>>('apps/v1', 'statefulsets', 'StatefulSet')
export const DAEMON_SETS = defineResource<Json<k8s.V1DaemonSet>>('apps/v1', 'daemonsets', 'DaemonSet')
export const CUSTOM_RESOURCE_DEFINITIONS = defineClusterResource<Json<k8s.V1CustomResourceDefinition>>(
  'apiextensions.k8s.io/v1',
  'customresourcedefinitions',
  'CustomResourceDefinition',
)
export const TOKEN_REVIEWS = defineClusterResource<Json<k8s.V1TokenReview>>(
  'authentication.k8s.io/v1',
  'tokenreviews',
  'TokenReview',
)
export const SUBJECT_ACCESS_REVIEWS = defineClusterResource<Json<k8s.V1SubjectAccessReview>>(
  'authorization.k8s.io/v1',
  'subjectaccessreviews',
  'SubjectAccessReview',
)
export const IP_ADDRESS_POOLS = defineResource<CustomResource<crd.IPAddressPoolSpec, crd.IPAddressPoolStatus>>(
  'metallb.io/v1beta1',
  'ipaddresspools',
  'IPAddressPool',
)
export const L2_ADVERTISEMENTS = defineResource<CustomResource<crd.L2AdvertisementSpec>>(
  'metallb.io/v1beta1',
  'l2advertisements',
  'L2Advertisement',
)
export const BGP_ADVERTISEMENTS = defineResource<CustomResource<crd.BGPAdvertisementSpec>>(
  'metallb.io/v1beta1',
  'bgpadvertisements',
  'BGPAdvertisement',
)
export const BGP_PEERS = defineResource<CustomResource<crd.BGPPeerSpec, crd.BGPPeerStatus>>(
  'metallb.io/v1beta2',
  'bgppeers',
  'BGPPeer',
)
export const BFD_PROFILES = defineResource<CustomResource<crd.BFDProfileSpec>>(
  'metallb.io/v1beta1',
  'bfdprofiles',
  'BFDProfile',
)
export const COMMUNITIES = defineResource<CustomResource<crd.CommunitySpec>>(
  'metallb.io/v1beta1',
  'communities',
  'Community',
)
/** The MetalLB custom resources that make up the user's configuration. */
export const CONFIG_RESOURCES: readonly ApiResource<CustomResource<object, object>>[] = [
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  BGP_ADVERTISEMENTS,
  BGP_PEERS,
  BFD_PROFILES,
  COMMUNITIES,
]
export const SERVICE_L2_STATUSES = defineResource<CustomResource<object, crd.ServiceL2StatusStatus>>(
  'metallb.io/v1beta1',
  'servicel2statuses',
  'ServiceL2Status',
)
export const SERVICE_BGP_STATUSES = defineResource<CustomResource<object, crd.ServiceBGPStatusStatus>>(
  'metallb.io/v1beta1',
  'servicebgpstatuses',
  'ServiceBGPStatus',
)
export const BGP_SESSION_STATES = defineResource<CustomResource<object, crd.BGPSessionStateStatus>>(
  'metallb.io/v1beta1',
  'bgpsessionstates',
  'BGPSessionState',
)
export type ConfigurationStateObject = CustomResource<object, crd.ConfigurationStateStatus>
export const CONFIGURATION_STATES = defineResource<ConfigurationStateObject>(
  'metallb.io/v1beta1',
  'configurationstates',
  'ConfigurationState',
)
export const GLOBAL_SERVICES = defineResource<CustomResource<crd.GlobalServiceSpec, crd.GlobalServiceStatus>>(
  'fleet.metallb.io/v1alpha1',
  'globalservices',
  'GlobalService',
)
export type AddressReservationObject = CustomResource<crd.AddressReservationSpec, crd.AddressReservationStatus>
export const ADDRESS_RESERVATIONS = defineResource<AddressReservationObject>(
  'ipam.metallb.io/v1alpha1',
  'addressreservations',
  'AddressReservation',
)
/** The DNSEndpoint custom resource of ExternalDNS. */
export const DNS_ENDPOINTS = defineResource('externaldns.k8s.io/v1alpha1', 'dnsendpoints', 'DNSEndpoint')

type ResourcePathOptions = Readonly<{ namespace?: string | undefined; name?: string; subresource?: string }>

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
