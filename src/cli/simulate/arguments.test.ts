// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommanderError } from 'commander'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { OperationalError } from '../../lib/errors.ts'
import { parseSimulateArguments } from './arguments.ts'

const splitArgs = (line: string): string[] => line.split(' ').filter((word) => word !== '')

const STEPS: readonly Readonly<{ name: string; line: string; expected: unknown }>[] = [
  { name: 'parses paths without --then as one step', line: 'a.yaml b', expected: [[['a.yaml', 'b'], []]] },
  {
    name: 'assigns the paths and --delete flags after each --then to a new step',
    line: 'a --then b c --delete Service/x/y --then --delete Node/n - -o json d',
    expected: [
      [['a'], []],
      [['b', 'c'], ['Service/x/y']],
      [['-', 'd'], ['Node//n']],
    ],
  },
  {
    name: 'does not take a path for the value of a boolean flag',
    line: 'a --ignore-exclude-lb b -n lb c --then --prefer-ready-endpoints d',
    expected: [
      [['a', 'b', 'c'], []],
      [['d'], []],
    ],
  },
  {
    name: 'accepts global flags at any position',
    line: '-o table a --lb-class x --then b',
    expected: [
      [['a'], []],
      [['b'], []],
    ],
  },
]

for (const { name, line, expected } of STEPS) {
  test(`when parsing the command line of metallb simulate, parseSimulateArguments ${name}`, () => {
    const { steps } = parseSimulateArguments(parseSimulateArgs(splitArgs(line)))
    assert.deepEqual(
      steps.map(({ paths, deletions }) => [paths, deletions.map(({ key }) => key)]),
      expected,
    )
  })
}

test('parseSimulateArguments parses --ignore-exclude-lb as true, false or unset', () => {
  const lines = ['a', 'a --ignore-exclude-lb', 'a --ignore-exclude-lb=true', 'a --ignore-exclude-lb=false']
  const parsed = lines.map((line) => parseSimulateArguments(parseSimulateArgs(splitArgs(line))).ignoreExcludeLabel)
  assert.deepEqual(parsed, [null, true, true, false])
})

test('parseSimulateArguments parses every option of metallb simulate', () => {
  const line = 'a -o table --speakers n1,n2 --interfaces n1=eth0,eth1 --interfaces n2= --namespace lb --lb-class x,y'
  const { steps: _, ...options } = parseSimulateArguments(
    parseSimulateArgs([...splitArgs(line), '--networks=n1=10.0.0.7/8', '--ignore-exclude-lb']),
  )
  assert.deepEqual(options, {
    output: 'table',
    gate: null,
    speakers: ['n1', 'n2'],
    interfaces: new Map([
      ['n1', new Set(['eth0', 'eth1'])],
      ['n2', new Set()],
    ]),
    networks: new Map([['n1', [{ family: 'ipv4', first: 0x0a00_0000n, prefixBits: 8 }]]]),
    namespace: 'lb',
    classes: ['x', 'y'],
    compatibility: [],
    ignoreExcludeLabel: true,
    prefersReady: true,
  })
})

const ERROR_CASES: readonly Readonly<{ name: string; line: string; expected: RegExp }>[] = [
  { name: 'an empty command line', line: '', expected: /missing required argument 'path'/ },
  {
    name: 'a missing path before --then',
    line: '--then a',
    expected: /missing required argument 'path'/,
  },
  { name: '--fail-on without a change', line: 'a --fail-on disruption', expected: /^--fail-on needs a change/ },
  { name: '-o markdown without a change', line: '--cluster -o markdown', expected: /^-o markdown needs a change/ },
  { name: '--allow without --fail-on', line: 'a --then b --allow BGPPeer/p', expected: /^--allow needs --fail-on/ },
  { name: '--prune without files', line: 'a --then --delete Node/n --prune', expected: /^--prune needs files/ },
  { name: '--selector without --prune', line: 'a --then b -l x=y', expected: /^--selector needs --prune/ },
  { name: 'an unknown flag', line: 'a --foo', expected: /unknown option '--foo'/ },
  { name: 'a flag without its value', line: 'a --namespace', expected: /'-n, --namespace <name>' argument missing/ },
  {
    name: 'an unknown output format',
    line: 'a -o yaml',
    expected: /argument 'yaml' is invalid\. Allowed choices are json, table/,
  },
  { name: '--delete in the first step', line: 'a --delete Node/n', expected: /^--delete must follow a --then/ },
  { name: 'an empty --then step', line: 'a --then --then b', expected: /^--then needs a change to simulate/ },
  { name: 'stdin specified twice', line: '- --then -', expected: /^"-" \(stdin\) may be specified only once/ },
  {
    name: '--delete of an unsupported kind',
    line: 'a --then --delete Deployment/x/y',
    expected: /unsupported kind "Deployment"/,
  },
  {
    name: '--delete of a namespaced object without a namespace',
    line: 'a --then --delete Service/x',
    expected: /expected Service\/NAMESPACE\/NAME/,
  },
  { name: '--delete of a Node with a namespace', line: 'a --then --delete Node/x/y', expected: /expected Node\/NAME/ },
  {
    name: '--networks without a prefix length',
    line: 'a --networks n1=10.0.0.1',
    expected: /^--networks: invalid CIDR "10\.0\.0\.1"; expected/,
  },
  {
    name: '--interfaces without a node name',
    line: 'a --interfaces eth0',
    expected: /^--interfaces eth0: expected NODE=eth0,eth1/,
  },
]

for (const { name, line, expected } of ERROR_CASES) {
  test(`the argument parser of metallb simulate rejects ${name}`, () => {
    assert.throws(
      () => parseSimulateArguments(parseSimulateArgs(splitArgs(line))),
      (thrown: unknown) => {
        return (thrown instanceof OperationalError || thrown instanceof CommanderError) && expected.test(thrown.message)
      },
    )
  })
}
