// SPDX-License-Identifier: Apache-2.0
/** Checks that no test changes the host's network because it enters its sandbox too late, or not at all. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isTest, listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const NEEDS_SANDBOX = /enter-sandbox\.ts'$|\b(?:runIp|createVethPairWithoutIpv6|enableIpv6|getSandboxDirectory)\(/m

test('a test file that needs a sandbox imports enter-sandbox.ts first', () => {
  const sources = listRepoFiles()
    .filter(isTest)
    .map((path) => ({ path, source: readRepoFile(path) }))
    .filter(({ source }) => NEEDS_SANDBOX.test(source))
  assert.notEqual(sources.length, 0)
  const late = sources.filter(({ source }) => !/^import .*/m.exec(source)?.[0].endsWith("/enter-sandbox.ts'"))
  assert.deepEqual(
    late.map(({ path }) => path),
    [],
  )
})
