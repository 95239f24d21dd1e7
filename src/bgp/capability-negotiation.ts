// SPDX-License-Identifier: Apache-2.0
/**
 * Implements BGP capability negotiation: builds the local OPEN, validates the peer's OPEN, and derives the session
 * parameters from both.
 */

import {
  type CapabilityFallback,
  type CapabilityName,
  selectOmittedCapabilities,
  toCapabilityNames,
} from './capability-fallback.ts'
import { AS_TRANS } from './codec/as-path.ts'
import { MAX_STANDARD_MESSAGE_BYTES } from './codec/header.ts'
import type {
  AddressFamily,
  BgpCapability,
  CodecOptions,
  GracefulRestartCapability,
  OpenMessage,
} from './codec/message-types.ts'
import { OPEN_ERROR_SUBCODES } from './codec/open.ts'
import { computeKeepaliveMs, negotiateHoldTimeMs } from './timers.ts'

export type BgpSessionConfig = Readonly<{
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

/** State of a BGP session that affects the contents of the OPEN that this node sends. */
export type LocalOpenState = Readonly<{
  /** True if this speaker has restarted and the session is not re-established yet (Restart bit, RFC 4724). */
  restarting: boolean
  /** Determines which capabilities are omitted for a peer that rejects them. */
  fallback: CapabilityFallback
}>

/** Parameters of a BGP session, as negotiated from both OPEN messages. */
export type NegotiatedSession = Readonly<{
  /** The options for sent messages. `getReceiveOptions` returns those for received ones. */
  codecOptions: CodecOptions
  peerAsn: number
  peerRouterId: number
  internal: boolean
  /** Negotiated hold time in milliseconds, or 0 if the hold timer is disabled. */
  holdMs: number
  /** Interval between KEEPALIVEs in milliseconds, or 0 if none are sent. */
  keepaliveMs: number
  /**
   * The peer's graceful restart capability, or null if it was not negotiated, in which case the peer does not support
   * End-of-RIB (RFC 4724 §2).
   */
  peerRestart: GracefulRestartCapability | null
  /** True if both sides retain routes after a NOTIFICATION other than a Hard Reset (N bit, RFC 8538). */
  notificationRestart: boolean
  sent: OpenMessage
  received: OpenMessage
}>

type OpenRejection = Readonly<{ ok: false; subcode: number; data: Uint8Array; reason: string }>
type NegotiationResult = Readonly<{ ok: true; negotiated: NegotiatedSession }> | OpenRejection

const MAX_UINT16 = 65_535
const MAX_EXTENDED_MESSAGE_BYTES = 65_535
const NO_BYTES = new Uint8Array(0)

/**
 * Builds the OPEN message to send to a BGP peer, without the capabilities that are omitted because the peer rejected
 * earlier OPENs.
 */
export function buildLocalOpen(config: BgpSessionConfig, { restarting, fallback }: LocalOpenState): OpenMessage {
  const { localAsn, holdMs, routerId } = config
  const omitted = selectOmittedCapabilities(fallback, listLocalCapabilityNames(config))
  const isOffered = (capability: BgpCapability) =>
    !toCapabilityNames([capability]).some((name) => omitted.includes(name))

  return {
    type: 'open',
    asn: localAsn > MAX_UINT16 ? AS_TRANS : localAsn,
    holdSeconds: Math.min(Math.floor(holdMs / 1000), MAX_UINT16),
    routerId,
    capabilities: buildLocalCapabilities(config, { restarting }).filter(isOffered),
  }
}

/** Returns the capability names of the local OPEN when nothing is omitted. */
export function listLocalCapabilityNames(config: BgpSessionConfig): CapabilityName[] {
  return toCapabilityNames(buildLocalCapabilities(config))
}

/** Returns the names of the local BGP capabilities that the OPEN message `sent` omits. */
export function listOmittedCapabilityNames(config: BgpSessionConfig, sent: OpenMessage): CapabilityName[] {
  const offered = toCapabilityNames(sent.capabilities)
  return listLocalCapabilityNames(config).filter((feature) => !offered.includes(feature))
}

/** Returns the names of the capabilities that the configuration requests but the BGP session did not negotiate. */
export function listMissingCapabilityNames(
  config: BgpSessionConfig,
  { codecOptions, peerRestart, sent }: NegotiatedSession,
): CapabilityName[] {
  const omitted = listOmittedCapabilityNames(config, sent)
  const missingFamilies = config.families
    .filter((family) => !codecOptions.families.has(family))
    .map((family): CapabilityName => (family === 'ipv4' ? 'IPv4' : 'IPv6'))

  // With `isAnyFamilyEnough`, a family counts as missing only if our own OPEN omitted it, and not if the peer lacks it.
  const missing = missingFamilies.filter((family) => !config.isAnyFamilyEnough || omitted.includes(family))

  // Extended next hop counts only if our own OPEN omitted it, and not if the peer lacks it.
  if (omitted.includes('extended next hop')) missing.push('extended next hop')
  if (config.gracefulRestart !== null && peerRestart === null) missing.push('graceful restart')
  if (config.localAsn > MAX_UINT16 && !codecOptions.fourOctetAs) missing.push('4-octet AS')
  return missing
}

function buildLocalCapabilities(config: BgpSessionConfig, { restarting = false } = {}): BgpCapability[] {
  const { families, extendedNextHop, localAsn, hostname } = config
  return [
    ...families.map((family) => ({ type: 'multiprotocol', family }) as const),
    { type: 'routeRefresh' },
    ...(extendedNextHop && families.includes('ipv4') ? [{ type: 'extendedNextHop', family: 'ipv4' } as const] : []),
    { type: 'extendedMessage' },
    buildRestartCapability(config, restarting),
    { type: 'fourOctetAs', asn: localAsn },
    ...(hostname === null ? [] : [{ type: 'hostname', host: hostname, domain: '' } as const]),
  ]
}

/**
 * Builds the local graceful restart capability. Without address families it signals only that we support the peer's
 * restarts and send End-of-RIB (RFC 4724 §3).
 */
function buildRestartCapability(
  { gracefulRestart, families }: BgpSessionConfig,
  restarting: boolean,
): GracefulRestartCapability {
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
export function negotiateOpen(config: BgpSessionConfig, sent: OpenMessage, received: OpenMessage): NegotiationResult {
  const peerAsn = getPeerAsn(received)
  const internal = peerAsn === config.localAsn
  if (peerAsn === null || !isExpectedAsn(config, peerAsn)) {
    return rejectOpen(
      'peerAs',
      `the peer's OPEN has AS ${peerAsn ?? received.asn}, expected ${describeExpectedAsn(config)}`,
    )
  }

  if (received.routerId === 0) return rejectOpen('identifier', 'the peer has no router ID')
  // RFC 6286 §2.2: a router ID must be unique within an AS.
  if (internal && received.routerId === config.routerId) {
    return rejectOpen('identifier', 'the peer has the same router ID as this node')
  }

  if (received.holdSeconds === 1 || received.holdSeconds === 2) {
    return rejectOpen(
      'holdTime',
      `the peer proposed a hold time of ${received.holdSeconds} s, expected 0 or at least 3 s`,
    )
  }

  const families = findCommonFamilies(sent, received, config.families)
  if (families.size === 0) {
    return {
      ...rejectOpen('capability', 'the peer supports none of the configured address families'),
      data: encodeRequiredCapabilities(config),
    }
  }

  return { ok: true, negotiated: buildNegotiatedSession(config, { sent, received, families, peerAsn, internal }) }
}

type NegotiationInput = Pick<NegotiatedSession, 'sent' | 'received' | 'peerAsn' | 'internal'> &
  Readonly<{ families: ReadonlySet<AddressFamily> }>

function buildNegotiatedSession(
  config: BgpSessionConfig,
  { sent, received, families, peerAsn, internal }: NegotiationInput,
): NegotiatedSession {
  const bothSupport = (type: BgpCapability['type']): boolean =>
    hasCapability(sent, type) && hasCapability(received, type)
  const holdMs = negotiateHoldTimeMs(sent.holdSeconds, received.holdSeconds)
  const extendedNextHop = getExtendedNextHopFamilies(sent)
    .intersection(getExtendedNextHopFamilies(received))
    .intersection(families)
  const maxBytes = bothSupport('extendedMessage') ? MAX_EXTENDED_MESSAGE_BYTES : MAX_STANDARD_MESSAGE_BYTES

  return {
    codecOptions: { fourOctetAs: bothSupport('fourOctetAs'), families, extendedNextHop, maxBytes, internal },
    peerAsn,
    peerRouterId: received.routerId,
    internal,
    holdMs,
    keepaliveMs: computeKeepaliveMs(holdMs, config.keepaliveMs),
    peerRestart: bothSupport('gracefulRestart') ? findRestartCapability(received) : null,
    notificationRestart:
      findRestartCapability(sent)?.notification === true && findRestartCapability(received)?.notification === true,
    sent,
    received,
  }
}

/**
 * Returns the codec options for the messages that the peer sends. It may use extended messages (RFC 8654 §4) and
 * extended next hops (RFC 8950 §4) if our OPEN offers them, even if its own OPEN does not.
 */
export function getReceiveOptions({ codecOptions, sent }: NegotiatedSession): CodecOptions {
  const maxBytes = hasCapability(sent, 'extendedMessage') ? MAX_EXTENDED_MESSAGE_BYTES : MAX_STANDARD_MESSAGE_BYTES
  return { ...codecOptions, maxBytes, extendedNextHop: getExtendedNextHopFamilies(sent) }
}

/**
 * Returns the peer's AS number from its OPEN, or null if it is reserved (RFC 7607). The 4-octet capability takes
 * precedence over the 2-octet field (RFC 6793 §4.1).
 */
function getPeerAsn({ asn, capabilities }: OpenMessage): number | null {
  const realAsn = capabilities.find((capability) => capability.type === 'fourOctetAs')?.asn ?? asn
  return realAsn === 0 || realAsn === AS_TRANS ? null : realAsn
}

function isExpectedAsn({ remoteAs, localAsn }: BgpSessionConfig, peerAsn: number): boolean {
  if (remoteAs === 'internal') return peerAsn === localAsn
  return remoteAs === 'external' ? peerAsn !== localAsn : peerAsn === remoteAs
}

function describeExpectedAsn({ remoteAs, localAsn }: BgpSessionConfig): string {
  if (remoteAs === 'internal') return `the local AS ${localAsn}`
  return remoteAs === 'external' ? `any AS except the local AS ${localAsn}` : `${remoteAs}`
}

/**
 * Returns the configured address families that both OPENs advertise. An OPEN without families implies IPv4 (RFC 4760
 * §8).
 */
function findCommonFamilies(
  sent: OpenMessage,
  received: OpenMessage,
  configured: readonly AddressFamily[],
): Set<AddressFamily> {
  const localFamilies = getAdvertisedFamilies(sent)
  const peerFamilies = getAdvertisedFamilies(received)
  return new Set(configured.filter((family) => localFamilies.has(family) && peerFamilies.has(family)))
}

function getAdvertisedFamilies({ capabilities }: OpenMessage): ReadonlySet<AddressFamily> {
  const named = capabilities.filter(({ type }) => type === 'multiprotocol' || type === 'otherFamily')
  if (named.length === 0) return new Set(['ipv4'])
  return new Set(named.flatMap((capability) => (capability.type === 'multiprotocol' ? [capability.family] : [])))
}

function getExtendedNextHopFamilies({ capabilities }: OpenMessage): Set<AddressFamily> {
  return new Set(
    capabilities.flatMap((capability) => (capability.type === 'extendedNextHop' ? [capability.family] : [])),
  )
}

function findRestartCapability({ capabilities }: OpenMessage): GracefulRestartCapability | null {
  // RFC 4724 §3: only the last instance of the capability applies.
  return capabilities.findLast((capability) => capability.type === 'gracefulRestart') ?? null
}

function hasCapability({ capabilities }: OpenMessage, type: BgpCapability['type']): boolean {
  return capabilities.some((capability) => capability.type === type)
}

/**
 * Encodes the multiprotocol capabilities that the peer is missing (RFC 4760 §8), as data for an Unsupported Capability
 * NOTIFICATION (RFC 5492 §5).
 */
function encodeRequiredCapabilities({ families }: BgpSessionConfig): Uint8Array {
  // Capability code 1 · length 4 · u16 AFI · reserved · SAFI 1 (unicast)
  return Uint8Array.from(families.flatMap((family) => [1, 4, 0, family === 'ipv4' ? 1 : 2, 0, 1]))
}

function rejectOpen(subcode: keyof typeof OPEN_ERROR_SUBCODES, reason: string): OpenRejection {
  return { ok: false, subcode: OPEN_ERROR_SUBCODES[subcode], data: NO_BYTES, reason }
}
