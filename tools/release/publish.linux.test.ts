// SPDX-License-Identifier: Apache-2.0
/** Tests what tools/release/publish refuses. test/matrix/release.test.ts publishes a real release. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }

const { version } = manifest
const CASES = [
  { name: "accepts the tag of the package's version", tag: `v${version}`, expected: 0 },
  { name: 'rejects the tag of another version', tag: 'v99.0.0', expected: 1 },
  { name: 'rejects a tag without "v"', tag: version, expected: 1 },
  { name: 'rejects a missing tag', tag: '', expected: 1 },
]
for (const { name, tag, expected } of CASES) {
  test(`tools/release/publish check-tag ${name}`, () => {
    const env = { ...process.env, RELEASE_TAG: tag }
    const { status, stderr } = spawnSync(join(import.meta.dirname, 'publish'), ['check-tag'], { env, encoding: 'utf8' })
    assert.equal(status, expected, stderr)
    assert.equal(stderr.includes(`expected v${version}`), expected !== 0)
  })
}
