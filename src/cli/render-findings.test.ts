// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { quoteShellArgument } from '../diagnostics/suggested-object-edit.ts'
import { renderTerminalFindings, wrapShellCommand } from './render-findings.ts'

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

test('the CLI lists diagnostic findings without a headline before findings that have one', () => {
  const items = [
    { headline: 'shop/web', messages: ['nothing advertises its pool'] },
    { headline: '', messages: ['BGPPeer tor hears no route'] },
  ]
  const lines = renderTerminalFindings(items, { width: 80, paint: (_, text) => text }).map((line) => line.trim())
  assert.deepEqual(lines, ['BGPPeer tor hears no route', 'shop/web', 'nothing advertises its pool'])
})

test('the CLI lists an error before warnings, and separates its headline from warnings that have none', () => {
  const items = [
    { headline: '', messages: ['first warning'] },
    { headline: '', messages: ['second warning'] },
    { headline: 'shop/web', messages: ['error'], isError: true as const },
  ]
  const lines = renderTerminalFindings(items, { width: 80, paint: (_, text) => text }).map((line) => line.trim())
  assert.deepEqual(lines, ['shop/web', 'error', 'other findings', 'first warning', 'second warning'])
})
