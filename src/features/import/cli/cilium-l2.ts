// SPDX-License-Identifier: Apache-2.0
/** Translates CiliumL2AnnouncementPolicies, and the Service selectors of Cilium's announcements. */
import type { Selector } from '../../../model/label-selector.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import type { PoolDraft } from './pool-draft.ts'
import { formatSelectors, readSelector, readServiceSelector, readStrings } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import { isInterfaceName, listPoolNames, type Protocol, type Translation } from './translation.ts'

const CLASSES = { layer2: 'io.cilium/l2-announcer', bgp: 'io.cilium/bgp-control-plane' }

type Announcement = Readonly<{
  protocol: Protocol
  nodes: readonly Selector[]
  announcesLoadBalancerIps: boolean
  announcesExternalIps: boolean
}>

/** The pools and Services of an advertisement. No pools means all pools. */
export type AdvertisedServices = Readonly<{ pools: readonly PoolDraft[]; labels: Selector }>

/** Records what Cilium announces for the Service selector in `field`. Returns null if no advertisement is needed. */
export function translateServiceSelector(
  translation: Translation,
  field: SourceField,
  { protocol, nodes, announcesLoadBalancerIps, announcesExternalIps }: Announcement,
): AdvertisedServices | null {
  const { matches, allowsNamespace, selectsName, namespace, labels } = readServiceSelector(field)
  const selects: typeof matches = (service) =>
    (service.loadBalancerClass ?? CLASSES[protocol]) === CLASSES[protocol] && matches(service)
  if (announcesExternalIps) translation.oldAnnouncements.push({ protocol, nodes, selects, addresses: 'external' })
  if (!announcesLoadBalancerIps) return null
  translation.oldAnnouncements.push({ protocol, nodes, selects, addresses: 'loadBalancer' })
  const pools = translation.pools.filter(({ namespaces }) => namespaces?.some(allowsNamespace) ?? true)
  if (pools.length === 0 && translation.pools.length > 0) {
    translation.review(field, 'selects no namespace that has a pool, so there is no advertisement')
    return null
  }
  const isExact = pools.length > 0 && pools.every(({ namespaces }) => namespaces?.every(allowsNamespace))
  if (selectsName || (namespace.length > 0 && !isExact)) {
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
    if (announcesExternalIps) translation.drop(spec.get('externalIPs'), EXTERNAL_IPS_MESSAGE)
    if (!announcesLoadBalancerIps)
      translation.review(spec.get('loadBalancerIPs'), 'is not true, so there is no L2Advertisement for this policy')
    const announcement = { protocol: 'layer2', nodes, announcesLoadBalancerIps, announcesExternalIps } as const
    const selected = translateServiceSelector(translation, spec.get('serviceSelector'), announcement)
    const interfaces = translateInterfaces(translation, spec.get('interfaces'))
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

export const EXTERNAL_IPS_MESSAGE =
  'spec.externalIPs of Services are not announced; a LoadBalancer Service can use them with allowExternalIPs of a pool'

/** Returns the interface names that Cilium's regular expressions stand for, or undefined for all interfaces. */
function translateInterfaces(translation: Translation, field: SourceField): readonly string[] | undefined {
  const names = new Set<string>()
  const patterns = readStrings(field)
  for (const pattern of patterns) {
    const alternatives = /^\^\((.*)\)\$$/.exec(pattern)?.[1]?.split('|')
    const literals = (alternatives ?? [pattern.replaceAll(/^\^|\$$/g, '')]).map((text) => text.replaceAll('\\.', '.'))
    const isAnchored = pattern.startsWith('^') && pattern.endsWith('$')
    // Without anchors, `enp` and `enp1` are prefixes. Taken for names, they would stop all announcements.
    const isName = (text: string): boolean =>
      isInterfaceName(text) && !/\.(?!\d)/.test(text) && (isAnchored || (/\d$/.test(text) && !/^enp\d+$/.test(text)))
    if (!literals.every(isName)) {
      translation.drop(
        field,
        `${quoteUserString(pattern)} is a regular expression, and an L2Advertisement needs names, so it uses all interfaces; list them in its spec.interfaces`,
      )
      return undefined
    }
    if (!isAnchored)
      translation.review(field, `${quoteUserString(pattern)} is taken as a whole name; Cilium also matched longer ones`)
    for (const name of literals) names.add(name)
  }
  return patterns.length === 0 ? undefined : [...names]
}
