// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  chownSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { systemClock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import { streamJsonObject } from './admin-endpoints.ts'
import { RecentLogBuffer } from './recent-log-buffer.ts'
import { prepareRunDirectory } from './run-directory.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-history-'))
after(() => rmSync(scratch, { recursive: true }))

const createRecorder = (path: string) =>
  new RecentLogBuffer({ component: 'controller', directory: prepareRunDirectory(path), clock: systemClock })

type HistoryResponse = Readonly<{
  storedIn: string
  reason?: string
  entries: readonly { msg: string; level: string }[]
}>
function read(recorder: RecentLogBuffer): HistoryResponse {
  const response: HistoryResponse = JSON.parse([...streamJsonObject(recorder.buildResponse())].join(''))
  return response
}
const listMessages = (recorder: RecentLogBuffer) => read(recorder).entries.map(({ msg }) => msg)

test('RecentLogBuffer records entries above debug level regardless of the log level and forwards them to the logger', async () => {
  const lines: string[] = []
  const recorder = createRecorder(join(scratch, 'levels'))
  const log = recorder.wrapLog(createLog('warn', (line) => lines.push(line)))
  log.debug?.('a detail')
  log.info('given', { service: 'default/web' })
  log.warn('odd')
  assert.deepEqual(listMessages(recorder), ['given', 'odd'])
  assert.equal(lines.length, 1)
  await recorder.close()
})

test('RecentLogBuffer entries survive a restart if the run directory is writable', async () => {
  const path = join(scratch, 'run')
  const first = createRecorder(path)
  first.wrapLog(createLog('none')).info('before')
  await first.close()
  appendFileSync(join(path, 'controller-history.jsonl'), '{"msg":"cut sho')
  const second = createRecorder(path)
  assert.equal(read(second).storedIn, join(path, 'controller-history.jsonl'))
  assert.deepEqual(listMessages(second), ['before'])
  assert.equal(statSync(join(path, 'controller-history.jsonl')).mode & 0o777, 0o600)
  assert.equal(statSync(path).mode & 0o777, 0o700)
})

test("the flight recorder's log file starts a new line after an entry that a crash truncated", async () => {
  const path = join(scratch, 'truncated')
  const first = createRecorder(path)
  first.wrapLog(createLog('none')).info('before')
  await first.close()
  appendFileSync(join(path, 'controller-history.jsonl'), '{"msg":"cut sho')
  const second = createRecorder(path)
  second.wrapLog(createLog('none')).info('after')
  await second.close()
  assert.deepEqual(listMessages(createRecorder(path)), ['before', 'after'])
})

test('RecentLogBuffer bounds its memory and disk usage', async () => {
  const path = join(scratch, 'bounds')
  const recorder = createRecorder(path)
  const log = recorder.wrapLog(createLog('none'))
  const padding = 'x'.repeat(1500)
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 500; i++) log.info(`${round}/${i}`, { error: padding })
    await recorder.close()
  }
  log.info('long', { error: 'x'.repeat(5000) })
  const recorded = listMessages(recorder)
  assert.ok(recorded.length >= 1000 && recorded.length < 2000)
  assert.equal(recorded.at(-1), '3/499')
  const bytes = readdirSync(path).map((name) => statSync(join(path, name)).size)
  assert.equal(bytes.length, 2)
  assert.ok(Math.max(...bytes) < 2_000_000)
})

test('RecentLogBuffer keeps entries in memory and reports the reason if the run directory is not writable', async () => {
  const recorder = createRecorder('/proc/metallb')
  recorder.wrapLog(createLog('none')).info('given')
  await recorder.close()
  const { storedIn, reason, entries } = read(recorder)
  assert.equal(storedIn, 'memory')
  assert.match(reason ?? '', /^\/proc\/metallb cannot be written \(ENOENT/)
  assert.equal(entries.length, 1)
})

test('RecentLogBuffer reports a failed file write and keeps recording in memory', async () => {
  const path = join(scratch, 'gone')
  const recorder = createRecorder(path)
  const log = recorder.wrapLog(createLog('none'))
  rmSync(path, { recursive: true })
  log.info('one')
  await recorder.close()
  log.info('two')
  await recorder.close()
  assert.deepEqual(listMessages(recorder), ['one', 'two'])
  assert.match(read(recorder).reason ?? '', /cannot be written \(ENOENT/)
})

/**
 * Files that another user could plant at the recorder's path in a shared run directory. `target` stands for a file
 * owned by root.
 */
const UNSAFE_FILE_CASES: readonly Readonly<{
  name: string
  plant: (path: string, target: string) => void
  reason: RegExp
}>[] = [
  { name: 'a symbolic link', plant: (path, target) => symlinkSync(target, path), reason: /ELOOP/ },
  {
    name: 'a hard link to another file',
    plant: (path, target) => linkSync(target, path),
    reason: /has more than one hard link/,
  },
  { name: 'a named pipe', plant: (path) => execFileSync('mkfifo', [path]), reason: /is not a regular file/ },
  { name: 'a directory', plant: (path) => mkdirSync(path), reason: /is not a regular file/ },
  {
    name: 'a file that any user can write',
    plant: (path) => {
      writeFileSync(path, '')
      chmodSync(path, 0o666)
    },
    reason: /can be written by other users/,
  },
]
for (const [index, { name, plant, reason }] of UNSAFE_FILE_CASES.entries()) {
  test(`RecentLogBuffer falls back to memory if its file path is ${name}`, async () => {
    const [directory, target] = [join(scratch, `trap-${index}`), join(scratch, `target-${index}`)]
    mkdirSync(directory)
    writeFileSync(target, 'precious')
    plant(join(directory, 'controller-history.jsonl'), target)
    const recorder = createRecorder(directory)
    recorder.wrapLog(createLog('none')).info('logged')
    await recorder.close()
    assert.equal(readFileSync(target, 'utf8'), 'precious')
    const response = read(recorder)
    assert.deepEqual([response.storedIn, response.entries.length], ['memory', 1])
    assert.match(response.reason ?? '', reason)
  })
}

test('prepareRunDirectory rejects a directory that another user owns', () => {
  // Root can give a directory to any other user. Other users get /proc/1, which root owns and they cannot write to.
  const path = join(scratch, 'theirs')
  mkdirSync(path)
  const isRoot = process.geteuid?.() === 0
  if (isRoot) chownSync(path, 12_345, 0)
  const directory = prepareRunDirectory(isRoot ? path : '/proc/1')
  assert.equal(directory.usable, false)
})
