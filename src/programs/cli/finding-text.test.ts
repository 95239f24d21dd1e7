// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { quoted } from '../../advice/edit.ts'
import { commandLines, itemLines } from './finding-text.ts'

const RANGES = Array.from({ length: 9 }, (_, at) => `192.168.${at}.240-192.168.${at}.250`)
const patch = (spec: object) =>
  `kubectl patch -n metallb-system ipaddresspool lan --type merge -p ${quoted(JSON.stringify({ spec }))}`

/** Name, command, and whether its lines can fit. */
const COMMANDS: readonly (readonly [string, string, boolean])[] = [
  [
    'many words',
    'kubectl label node a-node-with-a-long-name.example.com node.kubernetes.io/exclude-from-external-load-balancers-',
    true,
  ],
  ['a long patch', patch({ addresses: RANGES }), true],
  [
    'commas, colons and quotes in the strings of a patch',
    patch({ a: RANGES.map((range) => `x, "y": \\ ${range}`), b: [{}, [], null] }),
    true,
  ],
  [
    'spaces in quotes',
    `kubectl annotate service web --overwrite ${'x '.repeat(14)}${quoted("a=it's  b c d e f g h i j k l m n o p")}`,
    true,
  ],
  ['a word that is longer than a line', `kubectl annotate service web ${quoted(`a=${'b, c '.repeat(20)}`)}`, false],
]

/** The arguments that a shell passes on; JSON without the white space between its parts. */
function wordsIn(script: string): readonly unknown[] {
  const words = execFileSync('sh', ['-c', `kubectl() { printf '%s\\0' "$@"; }\n${script}`], { encoding: 'utf8' })
  return words.split('\0').map((word) => (word.startsWith('{') ? JSON.parse(word) : word))
}

for (const [name, command, fits] of COMMANDS) {
  test(`a shell reads the same from a broken command: ${name}`, () => {
    const lines = commandLines(command, { width: 80, indent: 8 })
    assert.ok(lines.length > 1)
    assert.equal(
      lines.every(({ length }) => length <= 80),
      fits,
    )
    assert.deepEqual(wordsIn(lines.join('\n')), wordsIn(command))
  })
}

test('a finding without a headline does not stand under the headline of another finding', () => {
  const items = [
    { head: 'shop/web', sentences: ['nothing advertises its pool'] },
    { head: '', sentences: ['BGPPeer tor hears no route'] },
  ]
  const lines = itemLines(items, { width: 80, paint: (_, text) => text }).map((line) => line.trim())
  assert.deepEqual(lines, ['BGPPeer tor hears no route', 'shop/web', 'nothing advertises its pool'])
})
