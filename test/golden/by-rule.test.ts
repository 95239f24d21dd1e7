// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listGoldenCaseNames, readGoldenCase } from './golden-case-loader.ts'
import { pickExpectedKeys, runGoldenCase } from './golden-case-runner.ts'

for (const { name, args, expected } of listGoldenCaseNames().map(readGoldenCase)) {
  test(`metallb simulate gives the expected output for ${name}`, async () => {
    assert.deepEqual(pickExpectedKeys(await runGoldenCase({ args }), expected), expected)
  })
}
