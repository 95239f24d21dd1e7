// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emitHelmValuesReference, type ValuesSchema } from './emit-helm-values-reference.ts'

const SCHEMA: ValuesSchema = {
  definitions: { switch: { type: ['boolean', 'null'] } },
  properties: {
    speaker: {
      properties: {
        enabled: { $ref: '#/definitions/switch' },
        mode: { enum: ['off', 'on', null] },
        resources: { type: 'object' },
      },
    },
  },
}
const CASES: Readonly<{ name: string; values: string; expected: string }>[] = [
  {
    name: "joins a section's comment with that of its first key",
    values: '# Header.\n\n# Announces.\nspeaker:\n  # Runs it\n  # (docs/a.md).\n  enabled: true\n',
    expected: '| `speaker.enabled` | boolean | `true` | Announces. Runs it ([details](../a.md)). |',
  },
  {
    name: 'lists the choices, and quotes a default that Helm would read as a boolean',
    values: 'speaker:\n  # A | b.\n  mode: "off"\n',
    expected: '| `speaker.mode` | `off`, `on` | `"off"` | A \\| b. |',
  },
  {
    name: 'shows an object with a common description in one row',
    values: 'speaker:\n  resources:\n    limits:\n      cpu: 1\n',
    expected: '| `speaker.resources` | object | `{limits: {cpu: 1}}` | Resource requests and limits. |',
  },
]
for (const { name, values, expected } of CASES) {
  test(`emitHelmValuesReference ${name}`, () => {
    assert.equal(emitHelmValuesReference(values, SCHEMA).trimEnd().split('\n').at(-1), expected)
  })
}

test('emitHelmValuesReference lists the alpha values last, with the other values of an alpha section', () => {
  const values =
    '# Alpha. Pings.\nping: false\nspeaker:\n  # Alpha.\n  enabled: true\n  # Mode.\n  mode: "on"\n# Size.\npingSize: 1\n'

  const page = emitHelmValuesReference(values, SCHEMA)

  const headingsAndPaths = page.match(/(?<=^## ).*|(?<=^\| `)[\w.]+/gm)
  assert.deepEqual(headingsAndPaths, [
    'General',
    'pingSize',
    'Alpha features',
    'ping',
    'speaker.enabled',
    'speaker.mode',
  ])
})

test('emitHelmValuesReference rejects a value without a description', () => {
  assert.throws(
    () => emitHelmValuesReference('speaker:\n  enabled: true\n', SCHEMA),
    /speaker\.enabled has no description/,
  )
})
