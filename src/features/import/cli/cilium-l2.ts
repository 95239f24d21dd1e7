// SPDX-License-Identifier: Apache-2.0
/** Translates CiliumL2AnnouncementPolicies, and the Service selectors of Cilium's announcements. */
import type { Selector } from '../../../model/label-selector.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { isKubeVipPool, listUsers, type PoolDraft } from './pool-draft.ts'
import { formatSelectors, readSelector, readServiceSelector, readStrings } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import {
  ALL_INTERFACES,
  isInterfaceName,
  listPoolNames,
  type OldAnnouncement,
  type Protocol,
  type Translation,
} from './translation.ts'

const CLASSES = { layer2: 'io.cilium/l2-announcer', bgp: 'io.cilium/bgp-control-plane' }
const EXTERNAL_IPS_MESSAGE =
  'spec.externalIPs of Services are not announced; a LoadBalancer Service can use them with allowExternalIPs of a pool'
/** Matches the regular expressions that match every interface, such as `.*` and `^.+$`. */
const MATCH_ALL_PATTERN = /^\^?(?:\.[*+]\$?)?$/

/** Some nodes, and the interfaces or peers on which Cilium announces from them. */
export type Announcer = Pick<OldAnnouncement, 'nodes' | 'listTargets'>

type Announcement = Readonly<{
  protocol: Protocol
  announcers: readonly Announcer[]
  announcesLoadBalancerIps: boolean
  announcesExternalIps: boolean
}>

/** The pools and Services of an advertisement. An empty list of pools stands for all pools. */
export type AdvertisedServices = Readonly<{ pools: readonly PoolDraft[]; labels: Selector }>

/** Records what Cilium announces for the Service selector in `field`. Returns null if no advertisement is needed. */
export function translateServiceSelector(
  translation: Translation,
  field: SourceField,
  { protocol, announcers, announcesLoadBalancerIps, announcesExternalIps }: Announcement,
): AdvertisedServices | null {
  const { matches, allowsNamespace, selectsName, namespace, labels } = readServiceSelector(field)

  // Cilium announces a Service that matches the selector only if it has no class, or Cilium's class for this protocol.
  const ciliumClass = CLASSES[protocol]
  const hasCiliumClass: typeof matches = (service) => (service.loadBalancerClass ?? ciliumClass) === ciliumClass
  const selects: typeof matches = (service) => hasCiliumClass(service) && matches(service)
  const record = (addresses: OldAnnouncement['addresses']): void => {
    for (const announcer of announcers) {
      translation.oldAnnouncements.push({ ...announcer, protocol, selects, addresses })
    }
  }

  if (announcesExternalIps) record('external')
  if (!announcesLoadBalancerIps) return null
  record('loadBalancer')

  // An advertisement cannot select a class, so it also announces the matching Services of other classes. A pool of
  // kube-vip that such a Service uses is left out, because its announcements would widen.
  const ofOtherClass = translation.services.filter(({ service }) => !hasCiliumClass(service) && matches(service))
  const pools = translation.pools
    .filter(({ namespaces }) => namespaces?.some(allowsNamespace) ?? true)
    .filter((pool) => {
      const wouldWiden = isKubeVipPool(pool) && listUsers(pool, ofOtherClass).length > 0
      return !wouldWiden
    })
  if (pools.length === 0 && translation.pools.length > 0) {
    translation.review(field, 'selects no namespace that has a pool, so there is no advertisement')
    return null
  }

  // An advertisement cannot select namespaces. Nothing is lost if its pools serve only the selected namespaces anyway.
  const selectsNamespace = namespace.length > 0
  const doPoolsLimitNamespaces = pools.length > 0 && pools.every(({ namespaces }) => namespaces?.every(allowsNamespace))
  if (selectsName || (selectsNamespace && !doPoolsLimitNamespaces)) {
    translation.drop(
      field,
      'an advertisement cannot select Services by namespace or name, so it also announces the others in its pools; select them by a label',
    )
  }

  return { pools, labels }
}

/** Adds an L2Advertisement for each CiliumL2AnnouncementPolicy that announces load balancer addresses. */
export function translateCiliumL2Policies(translation: Translation): void {
  for (const root of translation.list('CiliumL2AnnouncementPolicy')) {
    const spec = root.get('spec')
    const nodes = [readSelector(spec.get('nodeSelector'))]

    const announcesLoadBalancerIps = spec.get('loadBalancerIPs').getBoolean()
    const announcesExternalIps = spec.get('externalIPs').getBoolean()
    if (announcesExternalIps) dropExternalIps(translation, spec.get('externalIPs'))
    if (!announcesLoadBalancerIps) {
      translation.review(spec.get('loadBalancerIPs'), 'is not true, so there is no L2Advertisement for this policy')
    }

    const patterns = readStrings(spec.get('interfaces'))
    const isUnlimited = patterns.length === 0 || patterns.some((pattern) => MATCH_ALL_PATTERN.test(pattern))
    const interfaces = isUnlimited ? undefined : translateInterfaces(translation, spec.get('interfaces'))

    // These are the interfaces on which Cilium announces. Patterns that are not plain names stand for themselves.
    const listTargets = () => (isUnlimited ? [ALL_INTERFACES] : (interfaces ?? patterns))
    const announcers = [{ nodes, listTargets }]

    const announcement = { protocol: 'layer2', announcers, announcesLoadBalancerIps, announcesExternalIps } as const
    const selected = translateServiceSelector(translation, spec.get('serviceSelector'), announcement)
    if (selected) {
      translation.add('L2Advertisement', root.object.metadata.name, spec, {
        ipAddressPools: listPoolNames(selected.pools),
        interfaces,
        nodeSelectors: formatSelectors(...nodes),
        serviceSelectors: formatSelectors(selected.labels),
      })
    }

    translation.dropUnread(spec)
  }
}

/**
 * Reports a setting that announces external IPs as dropped, unless the Services of the input show that it is unused.
 */
export function dropExternalIps(translation: Translation, field: SourceField): void {
  const { services } = translation
  if (services.length === 0 || services.some(({ service }) => service.externalIps.length > 0)) {
    translation.drop(field, EXTERNAL_IPS_MESSAGE)
  }
}

/** Returns the interface names that Cilium's regular expressions stand for, or undefined for all interfaces. */
function translateInterfaces(translation: Translation, field: SourceField): readonly string[] | undefined {
  const names = new Set<string>()
  for (const pattern of readStrings(field)) {
    const literals = parseInterfaceNames(pattern)
    if (!literals) {
      translation.drop(
        field,
        `${quoteUserString(pattern)} is a regular expression, and an L2Advertisement needs names, so it uses the interfaces in the network of each address; if clients use others, list them all in its spec.interfaces`,
      )
      return undefined
    }

    if (!isAnchored(pattern)) {
      translation.review(field, `${quoteUserString(pattern)} is taken as a whole name; Cilium also matched longer ones`)
    }
    for (const name of literals) names.add(name)
  }
  return [...names]
}

/** Returns the names in a regular expression such as `eth0`, `^eth0\.10$` or `^(eth0|eth1)$`, or null for any other. */
function parseInterfaceNames(pattern: string): readonly string[] | null {
  // `^(a|b)$` yields `a` and `b`. Any other pattern is taken as one name, without its anchors.
  const group = /^\^\((.*)\)\$$/.exec(pattern)?.[1]
  const alternatives = group === undefined ? [pattern.replaceAll(/^\^|\$$/g, '')] : group.split('|')
  const names = alternatives.map((text) => text.replaceAll('\\.', '.'))
  // A dot is a wildcard unless a VLAN ID follows it.
  if (names.some((name) => !isInterfaceName(name) || /\.(?!\d)/.test(name))) return null

  // Without anchors, a name that does not end in a digit, such as `enp`, is meant as a prefix. So is `enp1`, which
  // begins names such as `enp1s0`. Treating a prefix as a whole name would stop all announcements.
  const hasPrefix = names.some((name) => !/\d$/.test(name) || /^enp\d+$/.test(name))
  return hasPrefix && !isAnchored(pattern) ? null : names
}

function isAnchored(pattern: string): boolean {
  return pattern.startsWith('^') && pattern.endsWith('$')
}
