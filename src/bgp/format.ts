// SPDX-License-Identifier: Apache-2.0
/** Formats BGP values as text, using the notation of router CLIs. */

import { formatIp } from '../net/ip.ts'
import type { AsPathSegment, BgpCapability, OpenMessage } from './codec/message-types.ts'

/** Names of the well-known BGP communities 65535:x in the IANA registry, keyed by x. */
const WELL_KNOWN_COMMUNITIES: ReadonlyMap<number, string> = new Map([
  [0, 'graceful-shutdown'],
  [1, 'accept-own'],
  [6, 'llgr-stale'],
  [7, 'no-llgr'],
  [666, 'blackhole'],
  [65_281, 'no-export'],
  [65_282, 'no-advertise'],
  [65_283, 'no-export-subconfed'],
  [65_284, 'no-peer'],
])

/** Formats a BGP community as `65000:100`, or as its name if it is well known (RFC 1997). */
export function formatCommunity(value: number): string {
  const high = value >>> 16
  const low = value & 0xffff
  const wellKnownName = high === 65_535 ? WELL_KNOWN_COMMUNITIES.get(low) : undefined
  return wellKnownName ?? `${high}:${low}`
}

/** Formats a BGP router ID in the dotted notation of an IPv4 address. */
export function formatRouterId(id: number): string {
  return formatIp({ family: 'ipv4', bits: BigInt(id) })
}

/**
 * Returns the AS number of the sender of an OPEN message, preferring the four-octet AS capability if present (RFC
 * 6793).
 */
export function getSenderAsn({ asn, capabilities }: OpenMessage): number {
  return capabilities.find((capability) => capability.type === 'fourOctetAs')?.asn ?? asn
}

/**
 * Formats an AS_PATH, for example as `65000 65000 {65001,65002}`. Sets are in braces, and confederation segments in
 * parentheses or brackets. Returns '' for an empty path.
 */
export function formatAsPath(segments: readonly AsPathSegment[]): string {
  return segments.map(formatAsPathSegment).join(' ')
}

function formatAsPathSegment({ type, asns }: AsPathSegment): string {
  switch (type) {
    case 'sequence':
      return asns.join(' ')
    case 'set':
      return `{${asns.join(',')}}`
    case 'confedSequence':
      return `(${asns.join(' ')})`
    case 'confedSet':
      return `[${asns.join(',')}]`
  }
}

/** Formats a capability of a BGP OPEN message as its name followed by its values. */
export function formatCapability(capability: BgpCapability): string {
  switch (capability.type) {
    case 'multiprotocol':
      return `multiprotocol ${capability.family} unicast`
    case 'otherFamily':
      return `multiprotocol AFI ${capability.afi} SAFI ${capability.safi}`
    case 'routeRefresh':
      return 'route refresh'
    case 'enhancedRouteRefresh':
      return 'enhanced route refresh'
    case 'extendedNextHop':
      return `extended next hop ${capability.family}`
    case 'extendedMessage':
      return 'extended message'
    case 'gracefulRestart':
      return formatGracefulRestart(capability)
    case 'fourOctetAs':
      return `4-octet AS ${capability.asn}`
    case 'hostname':
      return `hostname ${[capability.host, capability.domain].filter((part) => part !== '').join('.')}`
    case 'softwareVersion':
      return `software version ${capability.version}`
    case 'unknown':
      return `unknown ${capability.code}`
  }
}

function formatGracefulRestart(restart: Extract<BgpCapability, { type: 'gracefulRestart' }>): string {
  const { restarting, notification, restartSeconds, families } = restart
  const familyTexts = families.map(({ family, preserved }) => `${family}${preserved ? ' preserved' : ''}`)

  const details = families.length === 0 ? ['as helper'] : [`${restartSeconds} s`, ...familyTexts]
  if (restarting) details.push('restarting')
  if (notification) details.push('over notifications')

  return `graceful restart (${details.join(', ')})`
}
