// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes `metallb check` with untrusted files. For any input it must exit with 0 or 1 within a time limit, and every
 * output format must stay well-formed. The test calls the command's entry function, so that decoding from bytes is
 * covered too. FUZZ_SEED reproduces a run and FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { runCheck } from '../../src/cli/check/main.ts'
import { snapshotProcessEnv } from '../../src/cli/exit-codes-and-output.ts'
import { measureCostInYamlMb, readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import { generateMutatedManifest } from './manifest-mutator.ts'
import { WORST_CASE_YAML } from './worst-case-yaml.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const MIN_RUNS = 100
const MS_PER_MB = 2000
const SLACK_MS = 500
const MAX_COST_RATIO = 3

// The command does this at startup too.
snapshotProcessEnv()

const directory = mkdtempSync(join(tmpdir(), 'metallb-fuzz-'))
after(() => rmSync(directory, { recursive: true }))

const OUTPUTS = ['text', 'json', 'sarif', 'github'] as const
const OPTIONS = {
  strict: false,
  namespace: 'metallb-system',
  lbClass: [],
  podNetwork: ['10.244.0.0/16'],
  serviceNetwork: ['10.96.0.0/12'],
}

type Output = (typeof OUTPUTS)[number]

async function checkBytes(bytes: Uint8Array, output: Output): Promise<{ text: string; status: number }> {
  const file = join(directory, 'a.yaml')
  writeFileSync(file, bytes)
  return await runCheck([file], { ...OPTIONS, output })
}

/** Asserts the invariants that hold for every result of `metallb check`. */
function assertValidOutput(output: Output, { text, status }: { text: string; status: number }): void {
  assert(status === 0 || status === 1)
  assert.equal(({} as { polluted?: unknown }).polluted, undefined, 'Object.prototype must not be polluted')
  assert.doesNotMatch(text, /\[object|\bat .*\.ts:\d+/)
  if (output === 'json' || output === 'sarif') {
    JSON.parse(text)
    return
  }
  assert.doesNotMatch(
    text,
    // oxlint-disable-next-line no-control-regex
    /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202a-\u202e]/,
    'the output must not contain terminal control characters',
  )
  if (output === 'github') assert.match(text, /^(?:::(?:error|warning) [^\n]*::[^\n]*\n)*$/)
  else assert.match(text, /(?:problems|errors?|warnings?) in \d+ objects?(?: \(skipped .*\))?\n$/)
}

test(`metallb check exits with 0 or 1 and prints well-formed output for mutated files (seed ${SEED}, ${SECONDS} s)`, async (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000

  let run = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const bytes = generateMutatedManifest(random)
    const output = OUTPUTS[run % OUTPUTS.length] ?? 'text'

    const start = readNormalizedCpuMs()
    try {
      assertValidOutput(output, await checkBytes(bytes, output))
      const elapsedMs = readNormalizedCpuMs() - start
      assert(
        elapsedMs <= SLACK_MS + (bytes.length / 2 ** 20) * MS_PER_MB,
        `${bytes.length} bytes: ${Math.round(elapsedMs)} ms`,
      )
    } catch (error) {
      throw new Error(`seed ${SEED}, run ${run}, ${output}: ${JSON.stringify(bytes.toString('latin1'))}`, {
        cause: error,
      })
    }
  }

  context.diagnostic(`${run} inputs`)
})

const SERVICE = 'apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec:\n  type: LoadBalancer\n'
const SELECTOR_PREAMBLE =
  'apiVersion: v1\nkind: Node\nmetadata: {name: n, labels: {k: v}}\n---\napiVersion: metallb.io/v1beta1\nkind: L2Advertisement\nmetadata: {name: l}\nspec:\n  nodeSelectors:\n'
const repeatToLength = (make: (index: number) => string): ((length: number) => string) => {
  return (length) => {
    let text = ''
    for (let index = 0; text.length < length; index++) text += make(index)
    return text
  }
}

/** Generators for manifests of about a given length that could make a validation rule take quadratic time. */
const QUADRATIC_INPUTS: readonly Readonly<{ name: string; buildText: (length: number) => string }>[] = [
  {
    name: 'unknown fields',
    buildText: (length) => SERVICE + repeatToLength((index) => `  loadBalancerI${index}: 1\n`)(length),
  },
  { name: 'ports', buildText: (length) => `${SERVICE}  ports:\n${repeatToLength(() => '  - {port: 80}\n')(length)}` },
  {
    name: 'source ranges',
    buildText: (length) => `${SERVICE}  loadBalancerSourceRanges:\n${repeatToLength(() => '  - x\n')(length)}`,
  },
  {
    name: 'selectors',
    buildText: (length) => SELECTOR_PREAMBLE + repeatToLength((index) => `  - {matchLabels: {k${index}: v}}\n`)(length),
  },
  {
    name: 'annotations',
    buildText: (length) =>
      `apiVersion: v1\nkind: Service\nmetadata:\n  name: s\n  annotations:\n${repeatToLength((index) => `    metallb.universe.tf/a${index}: b\n`)(length)}`,
  },
  {
    name: 'GlobalServices',
    buildText: repeatToLength(
      (index) =>
        `---\napiVersion: fleet.metallb.io/v1alpha1\nkind: GlobalService\nmetadata: {name: g${index}}\nspec: {address: 10.0.0.1}\n---\napiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: p${index}}\nspec: {addresses: [10.${index >> 8}.${index % 256}.0/24]}\n`,
    ),
  },
  {
    name: 'pools',
    buildText: repeatToLength(
      (index) =>
        `---\napiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: p${index}}\nspec: {addresses: [10.0.0.0/8]}\n`,
    ),
  },
  {
    name: 'peers',
    buildText: repeatToLength(
      (index) =>
        `---\napiVersion: metallb.io/v1beta2\nkind: BGPPeer\nmetadata: {name: p${index}}\nspec: {myASN: 1, peerASN: 2, peerAddress: 10.0.0.${index % 256}, peerPort: ${1 + (index >> 8)}}\n`,
    ),
  },
  {
    name: 'advertisements',
    buildText: repeatToLength(
      (index) =>
        `---\napiVersion: metallb.io/v1beta1\nkind: BGPAdvertisement\nmetadata: {name: b${index}}\nspec: {peers: [x], ipAddressPools: [y]}\n`,
    ),
  },
  {
    name: 'Services that request the same address',
    buildText: repeatToLength(
      (index) =>
        `---\napiVersion: v1\nkind: Service\nmetadata: {name: s${index}}\nspec: {type: LoadBalancer, loadBalancerIP: 10.0.0.1, ports: [{port: 80}]}\n`,
    ),
  },
  {
    name: 'single-line JSON',
    buildText: (length) =>
      `{"apiVersion":"v1","kind":"List","items":[${repeatToLength(() => '{"apiVersion":"v1","kind":"Service","metadata":{}},')(length)}{}]}`,
  },
]
for (const { name, buildText } of QUADRATIC_INPUTS) {
  test(`metallb check needs no more CPU time for 0.5 MB of ${name} than parsing ${MAX_COST_RATIO / 2} MB of ordinary Services`, async () => {
    const bytes = Buffer.from(buildText(2 ** 19))
    const mb = await measureCostInYamlMb(MAX_COST_RATIO / 2, async () =>
      assertValidOutput('text', await checkBytes(bytes, 'text')),
    )
    assert(mb <= MAX_COST_RATIO / 2, `${mb.toFixed(1)} MB`)
  })
}

for (const { name, buildText } of WORST_CASE_YAML) {
  test(`metallb check needs no more CPU time for 1 MB of the pattern ${name} than parsing ${MAX_COST_RATIO} MB of ordinary Services`, async () => {
    const bytes = Buffer.from(buildText(2 ** 20))
    const mb = await measureCostInYamlMb(MAX_COST_RATIO, async () =>
      assertValidOutput('text', await checkBytes(bytes, 'text')),
    )
    assert(mb <= MAX_COST_RATIO, `${mb.toFixed(1)} MB`)
  })
}
