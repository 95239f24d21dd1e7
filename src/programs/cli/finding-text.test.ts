// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { quoted } from '../../advice/edit.ts'
import { commandLines, itemLines } from './finding-text.ts'

const RANGES = Array.from({ length: 9 }, (_, at) => `192.168.${at}.240-192.168.${at}.250`)
const patch = (spec: object) =>
  `kubectl patch -n metallb-system ipaddresspool lan --type merge -p ${quoted(JSON.stringify({ spec }))}`

/** Test cases: name, command, and whether the wrapped lines fit the width. */
const COMMANDS: readonly (readonly [string, string, boolean])[] = [
  [
    'a command with many arguments',
    'kubectl label node a-node-with-a-long-name.example.com node.kubernetes.io/exclude-from-external-load-balancers-',
    true,
  ],
  ['a long JSON patch', patch({ addresses: RANGES }), true],
  [
    'a JSON patch with commas, colons and quotes in its strings',
    patch({ a: RANGES.map((range) => `x, "y": \\ ${range}`), b: [{}, [], null] }),
    true,
  ],
  [
    'a quoted argument with spaces',
    `kubectl annotate service web --overwrite ${'x '.repeat(14)}${quoted("a=it's  b c d e f g h i j k l m n o p")}`,
    true,
  ],
  ['an argument longer than a line', `kubectl annotate service web ${quoted(`a=${'b, c '.repeat(20)}`)}`, false],
]

/**
 * Runs the script in `sh` and returns the arguments passed to `kubectl`. JSON arguments are parsed so that whitespace
 * between tokens is ignored.
 */
function wordsIn(script: string): readonly unknown[] {
  const words = execFileSync('sh', ['-c', `kubectl() { printf '%s\\0' "$@"; }\n${script}`], { encoding: 'utf8' })
  return words.split('\0').map((word) => (word.startsWith('{') ? JSON.parse(word) : word))
}

for (const [name, command, fits] of COMMANDS) {
  test(`wrapShellCommand preserves the shell arguments when wrapping ${name}`, () => {
    const lines = commandLines(command, { width: 80, indent: 8 })
    assert.ok(lines.length > 1)
    assert.equal(
      lines.every(({ length }) => length <= 80),
      fits,
    )
    assert.deepEqual(wordsIn(lines.join('\n')), wordsIn(command))
  })
}

test('renderProblemItems lists findings without a headline before those with one', () => {
  const items = [
    { head: 'shop/web', sentences: ['nothing advertises its pool'] },
    { head: '', sentences: ['BGPPeer tor hears no route'] },
  ]
  const lines = itemLines(items, { width: 80, paint: (_, text) => text }).map((line) => line.trim())
  assert.deepEqual(lines, ['BGPPeer tor hears no route', 'shop/web', 'nothing advertises its pool'])
})
