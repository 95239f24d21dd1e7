// SPDX-License-Identifier: Apache-2.0
/** Tests BFD mesh sessions between speakers in separate processes, over the loopback interface. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Watches } from '../../src/bfd/watches.ts'
import { fromHex } from '../../src/lib/bytes.ts'
import { createLog } from '../../src/lib/log.ts'
import { openBfdReflex } from '../../src/os/bfd-reflex.ts'

execFileSync(join(import.meta.dirname, '../../tools/build-native'))

const END = join(import.meta.dirname, 'bfd-watches-end.ts')
const KEY = '00112233'
const LONG_MS = 15_000
/**
 * Each test gets fresh loopback addresses. The prefix derives from the PID, so that concurrent test processes do not
 * collide.
 */
let last = 0
const newAddress = (): string => `127.80.${process.pid % 250}.${++last}`

/** The peer speaker, in a child process that exits with this process. */
class Other {
  readonly lines: string[] = []
  readonly process: ChildProcess

  constructor(address: string, other: string, key = KEY, start = address) {
    this.process = spawn(process.execPath, [END, address, other, key, start], { stdio: ['pipe', 'pipe', 'inherit'] })
    assert.ok(this.process.stdout)
    createInterface({ input: this.process.stdout }).on('line', (line) => this.lines.push(line))
  }

  tell(line: string): void {
    this.process.stdin?.write(`${line}\n`)
  }

  /** Session events that the peer has printed since it started. */
  get reports(): string[] {
    return this.lines.filter((line) => line !== 'ready' && line !== 'done')
  }

  kill(signal: NodeJS.Signals): void {
    this.process.kill(signal)
  }

  async end(): Promise<void> {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return
    this.process.kill('SIGKILL')
    await once(this.process, 'exit')
  }
}

type Scene = Readonly<{ watches: Watches; reports: string[]; other: Other; at: string; there: string }>

async function until(condition: () => boolean, what: string, limitMs = LONG_MS): Promise<void> {
  const endMs = performance.now() + limitMs
  while (!condition()) {
    if (performance.now() > endMs) assert.fail(`timed out after ${limitMs} ms waiting until ${what}`)
    await sleep(5)
  }
}

function on(title: string, body: (scene: Scene) => Promise<void>, otherKey = KEY): void {
  void test(title, async () => {
    const [at, there] = [newAddress(), newAddress()]
    const reports: string[] = []
    const watches = new Watches({
      reflex: openBfdReflex(),
      local: { address: at, port: 7947 },
      start: at,
      intervalMs: 100,
      multiplier: 4,
      key: fromHex(KEY),
      random: Math.random,
      log: createLog('none'),
      onUp: () => reports.push('up'),
      onLost: () => reports.push('lost'),
      onPaused: () => undefined,
    })
    const other = new Other(there, at, otherKey)
    try {
      watches.set([{ name: 'other', address: there, port: 7947, start: there }])
      await body({ watches, reports, other, at, there })
    } finally {
      watches.close()
      await other.end()
    }
  })
}

const bothUp = ({ watches, other }: Scene) =>
  until(() => watches.isUp('other') && other.lines.includes('up'), 'both sessions are Up')

on('BFD mesh reports a killed peer as lost after the detection time', async (scene) => {
  await bothUp(scene)
  await sleep(300)
  scene.other.kill('SIGKILL')
  const sinceMs = performance.now()
  await until(() => scene.reports.length > 1, 'the peer is lost')
  const tookMs = performance.now() - sinceMs
  assert.deepEqual(scene.reports, ['up', 'lost'])
  // The detection time is 4 × 100 ms. The upper bound leaves twice that as slack for a loaded machine.
  assert.ok(tookMs > 200 && tookMs < 1200, `${tookMs} ms`)
})

on('BFD mesh stays Up while both event loops are blocked for a second', async (scene) => {
  await bothUp(scene)
  await sleep(300)
  scene.other.tell('busy')
  const endMs = performance.now() + 1000
  while (performance.now() < endMs);
  await until(() => scene.other.lines.includes('done'), "the peer's event loop runs again")
  await sleep(600)
  assert.deepEqual([scene.reports, scene.other.reports.filter((line) => line !== 'paused')], [['up'], ['up']])
  assert.equal(scene.watches.isUp('other'), true)
})

on('BFD mesh reports a peer suspended for 2 s as lost, and the resumed peer reports no loss', async (scene) => {
  await bothUp(scene)
  await sleep(300)
  scene.other.kill('SIGSTOP')
  await sleep(2000)
  assert.deepEqual(scene.reports, ['up', 'lost'])
  scene.other.kill('SIGCONT')
  await until(() => scene.watches.isUp('other'), 'the session is Up again')
  await sleep(600)
  assert.ok(scene.other.reports.includes('paused'))
  assert.deepEqual(scene.other.reports.filter((line) => line !== 'paused').slice(0, 2), ['up', 'up'])
  assert.ok(!scene.other.reports.includes('lost'))
})

test('BFD mesh stays Up when both speakers are suspended and resumed together', async () => {
  const [at, there] = [newAddress(), newAddress()]
  const both = [new Other(at, there), new Other(there, at)]
  try {
    await until(() => both.every(({ lines }) => lines.includes('up')), 'both sessions are Up')
    await sleep(300)
    for (const one of both) one.kill('SIGSTOP')
    await sleep(1500)
    for (const one of both) one.kill('SIGCONT')
    await until(() => both.every(({ lines }) => lines.includes('paused')), 'both speakers detect the pause')
    await sleep(1000)
    for (const { reports } of both)
      assert.deepEqual(
        reports.filter((line) => line !== 'paused'),
        ['up'],
      )
  } finally {
    for (const one of both) await one.end()
  }
})

on('BFD mesh does not report a peer that shuts down gracefully as lost', async (scene) => {
  await bothUp(scene)
  scene.other.tell('close')
  await until(() => !scene.watches.isUp('other'), 'the session is down')
  await sleep(1000)
  assert.deepEqual(scene.reports, ['up'])
})

on(
  'BFD mesh never comes Up with a peer that has another key, and counts its packets',
  async ({ watches, reports, other }) => {
    await until(() => watches.counters().unproven > 0, 'unauthenticated packets arrive')
    await sleep(300)
    assert.deepEqual([watches.isUp('other'), reports, other.reports], [false, [], []])
  },
  'ffff',
)

on('BFD mesh accepts a restarted peer once its new instance ID is known', async (scene) => {
  await bothUp(scene)
  scene.other.kill('SIGKILL')
  await once(scene.other.process, 'exit')
  const start = 'again'
  const again = new Other(scene.there, scene.at, KEY, start)
  try {
    await until(
      () => scene.watches.counters().unproven > 0 && !scene.watches.isUp('other'),
      "the restarted peer's packets are rejected",
    )
    scene.watches.set([{ name: 'other', address: scene.there, port: 7947, start }])
    await until(() => scene.watches.isUp('other') && again.lines.includes('up'), 'the session is Up again')
    assert.deepEqual(scene.reports, ['up', 'lost', 'up'])
  } finally {
    await again.end()
  }
})

test('BFD fast path can be closed from within a listener callback', async () => {
  const address = newAddress()
  const reflex = openBfdReflex()
  const socket = reflex.openSocket({ address, port: 7947 }, { ttl: 255 })
  const to = { address, port: 7947 }
  const session = reflex.openSession(socket, { to, remotePort: null, discriminator: 1, minTtl: 0 })
  let told = 0
  const onEvent = () => {
    told++
    reflex.close()
  }
  reflex.listen({ onPacket: onEvent, onSilence: onEvent, onPaused: onEvent })
  const nothing = new Uint8Array(0)
  const state = { packet: Uint8Array.of(1), intervalUs: 1000, detectMult: 3, detectUs: 2000, expected: nothing }
  reflex.setSession(session, state, true)
  const endMs = performance.now() + 50
  while (performance.now() < endMs); // Let several events queue up.
  await sleep(50)
  assert.equal(told, 1)
})

on('a process exits cleanly while its BFD mesh is open', async (scene) => {
  await bothUp(scene)
  scene.other.tell('exit')
  const [code] = await once(scene.other.process, 'exit')
  assert.equal(code, 0)
})

test('terminating a worker with an open BFD mesh stops the native thread', async () => {
  for (let times = 0; times < 3; times++) {
    const worker = new Worker(END, { argv: [newAddress(), newAddress(), KEY] })
    await until(() => threads('bfd-reflex').length === 1, 'the native thread runs')
    await worker.terminate()
    await until(() => threads('bfd-reflex').length === 0, 'the native thread has exited')
  }
})

test('BFD fast path thread does not wake up while idle and exits on close()', async () => {
  for (let times = 0; times < 20; times++) {
    const reflex = openBfdReflex()
    assert.equal(threads('bfd-reflex').length, 1)
    reflex.close()
    // The thread may remain in /proc for a moment after it has been joined.
    await until(() => threads('bfd-reflex').length === 0, 'the native thread has exited')
  }
  const reflex = openBfdReflex()
  reflex.openSocket({ address: newAddress(), port: 7947 }, { ttl: 255 })
  await sleep(100)
  const before = switches()
  await sleep(1000)
  assert.deepEqual(switches(), before)
  reflex.close()
})

test('BFD fast path thread uses real-time scheduling if the process is permitted to', async () => {
  const reflex = openBfdReflex()
  await sleep(100)
  const [thread = ''] = threads('bfd-reflex')
  const mayAsk = spawnSync('chrt', ['-f', '1', 'true']).status === 0
  const policy = readFileSync(`${thread}/stat`, 'utf8').split(') ')[1]?.split(' ')[38]
  assert.equal(policy, mayAsk ? '1' : '0') // SCHED_FIFO, SCHED_OTHER
  reflex.close()
})

/** Returns the number of voluntary context switches of each fast path thread. */
function switches(): string[] {
  return threads('bfd-reflex').map((thread) => fieldOf(thread, 'voluntary_ctxt_switches'))
}

/** Returns the /proc directories of this process's threads with the given name. */
function threads(name: string): string[] {
  const all = readdirSync('/proc/self/task').map((id) => `/proc/self/task/${id}`)
  return all.filter((thread) => {
    try {
      return readFileSync(`${thread}/comm`, 'utf8').trim() === name
    } catch {
      return false // The thread has exited in the meantime.
    }
  })
}

function fieldOf(thread: string, field: string): string {
  const status = readFileSync(`${thread}/status`, 'utf8')
  return new RegExp(`^${field}:\\s*(\\S+)$`, 'm').exec(status)?.[1] ?? ''
}
