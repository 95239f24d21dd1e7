// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { RunDirectory } from '../../server/run-directory.ts'
import { prepareBootDelay } from './boot-record.ts'

const BOOT_TIME_MS = Date.UTC(2027, 0, 1)

/** Returns the time at which a machine has this uptime. It booted `bootedLaterS` after BOOT_TIME_MS. */
function getNow(uptimeS: number, bootedLaterS = 0) {
  return { uptimeMs: 1000 * uptimeS, wallMs: BOOT_TIME_MS + 1000 * (bootedLaterS + uptimeS) }
}

function createDirectory(t: TestContext): RunDirectory {
  const path = mkdtempSync(join(tmpdir(), 'boot-record-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))

  return { usable: true, path }
}

test('prepareBootDelay asks for a delay only within five minutes of the boot', (t) => {
  const directory = createDirectory(t)

  assert.ok(prepareBootDelay(directory, getNow(299)))
  assert.equal(prepareBootDelay(directory, getNow(301)), null)
})

test('prepareBootDelay asks for another delay until one has ended', (t) => {
  const directory = createDirectory(t)
  prepareBootDelay(directory, getNow(10))

  const second = prepareBootDelay(directory, getNow(20))
  assert.equal(second?.hasWaited, false)

  second.onEnd()
  assert.equal(prepareBootDelay(directory, getNow(60))?.hasWaited, true)
})

test('prepareBootDelay ignores the record of an earlier boot', (t) => {
  const directory = createDirectory(t)
  prepareBootDelay(directory, getNow(10))?.onEnd()

  assert.equal(prepareBootDelay(directory, getNow(60, 45))?.hasWaited, false)
})

for (const directory of [
  { usable: false, path: '', reason: 'it is turned off' },
  { usable: true, path: join(tmpdir(), 'boot-record-missing') },
] as const) {
  test(`prepareBootDelay asks for a delay each time if the run directory is ${directory.usable ? 'gone' : 'unusable'}`, () => {
    prepareBootDelay(directory, getNow(10))?.onEnd()

    assert.equal(prepareBootDelay(directory, getNow(60))?.hasWaited, false)
  })
}
