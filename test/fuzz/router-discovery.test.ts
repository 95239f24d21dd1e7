// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the codec for IPv6 router advertisements and solicitations with seeded mutations of valid messages. FUZZ_RUNS
 * extends the run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex } from '../../src/net/mac-and-hex.ts'
import {
  decodeRouterMessage,
  encodeRouterMessage,
  ROUTER_MESSAGE_DROP_REASONS,
  type RouterDiscoveryMessage,
} from '../../src/net/router-advertisement.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const RUNS = Number(process.env['FUZZ_RUNS'] ?? '60000')
/** Maximum size of a message that the socket delivers. */
const MAX_MESSAGE_BYTES = 1500
const MAC = '02:00:00:00:00:01'
const MESSAGES: readonly RouterDiscoveryMessage[] = [
  { type: 'advertisement', lifetimeS: 0, linkLayer: MAC },
  { type: 'advertisement', lifetimeS: 65_535, linkLayer: null },
  { type: 'solicitation', linkLayer: MAC },
  { type: 'solicitation', linkLayer: null },
]
/** Options that real routers send: MTU, prefix information and recursive DNS server. */
const OPTIONS = decodeHex(`0501 0000000005dc 0304 40c0 ${'00'.repeat(28)} 1903 0000 0000003c ${'20'.repeat(16)}`)
const SOURCES = ['fe80::1', 'fe80::1', 'fe80::1', '::', '2001:db8::1', 'fe8::1', '192.0.2.1', '', 'fe80::1%eth0']

/**
 * Returns a mutated copy of a message. Most mutations are small, because messages that stay valid reach the most code.
 */
function mutate(valid: Uint8Array, random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const bytes = random() < 0.3 ? Uint8Array.of(...valid, ...OPTIONS) : Uint8Array.from(valid)
  for (let times = randomBelow(4); times > 0; times--) {
    const offset = randomBelow(bytes.length)
    const choices = [0, 1, 255, randomBelow(256), (bytes[offset] ?? 0) ^ (1 << randomBelow(8))]
    bytes[offset] = choices[randomBelow(choices.length)] ?? 0
  }
  if (random() < 0.1) return bytes.subarray(0, randomBelow(bytes.length + 1))
  return random() < 0.1 ? Uint8Array.of(...bytes, ...new Uint8Array(randomBelow(64)).fill(randomBelow(256))) : bytes
}

test(`decodeRouterMessage returns a message that round-trips or a named error for each of ${RUNS} mutated messages`, () => {
  const random = createSeededRandom(4861)
  const valid = MESSAGES.map(encodeRouterMessage)
  const outcomeCounts = new Map<string, number>()
  for (let run = 0; run < RUNS; run++) {
    const bytes = mutate(valid[run % valid.length] ?? new Uint8Array(), random)
    const from = SOURCES[Math.floor(random() * SOURCES.length)] ?? ''
    const hopLimit = random() < 0.05 ? 254 : 255
    const message = decodeRouterMessage({ bytes, from, hopLimit })
    const outcome = 'malformed' in message ? message.malformed : message.type
    outcomeCounts.set(outcome, (outcomeCounts.get(outcome) ?? 0) + 1)
    if ('malformed' in message) continue
    assert.equal(hopLimit, 255)
    assert.deepEqual(decodeRouterMessage({ bytes: encodeRouterMessage(message), from, hopLimit }), message)
  }
  assert.deepEqual(
    [...ROUTER_MESSAGE_DROP_REASONS, 'advertisement', 'solicitation'].filter((outcome) => !outcomeCounts.has(outcome)),
    [],
    'every outcome must occur at least once',
  )
})

test('decodeRouterMessage decodes a maximum-size message full of options in under 1 ms', () => {
  const [valid = new Uint8Array()] = MESSAGES.map(encodeRouterMessage)
  const bytes = new Uint8Array(MAX_MESSAGE_BYTES - (MAX_MESSAGE_BYTES % 8)).fill(1)
  bytes.set(valid.subarray(0, 16))
  const read = () => decodeRouterMessage({ bytes, from: 'fe80::1', hopLimit: 255 })
  assert.deepEqual(read(), { type: 'advertisement', lifetimeS: 0, linkLayer: '01:01:01:01:01:01' })
  const startedMs = readNormalizedCpuMs()
  for (let run = 0; run < 2000; run++) read()
  assert.ok(readNormalizedCpuMs() - startedMs < 2000, 'each message must take less than 1 ms')
})
