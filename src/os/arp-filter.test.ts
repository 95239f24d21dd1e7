// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { runBpfFilter as passesFilter } from '../../test/framework/fake/bpf-interpreter.ts'
import { decodeHex } from '../net/mac-and-hex.ts'
import {
  BPF_JUMP_EQUAL,
  type BpfInstruction,
  buildArpFilter,
  computeBpfFilterPrefixSet,
  encodeBpfProgram,
} from './bpf-filter.ts'

function buildFrame(sender: number, target: number): Uint8Array {
  const bytes = new Uint8Array(42)
  const view = new DataView(bytes.buffer)
  view.setUint16(12, 0x0806)
  view.setUint32(28, sender)
  view.setUint32(38, target)
  return bytes
}

const sorted = (addresses: Iterable<number>) => Uint32Array.from(new Set(addresses)).toSorted()
const passes = (program: BpfInstruction[], sender: number, target: number) =>
  passesFilter(program, buildFrame(sender, target))
/** Only a few bits vary, so that both hits and near misses are frequent. */
const address = fc.oneof(
  fc.integer({ min: 0, max: 0x3ff }).map((low) => (0xc633_6400 + low) >>> 0),
  fc.integer({ min: 0, max: 0xffff_ffff }),
)

test('the ARP socket filter passes exactly the frames whose target or sender is an announced address, for up to 256 addresses', async () => {
  await fc.assert(
    fc.property(fc.array(address, { maxLength: 256 }), fc.array(address, { maxLength: 20 }), (claimed, others) => {
      const ips = sorted(claimed)
      const program = buildArpFilter(computeBpfFilterPrefixSet(ips, 256))
      const known = new Set(ips)
      for (const a of [...others, ...claimed.slice(0, 5), 0, 0xffff_ffff]) {
        for (const b of others) assert.equal(passes(program, a, b), known.has(a) || known.has(b))
      }
    }),
    { seed: 826, numRuns: 200 },
  )
})

test('with too many addresses to list, the ARP socket filter passes exactly the frames whose address is in a covering prefix', async () => {
  await fc.assert(
    fc.property(
      fc.array(address, { minLength: 1 }),
      fc.integer({ min: 0, max: 8 }),
      address,
      (claimed, limit, other) => {
        const ips = sorted(claimed)
        const { prefixBits, values } = computeBpfFilterPrefixSet(ips, limit)
        const program = buildArpFilter({ prefixBits, values })
        const isCovered = (ip: number) => claimed.some((c) => prefixBits === 0 || (c ^ ip) >>> (32 - prefixBits) === 0)
        for (const ip of ips) assert.ok(passes(program, 0, ip) && passes(program, ip, 0))
        assert.equal(passes(program, other, other), isCovered(other))
      },
    ),
    { seed: 826, numRuns: 300 },
  )
})

const buildAddressRange = (count: number, step: number) =>
  Uint32Array.from({ length: count }, (_, i) => 0x0a00_0000 + i * step)
const COVERS: Readonly<{ name: string; ips: Uint32Array; limit: number; prefixBits: number; count: number }>[] = [
  { name: 'no addresses', ips: buildAddressRange(0, 1), limit: 256, prefixBits: 32, count: 0 },
  {
    name: 'exactly as many addresses as the limit',
    ips: buildAddressRange(256, 7),
    limit: 256,
    prefixBits: 32,
    count: 256,
  },
  { name: 'one address more than the limit', ips: buildAddressRange(257, 1), limit: 256, prefixBits: 31, count: 129 },
  { name: '10,000 consecutive addresses', ips: buildAddressRange(10_000, 1), limit: 256, prefixBits: 26, count: 157 },
  { name: 'a limit of 1', ips: buildAddressRange(10, 1), limit: 1, prefixBits: 28, count: 1 },
  { name: 'a limit of 0', ips: buildAddressRange(10, 1), limit: 0, prefixBits: 0, count: 1 },
  {
    name: 'the lowest and highest IPv4 address with a limit of 1',
    ips: Uint32Array.of(0, 0xffff_ffff),
    limit: 1,
    prefixBits: 0,
    count: 1,
  },
]
for (const { name, ips, limit, prefixBits, count } of COVERS) {
  test(`the socket filter covers the announced addresses with ${count} prefixes of length ${prefixBits} for ${name}`, () => {
    const { prefixBits: bits, values } = computeBpfFilterPrefixSet(ips, limit)
    assert.deepEqual([bits, values.length], [prefixBits, count])
  })
}

const ARP_FRAMES: Readonly<{ name: string; hex: string; expected: boolean }>[] = [
  { name: 'an IPv4 packet', hex: `ffffffffffff 020000000001 0800 ${'c6336401'.repeat(10)}`, expected: false },
  {
    name: 'a frame with a VLAN tag',
    hex: `ffffffffffff 020000000001 8100 0005 0806 ${'c6336401'.repeat(10)}`,
    expected: false,
  },
  {
    name: 'an ARP frame truncated within the target address',
    hex: 'ffffffffffff 020000000001 0806 000108000604 0001 020000000001 c6336402 000000000000 c633',
    expected: false,
  },
  {
    name: 'ARP for a claimed address',
    hex: 'ffffffffffff 020000000001 0806 000108000604 0001 020000000001 c6336402 000000000000 c6336401',
    expected: true,
  },
  {
    name: 'ARP from a claimed address',
    hex: 'ffffffffffff 020000000001 0806 000108000604 0002 020000000001 c6336401 000000000000 c6336409',
    expected: true,
  },
  {
    name: 'ARP between other hosts',
    hex: 'ffffffffffff 020000000001 0806 000108000604 0001 020000000001 c6336402 000000000000 c6336403',
    expected: false,
  },
]
for (const { name, hex, expected } of ARP_FRAMES) {
  test(`in the kernel's ARP socket filter, ${name} ${expected ? 'passes' : 'is dropped'}`, () => {
    assert.equal(
      passesFilter(buildArpFilter(computeBpfFilterPrefixSet(Uint32Array.of(0xc633_6401), 256)), decodeHex(hex)),
      expected,
    )
  })
}

test('ARP socket filter for 256 addresses stays well below the smallest common kernel limit of 841 instructions', () => {
  assert.ok(buildArpFilter(computeBpfFilterPrefixSet(buildAddressRange(256, 7), 256)).length <= 700)
})

test('encodeBpfProgram encodes an instruction as struct sock_filter', () => {
  const bytes = encodeBpfProgram([{ code: BPF_JUMP_EQUAL, jt: 1, jf: 2, k: 0xc633_6401 }])
  assert.deepEqual(bytes, decodeHex('15 00 01 02 01 64 33 c6'))
})
