// SPDX-License-Identifier: Apache-2.0
/** Tests the entry point of the CLI by running it as a subprocess. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { METALLB_MAIN, SOURCE_MAIN } from '../../test/framework/metallb-main.ts'
import { getExecutableName } from './main.ts'

function run(line: string, program = 'metallb') {
  const args = line.split(' ').filter((word) => word !== '')
  return spawnSync(process.execPath, [METALLB_MAIN, ...args], { encoding: 'utf8', env: { METALLB_PROGRAM: program } })
}

test('metallb runs from its sources, as in a fresh clone', () => {
  const { status, stdout } = spawnSync(process.execPath, [SOURCE_MAIN, '--help'], { encoding: 'utf8', env: {} })

  assert.deepEqual({ status, stdout }, { status: 0, stdout: run('--help').stdout })
})

test('metallb exits with status 2 for a usage error, and escapes the control characters of the argument', () => {
  const { status, stdout, stderr } = run('\u001b[2Jx')
  const expected = `error: unknown command '\\u001b[2Jx'\nRun "metallb --help" for usage.\n`
  assert.deepEqual({ status, stdout, stderr }, { status: 2, stdout: '', stderr: expected })
})

test('metallb --help lists the daemons, and help speaker shows the flags of the daemon', () => {
  const { status, stdout } = run('--help')
  assert.equal(status, 0)
  assert.match(stdout, /\nDaemons:\n {2}controller [^]*\n {2}speaker /)
  assert.match(run('help speaker').stdout, /^Usage: metallb speaker [^]*--node-name/)
})

test('kubectl-metallb does not start a daemon', () => {
  const { status, stderr } = run('speaker', 'kubectl-metallb')
  assert.equal(status, 2)
  assert.match(stderr, /^error: unknown command 'speaker'\nRun "kubectl metallb --help"/)
})

test('kubectl_complete-metallb prints candidates and a directive', () => {
  assert.equal(run('prefix-list -o b', 'kubectl_complete-metallb').stdout, 'bird\n:4\n')
})

test('metallb exits quietly if the reader has closed its output', async () => {
  const child = spawn(process.execPath, [METALLB_MAIN, 'simulate', join(import.meta.dirname, '../../examples/basics')])
  child.stdout.destroy()
  const [stderr, [status]] = await Promise.all([text(child.stderr), once(child, 'exit')])
  assert.deepEqual({ status, stderr }, { status: 0, stderr: '' })
})

const EXECUTABLES = [
  { path: '/usr/local/bin/kubectl-metallb', expected: 'kubectl-metallb' },
  { path: 'C:\\Tools\\Kubectl-MetalLB.EXE', expected: 'kubectl-metallb' },
  { path: 'C:\\Tools\\kubectl_complete-metallb.cmd', expected: 'kubectl_complete-metallb' },
  { path: 'dist/cli/metallb.cjs', expected: 'metallb' },
]
for (const { path, expected } of EXECUTABLES) {
  test(`getExecutableName returns ${expected} for ${path}`, () => assert.equal(getExecutableName(path), expected))
}
