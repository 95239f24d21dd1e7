// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
import { createSharingConflictError } from './allocation-error.ts'

test('createSharingConflictError does not name the Service of another namespace that has the address', () => {
  const unshared = { sharingKey: '', backendKey: '', key: '', ports: ['TCP/80'] }
  const ip = parseIp('192.0.2.1') ?? assert.fail()
  const conflict = { type: 'key', ip, users: ['shop/old'], existing: { ...unshared, namespace: 'shop' } } as const

  const { message } = createSharingConflictError('default/web', { ...unshared, namespace: 'default' }, conflict)

  assert.match(message, /^192\.0\.2\.1 belongs to a Service of another namespace\. Services can .* another address\.$/)
})
