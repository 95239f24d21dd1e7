// SPDX-License-Identifier: Apache-2.0
/** Tests `metallb simulate` as a subprocess, the way a shell or CI job runs it. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { core, node, pool } from '../../../../test/model/objects.ts'
import { simulateArguments } from '../../../../test/worlds/simulate.ts'
import { Fault } from '../../../lib/fault.ts'
import { answer } from './main.ts'

const MAIN = join(import.meta.dirname, '../../../main.ts')
const CONTRACT = join(import.meta.dirname, '../../../../test/worlds/contract')

function simulate(args: readonly string[], input = '') {
  const env = { ...process.env, NODE_NO_WARNINGS: '1' }
  return spawnSync(process.execPath, [MAIN, 'simulate', ...args], { cwd: CONTRACT, input, encoding: 'utf8', env })
}

test('metallb simulate prints JSON and exits with 0 when stdout is not a terminal', () => {
  const { status, stdout, stderr } = simulate(['old-peer.yaml'])
  assert.deepEqual([status, stderr], [0, ''])
  assert.equal(Object.keys(JSON.parse(stdout))[0], 'problems')
})

test('metallb simulate exits with 1 when allocation fails for a Service', () =>
  assert.equal(simulate(['allocation.yaml']).status, 1))

test('metallb simulate reads stdin for - and reports problems under that file name', () => {
  const { status, stdout } = simulate(['-'], readFileSync(join(CONTRACT, 'invalid.yaml'), 'utf8'))
  const { problems }: { problems: { file: string; line: number }[] } = JSON.parse(stdout)
  assert.equal(status, 1)
  assert.deepEqual(
    problems.map(({ file, line }) => [file, line]),
    [['-', 13]],
  )
})

test("metallb simulate never allocates a Node's address or the network address of a --networks subnet", () => {
  const objects = [
    node('n1', {}, { addresses: [{ type: 'InternalIP', address: '192.0.2.1' }] }),
    pool('lan', ['192.0.2.0/24']),
    core('Service', 'web', { spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }),
  ]
  const input = objects.map((object) => JSON.stringify(object)).join('\n---\n')
  const { services } = JSON.parse(simulate(['-', '--networks', 'n1=192.0.2.0/24'], input).stdout)
  assert.match(JSON.stringify(services), /"ips":\["192\.0\.2\.2"\]/)
})

const UNUSABLE: readonly (readonly [string, readonly string[], RegExp])[] = [
  ['a missing path', [], /^metallb simulate: expected PATH\.\.\., got none\n/],
  ['an unknown flag', ['steps.yaml', '--foo'], /^metallb simulate: there is no flag --foo\n/],
  [
    'a file that does not exist',
    ['nowhere.yaml'],
    /^metallb simulate: cannot read nowhere\.yaml: it does not exist\n$/,
  ],
  [
    '--delete of an unknown object',
    ['steps.yaml', '--then', '--delete', 'Service/default/fist'],
    /did you mean Service\/default\/first\?/,
  ],
  [
    'an unknown node in --speakers',
    ['announcing.yaml', '--speakers', 'n9'],
    /^metallb simulate: --speakers n9: there is no such Node/,
  ],
  [
    'an unknown node in --interfaces',
    ['steps.yaml', '--interfaces', 'n9=eth0'],
    /--interfaces n9: there is no such Node/,
  ],
]

for (const [name, args, expected] of UNUSABLE) {
  test(`metallb simulate exits with 2 and writes only to stderr for ${name}`, () => {
    const { status, stdout, stderr } = simulate(args)
    assert.deepEqual([status, stdout], [2, ''])
    assert.match(stderr, expected)
  })
}

test('metallb simulate --help lists every flag', () => {
  const { status, stdout } = simulate(['--help'])
  assert.equal(status, 0)
  for (const option of ['--then', '--delete', '--output', '--speakers', '--interfaces', '--namespace', '--lb-class'])
    assert.ok(stdout.includes(option), option)
})

test('metallb simulate rejects a directory with the manifests of several clusters', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-clusters-'))
  try {
    for (const cluster of ['home', 'lab']) {
      mkdirSync(join(directory, cluster))
      copyFileSync(join(CONTRACT, 'allocation.yaml'), join(directory, cluster, 'a.yaml'))
    }
    await assert.rejects(answer(...simulateArguments([directory])), (thrown) => {
      return (
        thrown instanceof Fault && thrown.message.startsWith(`${directory}/home and ${directory}/lab have the same`)
      )
    })
  } finally {
    rmSync(directory, { recursive: true })
  }
})
