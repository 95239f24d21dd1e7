// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { OperationalError } from '../../../lib/errors.ts'
import { parseIp } from '../../../net/ip.ts'
import { hasJoinedBefore, readGossipKey, recordJoined } from './host-files.ts'

const SECRET = '0123456789abcdef'
const root = mkdtempSync(join(tmpdir(), 'metallb-host-files-'))
after(() => rmSync(root, { recursive: true }))

type KeyFile = Readonly<{ secret?: string | Buffer; mode?: number; vip?: string; create?(path: string): void }>

function readKey({ secret = SECRET, mode = 0o600, vip = '192.0.2.10', create }: KeyFile = {}) {
  const directory = mkdtempSync(join(root, 'key-'))
  const path = join(directory, 'secretkey')
  if (create) create(path)
  else {
    writeFileSync(path, secret)
    chmodSync(path, mode)
  }
  return readGossipKey(directory, parseIp(vip) ?? assert.fail(vip))
}

for (const { name, first = {}, second, isSame } of [
  { name: 'white space around the key', second: { secret: ` ${SECRET}\r\n` }, isSame: true },
  { name: 'the key', second: { secret: `${SECRET}0` }, isSame: false },
  { name: 'the VIP', second: { vip: '192.0.2.20' }, isSame: false },
  {
    name: 'bytes that are not UTF-8',
    first: { secret: Buffer.alloc(16, 0xa0) },
    second: { secret: Buffer.alloc(16, 0xa1) },
    isSame: false,
  },
]) {
  test(`the gossip key and the record of a join ${isSame ? 'ignore' : 'depend on'} ${name}`, async () => {
    const [before, now] = [await readKey(first), await readKey(second)]
    assert.equal(Buffer.from(before.bytes).equals(now.bytes), isSame)
    const directory = join(mkdtempSync(join(root, 'state-')), 'new')
    assert.equal(await hasJoinedBefore(directory, before), false)
    assert.equal(await recordJoined(directory, before), null)
    assert.equal(await hasJoinedBefore(directory, now), isSame)
    assert.equal(statSync(join(directory, 'joined')).mode & 0o777, 0o600)
  })
}

test('readGossipKey derives the same key in every release, so that nodes can be upgraded one at a time', async () => {
  // printf 'control-plane 192.0.2.10' | openssl dgst -sha256 -hmac 0123456789abcdef
  const expected = '48bd44c0ff34c02a2c6fdb7d312dd174f7a3b79b4dc12c1ba03fd252272dffb4'
  assert.equal(Buffer.from((await readKey()).bytes).toString('hex'), expected)
})

for (const { name, file, expected } of [
  {
    name: 'a missing file',
    file: { create() {} },
    expected: /^The memberlist key \S+secretkey does not exist\. Create it .* to the others\.$/,
  },
  { name: 'a directory', file: { create: (path: string) => mkdirSync(path) }, expected: /cannot be read \(EISDIR/ },
  { name: 'an empty file', file: { secret: '' }, expected: /has 0 bytes/ },
  { name: 'a short key', file: { secret: `${SECRET.slice(1)}\n` }, expected: /has 15 bytes, but needs at least 16/ },
  { name: 'a huge file', file: { secret: Buffer.alloc(2 ** 21, 'x') }, expected: /it is larger than/ },
]) {
  test(`readGossipKey rejects ${name}`, async () => {
    const error = await readKey(file).catch((thrown: unknown) => thrown)
    assert.ok(error instanceof OperationalError && error.kind.code === 'keyUnusable')
    assert.match(error.message, expected)
  })
}

for (const { mode, isExposed } of [
  { mode: 0o400, isExposed: false },
  { mode: 0o640, isExposed: true },
  { mode: 0o602, isExposed: true },
]) {
  test(`readGossipKey uses a key with mode ${mode.toString(8)} ${isExposed ? 'with' : 'without'} a warning`, async () => {
    assert.equal((await readKey({ mode })).warning !== null, isExposed)
  })
}

test('recordJoined returns why it cannot write, and hasJoinedBefore then finds no record', async () => {
  const [directory, key] = [mkdtempSync(join(root, 'state-')), await readKey()]
  mkdirSync(join(directory, 'joined'))
  assert.match(
    (await recordJoined(directory, key)) ?? '',
    /^This node cannot write to .*EISDIR.*Make the directory writable/,
  )
  assert.equal(await hasJoinedBefore(directory, key), false)
})

test('recordJoined never leaves an incomplete record, wherever the process is killed', async () => {
  const [directory, key] = [mkdtempSync(join(root, 'state-')), await readKey()]
  const path = join(directory, 'joined')
  const recording = recordJoined(directory, key)
  const seen = new Set<string>()
  do {
    // Blocking this thread lets the pending system call finish, and keeps the next one from starting.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
    if (existsSync(path)) seen.add(readFileSync(path, 'utf8'))
  } while ((await Promise.race([recording, setImmediate('pending')])) === 'pending')
  assert.deepEqual([...seen], [readFileSync(path, 'utf8')])
})
