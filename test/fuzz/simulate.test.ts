// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes `metallb simulate` with untrusted files. For any input it must print the documented JSON within a CPU time
 * limit, both for one step and with `--then`. FUZZ_SEED reproduces a run and FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { snapshotProcessEnv } from '../../src/cli/exit-codes-and-output.ts'
import { runSimulate } from '../../src/cli/simulate/main.ts'
import { measureCostInYamlMb, readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { parseSimulateArgs } from '../framework/run-simulate.ts'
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
const OUTPUT_KEYS = ['problems', 'configured', 'services', 'pools', 'changes', 'ignored', 'assumptions']

// The command does this at startup too.
snapshotProcessEnv()

const directory = mkdtempSync(join(tmpdir(), 'metallb-fuzz-'))
after(() => rmSync(directory, { recursive: true }))
const FIRST_FILE = join(directory, 'first.yaml')
const SECOND_FILE = join(directory, 'second.yaml')

async function simulate(args: readonly string[]): Promise<{ text: string; status: number }> {
  const { chunks, status } = await runSimulate(parseSimulateArgs([...args, '-o', 'json']))
  return { text: [...chunks].join(''), status }
}

test(`metallb simulate exits with 0 or 1 and prints the documented JSON for mutated manifests (seed ${SEED}, ${SECONDS} s)`, async (context) => {
  const random = createSeededRandom(SEED)
  const stopAt = performance.now() + SECONDS * 1000

  let run = 0
  for (; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const [first, second] = [generateMutatedManifest(random), generateMutatedManifest(random)]
    writeFileSync(FIRST_FILE, first)
    writeFileSync(SECOND_FILE, second)

    const start = readNormalizedCpuMs()
    try {
      const { text, status } = await simulate(run % 2 === 0 ? [FIRST_FILE] : [FIRST_FILE, '--then', SECOND_FILE])
      const elapsedMs = readNormalizedCpuMs() - start
      assert.deepEqual(Object.keys(JSON.parse(text)), OUTPUT_KEYS)
      assert(status === 0 || status === 1)
      assert.equal(({} as { polluted?: unknown }).polluted, undefined, 'Object.prototype must not be polluted')
      const allowedMs = SLACK_MS + ((first.length + second.length) / 2 ** 20) * MS_PER_MB
      assert(elapsedMs <= allowedMs, `${first.length} + ${second.length} bytes: ${Math.round(elapsedMs)} ms`)
    } catch (error) {
      const inputs = JSON.stringify([first.toString('latin1'), second.toString('latin1')])
      throw new Error(`seed ${SEED}, run ${run}: ${inputs}`, { cause: error })
    }
  }

  context.diagnostic(`${run} inputs`)
})

for (const { name, buildText } of WORST_CASE_YAML) {
  test(`metallb simulate needs no more CPU time for 1 MB of the pattern ${name} than parsing ${MAX_COST_RATIO} MB of ordinary Services`, async () => {
    writeFileSync(FIRST_FILE, buildText(2 ** 20))
    const mb = await measureCostInYamlMb(MAX_COST_RATIO, async () => {
      const { text } = await simulate([FIRST_FILE])
      assert.deepEqual(Object.keys(JSON.parse(text)), OUTPUT_KEYS)
    })
    assert(mb <= MAX_COST_RATIO, `${mb.toFixed(1)} MB`)
  })
}
