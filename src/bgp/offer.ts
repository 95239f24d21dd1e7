// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which capabilities our OPEN leaves out for a peer that refuses it. RFC 5492 §3 tells peers to ignore what they
 * do not know. Some answer with a NOTIFICATION instead, and others close the connection, as a peer that restarts does.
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
/** A capability of our OPEN, by the name that people read. */
export type Feature = (typeof FEATURES)[keyof typeof FEATURES]

const EXTRAS: readonly Feature[] = ['hostname', 'extended message', 'graceful restart']
/** What each step leaves out. */
const STEPS = [[], EXTRAS, [...EXTRAS, 'route refresh', 'extended next hop'], Object.values(FEATURES)] as const
const [BASIC, BARE] = [2, 3]

/** Families and 4-octet AS numbers stay in the OPEN until the peer has refused for this long. */
export const REFUSING_MS = 60_000
/** An OPEN that worked is used for new sessions for this long. */
export const REMEMBERED_MS = 86_400_000
/** The longest pause before an OPEN that differs from the refused one. */
const NEXT_OFFER_MS = 2000
/** More failures of other kinds in a row end a series of refusals: the peer was away. */
const MOST_BETWEEN = 2

/** Refusals in a row. Times are those of the monotonic clock. */
type Series = Readonly<{
  sinceMs: number
  /** The failed attempts of the session at the last refusal. */
  attempts: number
  /** Closed connections seem to have another cause than our OPEN, and change nothing until REFUSING_MS are over. */
  waits: boolean
  /** The last refusal has changed the offer. */
  isNew: boolean
}>

export type OpenOffer = Readonly<{
  /** An index of STEPS. */
  step: number
  /** What the peer has refused by name. */
  named: readonly Feature[]
  /** What the BGPPeer asks for and the peer's own OPEN has. Only the last step leaves it out. */
  shown: readonly Feature[]
  /** The peer has taken an OPEN with `shown`, so these are not what it refuses. */
  isShownTaken: boolean
  /** When this offer first led to a session; null: it has not. */
  workedMs: number | null
  series: Series | null
}>

export const FULL_OFFER: OpenOffer = {
  step: 0,
  named: [],
  shown: [],
  isShownTaken: false,
  workedMs: null,
  series: null,
}

/** The features of these capabilities, in their order. */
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

/** Which of our features the offer leaves out. */
export function leftOutBy({ step, named, shown }: OpenOffer, ours: readonly Feature[]): Feature[] {
  // RFC 4760 §8: an OPEN without families means IPv4, which is of no use to a session of IPv6 alone.
  const hasIpv4 = ours.includes('IPv4')
  const guessed: readonly Feature[] = STEPS[hasIpv4 ? step : Math.min(step, BASIC)] ?? []
  const isGuessed = (one: Feature) => guessed.includes(one) && (step === BARE || !shown.includes(one))
  return ours.filter((one) => isGuessed(one) || (named.includes(one) && (hasIpv4 || one !== 'IPv6')))
}

/** Whether capabilities may be the cause of this NOTIFICATION: 2/0, 2/4 and 2/7. */
export function mayConcernCapabilities({ code, subcode }: Notification): boolean {
  const { unspecific, parameter, capability } = OPEN_SUBCODES
  return code === ERROR_CODES.open && (subcode === unspecific || subcode === parameter || subcode === capability)
}

export type RefusedOpen = Readonly<{
  /** All features of our full OPEN. */
  ours: readonly Feature[]
  /** The peer's answer; null: it closed the connection before its own OPEN. */
  answer: Notification | null
  /** Failed attempts in a row, with this one. */
  attempts: number
  nowMs: number
}>

/** The offer after the peer has refused this one. */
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
  // Less has not helped. A peer that restarts, or does not know this node yet, should find the full OPEN afterwards.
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
 * The offer for another attempt, if the peer's own OPEN has features that the BGPPeer asks for and that were left out on
 * a guess. Null: there are none, or this was tried before and has not helped.
 */
export function afterShowing(offer: OpenOffer, missed: readonly Feature[]): OpenOffer | null {
  const { named, shown, isShownTaken } = offer
  const news = missed.filter((one) => !named.includes(one) && (isShownTaken || !shown.includes(one)))
  return news.length === 0 ? null : { ...FULL_OFFER, named, shown: [...new Set([...shown, ...news])] }
}

/** The offer once it is known that another speaker has waited REFUSING_MS for this peer, and then had a session. */
export function afterVouching(offer: OpenOffer): OpenOffer {
  return { ...offer, series: offer.series && { ...offer.series, sinceMs: Number.NEGATIVE_INFINITY } }
}

/** The offer after it has led to a session. */
export function afterSuccess(offer: OpenOffer, nowMs: number): OpenOffer {
  return { ...offer, isShownTaken: offer.step < BARE, workedMs: offer.workedMs ?? nowMs, series: null }
}

/** The offer for a new connection: the full one, if a smaller one has been in use for a day. */
export function offerAt(offer: OpenOffer, nowMs: number): OpenOffer {
  const isSmaller = offer.step > 0 || offer.named.length > 0
  return isSmaller && offer.workedMs !== null && nowMs - offer.workedMs >= REMEMBERED_MS ? FULL_OFFER : offer
}

/** The longest pause after so many failed attempts, in milliseconds. It is only limited if the last one was refused. */
export function mostPauseMs({ series }: OpenOffer, attempts: number): number {
  if (series?.attempts !== attempts) return Number.POSITIVE_INFINITY
  return series.isNew ? NEXT_OFFER_MS : MOST_RETRY_MS
}
