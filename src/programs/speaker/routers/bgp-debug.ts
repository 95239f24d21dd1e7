// SPDX-License-Identifier: Apache-2.0
/**
 * Logs the BGP messages of individual peers, enabled at run time through the admin socket. Peers are tracked by name,
 * so the setting survives session resets but not a restart of the speaker.
 */
import { decode } from '../../../bgp/codec/codec.ts'
import { type Dialect, INITIAL_DIALECT, type Malformed, type Message, type Update } from '../../../bgp/codec/message.ts'
import { notificationWords } from '../../../bgp/codec/notification-words.ts'
import type { PeerView } from '../../../bgp/peer-setup.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import type { Fields } from '../../../lib/unchecked.ts'
import { asnOf, asPathText, capabilityText, communityText, routerIdText } from '../../daemon/bgp-words.ts'
import type { Orders } from '../../listeners/orders.ts'
import type { ConfiguredPeer, PeerReadings } from './peers-readings.ts'

/** Maximum number of an UPDATE's prefixes that are listed in one log line. An UPDATE can carry a thousand. */
const MOST_NAMED = 20
/**
 * Codec options for decoding sent messages, as negotiated in most sessions. If decoding fails, the options for legacy
 * peers are tried.
 */
const DIALECT: Dialect = {
  fourOctetAs: true,
  families: new Set(['ipv4', 'ipv6']),
  extendedNextHop: new Set(['ipv4']),
  maxBytes: 65_535,
  internal: true,
}
const OLD: Dialect = { ...DIALECT, fourOctetAs: false, extendedNextHop: INITIAL_DIALECT.extendedNextHop }

/** Implements `debug bgp neighbor`: logs each BGP message exchanged with the selected peers. */
export class BgpDebug implements Orders {
  readonly #log: Log
  readonly #readings: Pick<PeerReadings, 'peers' | 'configured'>
  readonly #names = new Set<string>()

  /** `log` receives a line for each BGP message, so it must not be the log that the history records. */
  constructor(log: Log, readings: Pick<PeerReadings, 'peers' | 'configured'>) {
    this.#log = log
    this.#readings = readings
  }

  debugBgp(neighbour: string, on: boolean): readonly string[] {
    const views = [...this.#readings.peers()]
    const names = views.filter((view) => isAt(view, this.#readings.configured(view.name), neighbour))
    for (const { name } of names) {
      if (on) this.#names.add(name)
      else this.#names.delete(name)
      this.#log.info(`messages of a BGP peer are ${on ? 'logged' : 'no longer logged'}`, { bgpPeer: name })
    }
    return names.map(({ name }) => name)
  }

  /**
   * Logs a BGP message if debugging is enabled for its peer. Called for every message, and returns immediately for
   * other peers.
   */
  message(bgpPeer: string, direction: 'sent' | 'received', message: Message | Malformed | Uint8Array): void {
    if (this.#names.size === 0 || !this.#names.has(bgpPeer)) return
    const read = message instanceof Uint8Array ? readSent(message) : message
    this.#log.info(`BGP message ${direction}`, { bgpPeer, details: messageFields(read) })
  }
}

function isAt({ name, to }: PeerView, peer: ConfiguredPeer | undefined, neighbour: string): boolean {
  const address = peer?.address ? formatIp(peer.address) : null
  return [name, to?.address, to?.address.replace(/%.*$/s, ''), peer?.interface, address].includes(neighbour)
}

function readSent(bytes: Uint8Array): Message | Malformed {
  const message = decode(bytes, DIALECT)
  const isOdd = 'malformed' in message || (message.type === 'update' && message.flaw !== null)
  return isOdd ? decode(bytes, OLD) : message
}

/** Converts a decoded BGP message to structured log fields. */
export function messageFields(message: Message | Malformed): Fields {
  if ('malformed' in message) return { type: 'malformed', why: message.malformed.why }
  const { type } = message
  switch (message.type) {
    case 'open': {
      const capabilities = message.capabilities.map(capabilityText)
      return {
        type,
        asn: asnOf(message),
        holdSeconds: message.holdSeconds,
        routerId: routerIdText(message.routerId),
        capabilities,
      }
    }
    case 'update':
      return { type, ...updateFields(message) }
    case 'notification':
      return { type, says: notificationWords(message) }
    case 'keepalive':
      return { type }
    case 'routeRefresh':
      return { type, family: message.family, afi: message.afi, safi: message.safi, subtype: message.subtype }
  }
}

function updateFields({ reach, unreach, attributes, endOfRib, flaw }: Update): Fields {
  if (endOfRib !== null) return { endOfRib }
  const announced = reach.flatMap(({ prefixes }) => prefixes)
  const withdrawn = unreach.flatMap(({ prefixes }) => prefixes)
  const { asPath = [], communities = [], ...others } = attributes
  const said = {
    ...named('announced', announced),
    nextHops: reach.flatMap(({ nextHops }) => nextHops.map(formatIp)),
    asPath: asPathText(asPath),
    ...others,
    unknown: others.unknown?.map(({ code }) => code),
    communities: communities.map(communityText),
  }
  return {
    ...(announced.length > 0 && said),
    ...(withdrawn.length > 0 && named('withdrawn', withdrawn)),
    ...(flaw !== null && { flaw: flaw.why }),
  }
}

function named(word: string, prefixes: readonly Parameters<typeof formatCidr>[0][]): Fields {
  const more = prefixes.length - MOST_NAMED
  return { [word]: prefixes.slice(0, MOST_NAMED).map(formatCidr), ...(more > 0 && { [`${word}More`]: more }) }
}
