// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the HTTP response parser of health checks with seeded mutations of valid responses, split at random points.
 * FUZZ_RUNS extends the run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpStatusParser } from '../../src/health/probe.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const RUNS = Number(process.env['FUZZ_RUNS'] ?? '30000')
const RESPONSES = [
  'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok',
  'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n',
  'HTTP/1.0 503 Service Unavailable\nRetry-After: 1\n\n',
]
const FRAGMENTS = [
  '\r',
  '\n',
  '\r\n',
  '\r\n\r\n',
  ' ',
  '\0',
  '\xff',
  'HTTP/1.1 200',
  '100',
  '200',
  '2000',
  'x'.repeat(9000),
]

type Outcome = ReturnType<HttpStatusParser['read']>

function mutate(valid: string, random: () => number): string {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  let text = valid
  for (let times = randomBelow(4); times > 0; times--) {
    const offset = randomBelow(text.length + 1)
    text =
      text.slice(0, offset) + (FRAGMENTS[randomBelow(FRAGMENTS.length)] ?? '') + text.slice(offset + randomBelow(6))
  }
  return text
}

function readInChunks(bytes: Uint8Array, random: () => number): Outcome {
  const parser = new HttpStatusParser()
  for (let offset = 0; offset < bytes.length;) {
    const end = offset + 1 + Math.floor(random() * 40)
    const outcome = parser.read(bytes.subarray(offset, end))
    if (outcome !== null) return outcome
    offset = end
  }
  return null
}

test(`HttpStatusParser gives the same result for any split of ${RUNS} mutated responses, and 200 only for a 200 status line`, () => {
  const random = createSeededRandom(2616)
  const seen = new Set<Outcome>()
  for (let run = 0; run < RUNS; run++) {
    const text = mutate(RESPONSES[run % RESPONSES.length] ?? '', random)
    const bytes = Buffer.from(text, 'latin1')
    const outcome = new HttpStatusParser().read(bytes)
    assert.equal(readInChunks(bytes, random), outcome, JSON.stringify(text))
    if (outcome === 200) assert.match(text, /(?:^|\n)HTTP\/1\.\d 200(?=[ \r\n])[^]*\n\r*\n/)
    seen.add(outcome)
  }
  for (const outcome of [200, 503, 'notHttp', 'tooLarge', null] as const) {
    assert(seen.has(outcome), `the outcome ${outcome} never occurred`)
  }
})

test('HttpStatusParser rejects a response with endless headers after 16 KiB', () => {
  const endless = Buffer.from(`HTTP/1.1 200 OK\r\n${'A: b\r\n'.repeat(2 ** 20)}`)
  const startedMs = readNormalizedCpuMs()
  for (let run = 0; run < 200; run++) assert.equal(new HttpStatusParser().read(endless), 'tooLarge')
  assert.ok(readNormalizedCpuMs() - startedMs < 2000, 'each response must take less than 10 ms')
})
