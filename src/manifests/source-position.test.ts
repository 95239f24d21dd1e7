// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManifestText, parseFieldPath } from './source-position.ts'

const FIELD_PATH_CASES: readonly (readonly [string, (string | number)[]])[] = [
  ['', []],
  ['spec', ['spec']],
  ['spec.addresses[1]', ['spec', 'addresses', 1]],
  ['spec.nodeSelectors[0].matchLabels["a.b/c"]', ['spec', 'nodeSelectors', 0, 'matchLabels', 'a.b/c']],
  ['metadata.labels["say \\"x\\""]', ['metadata', 'labels', 'say "x"']],
  ['metadata.annotations[metallb.io/pool]', ['metadata', 'annotations', 'metallb.io/pool']],
]
for (const [field, path] of FIELD_PATH_CASES)
  test(`parseFieldPath parses '${field}'`, () => assert.deepEqual(parseFieldPath(field), path))

const YAML = `metadata:
  annotations:
    metallb.io/pool: a
spec:
  addresses:
    - 192.0.2.0/24
    - 198.51.100.0/24
  empty:
`
const JSON_TEXT = '{\n\t"spec": {\n\t\t"addresses": ["192.0.2.0/24",\n\t\t\t"198.51.100.0/24"]\n\t}\n}'

const POSITION_CASES: readonly (readonly [string, text: string, field: string, at: string])[] = [
  ['a top-level field', YAML, 'spec', 'spec:'],
  ['a list entry', YAML, 'spec.addresses[1]', '198.51'],
  ['a missing list entry at its list', YAML, 'spec.addresses[2]', 'addresses:'],
  ['a missing field at its parent', YAML, 'spec.autoAssign', 'spec:'],
  ['a child of an empty field at that field', YAML, 'spec.empty.x', 'empty:'],
  ['a dotted key in brackets', YAML, 'metadata.annotations["metallb.io/pool"]', 'metallb.io/pool'],
  ['a dotted key without brackets', YAML, 'metadata.annotations.metallb.io/pool', 'metallb.io/pool'],
  ['the document root', YAML, '', 'metadata:'],
  ['JSON', JSON_TEXT, 'spec.addresses[1]', '"198.51'],
  ['a missing JSON field at its parent', JSON_TEXT, 'spec.x', '"spec"'],
  ['a field of an oversized document at the first line', `\n- 1\n${'- {}\n'.repeat(100_000)}`, '[5]', '- 1'],
]
for (const [name, document, field, marker] of POSITION_CASES) {
  test(`ManifestText locates ${name}`, () => {
    const before = 'first: 1\n---\n'
    const text = new ManifestText(before + document)
    const location = { start: before.length, end: text.text.length, path: [] }
    assert.deepEqual(text.locateField(location, field), text.getPosition(before.length + document.indexOf(marker)))
  })
}

test('ManifestText reports 1-based lines and columns', () => {
  const text = new ManifestText('ab\n\ncd')
  assert.deepEqual(
    [0, 1, 2, 3, 4, 5, 6].map((offset) => Object.values(text.getPosition(offset))),
    [
      [1, 1],
      [1, 2],
      [1, 3],
      [2, 1],
      [3, 1],
      [3, 2],
      [3, 3],
    ],
  )
})
