// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServicesSharingAddress, type SharingParams } from './ip-sharing.ts'

const buildSharingParams = (key: string, port: number): SharingParams => ({
  namespace: 'default',
  sharingKey: key,
  backendKey: '',
  key: key && JSON.stringify([key, '']),
  ports: [`TCP/${port}`],
})

const ARRIVALS: readonly (readonly string[])[] = [
  ['a', 'b', 'c', 'd', 'e'],
  ['e', 'd', 'c', 'b', 'a'],
  ['c', 'a', 'e', 'd', 'b'],
]
for (const arrivals of ARRIVALS) {
  test(`ServicesSharingAddress names the conflicting Services of an address in sorted order when they were added as ${arrivals.join(', ')}`, () => {
    const usage = new ServicesSharingAddress()
    for (const [index, user] of arrivals.entries()) usage.add(user, buildSharingParams('k', index))
    const conflict = usage.findConflict('b', buildSharingParams('', 80))
    assert.deepEqual(conflict?.type === 'key' && conflict.users, ['a', 'c', 'd'])
  })
}
