// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the packet parser of the BFD fast path with libFuzzer and AddressSanitizer. Requires clang. FUZZ_SECONDS
 * extends the run.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { decodeHex } from '../../src/net/mac-and-hex.ts'

const ROOT = join(import.meta.dirname, '../..')
const SECONDS = process.env['FUZZ_SECONDS'] ?? '20'

/**
 * Socket 0, any port, discriminator 0a0b0c0d, interval 100,000 µs and multiplier 4, followed by values for the random
 * source and the clock.
 */
const SESSION = '00 0000 0a0b0c0d ff 1f0b 00 000186a0 04 0123456789abcdef 0000000000000001'
const PACKET = '20 c0 04 18 01020304 0a0b0c0d 000186a0 000186a0 00000000'

/** An echo packet captured from a router: from 10.9.0.2 to itself with TTL 255. */
const ECHO =
  '45c00034 760e0000 ff1130d5 0a090002 0a090002 0ec90ec9 00206d54 01180000 c8615501 0000000000005bee 00000000000be63d'

/** Seed inputs. Add a row for every crash that fuzzing finds. */
const SEEDS: [string, string][] = [
  ['Up', `${SESSION} ${PACKET}`],
  ['sealed', `${SESSION} ${PACKET} 0000000000000001 0123456789abcdef`],
  [
    'validly signed',
    '0000000a0b0c0dff1f0b000a0b0c0dff1f0b00000186a0040123456789abcdef 000000000000000145c00032a4154a8f5778f7b6',
  ],
  ['first packet', `${SESSION} ${PACKET.replace('0a0b0c0d', '00000000')}`],
  ['for another session', `${SESSION} ${PACKET.replace('0a0b0c0d', '0a0b0c0e')}`],
  ['from another port', `${SESSION.replace('00 0000', '00 1f0d')} ${PACKET}`],
  ['on another socket', `${SESSION.replace('00 0000', '01 0000')} ${PACKET}`],
  ['multiplier 1', `${SESSION.replace('000186a0 04', '000186a0 01')} ${PACKET}`],
  ['maximum interval', `${SESSION.replace('000186a0', 'ffffffff')} ${PACKET}`],
  ['interval 0', `${SESSION.replace('000186a0', '00000000')} ${PACKET}`],
  ['a clock about to overflow', `${SESSION.replace('0000000000000001', 'ffffffffffffffff')} ${PACKET}`],
  ['no packet', SESSION],
  ['echo', `${SESSION} ${ECHO}`],
  ['echo with options', `${SESSION} ${ECHO.replace('45c00034', '46c00038').replace('0ec90ec9', '01010101 0ec90ec9')}`],
  ['fragmented echo', `${SESSION} ${ECHO.replace('760e0000', '760e2000')}`],
  ['echo to another port', `${SESSION} ${ECHO.replace('0ec90ec9', '0ec90ec8')}`],
  ['echo with TTL 0', `${SESSION} ${ECHO.replace('ff11', '0011')}`],
  ['echo whose UDP length exceeds the packet', `${SESSION} ${ECHO.replace('00206d54', '00216d54')}`],
]

const directory = mkdtempSync(join(tmpdir(), 'bfd-fuzz-'))
after(() => rmSync(directory, { recursive: true }))
const fuzzerPath = join(directory, 'bfd-fuzz')
const corpus = join(directory, 'corpus')

test('the BFD fuzz target builds with clang', () => {
  const parts = ['bfd', 'bfd-auth', 'siphash', 'bfd-echo-frame']
  const sources = ['test/fuzz/bfd.fuzz.c', ...parts.map((part) => `src/os/native/${part}.c`)]
  const flags = ['-g', '-O1', '-std=c23', '-Wall', '-Wextra', '-Werror', '-fsanitize=fuzzer,address,undefined']
  try {
    execFileSync('clang-22', [...flags, '-fno-sanitize-recover=all', ...sources, '-o', fuzzerPath], { cwd: ROOT })
  } catch (error) {
    assert.fail(`clang-22 is missing or cannot build the fuzz target; install it with: make prepare (${String(error)})`)
  }
})

test('the BFD fuzz target matches the SipHash reference vectors and survives every truncation of every seed', () => {
  mkdirSync(corpus)
  for (const [name, hex] of SEEDS) {
    const bytes = decodeHex(hex)
    for (let length = 0; length <= bytes.length; length++) {
      writeFileSync(join(corpus, `${name.replaceAll(' ', '-')}-${length}`), bytes.subarray(0, length))
    }
  }
  assertNoCrash(['-runs=0', corpus])
})

test(`fuzzing the BFD packet parser for ${SECONDS} seconds finds no crash, invalid read or hang`, () => {
  assertNoCrash([
    `-max_total_time=${SECONDS}`,
    '-timeout=60',
    '-rss_limit_mb=512',
    '-max_len=340',
    '-seed=5880',
    corpus,
  ])
})

function assertNoCrash(args: readonly string[]): void {
  // Limit AddressSanitizer's quarantine, because freed memory in it is included in the RSS limit.
  const env = { ...process.env, ASAN_OPTIONS: 'quarantine_size_mb=16' }
  const options = { encoding: 'utf8', maxBuffer: 1 << 26, env } as const
  const { status, signal, error, stderr } = spawnSync(fuzzerPath, [...args, `-artifact_prefix=${directory}/`], options)
  const exitSummary = `status ${status}, signal ${signal}${error ? `, ${error.message}` : ''}`
  assert.equal(status, 0, `the fuzzer exited with ${exitSummary}:\n${stderr.slice(-4000)}`)
}
