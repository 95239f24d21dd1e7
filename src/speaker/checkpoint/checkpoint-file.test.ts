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
import type { KubeObject, ObjectWatchEvent } from '../../lib/kube-object.ts'
import { CheckpointFile } from './checkpoint-file.ts'

const cleanUps: (() => unknown)[] = []
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp()
})

function createTempPath(): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-checkpoint-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  return join(directory, 'speaker-state')
}

const makeObject = (name: string, value: unknown): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name, namespace: '', labels: {}, annotations: {} },
  spec: value,
})
const applyEvent = (name: string, value: unknown): ObjectWatchEvent => ({
  type: 'applied',
  object: makeObject(name, value),
})
const deleteEvent = (name: string): ObjectWatchEvent => ({ type: 'deleted', object: makeObject(name, null) })

/** An event whose object JSON.stringify rejects. */
const UNSERIALIZABLE: ObjectWatchEvent = { type: 'applied', object: makeObject('b', 1n) }

async function writeCheckpoint(path: string, ...steps: readonly (readonly ObjectWatchEvent[])[]): Promise<void> {
  const checkpoint = new CheckpointFile(path)
  for (const step of steps) await checkpoint.write(step)
  checkpoint.close()
}

function readValues(path: string): readonly unknown[] {
  const checkpoint = new CheckpointFile(path)
  try {
    return checkpoint.read().objects.map(({ spec }) => spec)
  } finally {
    checkpoint.close()
  }
}

const HISTORIES: Readonly<{
  name: string
  steps: readonly (readonly ObjectWatchEvent[])[]
  expected: readonly unknown[]
}>[] = [
  { name: 'no objects', steps: [], expected: [] },
  { name: 'the objects of the first write', steps: [[applyEvent('a', 1), applyEvent('b', 2)]], expected: [1, 2] },
  { name: 'an object added by a later write', steps: [[applyEvent('a', 1)], [applyEvent('b', 2)]], expected: [1, 2] },
  {
    name: 'the latest version of a changed object',
    steps: [[applyEvent('a', 1), applyEvent('b', 2)], [applyEvent('a', 3)]],
    expected: [3, 2],
  },
  {
    name: 'only the remaining object after a deletion',
    steps: [[applyEvent('a', 1), applyEvent('b', 2)], [deleteEvent('a')]],
    expected: [2],
  },
  {
    name: 'an object that was deleted and created again',
    steps: [[applyEvent('a', 1)], [deleteEvent('a')], [applyEvent('a', 4)]],
    expected: [4],
  },
  {
    name: 'the same objects after the deletion of an unknown object',
    steps: [[applyEvent('a', 1)], [deleteEvent('x')]],
    expected: [1],
  },
  {
    name: 'non-ASCII and control characters unchanged',
    steps: [[applyEvent('a', 'häß\u2028\n\t"\\')]],
    expected: ['häß\u2028\n\t"\\'],
  },
]
for (const { name, steps, expected } of HISTORIES) {
  test(`the speaker's on-disk checkpoint of watched objects reads back ${name}`, async () => {
    const path = createTempPath()
    await writeCheckpoint(path, ...steps)
    assert.deepEqual(readValues(path), expected)
  })
}

test("the speaker's checkpoint file replaces the objects stored by a previous process on its first write", async () => {
  const path = createTempPath()
  await writeCheckpoint(path, [applyEvent('a', 1), applyEvent('b', 2)])
  await writeCheckpoint(path, [applyEvent('b', 3)], [applyEvent('c', 4)])
  assert.deepEqual(readValues(path), [3, 4])
})

test('CheckpointFile keeps the previous content if the process is killed during the first write', async () => {
  const path = createTempPath()
  await writeCheckpoint(path, [applyEvent('a', 'x'.repeat(300_000))])
  const checkpoint = new CheckpointFile(path)
  const killed = `${dirname(path)}-killed`
  cleanUps.push(() => rmSync(killed, { recursive: true, force: true }))
  function* copyFilesDuringWrite() {
    for (let index = 0; index < 1000; index++) {
      if (index === 400) cpSync(dirname(path), killed, { recursive: true })
      yield applyEvent(`b${index}`, 'y'.repeat(1000))
    }
  }

  await checkpoint.write(copyFilesDuringWrite())
  checkpoint.close()

  assert.ok(existsSync(join(killed, 'speaker-state-journal')), 'the write must have been in progress')
  assert.deepEqual(readValues(join(killed, 'speaker-state')), ['x'.repeat(300_000)])
})

test('the speaker creates its checkpoint file with mode 0600', async () => {
  const path = createTempPath()
  await writeCheckpoint(path, [applyEvent('a', 1)])
  assert.equal(statSync(path).mode & 0o777, 0o600)
})

const UNUSABLE_FILES: Readonly<{ name: string; damage: (path: string) => void; expected: RegExp }>[] = [
  {
    name: 'contains plain text',
    damage: (path) => writeFileSync(path, 'hello\n'.repeat(1000)),
    expected: /file is not a database$/,
  },
  {
    name: 'is overwritten with zeros',
    damage: (path) => writeFileSync(path, Buffer.alloc(5000), { flag: 'r+' }),
    expected: /file is not a database$/,
  },
  {
    name: 'is writable by other users',
    damage: (path) => chmodSync(path, 0o622),
    expected: /can be written by other users$/,
  },
  { name: 'is a directory', damage: (path) => (rmSync(path), mkdirSync(path)), expected: /is not a regular file$/ },
  {
    name: 'is a symlink',
    damage: (path) => (rmSync(path), symlinkSync('/etc/passwd', path)),
    expected: /is not a regular file$/,
  },
  {
    name: 'has a symlink as its journal',
    damage: (path) => symlinkSync('/etc/passwd', `${path}-journal`),
    expected: /-journal is not a regular file$/,
  },
]
for (const { name, damage, expected } of UNUSABLE_FILES) {
  test(`the speaker refuses to read a checkpoint file that ${name}, and replaces it on the next write`, async () => {
    const path = createTempPath()
    await writeCheckpoint(path, [applyEvent('a', 1)])
    damage(path)
    assert.throws(() => readValues(path), expected)
    await writeCheckpoint(path, [applyEvent('b', 2)])
    assert.deepEqual(readValues(path), [2])
  })
}

test('CheckpointFile names the path in the error if it is not writable', async () => {
  const file = createTempPath()
  writeFileSync(file, '')
  await assert.rejects(
    writeCheckpoint(join(file, 'state'), [applyEvent('a', 1)]),
    /^OperationalError: cannot write .*\/speaker-state\/state: /,
  )
})

test("the speaker's checkpoint file is unreadable after a failed write until a later write succeeds", async () => {
  const path = createTempPath()
  const checkpoint = new CheckpointFile(path)
  await checkpoint.write([applyEvent('a', 1), applyEvent('c', 3)])
  await assert.rejects(checkpoint.write([deleteEvent('a'), UNSERIALIZABLE]), /^OperationalError: cannot write/)
  assert.throws(() => readValues(path), /it is out of date, because a write has failed$/)
  await checkpoint.write([deleteEvent('a'), applyEvent('b', 2)])
  checkpoint.close()
  assert.deepEqual(readValues(path), [2, 3])
})

test("CheckpointFile deletes the previous process's file if the first write fails, so that deleted objects are not restored", async () => {
  const path = createTempPath()
  await writeCheckpoint(path, [applyEvent('a', 1)])
  const checkpoint = new CheckpointFile(path)
  await assert.rejects(checkpoint.write([UNSERIALIZABLE]), /^OperationalError: cannot write/)
  assert.equal(existsSync(path), false)
  await checkpoint.write([applyEvent('b', 2)])
  checkpoint.close()
  assert.deepEqual(readValues(path), [2])
})

function createSlice(namespace: string, index: number, padding: string): ObjectWatchEvent {
  const metadata = { name: `s${index}`, namespace, labels: {}, annotations: {} }
  const object = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, spec: namespace, padding }
  return { type: 'applied', object }
}

// Rows of slightly more than a third or a half of an SQLite page waste the most space.
for (const chars of [1200, 1900, 4000, 300_000]) {
  test(`the speaker's checkpoint omits only the namespace that exceeds its quota with objects of ${chars} characters`, async () => {
    const [path, padding] = [createTempPath(), 'x'.repeat(chars)]
    const flood = Array.from({ length: 2 ** 24 / chars }, (_, index) => createSlice('a', index, padding))
    const neighbors = ['a-b', 'a0'].map((namespace) => createSlice(namespace, 0, ''))
    await writeCheckpoint(path, neighbors, flood, [createSlice('a', 0, ''), createSlice('b', 0, '')])
    assert.deepEqual(readValues(path), ['a-b', 'a0', 'b'])
    assert.ok(statSync(path).size < 14 * 2 ** 20, 'the file and its journal fit into the volume of 32 MiB')
  })
}

test('CheckpointFile does not count replaced object versions towards the namespace quota', async () => {
  const path = createTempPath()
  await writeCheckpoint(path, ...Array.from({ length: 20 }, () => [createSlice('a', 0, 'x'.repeat(1_000_000))]))
  assert.deepEqual(readValues(path), ['a'])
})

const LARGE_CLUSTERS = [
  { slices: 10_000, namespaces: 100 },
  { slices: 5000, namespaces: 1 },
]
for (const { slices, namespaces } of LARGE_CLUSTERS) {
  test(`CheckpointFile stores ${slices} EndpointSlices of ${namespaces} namespaces in half of its volume, also after changes`, async () => {
    // A slice with ten endpoints has about 1200 bytes.
    const padding = 'x'.repeat(1000)
    const events = Array.from({ length: slices }, (_, index) => createSlice(`n${index % namespaces}`, index, padding))
    const changes = events.filter((_, index) => index % 3 === 0)
    const path = createTempPath()
    await writeCheckpoint(path, events, changes)
    assert.equal(readValues(path).length, slices)
    assert.ok(statSync(path).size < 16 * 2 ** 20, 'the next process needs as much again for its journal')
  })
}
