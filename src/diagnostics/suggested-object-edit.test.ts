// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatKubectlCommand } from './suggested-object-edit.ts'

test('formatKubectlCommand quotes a name or a namespace that YAML would not read as a string', () => {
  const metadata = { name: '100', namespace: 'no', labels: {}, annotations: {} }
  const object = { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata, spec: {} }

  assert.match(formatKubectlCommand({ object, isNew: true }), /^metadata: \{"name":"100","namespace":"no"\}$/m)
})
