// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatStructuredOutput } from './structured-output.ts'

const ITEMS = [
  { name: 'a', state: 'Pending', addresses: [], labels: { 'a.io/b': 'c', d: 'e' } },
  { name: 'b', state: 'Announced', addresses: ['192.0.2.1', '2001:db8::1'] },
]

const TEMPLATE_CASES = [
  { name: 'a field', template: '{.items[0].name}', expected: 'a' },
  { name: 'a wildcard', template: 'names: {.items[*].name}', expected: 'names: a b' },
  { name: 'the last item', template: '{.items[-1].name}', expected: 'b' },
  { name: 'a filter', template: '{.items[?(@.state=="Pending")].name}', expected: 'a' },
  { name: 'a list', template: '{.items[1].addresses}', expected: '["192.0.2.1","2001:db8::1"]' },
  { name: 'an item from the end', template: '{.items[-2].name}', expected: 'a' },
  { name: 'a literal in single quotes', template: "{'\\n'}", expected: '\n' },
  { name: 'a field with an escaped dot', template: '{.items[0].labels.a\\.io/b}', expected: 'c' },
  { name: 'a filter on a nested field', template: '{.items[?(@.labels.d=="e")].name}', expected: 'a' },
  { name: 'a missing field', template: '{.nothing}', expected: '' },
  {
    name: 'nested ranges with literals',
    template: '{range .items[*]}{.name}{"\\t"}{range .addresses[*]}{@}{"}"}{end}{"\\n"}{end}',
    expected: 'a\t\nb\t192.0.2.1}2001:db8::1}\n',
  },
]
for (const { name, template, expected } of TEMPLATE_CASES) {
  test(`-o jsonpath renders ${name}`, async () => {
    assert.equal(await formatStructuredOutput({ items: ITEMS }, `jsonpath=${template}`), expected)
  })
}

for (const template of [
  '{.items',
  '{end}',
  '{range .items[*]}',
  '{"a" b}',
  '{.items[?(@.name==)]}',
  '{.items[2]}',
  '{.items^}',
]) {
  test(`-o jsonpath rejects the template ${template}`, async () => {
    await assert.rejects(formatStructuredOutput({ items: ITEMS }, `jsonpath=${template}`), /invalid JSONPath template/)
  })
}

test('-o yaml repeats a shared value instead of using an anchor, and quotes what YAML 1.1 reads as a boolean', async () => {
  const shared = { node: 'no' }
  assert.equal(await formatStructuredOutput([shared, shared], 'yaml'), '- node: "no"\n- node: "no"\n')
})

test('formatStructuredOutput leaves tables to the caller', async () => {
  assert.equal(await formatStructuredOutput(ITEMS, 'wide'), null)
})
