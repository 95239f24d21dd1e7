// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { createCheckout, GENERATED, generate, REFERENCE_DOC, SCHEMAS, TYPES, VALIDATORS } from './generate-fixture.ts'

const CHANGES: Readonly<{ name: string; from: string; to: string; stale: string[] }>[] = [
  { name: 'nothing', from: 'maximum: 254', to: 'maximum: 254', stale: [] },
  { name: 'a range', from: 'maximum: 254', to: 'maximum: 253', stale: [SCHEMAS, VALIDATORS] },
  {
    name: 'a description',
    from: 'Whether the peer is asked.',
    to: 'Whether we ask the peer.',
    stale: [TYPES, REFERENCE_DOC],
  },
  { name: 'a field', from: 'ttlSecurityHops:', to: 'gtsmHops:', stale: [TYPES, SCHEMAS, VALIDATORS, REFERENCE_DOC] },
  { name: 'a printer column', from: 'name: Multi Hops', to: 'name: Hops', stale: [] },
]
for (const { name, from, to, stale } of CHANGES) {
  test(`generate --check reports ${stale.length} stale files after changing ${name} in a CRD, and none after regenerating`, () => {
    const root = createCheckout((crd) => {
      assert.ok(crd.includes(from))
      return crd.replace(from, to)
    })
    try {
      const check = generate(root, '--check')
      assert.equal(check.status, stale.length > 0 ? 1 : 0)
      for (const file of GENERATED) assert.equal(check.output.includes(file), stale.includes(file), check.output)
      assert.equal(generate(root).status, 0)
      assert.deepEqual(generate(root, '--check'), { status: 0, output: '' })
    } finally {
      rmSync(root, { recursive: true })
    }
  })
}
