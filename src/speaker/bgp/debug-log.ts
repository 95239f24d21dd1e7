// SPDX-License-Identifier: Apache-2.0
/**
 * Logs the BGP messages of individual peers, enabled at run time through the admin socket. Peers are tracked by name,
 * so the setting survives session resets but not a restart of the speaker.
 */
import { decodeBgpMessage } from '../../bgp/codec/codec.ts'
import {
  type BgpMessage,
  type CodecOptions,
  INITIAL_CODEC_OPTIONS,
  type MalformedMessage,
  type UpdateMessage,
} from '../../bgp/codec/message-types.ts'
import { formatNotification } from '../../bgp/codec/notification-names.ts'
import { formatAsPath, formatCapability, formatCommunity, formatRouterId, getSenderAsn } from '../../bgp/format.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import type { Log } from '../../lib/log.ts'
import type { UnstructuredObject } from '../../lib/unstructured.ts'
import { formatIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import type { AdminCommands } from '../../server/admin-commands.ts'
import type { BgpPeerDisplayConfig, BgpPeerStats } from './peer-stats.ts'

/** Maximum number of an UPDATE's prefixes that are listed in one log line. An UPDATE can carry a thousand. */
const MAX_LOGGED_PREFIXES = 20
/**
 * Codec options for decoding sent messages, as negotiated in most sessions. If decoding fails, the options for legacy
 * peers are tried.
 */
const DEFAULT_CODEC_OPTIONS: CodecOptions = {
  fourOctetAs: true,
  families: new Set(['ipv4', 'ipv6']),
  extendedNextHop: new Set(['ipv4']),
  maxBytes: 65_535,
  internal: true,
}
const LEGACY_CODEC_OPTIONS: CodecOptions = {
  ...DEFAULT_CODEC_OPTIONS,
  fourOctetAs: false,
  extendedNextHop: INITIAL_CODEC_OPTIONS.extendedNextHop,
}

/** Implements `debug bgp neighbor`: logs each BGP message exchanged with the selected peers. */
export class BgpDebugLog implements AdminCommands {
  readonly #log: Log
  readonly #peerStats: Pick<BgpPeerStats, 'peers' | 'configured'>
  readonly #names = new Set<string>()

  /** `log` receives a line for each BGP message, so it must not be the log that the history records. */
  constructor(log: Log, peerStats: Pick<BgpPeerStats, 'peers' | 'configured'>) {
    this.#log = log
    this.#peerStats = peerStats
  }

  /**
   * Turns message logging on or off for the sessions that `neighbor` matches by name, address or interface. Returns the
   * names of these sessions.
   */
  debugBgp(neighbor: string, on: boolean): readonly string[] {
    const peers = [...this.#peerStats.peers()]
    const matches = peers.filter((peer) => matchesNeighbor(peer, this.#peerStats.configured(peer.name), neighbor))

    for (const { name } of matches) {
      if (on) this.#names.add(name)
      else this.#names.delete(name)
      this.#log.info(`messages of a BGP peer are ${on ? 'logged' : 'no longer logged'}`, { bgpPeer: name })
    }

    return matches.map(({ name }) => name)
  }

  /**
   * Logs a BGP message if debugging is enabled for its peer. Called for every message, and returns immediately for
   * other peers.
   */
  message(bgpPeer: string, direction: 'sent' | 'received', message: BgpMessage | MalformedMessage | Uint8Array): void {
    if (this.#names.size === 0 || !this.#names.has(bgpPeer)) return

    const decoded = message instanceof Uint8Array ? decodeSent(message) : message
    this.#log.info(`BGP message ${direction}`, { bgpPeer, details: convertBgpMessageToLogFields(decoded) })
  }
}

function matchesNeighbor(
  { name, to }: BgpPeerStatus,
  peer: BgpPeerDisplayConfig | undefined,
  neighbor: string,
): boolean {
  const configuredAddress = peer?.address ? formatIp(peer.address) : null
  const addressWithoutZone = to?.address.replace(/%.*$/s, '')
  return [name, to?.address, addressWithoutZone, peer?.interface, configuredAddress].includes(neighbor)
}

function decodeSent(bytes: Uint8Array): BgpMessage | MalformedMessage {
  const message = decodeBgpMessage(bytes, DEFAULT_CODEC_OPTIONS)
  const hasError = 'malformed' in message || (message.type === 'update' && message.updateError !== null)
  return hasError ? decodeBgpMessage(bytes, LEGACY_CODEC_OPTIONS) : message
}

/** Converts a decoded BGP message to structured log fields. */
function convertBgpMessageToLogFields(message: BgpMessage | MalformedMessage): UnstructuredObject {
  if ('malformed' in message) return { type: 'malformed', reason: message.malformed.reason }

  const { type } = message
  switch (message.type) {
    case 'open': {
      const capabilities = message.capabilities.map(formatCapability)
      return {
        type,
        asn: getSenderAsn(message),
        holdSeconds: message.holdSeconds,
        routerId: formatRouterId(message.routerId),
        capabilities,
      }
    }
    case 'update':
      return { type, ...toUpdateLogFields(message) }
    case 'notification':
      return { type, reason: formatNotification(message) }
    case 'keepalive':
      return { type }
    case 'routeRefresh':
      return { type, family: message.family, afi: message.afi, safi: message.safi, subtype: message.subtype }
  }
}

/** Converts an UPDATE to log fields. Path attributes are included only if the UPDATE announces a prefix. */
function toUpdateLogFields({
  reach,
  unreach,
  attributes,
  endOfRib,
  updateError: error,
}: UpdateMessage): UnstructuredObject {
  if (endOfRib !== null) return { endOfRib }

  const announced = reach.flatMap(({ prefixes }) => prefixes)
  const withdrawn = unreach.flatMap(({ prefixes }) => prefixes)
  const { asPath = [], communities = [], ...others } = attributes
  const announcement = {
    ...toPrefixFields('announced', announced),
    nextHops: reach.flatMap(({ nextHops }) => nextHops.map(formatIp)),
    asPath: formatAsPath(asPath),
    ...others,
    unknown: others.unknown?.map(({ code }) => code),
    communities: communities.map(formatCommunity),
  }

  return {
    ...(announced.length > 0 && announcement),
    ...(withdrawn.length > 0 && toPrefixFields('withdrawn', withdrawn)),
    ...(error !== null && { error: error.reason }),
  }
}

/** Lists the first prefixes under `field` and counts the rest, as in `{ announced: […], announcedMore: 980 }`. */
function toPrefixFields(field: string, prefixes: readonly Parameters<typeof formatCidr>[0][]): UnstructuredObject {
  const more = prefixes.length - MAX_LOGGED_PREFIXES
  return {
    [field]: prefixes.slice(0, MAX_LOGGED_PREFIXES).map(formatCidr),
    ...(more > 0 && { [`${field}More`]: more }),
  }
}
