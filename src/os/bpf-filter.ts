// SPDX-License-Identifier: Apache-2.0
/**
 * Builds classic BPF socket filters, so that ARP and NDP requests for other hosts do not wake this process.
 *
 * A filter looks up a 32-bit key from the frame among the keys of the addresses that this node announces. A few keys
 * are compared exactly, and many by covering prefixes. The responder's address table makes the final decision, so a
 * filter may have false positives but no false negatives.
 */

const LITTLE_ENDIAN = true

/** One BPF instruction: struct sock_filter of <linux/filter.h>. Jumps are the number of instructions to skip. */
export type BpfInstruction = Readonly<{ code: number; jt: number; jf: number; k: number }>

/**
 * A set of equal-length prefixes with which a BPF socket filter matches a set of 32-bit address keys. A key matches if
 * its first `prefixBits` bits equal those of one of `values`, which are ascending and have all other bits zero.
 */
export type BpfFilterPrefixSet = Readonly<{ prefixBits: number; values: readonly number[] }>

export const BPF_LOAD_BYTE = 0x30
export const BPF_LOAD_HALF = 0x28
export const BPF_LOAD_WORD = 0x20
export const BPF_AND = 0x54
/** BPF opcodes that use the index register X. */
export const BPF_XOR_X = 0xac
export const BPF_TAX = 0x07
export const BPF_JUMP = 0x05
export const BPF_JUMP_EQUAL = 0x15
export const BPF_JUMP_GREATER_OR_EQUAL = 0x35
export const BPF_RETURN = 0x06

const ETHER_TYPE_OFFSET = 12
/** Byte offsets in an ARP frame. */
const SENDER_IP_OFFSET = 28
const TARGET_IP_OFFSET = 38
const ETHER_TYPE_ARP = 0x0806
/** Byte offsets in an NDP frame. */
const NEXT_HEADER_OFFSET = 20
const ICMP_TYPE_OFFSET = 54
const NDP_TARGET_OFFSET = 62
const ETHER_TYPE_IPV6 = 0x86dd
const ICMPV6 = 58
const SOLICITATION = 135
const ADVERTISEMENT = 136
/** A filter returns the number of bytes of the frame to keep, so it accepts with a large number and drops with 0. */
const WHOLE_FRAME = 0xffff_ffff
const DROP_FRAME = 0
/**
 * Maximum number of values compared sequentially. Longer lists are split by binary search. This affects program size
 * more than speed.
 */
const MAX_LINEAR_COMPARISONS = 16
/** Maximum distance of a conditional jump, because jt and jf are single bytes. */
const MAX_CONDITIONAL_JUMP = 255

/** Size of struct sock_filter. */
const INSTRUCTION_BYTES = 8

export const EMPTY_BPF_FILTER_PREFIX_SET: BpfFilterPrefixSet = { prefixBits: 32, values: [] }

/**
 * Covers a set of 32-bit address keys with at most `limit` prefixes, each as long as possible, for a BPF socket filter.
 * The keys must be ascending and may repeat. For up to `limit` keys the match is exact (32 bits). With a limit of 0 the
 * result matches everything.
 */
export function computeBpfFilterPrefixSet(sortedKeys: Uint32Array, limit: number): BpfFilterPrefixSet {
  for (let prefixBits = 32; prefixBits > 0; prefixBits--) {
    const values = listPrefixes(sortedKeys, prefixBits, limit)
    if (values) return { prefixBits, values }
  }
  return { prefixBits: 0, values: [0] }
}

/** Returns whether two sets of address prefixes produce the same BPF socket filter. */
export function areBpfFilterPrefixSetsEqual(a: BpfFilterPrefixSet, b: BpfFilterPrefixSet): boolean {
  return (
    a.prefixBits === b.prefixBits &&
    a.values.length === b.values.length &&
    a.values.every((value, i) => value === b.values[i])
  )
}

/** Returns the distinct prefixes of the given length among the keys, or undefined if there are more than `limit`. */
function listPrefixes(sortedKeys: Uint32Array, prefixBits: number, limit: number): number[] | undefined {
  const mask = toPrefixMask(prefixBits)
  const values: number[] = []
  let previous = -1

  // A failover runs this loop in each time slice, without V8's optimizing compilers, so it avoids iterators and calls.
  for (let at = 0, { length } = sortedKeys; at < length; at++) {
    const value = ((sortedKeys[at] ?? 0) & mask) >>> 0
    // The keys are sorted, so equal prefixes are adjacent.
    if (value === previous) continue
    if (values.length === limit) return undefined

    values.push(value)
    previous = value
  }
  return values
}

/**
 * Returns the mask of a prefix length as an unsigned number. Length 0 is a special case, because JavaScript treats a
 * shift by 32 as a shift by 0.
 */
function toPrefixMask(prefixBits: number): number {
  return prefixBits === 0 ? 0 : (-1 << (32 - prefixBits)) >>> 0
}

/**
 * Returns BPF instructions that drop all frames except those with the given EtherType. In all filters, a load beyond
 * the end of the frame also drops it.
 */
export function buildBpfEtherTypeCheck(etherType: number): BpfInstruction[] {
  return [buildBpfStatement(BPF_LOAD_HALF, ETHER_TYPE_OFFSET), ...buildBpfValueInListCheck(etherType)]
}

/** Returns BPF instructions that drop the frame unless the accumulator has one of the given values. */
export function buildBpfValueInListCheck(...allowed: readonly number[]): BpfInstruction[] {
  // A match skips the remaining comparisons and the instruction that drops the frame.
  const pass = (k: number, i: number): BpfInstruction => ({ code: BPF_JUMP_EQUAL, jt: allowed.length - i, jf: 0, k })
  return [...allowed.map(pass), buildBpfStatement(BPF_RETURN, DROP_FRAME)]
}

/**
 * Returns BPF instructions that accept a frame if the value in the accumulator lies in one of the given prefixes. Needs
 * at most 3 instructions per prefix.
 */
function buildBpfAcceptIfPrefixMatches({ prefixBits, values }: BpfFilterPrefixSet): BpfInstruction[] {
  const mask = prefixBits === 32 ? [] : [buildBpfStatement(BPF_AND, toPrefixMask(prefixBits))]
  return [...mask, ...buildLookup(values)]
}

/**
 * Returns BPF instructions that accept the frame if the accumulator is one of the ascending `values`. Otherwise the
 * program continues behind these instructions, after skipping `skipOnMiss` more.
 *
 * A short list is compared value by value. A long list becomes a binary search:
 *
 *   short:  if A == value goto accept   (for each value)      long:  if A >= pivot goto upper
 *           goto miss                                                lookup of the lower half
 *   accept: return WHOLE_FRAME                               upper:  lookup of the upper half
 */
function buildLookup(values: readonly number[], skipOnMiss = 0): BpfInstruction[] {
  if (values.length <= MAX_LINEAR_COMPARISONS) {
    // A match skips the remaining comparisons and the jump for a miss.
    const jumpToAcceptIfEqual = (value: number, i: number): BpfInstruction => ({
      code: BPF_JUMP_EQUAL,
      jt: values.length - i,
      jf: 0,
      k: value,
    })
    const accept = buildBpfStatement(BPF_RETURN, WHOLE_FRAME)
    const jumpPastAccept = buildBpfStatement(BPF_JUMP, 1 + skipOnMiss)
    return [...values.map(jumpToAcceptIfEqual), jumpPastAccept, accept]
  }

  const middle = values.length >>> 1
  const pivot = values[middle] ?? 0
  const upper = buildLookup(values.slice(middle), skipOnMiss)
  // A miss in the lower half must also skip the upper half, which follows it.
  const lower = buildLookup(values.slice(0, middle), skipOnMiss + upper.length)

  if (lower.length <= MAX_CONDITIONAL_JUMP) {
    return [{ code: BPF_JUMP_GREATER_OR_EQUAL, jt: lower.length, jf: 0, k: pivot }, ...lower, ...upper]
  }

  // The upper half is out of reach for a conditional jump, so an unconditional jump leads there.
  const jumpToUpper = buildBpfStatement(BPF_JUMP, lower.length)
  return [{ code: BPF_JUMP_GREATER_OR_EQUAL, jt: 0, jf: 1, k: pivot }, jumpToUpper, ...lower, ...upper]
}

/** Returns the 32-bit BPF filter key of an IPv4 address, which is the address itself. */
export function toArpFilterKey(address: Uint8Array): number {
  return new DataView(address.buffer, address.byteOffset).getUint32(0)
}

/**
 * Returns a BPF program that accepts only ARP frames whose target or sender address is one that this node announces. A
 * matching sender address indicates an address conflict. For 256 addresses the program stays far below the kernel's
 * limit of 4,096 instructions.
 */
export function buildArpFilter(covered: BpfFilterPrefixSet): BpfInstruction[] {
  if (covered.values.length === 0) return [buildBpfStatement(BPF_RETURN, DROP_FRAME)]

  const acceptIfAnnounced = buildBpfAcceptIfPrefixMatches(covered)
  return [
    ...buildBpfEtherTypeCheck(ETHER_TYPE_ARP),
    buildBpfStatement(BPF_LOAD_WORD, TARGET_IP_OFFSET),
    ...acceptIfAnnounced,
    buildBpfStatement(BPF_LOAD_WORD, SENDER_IP_OFFSET),
    ...acceptIfAnnounced,
    buildBpfStatement(BPF_RETURN, DROP_FRAME),
  ]
}

/**
 * Returns the 32-bit key by which the BPF socket filter for NDP matches an IPv6 address. The key is the XOR of the
 * address's four words, which keeps the filter as short as the one for ARP.
 *
 * Addresses that differ only in their low 32 bits, as in a pool, get keys that are close together. Prefixes therefore
 * cover the keys as well as they would cover the addresses.
 */
export function toNdpFilterKey(address: Uint8Array): number {
  const view = new DataView(address.buffer, address.byteOffset)
  return (view.getUint32(0) ^ view.getUint32(4) ^ view.getUint32(8) ^ view.getUint32(12)) >>> 0
}

/**
 * Returns a BPF program that accepts only neighbor solicitations and advertisements for addresses that this node
 * announces.
 */
export function buildNdpFilter(covered: BpfFilterPrefixSet): BpfInstruction[] {
  if (covered.values.length === 0) return [buildBpfStatement(BPF_RETURN, DROP_FRAME)]

  return [
    ...buildBpfEtherTypeCheck(ETHER_TYPE_IPV6),
    buildBpfStatement(BPF_LOAD_BYTE, NEXT_HEADER_OFFSET),
    ...buildBpfValueInListCheck(ICMPV6),
    buildBpfStatement(BPF_LOAD_BYTE, ICMP_TYPE_OFFSET),
    ...buildBpfValueInListCheck(SOLICITATION, ADVERTISEMENT),
    // Compute the same key as `toNdpFilterKey`: the XOR of the four words of the target address.
    buildBpfStatement(BPF_LOAD_WORD, NDP_TARGET_OFFSET),
    ...[4, 8, 12].flatMap((at) => [
      buildBpfStatement(BPF_TAX, 0),
      buildBpfStatement(BPF_LOAD_WORD, NDP_TARGET_OFFSET + at),
      buildBpfStatement(BPF_XOR_X, 0),
    ]),
    ...buildBpfAcceptIfPrefixMatches(covered),
    buildBpfStatement(BPF_RETURN, DROP_FRAME),
  ]
}

/** Returns a BPF instruction without conditional jump offsets, like the BPF_STMT macro. */
export function buildBpfStatement(code: number, k: number): BpfInstruction {
  return { code, jt: 0, jf: 0, k }
}

/**
 * Encodes a BPF program for the kernel as an array of little-endian
 * `struct sock_filter { u16 code; u8 jt; u8 jf; u32 k; }`.
 */
export function encodeBpfProgram(program: readonly BpfInstruction[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(program.length * INSTRUCTION_BYTES))
  for (const [index, { code, jt, jf, k }] of program.entries()) {
    const offset = index * INSTRUCTION_BYTES
    view.setUint16(offset, code, LITTLE_ENDIAN)
    view.setUint8(offset + 2, jt)
    view.setUint8(offset + 3, jf)
    view.setUint32(offset + 4, k, LITTLE_ENDIAN)
  }
  return new Uint8Array(view.buffer)
}
