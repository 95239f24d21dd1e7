// SPDX-License-Identifier: Apache-2.0
/**
 * Implements BGP capability fallback: decides which capabilities the local OPEN omits for a peer that rejects it. RFC
 * 5492 §3 requires peers to ignore unknown capabilities, but some respond with a NOTIFICATION, and others close the
 * connection just as a restarting peer does.
 */
import { listedCapabilities } from './codec/capabilities.ts'
import { ERROR_CODES } from './codec/header.ts'
import type { Capability, Notification } from './codec/message.ts'
import { OPEN_SUBCODES } from './codec/open.ts'
import { MOST_RETRY_MS } from './timing.ts'

const FEATURES = {
  hostname: 'hostname',
  extendedMessage: 'extended message',
  gracefulRestart: 'graceful restart',
  routeRefresh: 'route refresh',
  extendedNextHop: 'extended next hop',
  fourOctetAs: '4-octet AS',
  ipv4: 'IPv4',
  ipv6: 'IPv6',
} as const
/** Human-readable name of a capability in the local OPEN. */
export type Feature = (typeof FEATURES)[keyof typeof FEATURES]

const EXTRAS: readonly Feature[] = ['hostname', 'extended message', 'graceful restart']
/** Capabilities omitted at each fallback step. */
const STEPS = [[], EXTRAS, [...EXTRAS, 'route refresh', 'extended next hop'], Object.values(FEATURES)] as const
const [BASIC, BARE] = [2, 3]

/**
 * Time for which a peer must keep rejecting the OPEN before address families and 4-octet AS numbers are omitted too.
 */
export const REFUSING_MS = 60_000
/** Time for which a reduced OPEN that the peer accepted is reused for new sessions. */
export const REMEMBERED_MS = 86_400_000
/** Maximum backoff before sending an OPEN that differs from the rejected one. */
const NEXT_OFFER_MS = 2000
/**
 * Maximum number of consecutive unrelated failures within a series of OPEN rejections. More than that mean that the
 * peer was unavailable, and end the series.
 */
const MOST_BETWEEN = 2

/** A series of consecutive OPEN rejections by one peer. Times are monotonic, in milliseconds. */
type Series = Readonly<{
  sinceMs: number
  /** The session's count of failed attempts at the most recent rejection. */
  attempts: number
  /**
   * True if closed connections appear unrelated to our OPEN. They then do not advance the fallback until
   * LAST_FALLBACK_DELAY_MS has elapsed.
   */
  waits: boolean
  /** True if the most recent rejection changed the set of omitted capabilities. */
  isNew: boolean
}>

/** Per-peer state that determines which capabilities the local OPEN omits after rejections. */
export type OpenOffer = Readonly<{
  /** Current index into FALLBACK_STEPS. */
  step: number
  /** Capabilities that the peer rejected explicitly in a NOTIFICATION. */
  named: readonly Feature[]
  /** Capabilities that the BGPPeer requests and the peer's OPEN advertises. Only the last fallback step omits them. */
  shown: readonly Feature[]
  /**
   * True if the peer has accepted an OPEN containing `advertisedByPeer`, so those are not the cause of its rejections.
   */
  isShownTaken: boolean
  /** Monotonic time at which this set of capabilities first led to a session, or null if it has not. */
  workedMs: number | null
  series: Series | null
}>

/** Initial capability fallback state, in which the OPEN omits nothing. */
export const FULL_OFFER: OpenOffer = {
  step: 0,
  named: [],
  shown: [],
  isShownTaken: false,
  workedMs: null,
  series: null,
}

/** Returns the human-readable names of the given BGP capabilities, in order. */
export function featuresOf(capabilities: readonly Capability[]): Feature[] {
  const names: Partial<Record<string, Feature>> = FEATURES
  return capabilities.flatMap((one) => names[one.type === 'multiprotocol' ? one.family : one.type] ?? [])
}

/** Returns the identifiers that `BGPSessionState.status.omittedCapabilities` uses for these features. */
export function toCapabilityIds(features: readonly Feature[]): readonly string[] {
  return Object.entries(FEATURES).flatMap(([id, feature]) => (features.includes(feature) ? id : []))
}

/** Reports whether an OPEN that omits the capabilities with these identifiers is the last fallback, which has none at all. */
export function omitsAllCapabilities(omittedIds: readonly unknown[]): boolean {
  const omittedLast: readonly (keyof typeof FEATURES)[] = ['ipv4', 'fourOctetAs']
  return omittedLast.every((id) => omittedIds.includes(id))
}

/** Returns the local capabilities that the OPEN omits in the given fallback state. */
export function leftOutBy({ step, named, shown }: OpenOffer, ours: readonly Feature[]): Feature[] {
  // An OPEN without families implies IPv4 (RFC 4760 §8), which is useless for an IPv6-only session.
  const hasIpv4 = ours.includes('IPv4')
  const guessed: readonly Feature[] = STEPS[hasIpv4 ? step : Math.min(step, BASIC)] ?? []
  const isGuessed = (one: Feature) => guessed.includes(one) && (step === BARE || !shown.includes(one))
  return ours.filter((one) => isGuessed(one) || (named.includes(one) && (hasIpv4 || one !== 'IPv6')))
}

/**
 * Returns whether a NOTIFICATION may have been caused by our capabilities: OPEN Message Error with subcode 0, 4 or 7.
 */
export function mayConcernCapabilities({ code, subcode }: Notification): boolean {
  const { unspecific, parameter, capability } = OPEN_SUBCODES
  return code === ERROR_CODES.open && (subcode === unspecific || subcode === parameter || subcode === capability)
}

export type RefusedOpen = Readonly<{
  /** All capabilities of the local OPEN when nothing is omitted. */
  ours: readonly Feature[]
  /** The peer's NOTIFICATION, or null if it closed the connection before sending its OPEN. */
  answer: Notification | null
  /** Number of consecutive failed attempts, including this one. */
  attempts: number
  nowMs: number
}>

/** Returns the next capability fallback state after the peer rejected our OPEN. */
export function afterRefusal(offer: OpenOffer, attempt: RefusedOpen): OpenOffer {
  const { ours, attempts, nowMs } = attempt
  const between = attempts - 1 - (offer.series?.attempts ?? attempts)
  const goesOn = between >= 0 && between <= MOST_BETWEEN
  const series = (goesOn && offer.series) || { sinceMs: nowMs, waits: offer.workedMs !== null, attempts, isNew: false }
  const next = nextOffer(offer, series, attempt)
  const isNew = leftOutBy(next, ours).join() !== leftOutBy(offer, ours).join()
  return { ...next, workedMs: isNew ? null : offer.workedMs, series: { ...next.series, attempts, isNew } }
}

function nextOffer(
  offer: OpenOffer,
  series: Series,
  { ours, answer, nowMs }: RefusedOpen,
): OpenOffer & { series: Series } {
  const same = { ...offer, series }
  const listed = answer?.subcode === OPEN_SUBCODES.capability ? featuresIn(answer.data) : []
  const without = { ...same, named: [...new Set([...offer.named, ...listed])] }
  if (leftOutBy(without, ours).length > leftOutBy(offer, ours).length) return without
  const [isClosed, isLate] = [answer === null, nowMs - series.sinceMs >= REFUSING_MS]
  if (isClosed && series.waits && !isLate) return same
  if (offer.step < BASIC) return { ...same, step: offer.step + 1 }
  // Omitting capabilities has not helped. If the peer only closes the connection, it may be restarting or not
  // configured for this node yet, and should get the full OPEN afterwards.
  if (offer.step === BASIC && !isLate)
    return isClosed ? { ...offer, step: 0, series: { ...series, waits: true } } : same
  if (offer.step === BASIC && ours.includes('IPv4')) return { ...same, step: BARE }
  return { ...offer, step: 0, named: [], series: { ...series, sinceMs: nowMs, waits: true } }
}

function featuresIn(data: Uint8Array): Feature[] {
  const names: Partial<Record<string, Feature>> = FEATURES
  return listedCapabilities(data).flatMap((name) => names[name] ?? [])
}

/**
 * Returns a fallback state that restores capabilities which were omitted speculatively, although the BGPPeer requests
 * them and the peer's OPEN advertises them. Returns null if there are none, or if restoring them has already failed.
 */
export function afterShowing(offer: OpenOffer, missed: readonly Feature[]): OpenOffer | null {
  const { named, shown, isShownTaken } = offer
  const news = missed.filter((one) => !named.includes(one) && (isShownTaken || !shown.includes(one)))
  return news.length === 0 ? null : { ...FULL_OFFER, named, shown: [...new Set([...shown, ...news])] }
}

/**
 * Returns a fallback state that skips the wait before an OPEN without capabilities. Used when another speaker has
 * already waited LAST_FALLBACK_DELAY_MS for this peer and then established a session.
 */
export function afterVouching(offer: OpenOffer): OpenOffer {
  return { ...offer, series: offer.series && { ...offer.series, sinceMs: Number.NEGATIVE_INFINITY } }
}

/** Returns the capability fallback state after its OPEN led to an established session. */
export function afterSuccess(offer: OpenOffer, nowMs: number): OpenOffer {
  return { ...offer, isShownTaken: offer.step < BARE, workedMs: offer.workedMs ?? nowMs, series: null }
}

/**
 * Returns the capability fallback state for a new connection, reset to the full OPEN if a reduced one has been in use
 * for a day.
 */
export function offerAt(offer: OpenOffer, nowMs: number): OpenOffer {
  const isSmaller = offer.step > 0 || offer.named.length > 0
  return isSmaller && offer.workedMs !== null && nowMs - offer.workedMs >= REMEMBERED_MS ? FULL_OFFER : offer
}

/**
 * Returns the upper limit in milliseconds for the backoff after `attempts` failures. The limit is infinite unless the
 * last attempt was an OPEN rejection.
 */
export function mostPauseMs({ series }: OpenOffer, attempts: number): number {
  if (series?.attempts !== attempts) return Number.POSITIVE_INFINITY
  return series.isNew ? NEXT_OFFER_MS : MOST_RETRY_MS
}
