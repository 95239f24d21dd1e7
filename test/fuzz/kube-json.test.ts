// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the parsers for list and watch responses with seeded mutations of valid responses, split at random points. The
 * scanner must agree with JSON.parse, the cache transforms must accept its output, the only exception allowed is an
 * OperationalError, and CPU time must be linear in the input size. FUZZ_SEED reproduces a run and FUZZ_SECONDS extends
 * it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { LineScanner, ListScanner, parseItem } from '../../src/kube/json-items.ts'
import { ENDPOINT_SLICES, NODES, SECRETS, SERVICES } from '../../src/kube/resource.ts'
import { Trimmer } from '../../src/kube/trim.ts'
import { Fault } from '../../src/lib/fault.ts'
import { randomOf } from './mutations.ts'
import { workMs } from './work.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const LEAST_RUNS = 1000
const MS_PER_MB = 2000
const SLACK_MS = 500

const item = (name: string): object => ({
  metadata: { name, namespace: 'default', resourceVersion: '7', labels: { 'kubernetes.io/service-name': 'wéb"\\' } },
  spec: { type: 'LoadBalancer', ports: [{ port: 80, protocol: 'TCP' }], selector: { app: 'x' } },
  status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [{ type: 'Ready', status: 'True' }] },
  endpoints: [{ nodeName: 'n1', conditions: { ready: true }, addresses: ['10.0.0.1'] }],
})
const CORPUS: readonly string[] = [
  JSON.stringify({
    kind: 'ServiceList',
    metadata: { resourceVersion: '9', continue: 'x' },
    items: [item('a'), item('b')],
  }),
  JSON.stringify({ items: [item('👍')], metadata: { resourceVersion: '9' } }, null, 1),
  JSON.stringify({ metadata: {}, items: null }),
  `${JSON.stringify({ type: 'ADDED', object: item('a') })}\n${JSON.stringify({ type: 'BOOKMARK', object: {} })}\n`,
]
const PIECES = [
  '{',
  '}',
  '[',
  ']',
  '"',
  '\\',
  ',',
  ':',
  '\n',
  'null',
  '7',
  '"items":[',
  '"items"',
  '\\u0000',
  '{"__proto__":{}}',
  'é',
  '[[[[[[[[',
]
const TRIMMERS = [SERVICES, ENDPOINT_SLICES, NODES, SECRETS].map((resource) => new Trimmer(resource))

function mutated(random: () => number): Buffer {
  const below = (limit: number): number => Math.floor(random() * limit)
  let bytes = Buffer.from(CORPUS[below(CORPUS.length)] ?? '')
  for (let times = below(4); times > 0; times--) {
    const at = below(bytes.length + 1)
    const end = Math.min(bytes.length, at + below(random() < 0.2 ? bytes.length : 6))
    const piece = Buffer.from((PIECES[below(PIECES.length)] ?? '').repeat(random() < 0.02 ? 2000 : 1))
    const [head, middle, tail] = [bytes.subarray(0, at), bytes.subarray(at, end), bytes.subarray(end)]
    const choices = [
      [head, piece, tail],
      [head, piece, middle, tail],
      [head, tail],
      [head, middle, middle, tail],
    ]
    bytes = Buffer.concat(choices[below(choices.length)] ?? [])
  }
  return bytes
}

function inPieces(bytes: Buffer, random: () => number): Buffer[] {
  const pieces: Buffer[] = []
  const most = random() < 0.5 ? 4 : 200
  for (let at = 0; at < bytes.length; ) {
    const end = at + 1 + Math.floor(random() * most)
    pieces.push(Buffer.from(bytes.subarray(at, end)))
    at = end
  }
  return pieces
}

/** Returns the result of `read`, or null if it throws an OperationalError. Any other exception fails the test. */
function faultless<T>(read: () => T): T | null {
  try {
    return read()
  } catch (thrown) {
    assert(thrown instanceof Fault, String(thrown))
    return null
  }
}

function byJsonParse(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString())
  } catch (thrown) {
    assert(thrown instanceof SyntaxError)
    return undefined
  }
}

function judge(bytes: Buffer, pieces: readonly Buffer[]): void {
  const scanner = new ListScanner()
  const items = faultless(() => {
    const found = pieces.flatMap((piece) => scanner.feed(piece).map(parseItem))
    scanner.end()
    return found
  })
  if (items) {
    const whole = byJsonParse(bytes)
    assert(
      typeof whole === 'object' && whole !== null && 'items' in whole,
      'input that the scanner accepts must be a JSON list object',
    )
    assert(isDeepStrictEqual(whole.items ?? [], items), "the scanner's items must equal those of JSON.parse")
  }
  const lines = new LineScanner()
  const fed = pieces.flatMap((piece) => faultless(() => lines.feed(piece)) ?? [])
  const events = fed.flatMap((line) => faultless(() => parseItem(line)) ?? [])
  for (const object of [...(items ?? []), ...events]) {
    for (const trimmer of TRIMMERS) {
      const trimmed = trimmer.trim(object)
      if (trimmed) assert.equal(typeof trimmed.metadata.name, 'string')
    }
  }
  assert.equal(({} as { polluted?: unknown }).polluted, undefined)
}

test(`the list and watch scanners agree with JSON.parse or throw an OperationalError for mutated responses (seed ${SEED}, ${SECONDS} s)`, (context) => {
  const random = randomOf(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  let run = 0
  for (; performance.now() < stopAt || run < LEAST_RUNS; run++) {
    const bytes = mutated(random)
    const pieces = inPieces(bytes, random)
    const start = workMs()
    try {
      judge(bytes, pieces)
      const tookMs = workMs() - start
      assert(tookMs <= SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB, `${bytes.length} bytes: ${tookMs} ms`)
    } catch (thrown) {
      throw new Error(`seed ${SEED}, run ${run}: ${JSON.stringify(bytes.toString('latin1'))}`, { cause: thrown })
    }
  }
  context.diagnostic(`${run} inputs`)
})
