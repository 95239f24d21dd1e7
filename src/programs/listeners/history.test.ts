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
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { jsonPieces } from './documents.ts'
import { History } from './history.ts'
import { openRunDirectory } from './run-directory.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-history-'))
after(() => rmSync(scratch, { recursive: true }))

const open = (path: string) =>
  new History({ program: 'controller', directory: openRunDirectory(path), clock: systemClock })

type Document = Readonly<{ keptIn: string; why?: string; entries: readonly { msg: string; level: string }[] }>
function read(history: History): Document {
  const document: Document = JSON.parse([...jsonPieces(history.document())].join(''))
  return document
}
const messages = (history: History) => read(history).entries.map(({ msg }) => msg)

test('FlightRecorder records entries above debug level regardless of the log level and forwards them to the logger', async () => {
  const lines: string[] = []
  const history = open(join(scratch, 'levels'))
  const log = history.recording(createLog('warn', (line) => lines.push(line)))
  log.debug?.('a detail')
  log.info('given', { service: 'default/web' })
  log.warn('odd')
  assert.deepEqual(messages(history), ['given', 'odd'])
  assert.equal(lines.length, 1)
  await history.close()
})

test('FlightRecorder entries survive a restart if the run directory is writable', async () => {
  const path = join(scratch, 'run')
  const first = open(path)
  first.recording(createLog('none')).info('before')
  await first.close()
  appendFileSync(join(path, 'controller-history.jsonl'), '{"msg":"cut sho')
  const second = open(path)
  assert.equal(read(second).keptIn, join(path, 'controller-history.jsonl'))
  assert.deepEqual(messages(second), ['before'])
  assert.equal(statSync(join(path, 'controller-history.jsonl')).mode & 0o777, 0o600)
  assert.equal(statSync(path).mode & 0o777, 0o700)
})

test('FlightRecorder starts a new line after an entry that a crash truncated', async () => {
  const path = join(scratch, 'torn')
  const first = open(path)
  first.recording(createLog('none')).info('before')
  await first.close()
  appendFileSync(join(path, 'controller-history.jsonl'), '{"msg":"cut sho')
  const second = open(path)
  second.recording(createLog('none')).info('after')
  await second.close()
  assert.deepEqual(messages(open(path)), ['before', 'after'])
})

test('FlightRecorder bounds its memory and disk usage', async () => {
  const path = join(scratch, 'bounds')
  const history = open(path)
  const log = history.recording(createLog('none'))
  const filler = 'x'.repeat(1500)
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 500; i++) log.info(`${round}/${i}`, { error: filler })
    await history.close()
  }
  log.info('long', { error: 'x'.repeat(5000) })
  const kept = messages(history)
  assert.ok(kept.length >= 1000 && kept.length < 2000)
  assert.equal(kept.at(-1), '3/499')
  const bytes = readdirSync(path).map((name) => statSync(join(path, name)).size)
  assert.equal(bytes.length, 2)
  assert.ok(Math.max(...bytes) < 2_000_000)
})

test('FlightRecorder keeps entries in memory and reports the reason if the run directory is not writable', async () => {
  const history = open('/proc/metallb')
  history.recording(createLog('none')).info('given')
  await history.close()
  const { keptIn, why, entries } = read(history)
  assert.equal(keptIn, 'memory')
  assert.match(why ?? '', /^\/proc\/metallb cannot be written \(ENOENT/)
  assert.equal(entries.length, 1)
})

test('FlightRecorder reports a failed file write and keeps recording in memory', async () => {
  const path = join(scratch, 'gone')
  const history = open(path)
  const log = history.recording(createLog('none'))
  rmSync(path, { recursive: true })
  log.info('one')
  await history.close()
  log.info('two')
  await history.close()
  assert.deepEqual(messages(history), ['one', 'two'])
  assert.match(read(history).why ?? '', /cannot be written \(ENOENT/)
})

/**
 * Files that another user could plant at the recorder's path in a shared run directory. `target` stands for a file
 * owned by root.
 */
const TRAPS: readonly (readonly [name: string, set: (path: string, target: string) => void, why: RegExp])[] = [
  ['a symbolic link', (path, target) => symlinkSync(target, path), /ELOOP/],
  ['a hard link to another file', (path, target) => linkSync(target, path), /has another name elsewhere/],
  ['a named pipe', (path) => execFileSync('mkfifo', [path]), /is no file/],
  ['a directory', (path) => mkdirSync(path), /is no file/],
  [
    'a file that any user can write',
    (path) => {
      writeFileSync(path, '')
      chmodSync(path, 0o666)
    },
    /can be written by other users/,
  ],
]
for (const [at, [name, set, why]] of TRAPS.entries()) {
  test(`FlightRecorder falls back to memory if its file path is ${name}`, async () => {
    const [directory, target] = [join(scratch, `trap-${at}`), join(scratch, `target-${at}`)]
    mkdirSync(directory)
    writeFileSync(target, 'precious')
    set(join(directory, 'controller-history.jsonl'), target)
    const history = open(directory)
    history.recording(createLog('none')).info('said')
    await history.close()
    assert.equal(readFileSync(target, 'utf8'), 'precious')
    const document = read(history)
    assert.deepEqual([document.keptIn, document.entries.length], ['memory', 1])
    assert.match(document.why ?? '', why)
  })
}

test('prepareRunDirectory rejects a directory that another user owns', () => {
  // Root can give a directory to any other user. Other users get /proc/1, which root owns and they cannot write to.
  const path = join(scratch, 'theirs')
  mkdirSync(path)
  const isRoot = process.geteuid?.() === 0
  if (isRoot) chownSync(path, 12_345, 0)
  const directory = openRunDirectory(isRoot ? path : '/proc/1')
  assert.equal(directory.usable, false)
})
