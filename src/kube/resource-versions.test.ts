// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { compareResourceVersions } from '../lib/kube-object.ts'
import { ResourceVersionTracker } from './resource-versions.ts'

const KEY = 'Service/default/web'

const SCENARIOS: Readonly<{ name: string; run: (versions: ResourceVersionTracker) => boolean; expected: boolean }>[] = [
  {
    name: 'ResourceVersionTracker accepts the first version of an object',
    run: (versions) => versions.observe(KEY, '7'),
    expected: true,
  },
  {
    name: 'ResourceVersionTracker accepts the same version again',
    run: (versions) => versions.observe(KEY, '7') && versions.observe(KEY, '7'),
    expected: true,
  },
  {
    name: 'ResourceVersionTracker rejects an older version',
    run: (versions) => versions.observe(KEY, '10') && versions.observe(KEY, '9'),
    expected: false,
  },
  {
    name: 'ResourceVersionTracker tracks each object independently',
    run: (versions) => versions.observe(KEY, '10') && versions.observe('Service/a/b', '9'),
    expected: true,
  },
  {
    name: 'ResourceVersionTracker rejects a version older than a local write',
    run: (versions) => {
      versions.observe(KEY, '10')
      versions.recordWrite(KEY, '12')
      return versions.observe(KEY, '11')
    },
    expected: false,
  },
  {
    name: 'ResourceVersionTracker is not rolled back by a late write response',
    run: (versions) => {
      versions.observe(KEY, '10')
      versions.recordWrite(KEY, '8')
      return versions.observe(KEY, '9')
    },
    expected: false,
  },
  {
    name: 'ResourceVersionTracker accepts any version of an object recreated after deletion',
    run: (versions) => {
      versions.observe(KEY, '10')
      versions.forget(KEY)
      return versions.observe(KEY, '9')
    },
    expected: true,
  },
]
for (const { name, run, expected } of SCENARIOS) {
  test(name, () => assert.equal(run(new ResourceVersionTracker()), expected))
}

test('ResourceVersionTracker stores nothing for writes to objects that are deleted or not watched', () => {
  const versions = new ResourceVersionTracker()
  versions.recordWrite('ServiceL2Status/metallb-system/l2-x', '3')
  versions.observe(KEY, '10')
  versions.forget(KEY)
  versions.recordWrite(KEY, '11')
  assert.equal(versions.size, 0)
})

test('compareResourceVersions orders resourceVersions as arbitrarily large integers', async () => {
  const version = fc.bigInt({ min: 0n, max: 2n ** 70n })
  await fc.assert(
    fc.property(version, version, (a, b) => {
      assert.equal(Math.sign(compareResourceVersions(`${a}`, `${b}`)), a < b ? -1 : a > b ? 1 : 0)
    }),
  )
})
