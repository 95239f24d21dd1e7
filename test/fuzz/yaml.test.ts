// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the manifest parser. For any input it must return objects or problems, with bounded time and nesting depth. A
 * failure names its seed and run. FUZZ_SEED reproduces a run and FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ManifestFile, parseManifestFile } from '../../src/manifests/parse-manifest.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const MIN_RUNS = 100
/** CPU time limit per MB of input, plus a fixed allowance for a busy machine and schema compilation. */
const MS_PER_MB = 2000
const SLACK_MS = 500

function parseBytes(bytes: Uint8Array, file: string): ManifestFile {
  const steps = parseManifestFile({ file, bytes }, { namespace: 'metallb-system' })
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Asserts the invariants that hold for every parsed manifest file. */
function assertValidResult({ entries, problems, broken }: ManifestFile): void {
  for (const { object, key, ref } of entries) {
    assert.equal(key, `${ref.kind}/${ref.namespace}/${ref.name}`)
    assert.doesNotMatch(ref.namespace + ref.name, /\/|^\.+$/, 'object names must be safe to use as file names')
    if (object) JSON.stringify(object)
  }
  for (const { message, code, line, column } of problems) {
    assert(
      message !== '' && code !== '' && (line ?? 0) >= 1 && (column ?? 0) >= 1,
      'a problem must have a message, a code and a position',
    )
    assert.doesNotMatch(
      message,
      /\n|\bat .*:\d+:\d+|undefined|\[object/,
      'a problem must be a single human-readable line',
    )
  }
  assert(
    !broken || problems.some(({ severity }) => severity === 'error'),
    'a broken file must report at least one error',
  )
  assert.equal(({} as { polluted?: unknown }).polluted, undefined, 'Object.prototype must not be polluted')
}

const CORPUS: readonly string[] = [
  'apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n  labels: {app: web}\nspec:\n  type: LoadBalancer\n  ports:\n  - port: 80\n    targetPort: 8080\n',
  '# pools\napiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata:\n  name: a\nspec:\n  addresses:\n  - 192.0.2.0/24\n  - "2001:db8::/64"\n  autoAssign: false\n---\napiVersion: metallb.io/v1beta1\nkind: L2Advertisement\nmetadata: {name: l2}\nspec: {ipAddressPools: [a], interfaces: [eth0]}\n',
  'apiVersion: metallb.io/v1beta2\nkind: BGPPeer\nmetadata:\n  name: peer\nspec:\n  myASN: 64500\n  peerASN: 64501\n  peerAddress: 10.0.0.1\n  holdTime: 90s\n  nodeSelectors:\n  - matchLabels: &l {rack: "1"}\n  - matchLabels: *l\n',
  '{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"Node","metadata":{"name":"n1"}},{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice","metadata":{"name":"e","labels":{"kubernetes.io/service-name":"web"}},"endpoints":[{"addresses":["10.1.0.1"],"nodeName":"n1"}]}]}',
  'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata:\n  script: |\n    #!/bin/sh\n    echo "--- not a separator"\n  folded: >-\n    one\n    two\n  mode: 0755\n  asn: 64500:50\n',
  'base: &b {x: 1}\n__proto__: {polluted: 1}\nderived: {<<: *b, constructor: {prototype: {polluted: 1}}}\n',
  '%YAML 1.2\n---\n? complex\n: "esc \\u0041 \\x42"\n...\n--- !!map\na: !!str 1\n',
]
/** Fragments that are significant to a YAML or JSON parser. */
const FRAGMENTS = [
  '- ',
  ': ',
  '? ',
  '[',
  ']',
  '{',
  '}',
  ',',
  '&a ',
  '*a',
  '<<: ',
  '|\n',
  '>-\n',
  '"',
  "'",
  '\n---\n',
  '\n...\n',
  '#',
  '%',
  '!',
  '!!int ',
  '@',
  '`',
  '\t',
  '\r\n',
  '\\',
  '~',
  '\u0000',
  '\ufeff',
  '\u2028',
  '👍',
  '0x',
  '1e999',
  '-0',
  '__proto__: ',
  '"items":[',
  '  ',
]

function mutate(random: () => number): Buffer {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const pickSeed = (): Buffer => Buffer.from(CORPUS[randomBelow(CORPUS.length)] ?? '')
  let bytes = pickSeed()
  for (let times = 1 + randomBelow(8); times > 0; times--) {
    const offset = randomBelow(bytes.length + 1)
    const end = offset + randomBelow(bytes.length - offset + 1)
    const [head, middle, tail] = [bytes.subarray(0, offset), bytes.subarray(offset, end), bytes.subarray(end)]
    const piece = Buffer.from(
      (FRAGMENTS[randomBelow(FRAGMENTS.length)] ?? '').repeat(1 + randomBelow(random() < 0.1 ? 300 : 3)),
    )
    const choices = [
      [head, piece, middle, tail],
      [head, tail],
      [head, middle, middle, tail],
      [head, Buffer.of(randomBelow(256)), middle.subarray(1), tail],
      [head, pickSeed(), tail],
      [tail, middle, head],
    ]
    bytes = Buffer.concat(choices[randomBelow(choices.length)] ?? [])
  }
  return bytes
}

test(`parseManifestFile returns objects or well-formed problems for mutated manifests (seed ${SEED}, ${SECONDS} s)`, (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  let run = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const bytes = mutate(random)
    const start = readNormalizedCpuMs()
    try {
      assertValidResult(parseBytes(bytes, run % 2 === 0 ? 'a.yaml' : 'a.json'))
      const elapsedMs = readNormalizedCpuMs() - start
      const allowedMs = SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB
      assert(elapsedMs <= allowedMs, `${bytes.length} bytes took ${Math.round(elapsedMs)} ms`)
    } catch (error) {
      throw new Error(`seed ${SEED}, run ${run}: ${JSON.stringify(bytes.toString('latin1'))}`, { cause: error })
    }
  }
  context.diagnostic(`${run} inputs`)
})

for (const [index, seed] of CORPUS.entries()) {
  test(`parseManifestFile handles every truncation of sample manifest ${index}`, () => {
    const bytes = Buffer.from(seed)
    for (let end = 0; end <= bytes.length; end++) assertValidResult(parseBytes(bytes.subarray(0, end), 'a.yaml'))
  })
}

// Repeating one short fragment reveals superlinear time or memory usage in the parser.
const REPEATED = [
  '[',
  '{',
  '- ',
  '? ',
  '&a ',
  '*a ',
  '"',
  "'",
  '|\n',
  '%a\n',
  '---\n',
  '...\n',
  '\t',
  ': ',
  '!!a ',
  'a: ',
  'a: b\n',
  '] ',
  '} ',
  '[a],',
  '&a a: *a\n',
  '<<: {a: b}\n',
  '? [a]: b\n',
  'a: "b\n',
  '- &a x\n- *a\n',
  '- [a, b]\n',
  '\n',
  '\r',
  '{"items":[',
]
function measureParseMs(piece: string, length: number): number {
  const bytes = Buffer.from(piece.repeat(Math.ceil(length / piece.length)))
  const start = readNormalizedCpuMs()
  assertValidResult(parseBytes(bytes, 'a.yaml'))
  return readNormalizedCpuMs() - start
}

for (const piece of REPEATED) {
  test(`parseManifestFile takes linear time for repetitions of ${JSON.stringify(piece)}`, () => {
    measureParseMs(piece, 8192)
    const [short, long] = [measureParseMs(piece, 32_768), measureParseMs(piece, 131_072)]
    // With four times the input, linear time grows by 4 and quadratic time by 16. Garbage collection and other
    // processes add noise.
    assert(long <= 10 * short + SLACK_MS, `${Math.round(short)} ms became ${Math.round(long)} ms`)
  })
}
