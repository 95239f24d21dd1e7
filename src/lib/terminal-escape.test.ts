// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { escapeForTerminal } from './terminal-escape.ts'

const CASES: readonly Readonly<{ name: string; text: string; expected: string }>[] = [
  { name: 'escapeForTerminal keeps printable text, newlines and tabs', text: 'a\tä漢🙂\n', expected: 'a\tä漢🙂\n' },
  {
    name: 'escapeForTerminal escapes a sequence that sets the terminal title',
    text: '\u001b]0;x\u0007',
    expected: String.raw`\u001b]0;x\u0007`,
  },
  {
    name: 'escapeForTerminal escapes C1 control characters and DEL',
    text: '\u009b2J\u007f',
    expected: String.raw`\u009b2J\u007f`,
  },
  {
    name: 'escapeForTerminal escapes a carriage return, which would overwrite the line',
    text: 'bad\rgood',
    expected: String.raw`bad\u000dgood`,
  },
  { name: 'escapeForTerminal escapes a right-to-left override', text: 'a\u202eb', expected: String.raw`a\u202eb` },
  {
    name: 'escapeForTerminal escapes an invisible character outside the BMP as a surrogate pair',
    text: '\u{e0041}',
    expected: String.raw`\udb40\udc41`,
  },
]
for (const { name, text, expected } of CASES) {
  test(name, () => {
    assert.equal(escapeForTerminal(text), expected)
    assert.equal(JSON.parse(escapeForTerminal(JSON.stringify(text))), text)
  })
}
