// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { LastState } from './last-state.ts'

const cleanUps: (() => unknown)[] = []
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp()
})

function place(): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-last-state-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'speaker-state')
}

const named = (name: string, value: unknown): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name, namespace: '', labels: {}, annotations: {} },
  value,
})
const now = (name: string, value: unknown): ObjectEvent => ({ type: 'applied', object: named(name, value) })
const gone = (name: string): ObjectEvent => ({ type: 'deleted', object: named(name, null) })

/** An event whose object JSON.stringify rejects. */
const FORMLESS: ObjectEvent = { type: 'applied', object: named('b', 1n) }

async function written(path: string, ...steps: readonly (readonly ObjectEvent[])[]): Promise<void> {
  const state = new LastState(path)
  for (const step of steps) await state.write(step)
  state.close()
}

function valuesIn(path: string): readonly unknown[] {
  const state = new LastState(path)
  try {
    return state.read().objects.map(({ value }) => value)
  } finally {
    state.close()
  }
}

const HISTORIES: [string, readonly (readonly ObjectEvent[])[], readonly unknown[]][] = [
  ['nothing', [], []],
  ['the objects of the first write', [[now('a', 1), now('b', 2)]], [1, 2]],
  ['an object added by a later write', [[now('a', 1)], [now('b', 2)]], [1, 2]],
  ['the latest version of a changed object', [[now('a', 1), now('b', 2)], [now('a', 3)]], [3, 2]],
  ['only the remaining object after a deletion', [[now('a', 1), now('b', 2)], [gone('a')]], [2]],
  ['an object that was deleted and created again', [[now('a', 1)], [gone('a')], [now('a', 4)]], [4]],
  ['the same objects after the deletion of an unknown object', [[now('a', 1)], [gone('x')]], [1]],
  ['non-ASCII and control characters unchanged', [[now('a', 'häß\u2028\n\t"\\')]], ['häß\u2028\n\t"\\']],
]
for (const [name, steps, expected] of HISTORIES) {
  test(`CheckpointFile reads back ${name}`, async () => {
    const path = place()
    await written(path, ...steps)
    assert.deepEqual(valuesIn(path), expected)
  })
}

test('CheckpointFile replaces the objects of a previous process on its first write', async () => {
  const path = place()
  await written(path, [now('a', 1), now('b', 2)])
  await written(path, [now('b', 3)], [now('c', 4)])
  assert.deepEqual(valuesIn(path), [3, 4])
})

test('CheckpointFile keeps the previous content if the process is killed during the first write', async () => {
  const path = place()
  await written(path, [now('a', 'x'.repeat(300_000))])
  const state = new LastState(path)
  const writing = state.write(Array.from({ length: 1000 }, (_, index) => now(`b${index}`, 'y'.repeat(1000))))
  for (let turn = 0; turn < 3; turn++) await nextTurn()
  assert.ok(existsSync(`${path}-journal`), 'the write must still be in progress')
  const killed = `${dirname(path)}-killed`
  cleanUps.push(() => rmSync(killed, { recursive: true, force: true }))
  cpSync(dirname(path), killed, { recursive: true })
  await writing
  state.close()
  assert.deepEqual(valuesIn(join(killed, 'speaker-state')), ['x'.repeat(300_000)])
})

test('CheckpointFile creates its file with mode 0600', async () => {
  const path = place()
  await written(path, [now('a', 1)])
  assert.equal(statSync(path).mode & 0o777, 0o600)
})

const BAD: [string, (path: string) => void, RegExp][] = [
  ['contains plain text', (path) => writeFileSync(path, 'hello\n'.repeat(1000)), /file is not a database$/],
  [
    'is overwritten with zeros',
    (path) => writeFileSync(path, Buffer.alloc(5000), { flag: 'r+' }),
    /file is not a database$/,
  ],
  ['is writable by other users', (path) => chmodSync(path, 0o622), /can be written by other users$/],
  ['is a directory', (path) => (rmSync(path), mkdirSync(path)), /is no file$/],
  ['is a symlink', (path) => (rmSync(path), symlinkSync('/etc/passwd', path)), /is no file$/],
  ['has a symlink as its journal', (path) => symlinkSync('/etc/passwd', `${path}-journal`), /-journal is no file$/],
]
for (const [name, harm, expected] of BAD) {
  test(`CheckpointFile fails to read a file that ${name} and replaces it on write`, async () => {
    const path = place()
    await written(path, [now('a', 1)])
    harm(path)
    assert.throws(() => valuesIn(path), expected)
    await written(path, [now('b', 2)])
    assert.deepEqual(valuesIn(path), [2])
  })
}

test('CheckpointFile names the path in the error if it is not writable', async () => {
  const file = place()
  writeFileSync(file, '')
  await assert.rejects(written(join(file, 'state'), [now('a', 1)]), /^Fault: cannot write .*\/speaker-state\/state: /)
})

test('CheckpointFile is unreadable after a failed write until a later write succeeds', async () => {
  const path = place()
  const state = new LastState(path)
  await state.write([now('a', 1), now('c', 3)])
  await assert.rejects(state.write([gone('a'), FORMLESS]), /^Fault: cannot write/)
  assert.throws(() => valuesIn(path), /it is out of date, because a write has failed$/)
  await state.write([gone('a'), now('b', 2)])
  state.close()
  assert.deepEqual(valuesIn(path), [2, 3])
})

test("CheckpointFile deletes the previous process's file if the first write fails, so that deleted objects are not restored", async () => {
  const path = place()
  await written(path, [now('a', 1)])
  const state = new LastState(path)
  await assert.rejects(state.write([FORMLESS]), /^Fault: cannot write/)
  assert.equal(existsSync(path), false)
  await state.write([now('b', 2)])
  state.close()
  assert.deepEqual(valuesIn(path), [2])
})

function createSlice(namespace: string, index: number, padding: string): ObjectEvent {
  const metadata = { name: `s${index}`, namespace, labels: {}, annotations: {} }
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, value: namespace, padding }
  return { type: 'applied', object }
}

// A row of slightly more than 1000 bytes uses a whole SQLite overflow page.
for (const chars of [900, 300_000]) {
  test(`CheckpointFile omits only the namespace that exceeds its quota with objects of ${chars} characters`, async () => {
    const [path, padding] = [place(), 'x'.repeat(chars)]
    const flood = Array.from({ length: 2 ** 25 / (chars + 4000) }, (_, index) => createSlice('a', index, padding))
    const neighbours = ['a-b', 'a0'].map((namespace) => createSlice(namespace, 0, ''))
    await written(path, neighbours, flood, [createSlice('a', 0, ''), createSlice('b', 0, '')])
    assert.deepEqual(valuesIn(path), ['a-b', 'a0', 'b'])
    assert.ok(statSync(path).size < 14 * 2 ** 20, 'the file and its journal fit into the volume of 32 MiB')
  })
}

test('CheckpointFile does not count replaced object versions towards the namespace quota', async () => {
  const path = place()
  await written(path, ...Array.from({ length: 20 }, () => [createSlice('a', 0, 'x'.repeat(1_000_000))]))
  assert.deepEqual(valuesIn(path), ['a'])
})
