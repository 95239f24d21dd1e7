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
import { ENDPOINT_SLICES, NODES, SECRETS, SERVICES } from '../../src/kube/api-resources.ts'
import { JsonLineScanner, JsonListScanner, parseJsonItem } from '../../src/kube/json-stream.ts'
import { ObjectTrimmer } from '../../src/kube/trim-cached-objects.ts'
import { OperationalError } from '../../src/lib/errors.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const MIN_RUNS = 1000
const MS_PER_MB = 2000
const SLACK_MS = 500

const buildItem = (name: string): object => ({
  metadata: { name, namespace: 'default', resourceVersion: '7', labels: { 'kubernetes.io/service-name': 'wéb"\\' } },
  spec: { type: 'LoadBalancer', ports: [{ port: 80, protocol: 'TCP' }], selector: { app: 'x' } },
  status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [{ type: 'Ready', status: 'True' }] },
  endpoints: [{ nodeName: 'n1', conditions: { ready: true }, addresses: ['10.0.0.1'] }],
})
const CORPUS: readonly string[] = [
  JSON.stringify({
    kind: 'ServiceList',
    metadata: { resourceVersion: '9', continue: 'x' },
    items: [buildItem('a'), buildItem('b')],
  }),
  JSON.stringify({ items: [buildItem('👍')], metadata: { resourceVersion: '9' } }, null, 1),
  JSON.stringify({ metadata: {}, items: null }),
  `${JSON.stringify({ type: 'ADDED', object: buildItem('a') })}\n${JSON.stringify({ type: 'BOOKMARK', object: {} })}\n`,
]
const FRAGMENTS = [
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
const TRANSFORMS = [SERVICES, ENDPOINT_SLICES, NODES, SECRETS].map((resource) => new ObjectTrimmer(resource))

function buildMutatedResponse(random: () => number): Buffer {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  let bytes = Buffer.from(CORPUS[randomBelow(CORPUS.length)] ?? '')
  for (let times = randomBelow(4); times > 0; times--) {
    const offset = randomBelow(bytes.length + 1)
    const end = Math.min(bytes.length, offset + randomBelow(random() < 0.2 ? bytes.length : 6))
    const piece = Buffer.from((FRAGMENTS[randomBelow(FRAGMENTS.length)] ?? '').repeat(random() < 0.02 ? 2000 : 1))
    const [head, middle, tail] = [bytes.subarray(0, offset), bytes.subarray(offset, end), bytes.subarray(end)]
    const choices = [
      [head, piece, tail],
      [head, piece, middle, tail],
      [head, tail],
      [head, middle, middle, tail],
    ]
    bytes = Buffer.concat(choices[randomBelow(choices.length)] ?? [])
  }
  return bytes
}

function splitRandomly(bytes: Buffer, random: () => number): Buffer[] {
  const pieces: Buffer[] = []
  const maxChunkBytes = random() < 0.5 ? 4 : 200
  for (let offset = 0; offset < bytes.length;) {
    const end = offset + 1 + Math.floor(random() * maxChunkBytes)
    pieces.push(Buffer.from(bytes.subarray(offset, end)))
    offset = end
  }
  return pieces
}

/** Returns the result of `read`, or null if it throws an OperationalError. Any other exception fails the test. */
function catchOperationalError<T>(read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    assert(error instanceof OperationalError, String(error))
    return null
  }
}

function tryJsonParse(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString())
  } catch (error) {
    assert(error instanceof SyntaxError)
    return undefined
  }
}

function checkScanners(bytes: Buffer, pieces: readonly Buffer[]): void {
  const scanner = new JsonListScanner()
  const items = catchOperationalError(() => {
    const found = pieces.flatMap((piece) => scanner.feed(piece).map(parseJsonItem))
    scanner.end()
    return found
  })
  if (items) {
    const parsed = tryJsonParse(bytes)
    assert(
      typeof parsed === 'object' && parsed !== null && 'items' in parsed,
      'input that the scanner accepts must be a JSON list object',
    )
    assert(isDeepStrictEqual(parsed.items ?? [], items), "the scanner's items must equal those of JSON.parse")
  }
  const lines = new JsonLineScanner()
  const fed = pieces.flatMap((piece) => catchOperationalError(() => lines.feed(piece)) ?? [])
  const events = fed.flatMap((line) => catchOperationalError(() => parseJsonItem(line)) ?? [])
  for (const object of [...(items ?? []), ...events]) {
    for (const transform of TRANSFORMS) {
      const trimmed = transform.trim(object)
      if (trimmed) assert.equal(typeof trimmed.metadata.name, 'string')
    }
  }
  assert.equal(({} as { polluted?: unknown }).polluted, undefined)
}

test(`the Kubernetes list and watch parsers agree with JSON.parse or throw an OperationalError for mutated responses (seed ${SEED}, ${SECONDS} s)`, (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  let run = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const bytes = buildMutatedResponse(random)
    const pieces = splitRandomly(bytes, random)
    const start = readNormalizedCpuMs()
    try {
      checkScanners(bytes, pieces)
      const elapsedMs = readNormalizedCpuMs() - start
      assert(elapsedMs <= SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB, `${bytes.length} bytes: ${elapsedMs} ms`)
    } catch (error) {
      throw new Error(`seed ${SEED}, run ${run}: ${JSON.stringify(bytes.toString('latin1'))}`, { cause: error })
    }
  }
  context.diagnostic(`${run} inputs`)
})
