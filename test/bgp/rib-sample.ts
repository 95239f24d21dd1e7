// SPDX-License-Identifier: Apache-2.0
/** Fixtures for RIB tests, including a fake peer that applies UPDATE messages and records redundant ones. */
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { Egress } from '../../src/bgp/attributes.ts'
import { decode } from '../../src/bgp/codec/codec.ts'
import { type AddressFamily, type Attributes, type Dialect, INITIAL_DIALECT } from '../../src/bgp/codec/message.ts'
import type { Rib } from '../../src/bgp/rib.ts'
import type { Route } from '../../src/bgp/route.ts'
import { type Ip, parseIp } from '../../src/lib/ip.ts'
import { type Cidr, formatCidr, parseCidr } from '../../src/lib/prefix.ts'

export type Told = Readonly<{ attributes: Attributes; nextHops: readonly Ip[] }>

export const BOTH: Dialect = { ...INITIAL_DIALECT, fourOctetAs: true, families: new Set(['ipv4', 'ipv6']) }

/** Egress settings of an eBGP session that supports both address families. */
export const EGRESS: Egress = {
  asn: 64_500,
  transport: 'ipv4',
  own: { ipv4: ip('192.0.2.1'), ipv6: ip('2001:db8::1'), linkLocal: null },
  dialect: BOTH,
  draining: false,
}

/** Builds a route for a prefix, with no attributes except those in `path`. */
export function routeTo(prefix: string, path: Partial<Route> = {}): Route {
  const bare = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }
  return { prefix: cidr(prefix), ...bare, ...path }
}

/** Parses a CIDR prefix, and fails the test if it is invalid. */
export function cidr(text: string): Cidr {
  return parseCidr(text) ?? assert.fail(text)
}

/** Parses an IP address, and fails the test if it is invalid. */
export function ip(text: string): Ip {
  return parseIp(text) ?? assert.fail(text)
}

export class SamplePeer {
  readonly #dialect: Dialect
  /** The peer's routing table, keyed by prefix. */
  readonly table = new Map<string, Told>()
  /** Received announcements (`+prefix`), withdrawals (`-prefix`) and End-of-RIB markers, in order. */
  readonly log: string[] = []
  /** Announcements and withdrawals that did not change the table. */
  readonly needless: string[] = []
  /** Prefixes that have not been received again since a route refresh request. */
  readonly unheard = new Set<string>()
  /** For each family with a requested route refresh, the unchanged prefixes received since then. */
  readonly #repeated = new Map<AddressFamily, Set<string>>()
  bytes = 0
  messages = 0

  constructor(dialect: Dialect = BOTH) {
    this.#dialect = dialect
  }

  /**
   * Records a route refresh request, after which each route of the family may be repeated once without being redundant.
   */
  expectAgain(family: AddressFamily): void {
    this.#repeated.set(family, new Set())
    for (const text of this.table.keys()) if (cidr(text).family === family) this.unheard.add(text)
  }

  apply(bytes: Uint8Array): void {
    assert.ok(bytes.length <= this.#dialect.maxBytes, 'the message must not exceed the negotiated maximum size')
    this.bytes += bytes.length
    this.messages++
    const update = decode(bytes, this.#dialect)
    if ('malformed' in update || update.type !== 'update') return assert.fail(inspect(update))
    assert.equal(update.flaw, null)
    for (const { prefixes } of update.unreach) for (const prefix of prefixes) this.#withdraw(prefix)
    for (const { prefixes, nextHops } of update.reach) {
      for (const prefix of prefixes) this.#announce(prefix, { attributes: update.attributes, nextHops })
    }
    if (update.endOfRib !== null) this.log.push(`end ${update.endOfRib}`)
  }

  #withdraw(prefix: Cidr): void {
    const text = formatCidr(prefix)
    this.log.push(`-${text}`)
    this.unheard.delete(text)
    if (!this.table.delete(text)) this.needless.push(`withdraw ${text}`)
  }

  #announce(prefix: Cidr, told: Told): void {
    const text = formatCidr(prefix)
    this.log.push(`+${text}`)
    const before = this.table.get(text)
    this.table.set(text, told)
    this.unheard.delete(text)
    if (!before || !same(before, told)) return
    const repeated = this.#repeated.get(prefix.family)
    if (repeated && !repeated.has(text)) repeated.add(text)
    else this.needless.push(`announce ${text}`)
  }
}

/** Delivers all pending UPDATE messages to the peer, and returns how often the RIB yielded. */
export function bringUpToDate(rib: Rib, name: string, peer: SamplePeer): number {
  let pauses = 0
  for (const bytes of rib.updates(name)) {
    if (bytes === null) pauses++
    else peer.apply(bytes)
  }
  assert.equal(rib.isPending(name), false)
  return pauses
}

function same(a: Told, b: Told): boolean {
  try {
    assert.deepEqual(a, b)
    return true
  } catch {
    return false
  }
}
