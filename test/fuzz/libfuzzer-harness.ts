// SPDX-License-Identifier: Apache-2.0
/** Runs a C parser under libFuzzer and AddressSanitizer. Requires clang. FUZZ_SECONDS extends the run. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { decodeHex } from '../../src/net/mac-and-hex.ts'

const ROOT = join(import.meta.dirname, '../..')

/** Options of a libFuzzer run. `sources` are the arguments that clang gets in addition to the fuzz target. */
export type LibFuzzerOptions = Readonly<{ sources: readonly string[]; maxBytes: number; seconds: number }>

/**
 * Defines the tests for the fuzz target NAME.fuzz.c, which by default covers src/os/native/NAME.c. Each seed is a
 * description and its bytes in hex.
 */
export function defineParserFuzzTests(
  name: string,
  seeds: readonly (readonly [string, string])[],
  options: LibFuzzerOptions = {
    sources: [`src/os/native/${name}.c`, 'src/os/native/neighbor-table.c'],
    maxBytes: 256,
    seconds: 20,
  },
): void {
  const seconds = process.env['FUZZ_SECONDS'] ?? options.seconds
  const directory = mkdtempSync(join(tmpdir(), `${name}-fuzz-`))
  after(() => rmSync(directory, { recursive: true }))
  const fuzzerPath = join(directory, 'fuzz')
  const corpus = join(directory, 'corpus')

  void test(`the fuzz target of ${name}.c builds with clang`, () => {
    const sources = [`test/fuzz/${name}.fuzz.c`, ...options.sources]
    const flags = ['-g', '-O1', '-std=c23', '-Wall', '-Wextra', '-Werror', '-fsanitize=fuzzer,address,undefined']
    try {
      execFileSync('clang-22', [...flags, '-fno-sanitize-recover=all', ...sources, '-o', fuzzerPath], { cwd: ROOT })
    } catch (error) {
      assert.fail(
        `clang-22 is missing or cannot build the fuzz target; install it with: make prepare (${String(error)})`,
      )
    }
  })

  void test(`the parser in ${name}.c survives every truncation of every fuzz seed`, () => {
    mkdirSync(corpus)
    for (const [seed, hex] of seeds) {
      const bytes = decodeHex(hex)
      for (let length = 0; length <= bytes.length; length++) {
        writeFileSync(join(corpus, `${seed.replaceAll(' ', '-')}-${length}`), bytes.subarray(0, length))
      }
    }
    assertNoCrash(fuzzerPath, directory, ['-runs=0', corpus])
  })

  void test(`fuzzing ${name}.c for ${seconds} seconds finds no crash, invalid read or hang`, () => {
    const limits = ['-timeout=60', '-rss_limit_mb=512', `-max_len=${options.maxBytes}`]
    assertNoCrash(fuzzerPath, directory, [`-max_total_time=${seconds}`, ...limits, '-seed=826', corpus])
  })
}

function assertNoCrash(fuzzerPath: string, directory: string, args: readonly string[]): void {
  // Limit AddressSanitizer's quarantine, because freed memory in it is included in the RSS limit.
  const env = { ...process.env, ASAN_OPTIONS: 'quarantine_size_mb=16' }
  const spawnOptions = { encoding: 'utf8', maxBuffer: 1 << 26, env } as const
  const { status, signal, error, stderr } = spawnSync(
    fuzzerPath,
    [...args, `-artifact_prefix=${directory}/`],
    spawnOptions,
  )
  const exitSummary = `status ${status}, signal ${signal}${error ? `, ${error.message}` : ''}`
  assert.equal(status, 0, `the fuzzer exited with ${exitSummary}:\n${stderr.slice(-4000)}`)
}
