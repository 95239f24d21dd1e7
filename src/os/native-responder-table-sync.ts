// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the native responder thread's address table and BPF filters for one protocol (ARP or NDP) in sync with the
 * addresses that this node announces.
 */
import { close } from 'node:fs'
import { constants } from 'node:os'
import { formatIp, parseIp } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, IPV6_UNSPECIFIED } from '../net/ip-bytes.ts'
import type { Link } from '../net/links.ts'
import { asByteView, parseMac } from '../net/mac-and-hex.ts'
import type { LinkSelection, NeighborProtocol } from '../net/neighbor-fast-path.ts'
import {
  areBpfFilterPrefixSetsEqual,
  type BpfInstruction,
  buildArpFilter,
  buildNdpFilter,
  computeBpfFilterPrefixSet,
  EMPTY_BPF_FILTER_PREFIX_SET,
  encodeBpfProgram,
  toArpFilterKey,
  toNdpFilterKey,
} from './bpf-filter.ts'
import { createSystemError } from './errors.ts'
import type { NativeAddon, NativeHandle } from './native-addon.ts'
import { NativeResponderTable } from './native-responder-table.ts'

const { ENOMEM, ENODEV } = constants.errno
/**
 * Maximum number of values in a BPF filter. A longer list uses up the kernel's socket option memory and gains little.
 */
const MAX_FILTER_VALUES = 256
/** Smaller limits to try if the kernel has no memory for the filter (net.core.optmem_max). */
const FALLBACK_FILTER_LIMITS = [64, 16, 1]
const NO_FILTER = new Uint8Array(0)
/**
 * Number of reasons for which the native ARP/NDP responder drops a frame, including the unused code 0. Must match
 * NEIGHBOR_DROPS in the native neighbor-table.h.
 */
const NATIVE_DROP_REASON_COUNT = 11

/** Parameters of each protocol. `code` is its value in the native addon's protocol enum. */
const PROTOCOL_PARAMS = {
  arp: { code: 0, keyBytes: 4, toFilterKey: toArpFilterKey, filter: buildArpFilter },
  ndp: { code: 1, keyBytes: 16, toFilterKey: toNdpFilterKey, filter: buildNdpFilter },
} as const

export type NeighborProtocolCounters = Readonly<{
  addresses: readonly Readonly<{ ip: string; requests: number; replies: number }>[]
  /** Counts of dropped frames, indexed by native drop code. */
  drops: BigUint64Array
}>

/**
 * Configures the native thread that answers ARP or NDP requests. `attach` throws an OperationalError with a code such
 * as `noLink` or `linkDown`; the other methods throw with code `system`.
 */
export class NativeResponderTableSyncer {
  readonly #native: NativeAddon
  readonly #handle: NativeHandle
  readonly #params: (typeof PROTOCOL_PARAMS)[NeighborProtocol]
  readonly #links = new Map<number, Link>()
  readonly table: NativeResponderTable
  #cover = EMPTY_BPF_FILTER_PREFIX_SET
  /** Whether addresses were added or removed since the filters were built. */
  #isFilterStale = false

  constructor(native: NativeAddon, handle: NativeHandle, protocol: NeighborProtocol) {
    this.#native = native
    this.#handle = handle
    this.#params = PROTOCOL_PARAMS[protocol]
    this.table = new NativeResponderTable(this.#params.keyBytes, this.#params.toFilterKey)
  }

  attach(link: Link): void {
    const mac = parseMac(link.mac ?? '') ?? new Uint8Array(6)
    const { code } = this.#params
    const result = this.#attachFilterWithFallback((filter) =>
      this.#native.neighborAttach(this.#handle, code, link.index, mac, filter),
    )
    if (result < 0) throw createSystemError(result, `open a packet socket on interface ${link.name}`)
    this.#links.set(link.index, link)
  }

  detach(index: number): void {
    this.#links.delete(index)
    const descriptor = this.#native.neighborDetach(this.#handle, this.#params.code, index)
    // Close asynchronously, because the kernel waits 10 ms for the socket's readers and a thousand links may be removed
    // at once.
    if (descriptor >= 0) close(descriptor, () => {})
  }

  /** Sets the links on which an address is announced, or releases it with null. Takes effect with `swap`. */
  set(key: Uint8Array, links: LinkSelection | null): void {
    const haveKeysChanged = this.table.set(key, links)
    if (haveKeysChanged) this.#isFilterStale = true
  }

  /** Makes the changes of `set` take effect: updates the socket filters and hands the table to the native thread. */
  swap(): void {
    const { keys, firsts, counts, indexes, filterKeys } = this.table.getArrays()

    // The filter accepts a new address before the table contains it. A request in between gets no reply, just as if it
    // had arrived before the address was claimed.
    if (this.#isFilterStale) this.#updateFilters(filterKeys)
    this.#isFilterStale = false

    const arrays = [keys, asByteView(firsts), asByteView(counts), asByteView(indexes)] as const
    const result = this.#native.neighborSwap(this.#handle, this.#params.code, ...arrays)
    if (result < 0) throw createSystemError(result, `claim ${firsts.length} addresses`)
  }

  /** Sends a frame on an interface. Returns 0 or a negative errno. */
  send(index: number, frame: Uint8Array): number {
    return this.#native.neighborSend(this.#handle, this.#params.code, index, frame)
  }

  /** Returns the native thread's counters of requests and replies for each address, and of dropped frames. */
  read(): NeighborProtocolCounters {
    const { keys } = this.table.getArrays()
    const { code, keyBytes } = this.#params
    const addressCount = keys.length / keyBytes

    // The addon writes two counters for each address: the requests and then the replies.
    const counts = new BigUint64Array(2 * addressCount)
    const drops = new BigUint64Array(NATIVE_DROP_REASON_COUNT)
    this.#native.neighborRead(this.#handle, code, asByteView(counts), asByteView(drops))

    const addresses = Array.from({ length: addressCount }, (_, i) => ({
      ip: formatIpFromWireBytes(keys.subarray(i * keyBytes, (i + 1) * keyBytes)),
      requests: Number(counts[2 * i]),
      replies: Number(counts[2 * i + 1]),
    }))
    return { addresses, drops }
  }

  /** Rebuilds the BPF filter for the given keys and, if it changed, attaches it on every link. */
  #updateFilters(filterKeys: Uint32Array): void {
    const next = computeBpfFilterPrefixSet(filterKeys, MAX_FILTER_VALUES)
    if (areBpfFilterPrefixSetsEqual(this.#cover, next)) return
    this.#cover = next

    const { code } = this.#params
    for (const link of this.#links.values()) {
      const result = this.#attachFilterWithFallback((filter) =>
        this.#native.neighborFilter(this.#handle, code, link.index, filter),
      )
      // Ignore a deleted link (ENODEV), which the link monitor will report.
      if (result < 0 && result !== -ENODEV) {
        throw createSystemError(result, `attach a socket filter on interface ${link.name}`)
      }
    }
  }

  /**
   * Tries the exact filter first, then coarser ones while the kernel is out of memory, and finally no filter, which
   * accepts all frames of the EtherType.
   */
  #attachFilterWithFallback(attempt: (filter: Uint8Array) => number): number {
    const { filterKeys } = this.table.getArrays()
    const tryProgram = (program: readonly BpfInstruction[]) => attempt(encodeBpfProgram(program))

    let result = tryProgram(this.#params.filter(this.#cover))
    for (const limit of FALLBACK_FILTER_LIMITS) {
      if (result !== -ENOMEM) break
      const coarserCover = computeBpfFilterPrefixSet(filterKeys, limit)
      result = tryProgram(this.#params.filter(coarserCover))
    }
    return result === -ENOMEM ? attempt(NO_FILTER) : result
  }
}

/** Converts an IP address in canonical form to its 4 or 16 wire bytes. */
export function parseIpToWireBytes(text: string): Uint8Array {
  return encodeIpToBytes(parseIp(text) ?? IPV6_UNSPECIFIED)
}

/** Formats an IP address of 4 or 16 bytes in canonical form. */
export function formatIpFromWireBytes(key: Uint8Array): string {
  return formatIp(decodeIpFromBytes(key, key.length === 4 ? 'ipv4' : 'ipv6'))
}
