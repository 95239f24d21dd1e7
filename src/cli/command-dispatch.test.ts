// SPDX-License-Identifier: Apache-2.0
/** Tests the command-line parsing of the `metallb` binary by running it as a subprocess. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'

const MAIN = join(import.meta.dirname, '../main.ts')

function runMetallb(line: string) {
  const args = line.split(' ').filter((word) => word !== '')
  return spawnSync(process.execPath, [MAIN, ...args], { encoding: 'utf8' })
}

const USAGE_ERRORS: readonly Readonly<{ line: string; message: string }>[] = [
  { line: '', message: 'metallb: you must specify a command' },
  { line: 'chek x.yaml', message: 'metallb: unknown command "chek"; did you mean check?' },
  { line: 'fleet stats', message: 'metallb fleet: unknown command "stats"; did you mean status?' },
  { line: 'check --stric x.yaml', message: 'metallb check: unknown flag --stric; did you mean --strict?' },
  { line: 'vtysh -d bgpd', message: 'metallb vtysh: unknown flag -d' },
  { line: 'explain pool', message: 'metallb explain: missing pool name; usage: explain pool NAME' },
  { line: 'status all', message: 'metallb status: expected no argument, got all' },
  { line: 'status -oyaml', message: 'metallb status: invalid value "yaml" for --output: expected one of table, json' },
]
for (const { line, message } of USAGE_ERRORS) {
  test(`"metallb ${line}" exits with status 2 and prints: ${message}`, () => {
    const { status, stdout, stderr } = runMetallb(line)
    assert.deepEqual([status, stdout, stderr.split('\n')[0]], [2, '', message])
  })
}

test('metallb --help lists all commands, and fleet --help lists the fleet subcommands', () => {
  const all = runMetallb('--help').stdout
  for (const name of ['speaker', 'check PATH...', 'fleet COMMAND']) assert.ok(all.includes(`\n  ${name} `), name)
  assert.match(runMetallb('fleet --help').stdout, /^Usage: metallb fleet COMMAND\n[^]*\n {2}check \[PATH\]\.\.\. /)
  assert.equal(runMetallb('help fleet status').stdout, runMetallb('fleet status -h').stdout)
})
