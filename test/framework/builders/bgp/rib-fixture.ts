// SPDX-License-Identifier: Apache-2.0
/** Fixtures for RIB tests, including a fake peer that applies UPDATE messages and records redundant ones. */
import assert from 'node:assert/strict'
import { inspect, isDeepStrictEqual } from 'node:util'
import { decodeBgpMessage } from '../../../../src/bgp/codec/codec.ts'
import {
  type AddressFamily,
  type CodecOptions,
  INITIAL_CODEC_OPTIONS,
  type PathAttributes,
} from '../../../../src/bgp/codec/message-types.ts'
import type { OutboundSessionParams } from '../../../../src/bgp/outbound-attributes.ts'
import type { Rib } from '../../../../src/bgp/rib.ts'
import type { BgpRoute } from '../../../../src/bgp/route.ts'
import { type Ip } from '../../../../src/net/ip.ts'
import { type Cidr, formatCidr, parseCidr } from '../../../../src/net/prefix.ts'
import { mustParseIp } from '../must-parse-ip.ts'

export type ReceivedPath = Readonly<{ attributes: PathAttributes; nextHops: readonly Ip[] }>

export const DUAL_STACK_CODEC_OPTIONS: CodecOptions = {
  ...INITIAL_CODEC_OPTIONS,
  fourOctetAs: true,
  families: new Set(['ipv4', 'ipv6']),
}

/** Egress settings of an eBGP session that supports both address families. */
export const EGRESS: OutboundSessionParams = {
  asn: 64_500,
  transport: 'ipv4',
  localAddresses: { ipv4: mustParseIp('192.0.2.1'), ipv6: mustParseIp('2001:db8::1'), linkLocal: null },
  codecOptions: DUAL_STACK_CODEC_OPTIONS,
  draining: false,
}

/** Builds a route for a prefix, with no attributes except those in `path`. */
export function buildRoute(prefix: string, path: Partial<BgpRoute> = {}): BgpRoute {
  const defaults = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }
  return { prefix: mustParseCidr(prefix), ...defaults, ...path }
}

/** Parses a CIDR prefix, and fails the test if it is invalid. */
export function mustParseCidr(text: string): Cidr {
  return parseCidr(text) ?? assert.fail(text)
}

export class FakeRibPeer {
  readonly #codecOptions: CodecOptions
  /** The peer's routing table, keyed by prefix. */
  readonly table = new Map<string, ReceivedPath>()
  /** Received announcements (`+prefix`), withdrawals (`-prefix`) and End-of-RIB markers, in order. */
  readonly log: string[] = []
  /** Announcements and withdrawals that did not change the table. */
  readonly redundant: string[] = []
  /** Prefixes that have not been received again since a route refresh request. */
  readonly awaitingRefresh = new Set<string>()
  /** Each route refresh request, with the prefixes that were announced again unchanged in response to it. */
  readonly #refreshes: Readonly<{ family: AddressFamily; repeated: Set<string> }>[] = []
  bytes = 0
  messages = 0

  constructor(codecOptions: CodecOptions = DUAL_STACK_CODEC_OPTIONS) {
    this.#codecOptions = codecOptions
  }

  /**
   * Records a route refresh request, after which each route of the family may be repeated once without being redundant.
   */
  expectRefresh(family: AddressFamily): void {
    this.#refreshes.push({ family, repeated: new Set() })
    for (const text of this.table.keys()) {
      if (mustParseCidr(text).family === family) this.awaitingRefresh.add(text)
    }
  }

  apply(bytes: Uint8Array): void {
    assert.ok(bytes.length <= this.#codecOptions.maxBytes, 'the message must not exceed the negotiated maximum size')
    this.bytes += bytes.length
    this.messages++

    const update = decodeBgpMessage(bytes, this.#codecOptions)
    if ('malformed' in update || update.type !== 'update') return assert.fail(inspect(update))
    assert.equal(update.updateError, null)

    for (const { prefixes } of update.unreach) {
      for (const prefix of prefixes) this.#withdraw(prefix)
    }
    for (const { prefixes, nextHops } of update.reach) {
      for (const prefix of prefixes) this.#announce(prefix, { attributes: update.attributes, nextHops })
    }
    if (update.endOfRib !== null) this.log.push(`end ${update.endOfRib}`)
  }

  #withdraw(prefix: Cidr): void {
    const text = formatCidr(prefix)
    this.log.push(`-${text}`)
    this.awaitingRefresh.delete(text)

    const wasInTable = this.table.delete(text)
    if (!wasInTable) this.redundant.push(`withdraw ${text}`)
  }

  #announce(prefix: Cidr, path: ReceivedPath): void {
    const text = formatCidr(prefix)
    this.log.push(`+${text}`)

    const previous = this.table.get(text)
    this.table.set(text, path)
    this.awaitingRefresh.delete(text)
    if (!previous || !isDeepStrictEqual(previous, path)) return

    const request = this.#refreshes.find(({ family, repeated }) => family === prefix.family && !repeated.has(text))
    if (request) request.repeated.add(text)
    else this.redundant.push(`announce ${text}`)
  }
}

/** Delivers all pending UPDATE messages to the peer, and returns how often the RIB yielded. */
export function flushUpdates(rib: Rib, name: string, peer: FakeRibPeer): number {
  let yields = 0
  for (const bytes of rib.generateUpdates(name)) {
    if (bytes === null) yields++
    else peer.apply(bytes)
  }

  assert.equal(rib.isPending(name), false)
  return yields
}
