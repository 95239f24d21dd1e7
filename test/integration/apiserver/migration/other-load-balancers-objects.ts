// SPDX-License-Identifier: Apache-2.0
/** Builds the objects of a cluster as Cilium, kube-vip and ServiceLB leave them. None of these is run. */
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'

export const CLEANUP_FINALIZER = 'service.kubernetes.io/load-balancer-cleanup'

/** A Service as its owner applies it, with what the old load balancer has added. */
export type MigratedService = Readonly<{
  manifest: Manifest
  status: object
  addresses: readonly string[]
  /** Whether the manifest names the addresses, so that they must survive the deletion of the Service. */
  isRequested: boolean
}>

type Shape = Readonly<{
  name: string
  namespace?: string
  /** The addresses in the status, separated by commas. */
  has: string
  annotations?: Readonly<Record<string, string>>
  spec?: object
}>

const IPS = 'lbipam.cilium.io/ips'
const KEY = 'lbipam.cilium.io/sharing-key'
const CROSS_NAMESPACE = 'lbipam.cilium.io/sharing-cross-namespace'
const KUBE_VIP_IPS = 'kube-vip.io/loadbalancerIPs'
const DUAL_STACK = { ipFamilyPolicy: 'RequireDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const listenOn = (port: number, protocol = 'TCP') => ({ ports: [{ port, protocol }] })

// No requested address is the first free one of its pool, which a Service would also get without its annotation.
const CILIUM_SHAPES: readonly Shape[] = [
  { name: 'automatic', has: '192.168.1.229' },
  { name: 'pinned', has: '192.168.1.230', annotations: { [IPS]: '192.168.1.230' } },
  { name: 'old-spelling', has: '192.168.1.231', annotations: { 'io.cilium/lb-ipam-ips': '192.168.1.231' } },
  { name: 'dns-tcp', has: '192.168.1.232', annotations: { [KEY]: 'dns' }, spec: listenOn(53) },
  { name: 'dns-udp', has: '192.168.1.232', annotations: { [KEY]: 'dns' }, spec: listenOn(53, 'UDP') },
  {
    name: 'classed',
    has: '192.168.1.233',
    annotations: { [IPS]: '192.168.1.233' },
    spec: { loadBalancerClass: 'io.cilium/l2-announcer' },
  },
  {
    name: 'front',
    has: '192.168.1.234',
    annotations: { [IPS]: '192.168.1.234', [KEY]: 'a', [CROSS_NAMESPACE]: 'mail' },
  },
  {
    name: 'smtp',
    namespace: 'mail',
    has: '192.168.1.234',
    annotations: { [IPS]: '192.168.1.234', [KEY]: 'a', [CROSS_NAMESPACE]: '*' },
    spec: listenOn(25),
  },
  {
    name: 'both-families',
    has: '192.168.1.235,2001:db8:c::9',
    annotations: { [IPS]: '192.168.1.235,2001:db8:c::9' },
    spec: DUAL_STACK,
  },
]

const KUBE_VIP_SHAPES: readonly Shape[] = [
  { name: 'vip-pinned', has: '192.168.1.245' },
  { name: 'vip-http', has: '192.168.1.246' },
  { name: 'vip-https', has: '192.168.1.246', spec: listenOn(443) },
  { name: 'vip-classed', has: '192.168.1.247', spec: { loadBalancerClass: 'kube-vip.io/kube-vip-class' } },
  // The cloud provider also writes the first address into the spec.
  { name: 'vip-dual', has: '192.168.1.248,2001:db8:f::9', spec: { ...DUAL_STACK, loadBalancerIP: '192.168.1.248' } },
  {
    name: 'vip-copied',
    has: '192.168.1.249',
    annotations: { 'metallb.io/loadBalancerIPs': '192.168.1.249' },
    spec: { loadBalancerIP: '192.168.1.249' },
  },
]

const SATISFIED = {
  type: 'cilium.io/IPAMRequestSatisfied',
  status: 'True',
  reason: 'satisfied',
  message: '',
  lastTransitionTime: '2026-01-01T00:00:00Z',
}

export const CILIUM_SERVICES = CILIUM_SHAPES.map(
  ({ name, namespace = 'default', has, annotations = {}, spec }): MigratedService => ({
    manifest: buildService(name, spec, { namespace, annotations }),
    status: { loadBalancer: { ingress: has.split(',').map((ip) => ({ ip })) }, conditions: [SATISFIED] },
    addresses: has.split(','),
    isRequested: Object.values(annotations).includes(has),
  }),
)

export const KUBE_VIP_SERVICES = KUBE_VIP_SHAPES.map(
  ({ name, has, annotations, spec }): MigratedService => ({
    manifest: buildService(name, spec, { annotations: { ...annotations, [KUBE_VIP_IPS]: has } }),
    status: { loadBalancer: { ingress: has.split(',').map((ip) => ({ ip, ports: [{ port: 80, protocol: 'TCP' }] })) } },
    addresses: has.split(','),
    isRequested: true,
  }),
)

const NODE_ADDRESSES = ['192.168.1.11', '192.168.1.12']

export const SERVICELB_SERVICE: MigratedService = {
  manifest: buildService('traefik'),
  status: { loadBalancer: { ingress: NODE_ADDRESSES.map((ip) => ({ ip })) } },
  addresses: NODE_ADDRESSES,
  isRequested: false,
}

/** Builds a CRD that accepts any object, in place of one of Cilium's. */
function buildCiliumCrd(kind: string, plural: string, version: string): Manifest {
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: version, served: true, storage: true, schema }]
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.cilium.io` },
    spec: { group: 'cilium.io', scope: 'Cluster', names: { kind, plural }, versions },
  }
}

export const CILIUM_CONFIGURATION: readonly Manifest[] = [
  buildCiliumCrd('CiliumLoadBalancerIPPool', 'ciliumloadbalancerippools', 'v2'),
  buildCiliumCrd('CiliumL2AnnouncementPolicy', 'ciliuml2announcementpolicies', 'v2alpha1'),
  {
    apiVersion: 'cilium.io/v2',
    kind: 'CiliumLoadBalancerIPPool',
    metadata: { name: 'office' },
    spec: { blocks: [{ start: '192.168.1.224', stop: '192.168.1.239' }, { cidr: '2001:db8:c::/124' }] },
  },
  {
    apiVersion: 'cilium.io/v2alpha1',
    kind: 'CiliumL2AnnouncementPolicy',
    metadata: { name: 'office' },
    spec: { loadBalancerIPs: true },
  },
  { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'cilium-config', namespace: 'kube-system' }, data: {} },
  buildWorkload('Deployment', 'cilium-operator'),
]

export const KUBE_VIP_CONFIGURATION: readonly Manifest[] = [
  {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'kubevip', namespace: 'kube-system' },
    data: { 'range-global': '192.168.1.240-192.168.1.250,2001:db8:f::1-2001:db8:f::f' },
  },
  buildWorkload('DaemonSet', 'kube-vip-ds', { vip_arp: 'true', svc_enable: 'true', vip_interface: 'eth0' }),
  buildWorkload('Deployment', 'kube-vip-cloud-provider'),
]

function buildWorkload(kind: string, name: string, variables: Readonly<Record<string, string>> = {}): Manifest {
  const labels = { 'app.kubernetes.io/name': name }
  const env = Object.entries(variables).map(([key, value]) => ({ name: key, value }))
  const containers = [{ name: name.replace(/-ds$/, ''), image: `example.org/${name.replace(/-ds$/, '')}`, env }]
  const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } }
  return { apiVersion: 'apps/v1', kind, metadata: { name, namespace: 'kube-system' }, spec }
}

/** Binds a role with the permission to list the resources of each API group to the user `importer`. */
function buildListRole(resourcesByGroup: Readonly<Record<string, readonly string[]>>, namespace?: string): Manifest[] {
  const apiGroup = 'rbac.authorization.k8s.io'
  const kind = namespace ? 'Role' : 'ClusterRole'
  const common = { apiVersion: `${apiGroup}/v1`, metadata: { name: 'importer', ...(namespace && { namespace }) } }
  const rules = Object.entries(resourcesByGroup).map(([group, resources]) => ({
    apiGroups: [group],
    resources,
    verbs: ['list'],
  }))
  const subjects = [{ apiGroup, kind: 'User', name: 'importer' }]
  return [
    { ...common, kind, rules },
    { ...common, kind: `${kind}Binding`, roleRef: { apiGroup, kind, name: 'importer' }, subjects },
  ]
}

/** Grants exactly the permissions that the help of `metallb import` names. */
export const IMPORT_RBAC: readonly Manifest[] = [
  ...buildListRole({
    '': ['services', 'nodes', 'namespaces', 'configmaps'],
    'discovery.k8s.io': ['endpointslices'],
    apps: ['daemonsets', 'deployments'],
    'cilium.io': ['*'],
    'metallb.io': ['*'],
    'ipam.metallb.io': ['*'],
  }),
  ...buildListRole({ '': ['pods'] }, 'kube-system'),
]
