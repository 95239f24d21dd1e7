// SPDX-License-Identifier: Apache-2.0
/** Lists the RBAC permissions that the daemons need. A test compares them with the roles in the chart. */

import { CONFIG_RESOURCES } from '../kube/api-resources.ts'
import { ANY_NAME, type RequiredPermission } from '../kube/self-access-review.ts'

/** `verbs` and `resources` are separated by spaces. A resource is `plural[/subresource][.group]`. */
type Rule = Readonly<{ verbs: string; resources: string; names?: readonly string[] }>
type Rules = Readonly<{ cluster: readonly Rule[]; namespace: readonly Rule[] }>

const CRDS = 'customresourcedefinitions.apiextensions.k8s.io'
const CONFIG_CRD_NAMES = CONFIG_RESOURCES.map(({ plural, group }) => `${plural}.${group}`)
const SPEAKER_STATUSES = 'servicel2statuses.metallb.io servicebgpstatuses.metallb.io bgpsessionstates.metallb.io'

const listCommonRules = (namespace: string): Rules => ({
  cluster: [
    { verbs: 'list watch', resources: 'services nodes' },
    { verbs: 'create patch', resources: 'events' },
    { verbs: 'get', resources: CRDS, names: CONFIG_CRD_NAMES },
    { verbs: 'create', resources: 'tokenreviews.authentication.k8s.io subjectaccessreviews.authorization.k8s.io' },
  ],
  namespace: [
    { verbs: 'list watch', resources: CONFIG_CRD_NAMES.join(' ') },
    { verbs: 'get', resources: 'namespaces', names: [namespace] },
    { verbs: 'list watch create', resources: 'configurationstates.metallb.io' },
    { verbs: 'list watch', resources: 'configmaps', names: ['bgpextras', 'metallb-approved-addresses'] },
    { verbs: 'get', resources: 'configmaps', names: ['metallb-last-valid'] },
    { verbs: 'get list', resources: 'pods' },
  ],
})

/** Omits the permissions that `rbac.listPods=false` removes on purpose. */
const listControllerRules = (webhookSecret: string): Rules => ({
  cluster: [
    { verbs: 'list watch', resources: 'namespaces' },
    { verbs: 'patch', resources: 'services/status' },
    { verbs: 'list', resources: 'endpointslices.discovery.k8s.io servicecidrs.networking.k8s.io' },
    {
      verbs: 'list watch patch',
      resources: 'validatingwebhookconfigurations.admissionregistration.k8s.io',
      names: ['metallb-webhook-configuration'],
    },
    { verbs: 'list watch patch', resources: CRDS, names: ['bgppeers.metallb.io'] },
    { verbs: 'get', resources: CRDS, names: ['addresspools.metallb.io'] },
    { verbs: 'get', resources: 'configmaps', names: ['kube-proxy'] },
  ],
  namespace: [
    { verbs: 'create', resources: 'leases.coordination.k8s.io communities.metallb.io' },
    { verbs: 'get watch update', resources: 'leases.coordination.k8s.io', names: ['metallb-controller'] },
    { verbs: 'list watch', resources: SPEAKER_STATUSES },
    { verbs: 'patch', resources: 'ipaddresspools/status.metallb.io bgppeers/status.metallb.io' },
    { verbs: 'list watch create patch delete', resources: 'addressreservations.ipam.metallb.io' },
    { verbs: 'list', resources: 'events' },
    { verbs: 'get', resources: 'configmaps', names: ['config'] },
    { verbs: 'patch', resources: 'configurationstates/status.metallb.io', names: ['controller'] },
    {
      verbs: 'create patch',
      resources: 'configmaps',
      names: ['metallb-last-valid', 'metallb-approved-addresses', 'metallb-controller-report'],
    },
    { verbs: 'get create patch', resources: 'configmaps', names: ['metallb-history'] },
    { verbs: 'list watch create', resources: 'secrets' },
    { verbs: 'patch', resources: 'secrets', names: [webhookSecret, 'metallb-bgp-passwords'] },
    { verbs: 'watch', resources: 'pods' },
  ],
})

const SPEAKER_RULES: Rules = {
  cluster: [{ verbs: 'list watch', resources: 'endpointslices.discovery.k8s.io' }],
  namespace: [
    { verbs: 'list watch create delete', resources: SPEAKER_STATUSES },
    { verbs: 'patch', resources: 'servicel2statuses/status.metallb.io servicebgpstatuses/status.metallb.io' },
    { verbs: 'patch', resources: 'bgpsessionstates/status.metallb.io configurationstates/status.metallb.io' },
    { verbs: 'list watch', resources: 'secrets', names: ['metallb-bgp-passwords'] },
    { verbs: 'get', resources: 'daemonsets.apps', names: [ANY_NAME] },
  ],
}

const listFleetRules = (namespace: string): Rules => ({
  cluster: [
    { verbs: 'list watch', resources: 'globalservices.fleet.metallb.io services nodes' },
    { verbs: 'list watch', resources: 'endpointslices.discovery.k8s.io servicecidrs.networking.k8s.io' },
    { verbs: 'patch', resources: 'globalservices/status.fleet.metallb.io services/status' },
    { verbs: 'create patch', resources: 'events' },
    {
      verbs: 'get',
      resources: CRDS,
      names: ['globalservices.fleet.metallb.io', 'ipaddresspools.metallb.io'],
    },
    { verbs: 'create', resources: 'tokenreviews.authentication.k8s.io subjectaccessreviews.authorization.k8s.io' },
  ],
  namespace: [
    { verbs: 'list watch', resources: 'ipaddresspools.metallb.io secrets' },
    { verbs: 'get', resources: 'namespaces', names: [namespace] },
    { verbs: 'create', resources: 'leases.coordination.k8s.io configurationstates.metallb.io' },
    { verbs: 'get watch update', resources: 'leases.coordination.k8s.io', names: ['metallb-fleet'] },
    { verbs: 'create patch', resources: 'configmaps', names: ['metallb-fleet-report'] },
    { verbs: 'list watch', resources: 'configurationstates.metallb.io', names: ['fleet'] },
    { verbs: 'patch', resources: 'configurationstates/status.metallb.io', names: ['fleet'] },
    { verbs: 'create patch', resources: 'events' },
    { verbs: 'get list watch', resources: 'pods' },
  ],
})

const EXTERNAL_DNS_RULES: Rules = {
  cluster: [{ verbs: 'list create patch delete', resources: 'dnsendpoints.externaldns.k8s.io' }],
  namespace: [],
}

const DEFAULT_POOL_RULES: Rules = {
  cluster: [],
  namespace: [
    { verbs: 'create', resources: 'ipaddresspools.metallb.io l2advertisements.metallb.io' },
    { verbs: 'patch', resources: 'ipaddresspools.metallb.io l2advertisements.metallb.io', names: ['default'] },
  ],
}

const STATIC_POD_RULES: Rules = { cluster: [{ verbs: 'list watch', resources: 'pods' }], namespace: [] }

const POD_MARKING_RULES: Rules = {
  cluster: [{ verbs: 'patch', resources: 'pods/status' }],
  namespace: [{ verbs: 'get', resources: 'pods/proxy' }],
}

/** Returns the permissions that a controller in `namespace` needs with the given flags. */
export function listControllerPermissions(
  namespace: string,
  flags: Readonly<{
    'webhook-secret': string
    addresses: readonly string[]
    'watch-static-pods'?: boolean
    'dead-node-port'?: number | null
  }>,
): readonly RequiredPermission[] {
  const optional = [
    ...(flags.addresses.length > 0 ? [DEFAULT_POOL_RULES] : []),
    ...(flags['watch-static-pods'] === false ? [] : [STATIC_POD_RULES]),
    ...(flags['dead-node-port'] ? [POD_MARKING_RULES] : []),
  ]
  return expandRules([listCommonRules(namespace), listControllerRules(flags['webhook-secret']), ...optional], namespace)
}

/** Returns the permissions that a speaker in `namespace` needs. */
export function listSpeakerPermissions(namespace: string): readonly RequiredPermission[] {
  return expandRules([listCommonRules(namespace), SPEAKER_RULES], namespace)
}

/** Returns the permissions that a fleet controller in `namespace` needs in its own cluster. */
export function listFleetPermissions(
  namespace: string,
  flags: Readonly<{ 'external-dns': boolean }>,
): readonly RequiredPermission[] {
  return expandRules([listFleetRules(namespace), ...(flags['external-dns'] ? [EXTERNAL_DNS_RULES] : [])], namespace)
}

function expandRules(all: readonly Rules[], ownNamespace: string): readonly RequiredPermission[] {
  return all.flatMap(({ cluster, namespace }) => [
    ...cluster.flatMap((rule) => expandRule(rule, '')),
    ...namespace.flatMap((rule) => expandRule(rule, ownNamespace)),
  ])
}

/**
 * Returns one permission for each combination of a rule's resources, verbs and names. As in a SubjectAccessReview, an
 * empty name means all objects, and an empty namespace the whole cluster.
 */
function expandRule({ verbs, resources, names = [''] }: Rule, namespace: string): readonly RequiredPermission[] {
  return resources.split(' ').flatMap((qualified) => {
    const [resource = '', ...labels] = qualified.split('.')
    const group = labels.join('.')
    return verbs.split(' ').flatMap((verb) => names.map((name) => ({ namespace, group, resource, verb, name })))
  })
}
