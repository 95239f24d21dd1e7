// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { escapeForTerminal } from './terminal-escape.ts'

const CASES: readonly (readonly [string, string, string])[] = [
  ['escapeForTerminal keeps printable text, newlines and tabs', 'a\tä漢🙂\n', 'a\tä漢🙂\n'],
  [
    'escapeForTerminal escapes a sequence that sets the terminal title',
    '\u001b]0;x\u0007',
    String.raw`\u001b]0;x\u0007`,
  ],
  ['escapeForTerminal escapes C1 control characters and DEL', '\u009b2J\u007f', String.raw`\u009b2J\u007f`],
  [
    'escapeForTerminal escapes a carriage return, which would overwrite the line',
    'bad\rgood',
    String.raw`bad\u000dgood`,
  ],
  ['escapeForTerminal escapes a right-to-left override', 'a\u202eb', String.raw`a\u202eb`],
  [
    'escapeForTerminal escapes an invisible character outside the BMP as a surrogate pair',
    '\u{e0041}',
    String.raw`\udb40\udc41`,
  ],
]
for (const [name, text, expected] of CASES) {
  test(name, () => {
    assert.equal(escapeForTerminal(text), expected)
    assert.equal(JSON.parse(escapeForTerminal(JSON.stringify(text))), text)
  })
}
