// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManifestPositionIndex, parseFieldPath } from './source-position.ts'

const FIELD_PATH_CASES: readonly Readonly<{ field: string; path: (string | number)[] }>[] = [
  { field: '', path: [] },
  { field: 'spec', path: ['spec'] },
  { field: 'spec.addresses[1]', path: ['spec', 'addresses', 1] },
  { field: 'spec.nodeSelectors[0].matchLabels["a.b/c"]', path: ['spec', 'nodeSelectors', 0, 'matchLabels', 'a.b/c'] },
  { field: 'metadata.labels["say \\"x\\""]', path: ['metadata', 'labels', 'say "x"'] },
  { field: 'metadata.annotations[metallb.io/pool]', path: ['metadata', 'annotations', 'metallb.io/pool'] },
]
for (const { field, path } of FIELD_PATH_CASES) {
  test(`parseFieldPath splits the manifest field path '${field}' into its segments`, () =>
    assert.deepEqual(parseFieldPath(field), path))
}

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

const POSITION_CASES: readonly Readonly<{ name: string; document: string; field: string; marker: string }>[] = [
  { name: 'a top-level field', document: YAML, field: 'spec', marker: 'spec:' },
  { name: 'a list entry', document: YAML, field: 'spec.addresses[1]', marker: '198.51' },
  { name: 'a missing list entry at its list', document: YAML, field: 'spec.addresses[2]', marker: 'addresses:' },
  { name: 'a missing field at its parent', document: YAML, field: 'spec.autoAssign', marker: 'spec:' },
  { name: 'a child of an empty field at that field', document: YAML, field: 'spec.empty.x', marker: 'empty:' },
  {
    name: 'a dotted key in brackets',
    document: YAML,
    field: 'metadata.annotations["metallb.io/pool"]',
    marker: 'metallb.io/pool',
  },
  {
    name: 'a dotted key without brackets',
    document: YAML,
    field: 'metadata.annotations.metallb.io/pool',
    marker: 'metallb.io/pool',
  },
  { name: 'the document root', document: YAML, field: '', marker: 'metadata:' },
  { name: 'JSON', document: JSON_TEXT, field: 'spec.addresses[1]', marker: '"198.51' },
  { name: 'a missing JSON field at its parent', document: JSON_TEXT, field: 'spec.x', marker: '"spec"' },
  {
    name: 'a field of an oversized document at the first line',
    document: `\n- 1\n${'- {}\n'.repeat(100_000)}`,
    field: '[5]',
    marker: '- 1',
  },
]
for (const { name, document, field, marker } of POSITION_CASES) {
  test(`ManifestPositionIndex finds the position in the manifest source of ${name}`, () => {
    const before = 'first: 1\n---\n'
    const text = new ManifestPositionIndex(before + document)
    const location = { start: before.length, end: text.text.length, path: [] }
    assert.deepEqual(text.locateField(location, field), text.getPosition(before.length + document.indexOf(marker)))
  })
}

test('ManifestPositionIndex reports 1-based lines and columns', () => {
  const text = new ManifestPositionIndex('ab\n\ncd')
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

test('ManifestPositionIndex locates fields in the first 1,000 documents with problems, and only the document in others', () => {
  const document = 'kind: A\nspec: 1\n'
  const index = new ManifestPositionIndex(document.repeat(1001))
  const findLine = (at: number) =>
    index.locateField({ start: at * document.length, end: (at + 1) * document.length, path: [] }, 'spec').line
  const lines = Array.from({ length: 1001 }, (_, at) => findLine(at))
  assert.deepEqual([...lines.slice(-2), findLine(0)], [2000, 2001, 2])
})
