// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the native fast path's address table and BPF filters for one protocol (ARP or NDP) in sync with the claimed
 * addresses.
 */
import { close } from 'node:fs'
import { bytesOf, parseMac } from '../lib/bytes.ts'
import { formatIp, parseIp } from '../lib/ip.ts'
import { ipBytes, readIp, UNSPECIFIED } from '../lib/ip-bytes.ts'
import type { LinkChoice, NeighborProtocol } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { systemFault } from './fault.ts'
import type { Handle, Native } from './native.ts'
import {
  arpFilter,
  arpNumber,
  cover,
  EMPTY_COVER,
  encodeFilter,
  type Instruction,
  ndpFilter,
  ndpNumber,
  sameCover,
} from './neighbor-filter.ts'
import { NeighborTable } from './neighbor-table.ts'

const ENOMEM = -12
const ENODEV = -19
/**
 * Maximum number of values in a BPF filter. A longer list uses up the kernel's socket option memory and gains little.
 */
const FILTER_LIMIT = 256
/** Smaller limits to try if the kernel has no memory for the filter (net.core.optmem_max). */
const WIDER_LIMITS = [64, 16, 1]
const NO_FILTER = new Uint8Array(0)
/**
 * Number of native drop codes, including the unused code 0. Must match NEIGHBOR_DROPS in the native neighbor-table.h.
 */
export const DROP_CODES = 11

/** Parameters of each protocol. `code` is its value in the native addon's protocol enum. */
const SPOKEN = {
  arp: { code: 0, keyBytes: 4, numberOf: arpNumber, filter: arpFilter },
  ndp: { code: 1, keyBytes: 16, numberOf: ndpNumber, filter: ndpFilter },
} as const

export type Counted = Readonly<{
  addresses: readonly Readonly<{ ip: string; requests: number; replies: number }>[]
  /** Counts of dropped frames, indexed by native drop code. */
  drops: BigUint64Array
}>

/**
 * Programs the native fast path for ARP or NDP. `attach` throws an OperationalError with a code such as `noLink` or
 * `linkDown`; the other methods throw with code `system`.
 */
export class LinuxProtocol {
  readonly #native: Native
  readonly #handle: Handle
  readonly #spoken: (typeof SPOKEN)[NeighborProtocol]
  readonly #links = new Map<number, Link>()
  readonly table: NeighborTable
  #cover = EMPTY_COVER
  /** Whether addresses were added or removed since the filters were built. */
  #isOther = false

  constructor(native: Native, handle: Handle, protocol: NeighborProtocol) {
    this.#native = native
    this.#handle = handle
    this.#spoken = SPOKEN[protocol]
    this.table = new NeighborTable(this.#spoken.keyBytes, this.#spoken.numberOf)
  }

  attach(link: Link): void {
    const mac = parseMac(link.mac ?? '') ?? new Uint8Array(6)
    const { code } = this.#spoken
    const result = this.#widening((filter) => this.#native.neighborAttach(this.#handle, code, link.index, mac, filter))
    if (result < 0) throw systemFault(result, `open a packet socket on interface ${link.name}`)
    this.#links.set(link.index, link)
  }

  detach(index: number): void {
    this.#links.delete(index)
    const descriptor = this.#native.neighborDetach(this.#handle, this.#spoken.code, index)
    // Close asynchronously, because the kernel waits 10 ms for the socket's readers and a thousand links may be removed
    // at once.
    if (descriptor >= 0) close(descriptor, () => {})
  }

  /** Sets the links on which an address is announced, or releases it with null. Takes effect with `swap`. */
  set(key: Uint8Array, reach: LinkChoice | null): void {
    this.#isOther = this.table.set(key, reach) || this.#isOther
  }

  swap(): void {
    const { keys, firsts, counts, indexes, numbers } = this.table.arrays()
    // The filter accepts a new address before the table contains it. A request in between is treated as having arrived
    // before the claim.
    if (this.#isOther) this.#refilter(numbers)
    this.#isOther = false
    const arrays = [keys, bytesOf(firsts), bytesOf(counts), bytesOf(indexes)] as const
    const result = this.#native.neighborSwap(this.#handle, this.#spoken.code, ...arrays)
    if (result < 0) throw systemFault(result, `claim ${firsts.length} addresses`)
  }

  /** Sends a frame on an interface. Returns 0 or a negative errno. */
  send(index: number, frame: Uint8Array): number {
    return this.#native.neighborSend(this.#handle, this.#spoken.code, index, frame)
  }

  read(): Counted {
    const { keys, firsts } = this.table.arrays()
    const { code, keyBytes } = this.#spoken
    const counts = new BigUint64Array(2 * firsts.length)
    const drops = new BigUint64Array(DROP_CODES)
    this.#native.neighborRead(this.#handle, code, bytesOf(counts), bytesOf(drops))
    const addresses = Array.from(firsts, (_, i) => ({
      ip: textOf(keys.subarray(i * keyBytes, (i + 1) * keyBytes)),
      requests: Number(counts[2 * i]),
      replies: Number(counts[2 * i + 1]),
    }))
    return { addresses, drops }
  }

  /** Rebuilds the BPF filter for the given keys and, if it changed, attaches it on every link. */
  #refilter(numbers: Uint32Array): void {
    const next = cover(numbers, FILTER_LIMIT)
    if (sameCover(this.#cover, next)) return
    this.#cover = next
    const { code } = this.#spoken
    for (const link of this.#links.values()) {
      const result = this.#widening((filter) => this.#native.neighborFilter(this.#handle, code, link.index, filter))
      // Ignore a deleted link, which the link monitor will report. Without a filter all frames pass, so nothing is
      // missed.
      if (result < 0 && result !== ENODEV) throw systemFault(result, `filter on ${link.name}`)
    }
  }

  /**
   * Tries the exact filter first, then coarser ones while the kernel is out of memory, and finally no filter, which
   * accepts all frames of the EtherType.
   */
  #widening(attempt: (filter: Uint8Array) => number): number {
    const { numbers } = this.table.arrays()
    const encoded = (program: readonly Instruction[]) => attempt(encodeFilter(program))
    let result = encoded(this.#spoken.filter(this.#cover))
    for (const limit of WIDER_LIMITS) {
      if (result !== ENOMEM) break
      result = encoded(this.#spoken.filter(cover(numbers, limit)))
    }
    return result === ENOMEM ? attempt(NO_FILTER) : result
  }
}

/** Converts an IP address in canonical form to its 4 or 16 wire bytes. */
export function keyOf(text: string): Uint8Array {
  return ipBytes(parseIp(text) ?? UNSPECIFIED)
}

/** Formats an IP address of 4 or 16 bytes in canonical form. */
export function textOf(key: Uint8Array): string {
  return formatIp(readIp(key, key.length === 4 ? 'ipv4' : 'ipv6'))
}
