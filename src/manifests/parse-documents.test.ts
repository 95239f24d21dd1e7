// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runToCompletion } from '../lib/steps.ts'
import { parseDocument, parseFirstDocument } from './parse-documents.ts'
import { parseYamlDocument } from './parse-yaml.ts'

const FIRST_DOCUMENT_CASES = [
  { name: 'an empty file', text: '', expected: { ok: true, value: null } },
  {
    name: 'a document between separators',
    text: '# a\n---\na: yes\n---\n[',
    expected: { ok: true, value: { a: true } },
  },
  { name: 'two JSON objects', text: '{"a": "}{"} {"b": 2}', expected: { ok: true, value: { a: '}{' } } },
  {
    name: 'JSON objects in a YAML string',
    text: `a: '{"b": 1} {"c": 2}'`,
    expected: { ok: true, value: { a: '{"b": 1} {"c": 2}' } },
  },
  {
    name: 'a syntax error',
    text: '---\na:\n\ttoken: secret',
    expected: { ok: false, message: 'line 3: This is not valid YAML: tabs are not allowed as indentation.' },
  },
]
for (const { name, text, expected } of FIRST_DOCUMENT_CASES) {
  test(`parseFirstDocument returns the value or the error of ${name}`, () => {
    assert.deepEqual(parseFirstDocument(Buffer.from(text)), expected)
  })
}

/** `parts` is the number of items that are parsed by themselves. */
const LIST_CASES = [
  { name: 'keys around the items', text: 'a: 1\nitems:\n- b: 1\n  c:\n  - 2\n- d\nkind: List\n', parts: 2 },
  { name: 'indented items', text: 'items:\r\n\r\n  - a\r\n  -\r\n    b: 1\r\n  -\r\n', parts: 3 },
  { name: 'no final line break', text: 'items:\n- a\n- b', parts: 2 },
  { name: 'comments and block scalars', text: 'items:\n- a: |+\n    - b\n\n# c\n- d\n# e\nf: 1', parts: 2 },
  { name: 'anchors across items', text: 'a: &x 1\nitems:\n- &y [*x]\n- *y\n', parts: 2 },
  { name: 'a duplicate key in an item', text: 'items:\n- a\n- {b: 1, b: 2}\n', parts: 2 },
  { name: 'an alias after the items', text: 'items:\n- &x a\nb: *x\n' },
  { name: 'an unindented closing brace', text: 'items:\n- {\n  a: 1\n}\n- b\n' },
  { name: 'the items of two Lists', text: 'items:\n- a\nitems:\n- b\n' },
  { name: 'an item with less indentation', text: 'items:\n  - a\n- b\n' },
  { name: 'a syntax error in an item', text: 'items:\n- a\n- b: c: d\n' },
  {
    name: 'too many aliases in all items together',
    text: `items:\n- &x [${'a,'.repeat(999)}]\n${'- *x\n'.repeat(11)}`,
  },
]
for (const { name, text, parts } of LIST_CASES) {
  test(`parseDocument reads a List with ${name} as if it were parsed at once`, () => {
    const { value, diagnostics, itemRanges } = runToCompletion(parseDocument(text))

    const whole = parseYamlDocument(text)
    assert.deepEqual([value, diagnostics, itemRanges?.length], [whole.value, whole.diagnostics, parts])
  })
}
