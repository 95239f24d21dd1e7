// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a native fast path and its thread under AddressSanitizer and ThreadSanitizer. Requires clang. FUZZ_SECONDS
 * extends the run.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { buildUnshareCommand } from '../framework/netns/network-namespace.ts'

const ROOT = join(import.meta.dirname, '../..')
const SECONDS = process.env['FUZZ_SECONDS'] ?? '5'
const SEED = '5881'

export type FastPathFuzzOptions = Readonly<{
  /**
   * Name of the fuzz target NAME.fuzz.c, which calls the functions that JavaScript may call and prints two activity
   * counters.
   */
  name: string
  /** Matches the fast path's source files in src/os/native */
  files: RegExp
  /** `ip` commands that set up the network in a new network namespace. */
  network: readonly string[]
}>

/** Defines tests that call the fast path's API in random order and expect no sanitizer report. */
export function defineFastPathFuzzTests({ name, files, network }: FastPathFuzzOptions): void {
  const directory = mkdtempSync(join(tmpdir(), `${name}-`))
  after(() => rmSync(directory, { recursive: true }))
  for (const sanitizers of ['address,undefined', 'thread']) {
    void test(`the native ${name} code survives ${SECONDS} seconds of API calls in random order with -fsanitize=${sanitizers}`, () => {
      const fuzzerPath = join(directory, sanitizers)
      buildFuzzTarget(fuzzerPath, sanitizers, { name, files })
      const script = `printf '${network.join('\\n')}\\n' | ip -batch - && exec "$0" ${SECONDS} ${SEED}`
      const [command, args] = buildUnshareCommand(['sh', '-c', script, fuzzerPath])
      const { status, signal, stdout, stderr } = spawnSync(command, args, { encoding: 'utf8', maxBuffer: 1 << 26 })
      assert.equal(
        status,
        0,
        `the fuzz target exited with status ${status}, signal ${signal}:\n${stderr.slice(0, 4000)}`,
      )
      const counts = stdout.trim().split(' ').map(Number)
      assert.ok(
        counts.length === 2 && counts.every((count) => count > 100),
        `the fuzz target did too little work: ${stdout}`,
      )
    })
  }
}

function buildFuzzTarget(
  fuzzerPath: string,
  sanitizers: string,
  { name, files }: Pick<FastPathFuzzOptions, 'name' | 'files'>,
): void {
  const native = readdirSync(join(ROOT, 'src/os/native')).filter((file) => file.endsWith('.c') && files.test(file))
  const sources = [`test/fuzz/${name}.fuzz.c`, ...native.map((file) => `src/os/native/${file}`)]
  const flags = ['-g', '-O1', '-std=gnu23', '-Wall', '-Wextra', '-Werror', '-pthread', `-fsanitize=${sanitizers}`]
  try {
    execFileSync('clang-22', [...flags, '-fno-sanitize-recover=all', ...sources, '-o', fuzzerPath], { cwd: ROOT })
  } catch (error) {
    assert.fail(`clang-22 is missing or cannot build the fuzz target; install it with: make prepare (${String(error)})`)
  }
}
