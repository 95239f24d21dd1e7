// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createLog } from '../../lib/log.ts'
import { createDirectoryStore } from './directory-store.ts'

/** The index of `starttime` among the fields that follow the command name in proc_pid_stat(5). */
const START_TIME_INDEX = 19

/** Returns the name of the lock file that a controller with this process ID would create. */
function buildLockName(pid: number): string {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? []
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)
  return `controller.${pid}.${fields[START_TIME_INDEX]}.${bootId}.lock`
}

test('the manifest directory store names the live process that holds its lock', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-lock-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const statusDirectory = join(directory, '.status')
  mkdirSync(statusDirectory)
  writeFileSync(join(statusDirectory, buildLockName(process.ppid)), '')

  const options = { namespace: 'metallb-system', log: createLog('none'), role: 'controller' } as const
  const started = createDirectoryStore(directory, options).start({ onEvents() {}, onProblems() {} })

  await assert.rejects(started, {
    kind: { code: 'locked', path: statusDirectory, pid: process.ppid },
    message: `another controller, process ${process.ppid}, already writes to ${statusDirectory}; stop it, or use a separate directory for this controller`,
  })
})
