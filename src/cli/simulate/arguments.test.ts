// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseSimulateArgs } from '../../../test/golden/run-simulate.ts'
import { OperationalError } from '../../lib/errors.ts'
import { parseSimulateArguments } from './arguments.ts'

const splitArgs = (line: string): string[] => line.split(' ').filter((word) => word !== '')

const STEPS: readonly (readonly [string, string, unknown])[] = [
  ['parses paths without --then as one step', 'a.yaml b', [[['a.yaml', 'b'], []]]],
  [
    'assigns the paths and --delete flags after each --then to a new step',
    'a --then b c --delete Service/x/y --then --delete Node/n - -o json d',
    [
      [['a'], []],
      [['b', 'c'], ['Service/x/y']],
      [['-', 'd'], ['Node//n']],
    ],
  ],
  [
    'accepts global flags at any position',
    '-o table a --lb-class x --then b',
    [
      [['a'], []],
      [['b'], []],
    ],
  ],
]

for (const [name, line, expected] of STEPS) {
  test(`parseSimulateArguments ${name}`, () => {
    const { steps } = parseSimulateArguments(...parseSimulateArgs(splitArgs(line)))
    assert.deepEqual(
      steps.map(({ paths, deletions }) => [paths, deletions.map(({ key }) => key)]),
      expected,
    )
  })
}

test('parseSimulateArguments parses --ignore-exclude-lb as true, false or unset', () => {
  const lines = ['a', 'a --ignore-exclude-lb', 'a --ignore-exclude-lb=true', 'a --ignore-exclude-lb=false']
  const parsed = lines.map((line) => parseSimulateArguments(...parseSimulateArgs(splitArgs(line))).ignoreExcludeLabel)
  assert.deepEqual(parsed, [null, true, true, false])
})

test('parseSimulateArguments parses every option', () => {
  const line = 'a -o table --speakers n1,n2 --interfaces n1=eth0,eth1 --interfaces n2= --namespace lb --lb-class x,y'
  const { steps: _, ...options } = parseSimulateArguments(
    ...parseSimulateArgs([...splitArgs(line), '--networks=n1=10.0.0.7/8', '--ignore-exclude-lb']),
  )
  assert.deepEqual(options, {
    output: 'table',
    speakers: ['n1', 'n2'],
    interfaces: new Map([
      ['n1', new Set(['eth0', 'eth1'])],
      ['n2', new Set()],
    ]),
    networks: new Map([['n1', [{ family: 'ipv4', first: 0x0a00_0000n, prefixBits: 8 }]]]),
    namespace: 'lb',
    classes: ['x', 'y'],
    ignoreExcludeLabel: true,
    prefersReady: true,
  })
})

const ERROR_CASES: readonly (readonly [string, string, RegExp])[] = [
  ['an empty command line', '', /^expected PATH\.\.\., got none$/],
  ['a missing path before --then', '--then a', /^you must specify a manifest file, a directory/],
  ['an unknown flag', 'a --foo', /^unknown flag --foo$/],
  ['a flag without its value', 'a --namespace', /^--namespace needs a value/],
  ['an unknown output format', 'a -o yaml', /^invalid value "yaml" for --output: expected one of json, table$/],
  ['--delete in the first step', 'a --delete Node/n', /^--delete must follow a --then/],
  ['an empty --then step', 'a --then --then b', /^--then must be followed by a file/],
  ['stdin specified twice', '- --then -', /^"-" \(stdin\) may be specified only once/],
  ['--delete of an unsupported kind', 'a --then --delete Deployment/x/y', /unsupported kind "Deployment"/],
  [
    '--delete of a namespaced object without a namespace',
    'a --then --delete Service/x',
    /expected Service\/NAMESPACE\/NAME/,
  ],
  ['--delete of a Node with a namespace', 'a --then --delete Node/x/y', /expected Node\/NAME/],
  [
    '--networks without a prefix length',
    'a --networks n1=10.0.0.1',
    /^--networks: invalid CIDR "10\.0\.0\.1"; expected/,
  ],
  ['--interfaces without a node name', 'a --interfaces eth0', /^--interfaces eth0: expected NODE=eth0,eth1/],
]

for (const [name, line, expected] of ERROR_CASES) {
  test(`parseSimulateArguments rejects ${name}`, () => {
    assert.throws(
      () => parseSimulateArguments(...parseSimulateArgs(splitArgs(line))),
      (thrown: unknown) => {
        return thrown instanceof OperationalError && expected.test(thrown.message)
      },
    )
  })
}
