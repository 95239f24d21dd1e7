// SPDX-License-Identifier: Apache-2.0
/**
 * Implements BGP capability negotiation: builds the local OPEN, validates the peer's OPEN, and derives the session
 * parameters from both.
 */
import { AS_TRANS } from './codec/as-path.ts'
import { PLAIN_MAX_BYTES } from './codec/header.ts'
import type { AddressFamily, Capability, Dialect, GracefulRestart, Open } from './codec/message.ts'
import { OPEN_SUBCODES } from './codec/open.ts'
import { type Feature, featuresOf, leftOutBy, type OpenOffer } from './offer.ts'
import { keepaliveMs, negotiatedHoldMs } from './timing.ts'

export type Config = Readonly<{
  /** Local AS number as seen by the peer. */
  localAsn: number
  /** Expected AS number of the peer. `internal` accepts only the local AS, and `external` any other. */
  remoteAs: number | 'internal' | 'external'
  /** BGP identifier: an IPv4 address as a non-zero number (RFC 6286). */
  routerId: number
  /** Hold time to propose in milliseconds: at least 3,000, or 0 to disable the hold timer. */
  holdMs: number
  /** Interval between KEEPALIVEs in milliseconds. Null or 0 selects a third of the hold time. */
  keepaliveMs: number | null
  /** Interval between connection attempts in milliseconds. Null selects exponential backoff from 1 s. */
  connectMs: number | null
  /** If true, the session never dials and only accepts connections from the peer. */
  passive: boolean
  families: readonly AddressFamily[]
  /**
   * Set if the address families were not configured explicitly, so that a session with only one of them is not reported
   * as incomplete.
   */
  isAnyFamilyEnough?: true
  /** If true, IPv4 prefixes may be sent and received with an IPv6 next hop (RFC 8950). */
  extendedNextHop: boolean
  /**
   * Graceful restart time to advertise: the maximum time for which this node keeps forwarding while the speaker
   * restarts. Null selects helper mode, which supports only the peer's restarts.
   */
  gracefulRestart: Readonly<{ restartSeconds: number }> | null
  /** Hostname to advertise for the peer's operators, or null to send none. */
  hostname: string | null
}>

/** Session state that affects the contents of the local OPEN. */
export type Circumstances = Readonly<{
  /** True if this speaker has restarted and the session is not re-established yet (Restart bit, RFC 4724). */
  restarting: boolean
  /** Determines which capabilities are omitted for a peer that rejects them. */
  offer: OpenOffer
}>

/** Parameters of a BGP session, as negotiated from both OPEN messages. */
export type Negotiated = Readonly<{
  dialect: Dialect
  peerAsn: number
  peerRouterId: number
  internal: boolean
  /** Negotiated hold time in milliseconds, or 0 if the hold timer is disabled. */
  holdMs: number
  /** Interval between KEEPALIVEs in milliseconds, or 0 if none are sent. */
  keepaliveMs: number
  /** True if both sides support ROUTE-REFRESH. */
  routeRefresh: boolean
  /**
   * The peer's graceful restart capability, or null if it was not negotiated, in which case the peer does not support
   * End-of-RIB (RFC 4724 §2).
   */
  peerRestart: GracefulRestart | null
  /** True if both sides retain routes after a NOTIFICATION other than a Hard Reset (N bit, RFC 8538). */
  notificationRestart: boolean
  sent: Open
  received: Open
}>

type Refusal = Readonly<{ ok: false; subcode: number; data: Uint8Array; why: string }>
type Outcome = Readonly<{ ok: true; negotiated: Negotiated }> | Refusal

const MOST_2_OCTETS = 65_535
const MOST_EXTENDED_BYTES = 65_535
const NOTHING = new Uint8Array(0)

/** Builds the OPEN message to send to a BGP peer, without the capabilities that the fallback omits. */
export function ownOpen(config: Config, { restarting, offer }: Circumstances): Open {
  const { localAsn, holdMs, routerId } = config
  const leftOut = leftOutBy(offer, ownFeatures(config))
  const isOffered = (one: Capability) => !featuresOf([one]).some((feature) => leftOut.includes(feature))
  return {
    type: 'open',
    asn: localAsn > MOST_2_OCTETS ? AS_TRANS : localAsn,
    holdSeconds: Math.min(Math.floor(holdMs / 1000), MOST_2_OCTETS),
    routerId,
    capabilities: ownCapabilities(config, restarting).filter(isOffered),
  }
}

/** Returns the capability names of the local OPEN when nothing is omitted. */
export function ownFeatures(config: Config): Feature[] {
  return featuresOf(ownCapabilities(config, false))
}

/** Returns the names of the local capabilities that the OPEN `sent` omits. */
export function leftOutOf(config: Config, sent: Open): Feature[] {
  const offered = featuresOf(sent.capabilities)
  return ownFeatures(config).filter((feature) => !offered.includes(feature))
}

/** Returns the names of the capabilities that the configuration requests but the BGP session did not negotiate. */
export function lacksOf(config: Config, { dialect, peerRestart, sent }: Negotiated): Feature[] {
  const leftOut = leftOutOf(config, sent)
  const families = config.families
    .filter((family) => !dialect.families.has(family))
    .map((family): Feature => (family === 'ipv4' ? 'IPv4' : 'IPv6'))
  return [
    ...families.filter((family) => !config.isAnyFamilyEnough || leftOut.includes(family)),
    ...leftOut.filter((feature) => feature === 'extended next hop'),
    ...(config.gracefulRestart !== null && peerRestart === null ? ['graceful restart' as const] : []),
    ...(config.localAsn > MOST_2_OCTETS && !dialect.fourOctetAs ? ['4-octet AS' as const] : []),
  ]
}

function ownCapabilities(config: Config, restarting: boolean): Capability[] {
  const { families, extendedNextHop, localAsn, hostname } = config
  return [
    ...families.map((family) => ({ type: 'multiprotocol', family }) as const),
    { type: 'routeRefresh' },
    ...(extendedNextHop && families.includes('ipv4') ? [{ type: 'extendedNextHop', family: 'ipv4' } as const] : []),
    { type: 'extendedMessage' },
    ownRestart(config, restarting),
    { type: 'fourOctetAs', asn: localAsn },
    ...(hostname === null ? [] : [{ type: 'hostname', host: hostname, domain: '' } as const]),
  ]
}

/**
 * Builds the local graceful restart capability. Without address families it signals only that we support the peer's
 * restarts and send End-of-RIB (RFC 4724 §3).
 */
function ownRestart({ gracefulRestart, families }: Config, restarting: boolean): GracefulRestart {
  if (gracefulRestart === null) {
    return { type: 'gracefulRestart', restarting: false, notification: false, restartSeconds: 0, families: [] }
  }
  // Forwarding state is always preserved, because the kernel forwards independently of this process.
  const preserved = families.map((family) => ({ family, preserved: true }))
  const { restartSeconds } = gracefulRestart
  return { type: 'gracefulRestart', restarting, notification: true, restartSeconds, families: preserved }
}

/**
 * Validates the peer's OPEN (RFC 4271 §6.2) and combines it with the local one. Returns the negotiated parameters, or
 * the OPEN error subcode, data and reason.
 */
export function negotiate(config: Config, sent: Open, received: Open): Outcome {
  const peerAsn = asnOf(received)
  const internal = peerAsn === config.localAsn
  if (peerAsn === null || !isExpected(config, peerAsn)) {
    return refused('peerAs', `the peer says it is AS ${peerAsn ?? received.asn}, expected ${expectation(config)}`)
  }
  if (received.routerId === 0) return refused('identifier', 'the peer has no router ID')
  // RFC 6286 §2.2: a router ID must be unique within an AS.
  if (internal && received.routerId === config.routerId) {
    return refused('identifier', 'the peer has our own router ID')
  }
  if (received.holdSeconds === 1 || received.holdSeconds === 2) {
    return refused('holdTime', `the peer wants a hold time of ${received.holdSeconds} s`)
  }
  const families = commonFamilies(sent, received, config.families)
  if (families.size === 0) {
    return { ...refused('capability', 'the peer has none of our address families'), data: lacking(config) }
  }
  return { ok: true, negotiated: combined(config, { sent, received, families, peerAsn, internal }) }
}

type Agreed = Pick<Negotiated, 'sent' | 'received' | 'peerAsn' | 'internal'> &
  Readonly<{ families: ReadonlySet<AddressFamily> }>

function combined(config: Config, { sent, received, families, peerAsn, internal }: Agreed): Negotiated {
  const both = (type: Capability['type']): boolean => has(sent, type) && has(received, type)
  const holdMs = negotiatedHoldMs(sent.holdSeconds, received.holdSeconds)
  const extendedNextHop = extendedNextHops(sent).intersection(extendedNextHops(received)).intersection(families)
  const maxBytes = both('extendedMessage') ? MOST_EXTENDED_BYTES : PLAIN_MAX_BYTES
  return {
    dialect: { fourOctetAs: both('fourOctetAs'), families, extendedNextHop, maxBytes, internal },
    peerAsn,
    peerRouterId: received.routerId,
    internal,
    holdMs,
    keepaliveMs: keepaliveMs(holdMs, config.keepaliveMs),
    routeRefresh: both('routeRefresh'),
    peerRestart: both('gracefulRestart') ? restartOf(received) : null,
    notificationRestart: restartOf(sent)?.notification === true && restartOf(received)?.notification === true,
    sent,
    received,
  }
}

/**
 * Returns the peer's AS number from its OPEN. Returns null if the number is invalid, or if the 2-octet field
 * contradicts the 4-octet capability (RFC 6793 §4.1, RFC 7607).
 */
function asnOf({ asn, capabilities }: Open): number | null {
  const capability = capabilities.find((one) => one.type === 'fourOctetAs')
  const real = capability?.asn ?? asn
  if (real === 0 || real === AS_TRANS) return null
  return asn === real || asn === AS_TRANS ? real : null
}

function isExpected({ remoteAs, localAsn }: Config, peerAsn: number): boolean {
  if (remoteAs === 'internal') return peerAsn === localAsn
  return remoteAs === 'external' ? peerAsn !== localAsn : peerAsn === remoteAs
}

function expectation({ remoteAs, localAsn }: Config): string {
  if (remoteAs === 'internal') return `our own, ${localAsn}`
  return remoteAs === 'external' ? `any but our own, ${localAsn}` : `${remoteAs}`
}

/**
 * Returns the configured address families that both OPENs advertise. An OPEN without families implies IPv4 (RFC 4760
 * §8).
 */
function commonFamilies(sent: Open, received: Open, own: readonly AddressFamily[]): Set<AddressFamily> {
  const [ours, theirs] = [familiesOf(sent), familiesOf(received)]
  return new Set(own.filter((family) => ours.has(family) && theirs.has(family)))
}

function familiesOf({ capabilities }: Open): ReadonlySet<AddressFamily> {
  const named = capabilities.filter(({ type }) => type === 'multiprotocol' || type === 'otherFamily')
  if (named.length === 0) return new Set(['ipv4'])
  return new Set(named.flatMap((one) => (one.type === 'multiprotocol' ? [one.family] : [])))
}

function extendedNextHops({ capabilities }: Open): Set<AddressFamily> {
  return new Set(capabilities.flatMap((one) => (one.type === 'extendedNextHop' ? [one.family] : [])))
}

function restartOf({ capabilities }: Open): GracefulRestart | null {
  // RFC 4724 §3: only the last instance of the capability applies.
  return capabilities.findLast((one) => one.type === 'gracefulRestart') ?? null
}

function has({ capabilities }: Open, type: Capability['type']): boolean {
  return capabilities.some((one) => one.type === type)
}

/**
 * Encodes the multiprotocol capabilities that the peer is missing (RFC 4760 §8), as data for an Unsupported Capability
 * NOTIFICATION (RFC 5492 §5).
 */
function lacking({ families }: Config): Uint8Array {
  return Uint8Array.from(families.flatMap((family) => [1, 4, 0, family === 'ipv4' ? 1 : 2, 0, 1]))
}

function refused(subcode: keyof typeof OPEN_SUBCODES, why: string): Refusal {
  return { ok: false, subcode: OPEN_SUBCODES[subcode], data: NOTHING, why }
}
