// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the Service annotations and load balancer classes of Cilium LB-IPAM and kube-vip, which --compatibility makes
 * this load balancer honor. The only other code that interprets them is `metallb import`.
 */
import { formatIp, type Ip, isSameIp, parseIp } from '../../net/ip.ts'
import { FLEET_ADDRESS_ANNOTATION, isFleetManaged } from '../fleet/fleet-annotations.ts'
import { formatList, quoteUserString } from '../message-format.ts'
import type { Pool } from '../pool/pool.ts'
import { RESERVATION_ANNOTATION } from '../pool/reservation.ts'
import { ANNOTATION_PREFIX, getAnnotation, hasAnnotation } from './service-annotations.ts'
import type { CompatibilityMode, Service, SpeakerCachedService } from './service-types.ts'

export type { CompatibilityMode } from './service-types.ts'

export const COMPATIBILITY_MODES: readonly CompatibilityMode[] = ['cilium', 'kube-vip']

/** The values of spec.loadBalancerClass that each mode adds to the handled ones. */
export const COMPATIBILITY_CLASSES: Readonly<Record<CompatibilityMode, readonly string[]>> = {
  cilium: ['io.cilium/l2-announcer', 'io.cilium/bgp-control-plane'],
  'kube-vip': ['kube-vip.io/kube-vip-class'],
}

/** The annotations that request addresses. In this and the following lists, the current spelling comes first. */
export const ADDRESS_ANNOTATIONS: Readonly<Record<CompatibilityMode, readonly string[]>> = {
  cilium: ['lbipam.cilium.io/ips', 'io.cilium/lb-ipam-ips'],
  'kube-vip': ['kube-vip.io/loadbalancerIPs'],
}
export const CILIUM_SHARING_KEY_ANNOTATIONS = ['lbipam.cilium.io/sharing-key', 'io.cilium/lb-ipam-sharing-key']
export const CILIUM_CROSS_NAMESPACE_ANNOTATIONS = [
  'lbipam.cilium.io/sharing-cross-namespace',
  'io.cilium/lb-ipam-sharing-cross-namespace',
]
export const KUBE_VIP_IGNORE_ANNOTATION = 'kube-vip.io/ignore'
export const KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION = 'kube-vip.io/allow-reconcile-without-endpoints'

/** A tenant writes the list of requested addresses. Further entries are not read. */
const MAX_LISTED_ADDRESSES = 16
/** The list of namespaces is stored with each retained address. Entries beyond this length are not read. */
const MAX_NAMESPACE_LIST_CHARS = 2000

type Annotated = Pick<Service, 'annotations'>
/** The key and the value of an annotation. */
type Annotation = Readonly<{ key: string; value: string }>

/** Returns the mode that handles a loadBalancerClass, if any. */
export function findModeOfClass(name: string | null): CompatibilityMode | undefined {
  return COMPATIBILITY_MODES.find((mode) => COMPATIBILITY_CLASSES[mode].includes(name ?? ''))
}

/** Returns the advice to turn a mode on, for messages. */
export function formatCompatibilityHint(mode: CompatibilityMode): string {
  return `add ${mode} to the Helm value compatibility (--compatibility ${mode})`
}

/**
 * Returns whether other Services may have the Service's address. Speakers do not cache the sharing annotations of other
 * load balancers. While a compatibility mode is on, they therefore assume that every Service may share its address.
 */
export function mayShareAddress(service: Pick<SpeakerCachedService, 'annotations' | 'compatibility'>): boolean {
  return service.compatibility !== undefined || hasAnnotation(service, 'allow-shared-ip')
}

/**
 * Returns whether the Service has opted in to being announced while no endpoint can serve. Our annotation overrides
 * kube-vip's. The Service of a GlobalService cannot opt in, because its traffic must fail over to another cluster.
 */
export function isAnnouncedWithoutEndpoints(
  service: Pick<SpeakerCachedService, 'annotations' | 'compatibility' | 'externalTrafficPolicy'>,
): boolean {
  const foreign = service.compatibility?.includes('kube-vip')
    ? service.annotations[KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION]
    : undefined
  const value = getAnnotation(service, 'announce-without-endpoints') ?? foreign
  return value?.toLowerCase() === 'true' && service.externalTrafficPolicy === 'Cluster' && !isFleetManaged(service)
}

/** Returns the first of the annotations that the Service has. Returns null if there is none or its value is empty. */
function readAnnotation({ annotations }: Annotated, keys: readonly string[]): Annotation | null {
  const key = keys.find((known) => Object.hasOwn(annotations, known))
  if (!key) return null

  const value = annotations[key]
  return value ? { key, value } : null
}

function splitList(value: string, limit?: number): readonly string[] {
  return value
    .split(',', limit)
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

/** Cilium's sharing key, and the other namespaces with which the Service agrees to share; `*` stands for all. */
export type CiliumSharing = Annotation & Readonly<{ namespaces: readonly string[] }>

/** Reads Cilium's sharing annotations, whether or not the mode is on. Returns null without a sharing key. */
export function readCiliumSharing(service: Annotated): CiliumSharing | null {
  const sharingKey = readAnnotation(service, CILIUM_SHARING_KEY_ANNOTATIONS)
  if (!sharingKey) return null

  let list = readAnnotation(service, CILIUM_CROSS_NAMESPACE_ANNOTATIONS)?.value ?? ''
  if (list.length > MAX_NAMESPACE_LIST_CHARS) {
    // Cut at a comma, because a partial name could be the name of another namespace.
    const lastCommaWithinLimit = list.lastIndexOf(',', MAX_NAMESPACE_LIST_CHARS)
    list = list.slice(0, lastCommaWithinLimit + 1)
  }

  const namespaces = splitList(list)
  return { ...sharingKey, namespaces: namespaces.includes('*') ? ['*'] : namespaces }
}

/** Returns Cilium's sharing annotations if they take effect: the mode is on, and allow-shared-ip is not set. */
export function findCiliumSharing(service: Service): CiliumSharing | null {
  return service.compatibility?.includes('cilium') && !hasAnnotation(service, 'allow-shared-ip')
    ? readCiliumSharing(service)
    : null
}

/**
 * Returns whether kube-vip's sharing rule applies to the Service. By that rule, Services of one namespace that request
 * the same address share it without a sharing key.
 *
 * The request may be in kube-vip's annotation, in the loadBalancerIPs annotation or in spec.loadBalancerIP. A Service
 * therefore keeps sharing its address when a user replaces the kube-vip annotation.
 */
export function sharesImplicitly(service: Service): boolean {
  if (!service.compatibility?.includes('kube-vip') || isIgnoredByKubeVip(service)) return false
  return Boolean(
    service.loadBalancerIp || getAnnotation(service, 'loadBalancerIPs') || readAddressAnnotation(service, 'kube-vip'),
  )
}

function isIgnoredByKubeVip({ annotations }: Annotated): boolean {
  return annotations[KUBE_VIP_IGNORE_ANNOTATION] === 'true'
}

/** An annotation that requests addresses, with its valid addresses and its other entries. */
export type AddressAnnotation = Annotation &
  Readonly<{ mode: CompatibilityMode; ips: readonly Ip[]; unusable: readonly string[] }>

/**
 * Reads the tool's address annotation, whether or not the mode is on. Returns null if there is none, or if the tool
 * itself would not have read it.
 */
export function readAddressAnnotation(service: Annotated, mode: CompatibilityMode): AddressAnnotation | null {
  const annotation = readAnnotation(service, ADDRESS_ANNOTATIONS[mode])
  if (!annotation) return null
  if (mode === 'kube-vip' && isIgnoredByKubeVip(service)) return null

  const entries = splitList(annotation.value, MAX_LISTED_ADDRESSES)
  if (entries.length === 0) return null

  const ips = parseIps(entries).filter(isUsableAddress)
  const unusable = entries.filter((entry) => !isUsableAddress(parseIp(entry)))
  return { ...annotation, mode, ips, unusable }
}

/** Returns whether an address is valid and is not 0.0.0.0 or ::, with which a Service asks kube-vip for a DHCP lease. */
function isUsableAddress(ip: Ip | undefined): boolean {
  return ip !== undefined && ip.bits !== 0n
}

function parseIps(texts: readonly string[]): readonly Ip[] {
  return texts.flatMap((text) => parseIp(text) ?? [])
}

function containsIp(ips: readonly Ip[], ip: Ip): boolean {
  return ips.some((other) => isSameIp(ip, other))
}

function hasSameAddresses(a: readonly Ip[], b: readonly Ip[]): boolean {
  return a.every((ip) => containsIp(b, ip)) && b.every((ip) => containsIp(a, ip))
}

/** The outcome of an address request in the annotation `key` of a tool whose mode is on. */
export type ForeignRequest = Readonly<{
  key: string
  /** Whether the annotation includes the address in spec.loadBalancerIP. That field is then not a separate request. */
  coversSpec: boolean
  /** Describes the part of the request that has no effect, or is null. */
  warning: string | null
}> &
  (
    | Readonly<{ type: 'honored'; ips: readonly Ip[] }>
    /** One of this load balancer's own annotations decides instead. */
    | Readonly<{ type: 'overridden' }>
    | Readonly<{ type: 'invalidRequest' | 'conflictingRequest'; message: string }>
  )

/** Returns the pool that contains an address. */
export type PoolFinder = (ip: Ip) => Pick<Pool, 'name' | 'overlapsWith'> | undefined

/**
 * Resolves the address request in the Service's Cilium or kube-vip annotation. Only tools whose compatibility mode is
 * on are considered. Returns null if there is no such annotation. MetalLB's address-pool annotation can override the
 * request only if `findPool` is given.
 */
export function resolveForeignRequest(service: Service, findPool?: PoolFinder): ForeignRequest | null {
  if (!service.compatibility) return null

  // A Service may have the annotations of several tools. The tool whose loadBalancerClass it has decides. If it has no
  // such class, the annotations must agree, which is checked below.
  const annotations = service.compatibility.flatMap((mode) => readAddressAnnotation(service, mode) ?? [])
  const annotationOfClass = annotations.find(({ mode }) => mode === findModeOfClass(service.loadBalancerClass))
  const annotation = annotationOfClass ?? annotations[0]
  if (!annotation) return null

  const { key, mode } = annotation
  const specIp = parseIp(service.loadBalancerIp)
  const coversSpec = specIp !== undefined && containsIp(annotation.ips, specIp)
  const common = { key, coversSpec, warning: null }

  const override = findOverride(service, annotation.ips, findPool)
  if (override) {
    const warning = `The annotation ${key} requests ${quoteUserString(annotation.value)}, but the annotation ${override.key} takes precedence. Remove one of them.`
    return { ...common, type: 'overridden', warning: override.agrees ? null : warning }
  }

  const differing = annotationOfClass
    ? undefined
    : annotations.find(({ ips }) => !hasSameAddresses(ips, annotation.ips))
  if (differing) {
    const message = `The annotations ${key} and ${differing.key} request different addresses. Remove one of them.`
    return { ...common, type: 'conflictingRequest', message }
  }

  // Cilium assigns the addresses of both fields, whereas kube-vip reads only its annotation.
  const extraSpecIps = specIp && isUsableAddress(specIp) && !coversSpec ? [specIp] : []
  const requested = mode === 'cilium' ? [...annotation.ips, ...extraSpecIps] : annotation.ips
  if (requested.length === 0) return { ...common, type: 'invalidRequest', message: describeUnusable(annotation) }

  const ips = selectAddresses(service, requested)
  return { ...common, type: 'honored', ips, warning: describeIgnoredAddresses(annotation, extraSpecIps, ips) }
}

/**
 * Describes the part of an honored request that has no effect, or returns null if there is none. `extraSpecIps` holds
 * spec.loadBalancerIP if the annotation does not include that address.
 */
function describeIgnoredAddresses(
  annotation: AddressAnnotation,
  extraSpecIps: readonly Ip[],
  selected: readonly Ip[],
): string | null {
  if (annotation.unusable.length > 0) return describeUnusable(annotation)

  const droppedIps = [...annotation.ips, ...extraSpecIps].filter((ip) => !containsIp(selected, ip))
  if (droppedIps.length === 0) return null

  const dropped = [...new Set(droppedIps.map(formatIp))]
  const source =
    extraSpecIps.length > 0
      ? `The annotation ${annotation.key} and spec.loadBalancerIP request`
      : `The annotation ${annotation.key} requests`
  return `${source} more than one address for each IP family of the Service. The Service does not get ${formatList(dropped)}. Create another Service for each extra address, or remove the extra addresses from the request.`
}

/**
 * Returns the key of this load balancer's own annotation that takes precedence over a foreign request for `ips`, or null
 * if there is none. `agrees` is true if the two do not contradict each other, so that no warning is needed.
 */
function findOverride(
  service: Service,
  ips: readonly Ip[],
  findPool?: PoolFinder,
): Readonly<{ key: string; agrees: boolean }> | null {
  const requestedList = getAnnotation(service, 'loadBalancerIPs')
  if (requestedList) {
    const agrees = hasSameAddresses(ips, parseIps(splitList(requestedList)))
    return { key: `${ANNOTATION_PREFIX}loadBalancerIPs`, agrees }
  }

  // For a reservation or a GlobalService, the request is compared with the addresses that the Service has got, if any.
  const key = [RESERVATION_ANNOTATION, FLEET_ADDRESS_ANNOTATION].find((known) => service.annotations[known])
  if (key) {
    const heldIps = listHeldIps(service)
    const agrees = heldIps.length === 0 || ips.every((ip) => containsIp(heldIps, ip))
    return { key, agrees }
  }

  // The annotation address-pool overrides the request only if a requested address is outside that pool.
  const poolName = getAnnotation(service, 'address-pool')
  if (!poolName || !findPool) return null

  const isInPool = ips.map(findPool).every((pool) => pool?.name === poolName || pool?.overlapsWith?.includes(poolName))
  return isInPool ? null : { key: `${ANNOTATION_PREFIX}address-pool`, agrees: false }
}

function listHeldIps({ ingress }: Service): readonly Ip[] {
  return parseIps(ingress.map(({ ip }) => ip))
}

/**
 * Selects one address for each IP family of the Service, preferably an address that the Service already has. Cilium and
 * kube-vip assign any number of addresses of any family, and rejecting such a request would take every address from the
 * Service.
 */
function selectAddresses(service: Service, named: readonly Ip[]): readonly Ip[] {
  const held = listHeldIps(service)
  const fitting = named.filter(({ family }) => service.clusterFamilies.includes(family))
  const byFamily = Map.groupBy(fitting.length > 0 ? fitting : named, ({ family }) => family)
  return [...byFamily.values()].flatMap((ips) => ips.find((ip) => containsIp(held, ip)) ?? ips[0] ?? [])
}

function describeUnusable({ key, mode, unusable }: AddressAnnotation): string {
  const entry = unusable[0] ?? ''
  const isDhcp = mode === 'kube-vip' && parseIp(entry) !== undefined
  const problem = isDhcp ? 'asks for DHCP, which is not supported' : 'is not an IP address that a Service can have'
  return `${quoteUserString(entry)} in the annotation ${key} ${problem}. Request an address of a pool instead.`
}
