// SPDX-License-Identifier: Apache-2.0
/** Tests the API server that the tests of this stage start. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

/** Only a process that hangs reaches this timeout. */
const TIMEOUT_MS = 120_000

test('startApiServer does not keep its process alive, so that a test file with a failed set-up ends', () => {
  const script = `
    import { startApiServer } from '${import.meta.resolve('../../../framework/apiserver/api-server.ts')}'
    await startApiServer()`

  const result = spawnSync(process.execPath, ['--input-type=module', '--eval', script], { timeout: TIMEOUT_MS })

  assert.ifError(result.error)
  assert.equal(result.status, 0, String(result.stderr))
})
