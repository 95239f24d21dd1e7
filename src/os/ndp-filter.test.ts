// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { runBpfFilter } from '../../test/framework/fake/bpf-interpreter.ts'
import { buildNdpFilter, computeBpfFilterPrefixSet, toNdpFilterKey } from './bpf-filter.ts'
import { parseIpToWireBytes } from './native-responder-table-sync.ts'

const CLAIMED = parseIpToWireBytes('2001:db8::1')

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
  buildNdpFilter(computeBpfFilterPrefixSet(toFilterKeys(keys), limit))

const FRAMES: Readonly<{ name: string; frame: Uint8Array; expected: boolean }>[] = [
  { name: 'a solicitation for a claimed address', frame: buildFrame(CLAIMED), expected: true },
  { name: 'an advertisement of a claimed address', frame: buildFrame(CLAIMED, 136), expected: true },
  { name: 'a router solicitation', frame: buildFrame(CLAIMED, 133), expected: false },
  { name: 'a redirect', frame: buildFrame(CLAIMED, 137), expected: false },
  { name: 'an echo request', frame: buildFrame(CLAIMED, 128), expected: false },
  { name: 'a solicitation for another address', frame: buildFrame(parseIpToWireBytes('2001:db8::2')), expected: false },
  {
    name: 'a solicitation for another address in the same multicast group',
    frame: buildFrame(parseIpToWireBytes('2001:db8::1:0:1')),
    expected: false,
  },
  {
    name: 'an address whose 32-bit words are a permutation of a claimed one',
    frame: buildFrame(parseIpToWireBytes('0:1:2001:db8::')),
    expected: true,
  },
  { name: 'UDP', frame: withByte(20, 17), expected: false },
  { name: 'a frame with a hop-by-hop options header', frame: withByte(20, 0), expected: false },
  { name: 'IPv4', frame: withByte(12, 0x08), expected: false },
  {
    name: 'a frame with a wrong hop limit, which the fast path counts as a drop,',
    frame: withByte(21, 64),
    expected: true,
  },
  { name: 'a frame truncated within the target address', frame: buildFrame(CLAIMED).subarray(0, 77), expected: false },
  { name: 'a frame truncated after the target address', frame: buildFrame(CLAIMED).subarray(0, 78), expected: true },
  { name: 'nothing', frame: new Uint8Array(0), expected: false },
]
for (const { name, frame, expected } of FRAMES) {
  test(`in the kernel's NDP socket filter, ${name} ${expected ? 'passes' : 'is dropped'}`, () => {
    assert.equal(runBpfFilter(buildFilter([CLAIMED]), frame), expected)
  })
}

test('the NDP socket filter drops neighbor solicitations if the node announces no address', () =>
  assert.equal(runBpfFilter(buildFilter([]), buildFrame(CLAIMED)), false))

/** Only a few bits vary, so that both hits and near misses are frequent. */
const address = fc
  .tuple(fc.constantFrom('2001:db8::', '2001:db8:0:1::', 'fd00::'), fc.integer({ min: 0, max: 0x3ff }))
  .map(([prefix, low]) => parseIpToWireBytes(`${prefix}${low.toString(16)}`))

test('the NDP socket filter passes solicitations for every announced address, whatever the limit on the number of prefixes', async () => {
  await fc.assert(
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

const key = (number: number) => parseIpToWireBytes(`2001:db8::${number.toString(16)}`)

test('the NDP socket filter distinguishes up to 256 announced addresses from all other addresses in their subnet', async () => {
  const low = fc.integer({ min: 0, max: 0xfff })
  await fc.assert(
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
  assert.equal(runBpfFilter(program, buildFrame(parseIpToWireBytes('2001:db8::1:0'))), false)
})
