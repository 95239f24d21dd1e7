// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import { createCheckout, generate, ROOT } from './generate-fixture.ts'
import { readCrds } from './read-crds.ts'

test('the checked-in generated files are up to date with the CRDs', () => {
  assert.deepEqual(generate(ROOT, '--check'), { status: 0, output: '' })
})

const REJECTED_CASES: Readonly<{ name: string; from: string; to: string; message: RegExp }>[] = [
  {
    name: 'a schema keyword that offline validation does not support',
    from: 'maximum: 254',
    to: 'multipleOf: 2',
    message: /ttlSecurityHops.*"multipleOf"/,
  },
  { name: 'a non-scalar default', from: 'default: 120s', to: 'default: {}', message: /restartTime.*scalar defaults/ },
]
for (const { name, from, to, message } of REJECTED_CASES) {
  test(`the code generator rejects a CRD with ${name}`, () => {
    const root = createCheckout((crd) => crd.replace(from, to))
    try {
      const { status, output } = generate(root)
      assert.equal(status, 1)
      assert.match(output, message)
    } finally {
      rmSync(root, { recursive: true })
    }
  })
}

test('every CRD field has a description', () => {
  const undocumented: string[] = []
  const visit = (schema: StructuralSchema, path: string): void => {
    if (!schema.description && !path.endsWith('metadata') && !path.endsWith('[]')) undocumented.push(path)
    for (const [name, field] of Object.entries(schema.properties ?? {})) visit(field, `${path}.${name}`)
    if (schema.items) visit(schema.items, `${path}[]`)
  }
  for (const { kind, schema } of readCrds(ROOT)) visit(schema, kind)
  assert.deepEqual(undocumented, [])
})
