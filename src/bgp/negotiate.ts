// SPDX-License-Identifier: Apache-2.0
/** Our OPEN, the check of the peer's OPEN, and the session that results from both. */
import { AS_TRANS } from './codec/as-path.ts'
import { PLAIN_MAX_BYTES } from './codec/header.ts'
import type { AddressFamily, Capability, Dialect, GracefulRestart, Open } from './codec/message.ts'
import { OPEN_SUBCODES } from './codec/open.ts'
import { type Feature, featuresOf, leftOutBy, type OpenOffer } from './offer.ts'
import { keepaliveMs, negotiatedHoldMs } from './timing.ts'

export type Config = Readonly<{
  /** The AS number that the peer knows us by. */
  localAsn: number
  /** A fixed number, or any AS that is (not) ours. */
  remoteAs: number | 'internal' | 'external'
  /** An IPv4 address as a number, not 0 (RFC 6286). */
  routerId: number
  /** 0: no limit; else at least 3,000. */
  holdMs: number
  /** Null or 0: a third of the hold time. */
  keepaliveMs: number | null
  /** Between dials; null: 1 s at first, then longer and longer. */
  connectMs: number | null
  /** Never dials; waits for the peer to dial. */
  passive: boolean
  families: readonly AddressFamily[]
  /** Nobody has asked for these families by name, so a session with only one of them lacks nothing. */
  isAnyFamilyEnough?: true
  /** IPv4 prefixes may be sent and received with an IPv6 next hop (RFC 8950). */
  extendedNextHop: boolean
  /** We keep forwarding while this program restarts, for at most so long; null: only the peer's restarts count. */
  gracefulRestart: Readonly<{ restartSeconds: number }> | null
  /** For the peer's operators; null: not sent. */
  hostname: string | null
}>

/** The state of the session that changes our OPEN. */
export type Circumstances = Readonly<{
  /** This program has restarted, and the session is not back yet (RFC 4724, R bit). */
  restarting: boolean
  /** What is left out for a peer that refuses capabilities. */
  offer: OpenOffer
}>

/** The properties of a session that follow from both OPENs. */
export type Negotiated = Readonly<{
  dialect: Dialect
  peerAsn: number
  peerRouterId: number
  internal: boolean
  /** 0: no limit. */
  holdMs: number
  /** 0: no KEEPALIVEs are sent. */
  keepaliveMs: number
  /** Both sides support ROUTE-REFRESH. */
  routeRefresh: boolean
  /** The peer's graceful restart capability; null: the peer does not know End-of-RIB (RFC 4724 §2). */
  peerRestart: GracefulRestart | null
  /** Both sides keep routes after a NOTIFICATION, unless it is a Hard Reset (RFC 8538). */
  notificationRestart: boolean
  sent: Open
  received: Open
}>

type Refusal = Readonly<{ ok: false; subcode: number; data: Uint8Array; why: string }>
type Outcome = Readonly<{ ok: true; negotiated: Negotiated }> | Refusal

const MOST_2_OCTETS = 65_535
const MOST_EXTENDED_BYTES = 65_535
const NOTHING = new Uint8Array(0)

/** Our OPEN. */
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

/** The features of our full OPEN. */
export function ownFeatures(config: Config): Feature[] {
  return featuresOf(ownCapabilities(config, false))
}

/** The features of our full OPEN that `sent` does not have. */
export function leftOutOf(config: Config, sent: Open): Feature[] {
  const offered = featuresOf(sent.capabilities)
  return ownFeatures(config).filter((feature) => !offered.includes(feature))
}

/** What the configuration asks for, and the session does not have. */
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

/** RFC 4724 §3: without families, the capability says that we support the peer's restarts and send End-of-RIB. */
function ownRestart({ gracefulRestart, families }: Config, restarting: boolean): GracefulRestart {
  if (gracefulRestart === null) {
    return { type: 'gracefulRestart', restarting: false, notification: false, restartSeconds: 0, families: [] }
  }
  // The kernel forwards, and does not depend on this program.
  const preserved = families.map((family) => ({ family, preserved: true }))
  const { restartSeconds } = gracefulRestart
  return { type: 'gracefulRestart', restarting, notification: true, restartSeconds, families: preserved }
}

/** Checks the peer's OPEN (RFC 4271 §6.2) and combines it with ours. */
export function negotiate(config: Config, sent: Open, received: Open): Outcome {
  const peerAsn = asnOf(received)
  const internal = peerAsn === config.localAsn
  if (peerAsn === null || !isExpected(config, peerAsn)) {
    return refused('peerAs', `the peer says it is AS ${peerAsn ?? received.asn}, expected ${expectation(config)}`)
  }
  if (received.routerId === 0) return refused('identifier', 'the peer has no router ID')
  // RFC 6286 §2.2: a router ID is unique within an AS.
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

/** The peer's AS number; null: its two fields contradict each other, or it is invalid (RFC 6793 §4.1, RFC 7607). */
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

/** RFC 4760 §8: an OPEN without families means IPv4. */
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
  // RFC 4724 §3: the last one counts.
  return capabilities.findLast((one) => one.type === 'gracefulRestart') ?? null
}

function has({ capabilities }: Open, type: Capability['type']): boolean {
  return capabilities.some((one) => one.type === type)
}

/** RFC 5492 §5: the capabilities that the peer lacks, encoded as in an OPEN (RFC 4760 §8). */
function lacking({ families }: Config): Uint8Array {
  return Uint8Array.from(families.flatMap((family) => [1, 4, 0, family === 'ipv4' ? 1 : 2, 0, 1]))
}

function refused(subcode: keyof typeof OPEN_SUBCODES, why: string): Refusal {
  return { ok: false, subcode: OPEN_SUBCODES[subcode], data: NOTHING, why }
}
