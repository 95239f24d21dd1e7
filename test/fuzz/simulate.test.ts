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
import { copyEnvironment } from '../../src/programs/cli/exit.ts'
import { answer } from '../../src/programs/cli/simulate/main.ts'
import { simulateArguments } from '../worlds/simulate.ts'
import { DENSE } from './dense.ts'
import { mutate, randomOf } from './mutations.ts'
import { workInMb, workMs } from './work.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 4)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const LEAST_RUNS = 100
const MS_PER_MB = 2000
const SLACK_MS = 500
const MB_FOR_A_MB = 3
const KEYS = ['problems', 'configured', 'services', 'pools', 'changes', 'ignored']

// The command does this at startup too.
copyEnvironment()

const directory = mkdtempSync(join(tmpdir(), 'metallb-fuzz-'))
after(() => rmSync(directory, { recursive: true }))
const FIRST = join(directory, 'first.yaml')
const SECOND = join(directory, 'second.yaml')

async function simulate(args: readonly string[]): Promise<{ text: string; status: number }> {
  const { pieces, status } = await answer(...simulateArguments([...args, '-o', 'json']))
  return { text: [...pieces].join(''), status }
}

test(`metallb simulate exits with 0 or 1 and prints the documented JSON for mutated manifests (seed ${SEED}, ${SECONDS} s)`, async (context) => {
  const random = randomOf(SEED)
  const stopAt = performance.now() + SECONDS * 1000
  let run = 0
  for (; performance.now() < stopAt || run < LEAST_RUNS; run++) {
    const [first, second] = [mutate(random), mutate(random)]
    writeFileSync(FIRST, first)
    writeFileSync(SECOND, second)
    const start = workMs()
    try {
      const { text, status } = await simulate(run % 2 === 0 ? [FIRST] : [FIRST, '--then', SECOND])
      const tookMs = workMs() - start
      assert.deepEqual(Object.keys(JSON.parse(text)), KEYS)
      assert(status === 0 || status === 1)
      assert.equal(({} as { polluted?: unknown }).polluted, undefined, 'Object.prototype must not be polluted')
      const allowedMs = SLACK_MS + ((first.length + second.length) / 2 ** 20) * MS_PER_MB
      assert(tookMs <= allowedMs, `${first.length} + ${second.length} bytes: ${Math.round(tookMs)} ms`)
    } catch (thrown) {
      const world = JSON.stringify([first.toString('latin1'), second.toString('latin1')])
      throw new Error(`seed ${SEED}, run ${run}: ${world}`, { cause: thrown })
    }
  }
  context.diagnostic(`${run} inputs`)
})

for (const [name, make] of DENSE) {
  test(`metallb simulate needs no more CPU time for 1 MB of the pattern ${name} than parsing ${MB_FOR_A_MB} MB of ordinary Services`, async () => {
    writeFileSync(FIRST, make(2 ** 20))
    const mb = await workInMb(MB_FOR_A_MB, async () => {
      const { text } = await simulate([FIRST])
      assert.deepEqual(Object.keys(JSON.parse(text)), KEYS)
    })
    assert(mb <= MB_FOR_A_MB, `${mb.toFixed(1)} MB`)
  })
}
