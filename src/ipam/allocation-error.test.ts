// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of allocation errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
import { createPoolExcludesServiceError, createSharingConflictError } from './allocation-error.ts'

const CASES = [
  {
    name: 'one address',
    addresses: ['192.0.2.1'],
    expected:
      '192.0.2.1 belongs to pool lan, which does not select this Service. Change its serviceAllocation or the labels that it selects, or use another pool.',
  },
  {
    name: 'two addresses',
    addresses: ['192.0.2.1', '2001:db8::1'],
    expected:
      '192.0.2.1 and 2001:db8::1 belong to pool lan, which does not select this Service. Change its serviceAllocation or the labels that it selects, or use another pool.',
  },
]
for (const { name, addresses, expected } of CASES) {
  test(`createPoolExcludesServiceError names ${name}`, () => {
    const ips = addresses.map((text) => parseIp(text) ?? assert.fail(text))
    assert.equal(createPoolExcludesServiceError('lan', 'does not select this Service', ips).message, expected)
  })
}

test('createSharingConflictError does not name the Service of another namespace that has the address', () => {
  const unshared = { sharingKey: '', backendKey: '', key: '', ports: ['TCP/80'] }
  const ip = parseIp('192.0.2.1') ?? assert.fail()
  const conflict = { type: 'key', ip, users: ['shop/old'], existing: { ...unshared, namespace: 'shop' } } as const

  const { message } = createSharingConflictError('default/web', { ...unshared, namespace: 'default' }, conflict)

  assert.match(message, /^192\.0\.2\.1 belongs to a Service of another namespace\. Services can .* another address\.$/)
})

test("createSharingConflictError names Cilium's annotation if a sharing key does not apply across namespaces", () => {
  const sharing = { sharingKey: 'k', backendKey: '', key: '', ports: ['TCP/80'], otherNamespaces: [] }
  const ip = parseIp('192.0.2.1') ?? assert.fail()
  const conflict = { type: 'key', ip, users: ['shop/old'], existing: { ...sharing, namespace: 'shop' } } as const

  const { message } = createSharingConflictError('default/web', { ...sharing, namespace: 'default' }, conflict)

  assert.equal(
    message,
    "192.0.2.1 belongs to a Service of another namespace. Cilium's sharing key applies across namespaces only if each Service lists the other's namespace in annotation lbipam.cilium.io/sharing-cross-namespace. Set that annotation, or request another address.",
  )
})
