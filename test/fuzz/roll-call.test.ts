// SPDX-License-Identifier: Apache-2.0
/** Fuzzes the codec of the roll call with seeded mutations of valid frames. FUZZ_RUNS extends the run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeRollCall, encodeRollCall } from '../../src/speaker/roll-call/codec.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const RUNS = Number(process.env['FUZZ_RUNS'] ?? '10000')
const HEADER = { instance: 2 ** 47 - 1, sentMs: 123_456, weight: 4, askMs: 250, isUrgent: true }
const VALID_FRAMES = [
  { ...HEADER, sender: '192.0.2.1', echoes: [], addresses: [] },
  { ...HEADER, sender: '192.0.2.1', echoes: [1, 2 ** 48 - 1], addresses: ['10.0.0.1', '10.0.0.2', '10.1.0.0'] },
  { ...HEADER, sender: 'fd00::1', echoes: [7], addresses: ['10.0.0.1', '::1', '2001:db8::1', '2001:db8::1:1'] },
].flatMap(encodeRollCall)

function mutate(valid: Uint8Array, random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)

  const bytes = Uint8Array.from(valid)
  for (let times = randomBelow(4); times > 0; times--) {
    const choices = [0, 1, 16, 17, 255, randomBelow(256)]
    bytes[randomBelow(bytes.length)] = choices[randomBelow(choices.length)] ?? 0
  }

  if (random() < 0.1) return bytes.subarray(0, randomBelow(bytes.length + 1))
  return random() < 0.1 ? Uint8Array.of(...bytes, ...new Uint8Array(randomBelow(64)).fill(randomBelow(18))) : bytes
}

test(`decodeRollCall returns a message that round-trips or a named error for each of ${RUNS} mutated frames`, () => {
  const random = createSeededRandom(7948)
  const outcomes = new Set<string>()

  for (let run = 0; run < RUNS; run++) {
    const message = decodeRollCall(mutate(VALID_FRAMES[run % VALID_FRAMES.length] ?? new Uint8Array(), random))
    outcomes.add('malformed' in message ? message.malformed : 'valid')
    if ('malformed' in message) continue

    // The encoder sorts the addresses.
    const [again = assert.fail()] = encodeRollCall(message).map(decodeRollCall)
    assert.ok(!('malformed' in again))
    assert.deepEqual(
      { ...again, addresses: new Set(again.addresses) },
      { ...message, addresses: new Set(message.addresses) },
    )
  }

  assert.deepEqual(outcomes, new Set(['valid', 'truncated', 'version', 'addressLength']))
})
