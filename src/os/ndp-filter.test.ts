// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { runBpfFilter } from '../../test/framework/fake/bpf-interpreter.ts'
import { buildNdpFilter, computePrefixCover, toNdpFilterKey } from './bpf-filter.ts'
import { parseAddressKey } from './neighbor-table-sync.ts'

const CLAIMED = parseAddressKey('2001:db8::1')

/** Builds a frame that contains only the fields that the filter reads. */
function buildFrame(target: Uint8Array, type = 135): Uint8Array {
  const frame = new Uint8Array(86)
  frame.set([0x86, 0xdd, 0x60], 12)
  frame[20] = 58
  frame[54] = type
  frame.set(target, 62)
  return frame
}
const withByte = (at: number, value: number) => {
  const frame = buildFrame(CLAIMED)
  frame[at] = value
  return frame
}
const toFilterKeys = (keys: readonly Uint8Array[]) => Uint32Array.from(keys, toNdpFilterKey).toSorted()
const buildFilter = (keys: readonly Uint8Array[], limit = 256) =>
  buildNdpFilter(computePrefixCover(toFilterKeys(keys), limit))

const FRAMES: [string, Uint8Array, boolean][] = [
  ['a solicitation for a claimed address', buildFrame(CLAIMED), true],
  ['an advertisement of a claimed address', buildFrame(CLAIMED, 136), true],
  ['a router solicitation', buildFrame(CLAIMED, 133), false],
  ['a redirect', buildFrame(CLAIMED, 137), false],
  ['an echo request', buildFrame(CLAIMED, 128), false],
  ['a solicitation for another address', buildFrame(parseAddressKey('2001:db8::2')), false],
  [
    'a solicitation for another address in the same multicast group',
    buildFrame(parseAddressKey('2001:db8::1:0:1')),
    false,
  ],
  [
    'an address whose 32-bit words are a permutation of a claimed one',
    buildFrame(parseAddressKey('0:1:2001:db8::')),
    true,
  ],
  ['UDP', withByte(20, 17), false],
  ['a frame with a hop-by-hop options header', withByte(20, 0), false],
  ['IPv4', withByte(12, 0x08), false],
  ['a frame with a wrong hop limit, which the fast path counts as a drop,', withByte(21, 64), true],
  ['a frame truncated within the target address', buildFrame(CLAIMED).subarray(0, 77), false],
  ['a frame truncated after the target address', buildFrame(CLAIMED).subarray(0, 78), true],
  ['nothing', new Uint8Array(0), false],
]
for (const [name, frame, expected] of FRAMES) {
  test(`NDP socket filter: ${name} ${expected ? 'passes' : 'is dropped'}`, () => {
    assert.equal(runBpfFilter(buildFilter([CLAIMED]), frame), expected)
  })
}

test('NDP socket filter drops solicitations if no address is claimed', () =>
  assert.equal(runBpfFilter(buildFilter([]), buildFrame(CLAIMED)), false))

/** Only a few bits vary, so that both hits and near misses are frequent. */
const address = fc
  .tuple(fc.constantFrom('2001:db8::', '2001:db8:0:1::', 'fd00::'), fc.integer({ min: 0, max: 0x3ff }))
  .map(([prefix, low]) => parseAddressKey(`${prefix}${low.toString(16)}`))

test('NDP socket filter passes every claimed address at any prefix limit', () => {
  fc.assert(
    fc.property(
      fc.array(address, { minLength: 1, maxLength: 400 }),
      fc.integer({ min: 0, max: 300 }),
      (keys, limit) => {
        const program = buildFilter(keys, limit)
        for (const key of keys) assert.ok(runBpfFilter(program, buildFrame(key)))
      },
    ),
    { seed: 4861, numRuns: 100 },
  )
})

const key = (number: number) => parseAddressKey(`2001:db8::${number.toString(16)}`)

test('NDP socket filter distinguishes up to 256 claimed addresses from all others in their subnet', () => {
  const low = fc.integer({ min: 0, max: 0xfff })
  fc.assert(
    fc.property(fc.uniqueArray(low, { maxLength: 256 }), low, (claimed, other) => {
      assert.equal(runBpfFilter(buildFilter(claimed.map(key)), buildFrame(key(other))), claimed.includes(other))
    }),
    { seed: 4861, numRuns: 200 },
  )
})

test('NDP socket filter for 256 addresses stays well below the smallest common kernel limit of 841 instructions', () => {
  const keys = Array.from({ length: 256 }, (_, i) => key(7 * i))
  assert.ok(buildFilter(keys).length <= 400)
})

test('NDP socket filter covers 10,000 consecutive addresses with prefixes', () => {
  const keys = Array.from({ length: 10_000 }, (_, i) => key(i))
  const program = buildFilter(keys)
  assert.ok(program.length <= 400)
  assert.equal(runBpfFilter(program, buildFrame(parseAddressKey('2001:db8::1:0'))), false)
})
