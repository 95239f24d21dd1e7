// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { compareVersions } from '../lib/object.ts'
import { Versions } from './versions.ts'

const KEY = 'Service/default/web'

const STORIES: [string, (versions: Versions) => boolean, boolean][] = [
  ['ResourceVersionTracker accepts the first version of an object', (versions) => versions.saw(KEY, '7'), true],
  [
    'ResourceVersionTracker accepts the same version again',
    (versions) => versions.saw(KEY, '7') && versions.saw(KEY, '7'),
    true,
  ],
  [
    'ResourceVersionTracker rejects an older version',
    (versions) => versions.saw(KEY, '10') && versions.saw(KEY, '9'),
    false,
  ],
  [
    'ResourceVersionTracker tracks each object independently',
    (versions) => versions.saw(KEY, '10') && versions.saw('Service/a/b', '9'),
    true,
  ],
  [
    'ResourceVersionTracker rejects a version older than a local write',
    (versions) => {
      versions.saw(KEY, '10')
      versions.wrote(KEY, '12')
      return versions.saw(KEY, '11')
    },
    false,
  ],
  [
    'ResourceVersionTracker is not rolled back by a late write response',
    (versions) => {
      versions.saw(KEY, '10')
      versions.wrote(KEY, '8')
      return versions.saw(KEY, '9')
    },
    false,
  ],
  [
    'ResourceVersionTracker accepts any version of an object recreated after deletion',
    (versions) => {
      versions.saw(KEY, '10')
      versions.forget(KEY)
      return versions.saw(KEY, '9')
    },
    true,
  ],
]
for (const [name, play, expected] of STORIES) {
  test(name, () => assert.equal(play(new Versions()), expected))
}

test('ResourceVersionTracker stores nothing for writes to objects that are deleted or not watched', () => {
  const versions = new Versions()
  versions.wrote('ServiceL2Status/metallb-system/l2-x', '3')
  versions.saw(KEY, '10')
  versions.forget(KEY)
  versions.wrote(KEY, '11')
  assert.equal(versions.size, 0)
})

test('compareResourceVersions orders resourceVersions as arbitrarily large integers', () => {
  const version = fc.bigInt({ min: 0n, max: 2n ** 70n })
  fc.assert(
    fc.property(version, version, (a, b) => {
      assert.equal(Math.sign(compareVersions(`${a}`, `${b}`)), a < b ? -1 : a > b ? 1 : 0)
    }),
  )
})
