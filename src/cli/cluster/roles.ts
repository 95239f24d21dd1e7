// SPDX-License-Identifier: Apache-2.0
/** Knows which of the chart's roles grants a permission. A test compares this table with templates/user-rbac.yaml. */

/** The attributes by which RBAC authorizes a request. A field that does not apply is ''. */
export type Permission = Readonly<{
  verb: string
  group: string
  resource: string
  subresource: string
  namespace: string
  name: string
}>

export type RoleRule = Readonly<{
  /** The least privileged role with this rule. The operator also has all rules of the viewer. */
  role: 'metallb-viewer' | 'metallb-operator'
  /** A `Role` applies only in the namespace of the installation. */
  kind: 'ClusterRole' | 'Role'
  verbs: readonly string[]
  /** Each is `resource[/subresource][.group]`, followed by `=name` if the rule is limited to one object. */
  resources: readonly string[]
}>

const VIEWER = 'metallb-viewer'
const OPERATOR = 'metallb-operator'
const RESERVATIONS = 'addressreservations.ipam.metallb.io'
const GLOBAL_SERVICES = 'globalservices.fleet.metallb.io'

export const ROLE_RULES: readonly RoleRule[] = [
  {
    role: VIEWER,
    kind: 'ClusterRole',
    verbs: ['get', 'list'],
    resources: [
      'services',
      'nodes',
      'namespaces',
      'events',
      'endpointslices.discovery.k8s.io',
      'servicecidrs.networking.k8s.io',
      'networkpolicies.networking.k8s.io',
      GLOBAL_SERVICES,
    ],
  },
  {
    role: VIEWER,
    kind: 'ClusterRole',
    verbs: ['get'],
    resources: ['customresourcedefinitions.apiextensions.k8s.io=bgppeers.metallb.io'],
  },
  {
    role: VIEWER,
    kind: 'Role',
    verbs: ['get', 'list'],
    resources: [
      'ipaddresspools.metallb.io',
      'l2advertisements.metallb.io',
      'bgpadvertisements.metallb.io',
      'bfdprofiles.metallb.io',
      'communities.metallb.io',
      'configurationstates.metallb.io',
      'servicel2statuses.metallb.io',
      'servicebgpstatuses.metallb.io',
      'bgpsessionstates.metallb.io',
      RESERVATIONS,
      'pods',
      'serviceaccounts',
      'deployments.apps',
      'daemonsets.apps',
    ],
  },
  {
    role: VIEWER,
    kind: 'Role',
    verbs: ['get'],
    resources: [
      'pods/log',
      'leases.coordination.k8s.io=metallb-controller',
      'leases.coordination.k8s.io=metallb-fleet',
      'configmaps=metallb-controller-report',
      'configmaps=metallb-fleet-report',
      'configmaps=metallb-history',
      'configmaps=metallb-last-valid',
    ],
  },
  { role: OPERATOR, kind: 'Role', verbs: ['create', 'patch', 'delete'], resources: [RESERVATIONS] },
  { role: OPERATOR, kind: 'Role', verbs: ['get'], resources: ['services/proxy'] },
  { role: OPERATOR, kind: 'Role', verbs: ['create'], resources: ['serviceaccounts/token=metallb-cli'] },
]

/** Formats a permission's resource as kubectl does, for example `pods/log` or `leases.coordination.k8s.io`. */
export function formatResource({ group, resource, subresource }: Permission): string {
  const path = subresource === '' ? resource : `${resource}/${subresource}`
  return group === '' ? path : `${path}.${group}`
}

/** Returns the rule of the least privileged role that grants a permission. */
export function findGrantingRule(permission: Permission): RoleRule | undefined {
  const type = formatResource(permission)
  return ROLE_RULES.find(({ kind, verbs, resources }) => {
    const coversScope = kind === 'ClusterRole' || permission.namespace !== ''
    const coversResource = resources.includes(type) || resources.includes(`${type}=${permission.name}`)
    return coversScope && coversResource && verbs.includes(permission.verb)
  })
}

/** Says which role grants a permission, for example `granted by the ClusterRole metallb-viewer`. */
export function describeGrantingRole(permission: Permission): string {
  const rule = findGrantingRule(permission)
  if (!rule) return 'no role of metallb-ts grants it'

  const scope = rule.kind === 'Role' ? " in the installation's namespace" : ''
  return `granted by the ${rule.kind} ${rule.role}${scope}`
}
