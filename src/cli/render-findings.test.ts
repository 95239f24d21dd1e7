// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { createFinding, type Finding } from '../findings/finding.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import { renderTerminalFindings, toTerminalFinding, wrapShellCommand } from './render-findings.ts'

const RANGES = Array.from({ length: 9 }, (_, at) => `192.168.${at}.240-192.168.${at}.250`)
const buildPatchCommand = (spec: object) =>
  `kubectl patch -n metallb-system ipaddresspool lan --type merge -p ${quoteShellArgument(JSON.stringify({ spec }))}`

/** Test cases: name, command, and whether the wrapped lines fit the width. */
const COMMANDS: readonly Readonly<{ name: string; command: string; fitsWidth: boolean }>[] = [
  {
    name: 'a command with many arguments',
    command:
      'kubectl label node a-node-with-a-long-name.example.com node.kubernetes.io/exclude-from-external-load-balancers-',
    fitsWidth: true,
  },
  { name: 'a long JSON patch', command: buildPatchCommand({ addresses: RANGES }), fitsWidth: true },
  {
    name: 'a JSON patch with commas, colons and quotes in its strings',
    command: buildPatchCommand({ a: RANGES.map((range) => `x, "y": \\ ${range}`), b: [{}, [], null] }),
    fitsWidth: true,
  },
  {
    name: 'a quoted argument with spaces',
    command: `kubectl annotate service web --overwrite ${'x '.repeat(14)}${quoteShellArgument("a=it's  b c d e f g h i j k l m n o p")}`,
    fitsWidth: true,
  },
  {
    name: 'an argument longer than a line',
    command: `kubectl annotate service web ${quoteShellArgument(`a=${'b, c '.repeat(20)}`)}`,
    fitsWidth: false,
  },
]

/**
 * Runs the script in `sh` and returns the arguments passed to `kubectl`. JSON arguments are parsed so that whitespace
 * between tokens is ignored.
 */
function parseWithShell(script: string): readonly unknown[] {
  const args = execFileSync('sh', ['-c', `kubectl() { printf '%s\\0' "$@"; }\n${script}`], { encoding: 'utf8' })
  return args.split('\0').map((word) => (word.startsWith('{') ? JSON.parse(word) : word))
}

for (const { name, command, fitsWidth } of COMMANDS) {
  test(`wrapShellCommand preserves the shell arguments when wrapping ${name}`, () => {
    const lines = wrapShellCommand(command, { width: 80, indent: 8 })
    assert.ok(lines.length > 1)
    assert.equal(
      lines.every(({ length }) => length <= 80),
      fitsWidth,
    )
    assert.deepEqual(parseWithShell(lines.join('\n')), parseWithShell(command))
  })
}

function renderFinding(finding: Finding): readonly string[] {
  return renderTerminalFindings([toTerminalFinding(finding)], { width: 80, paint: (_, text) => text })
}

test('renderTerminalFindings prints what is wrong, what it affects and what to do on separate lines', () => {
  const details = { concerns: ['Node n3', 'Service shop/web'], fix: 'kubectl describe node n3' } as const
  assert.deepEqual(renderFinding(createFinding('nodeLost', 'Node n3 is lost. It may be off. Check it.', details)), [
    '  Node n3 is lost. (nodeLost)',
    '      Affects: Service shop/web',
    '      It may be off.',
    '      Check it.',
    '      Run:',
    '        kubectl describe node n3',
  ])
})

test('renderTerminalFindings uses a message that is not in sentence form as the headline', () => {
  assert.deepEqual(renderFinding(createFinding('nodeLost', 'the node is lost; check it', { concerns: ['Node n3'] })), [
    '  the node is lost; check it (nodeLost)',
    '      Affects: Node n3',
  ])
})
