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
import { BfdMeshSessions } from '../../../src/bfd/mesh-sessions.ts'
import { createLog } from '../../../src/lib/log.ts'
import { decodeHex } from '../../../src/net/mac-and-hex.ts'
import { startBfdFastPath } from '../../../src/os/bfd-fast-path.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

execFileSync(join(import.meta.dirname, '../../../tools/build/build-native'))

const PEER_SCRIPT = join(import.meta.dirname, 'bfd-mesh-peer-process.ts')
const KEY = '00112233'
const TIMEOUT_MS = 15_000
/**
 * Each test gets fresh loopback addresses. The prefix derives from the PID, so that concurrent test processes do not
 * collide.
 */
let lastHost = 0
const allocateAddress = (): string => `127.80.${process.pid % 250}.${++lastHost}`

/** The peer speaker, in a child process that exits with this process. */
class PeerProcess {
  readonly lines: string[] = []
  readonly process: ChildProcess

  constructor(address: string, other: string, key = KEY, instanceId = address) {
    this.process = spawn(process.execPath, [PEER_SCRIPT, address, other, key, instanceId], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    assert.ok(this.process.stdout)
    createInterface({ input: this.process.stdout }).on('line', (line) => this.lines.push(line))
  }

  sendCommand(line: string): void {
    this.process.stdin?.write(`${line}\n`)
  }

  /** Session events that the peer has printed since it started. */
  get reports(): string[] {
    return this.lines.filter((line) => line !== 'ready' && line !== 'done')
  }

  kill(signal: NodeJS.Signals): void {
    this.process.kill(signal)
  }

  async stop(): Promise<void> {
    if (this.process.exitCode !== null || this.process.signalCode !== null) return
    this.process.kill('SIGKILL')
    await once(this.process, 'exit')
  }
}

type MeshFixture = Readonly<{
  mesh: BfdMeshSessions
  reports: string[]
  other: PeerProcess
  localAddress: string
  peerAddress: string
}>

function defineTest(title: string, body: (fixture: MeshFixture) => Promise<void>, otherKey = KEY): void {
  void test(title, async () => {
    const [localAddress, peerAddress] = [allocateAddress(), allocateAddress()]
    const reports: string[] = []
    const mesh = new BfdMeshSessions({
      fastPath: startBfdFastPath(),
      local: { address: localAddress, port: 7947 },
      instanceId: localAddress,
      intervalMs: 100,
      multiplier: 4,
      key: decodeHex(KEY),
      random: Math.random,
      log: createLog('none'),
      onUp: () => reports.push('up'),
      onLost: () => reports.push('lost'),
      onPaused: () => undefined,
    })
    const other = new PeerProcess(peerAddress, localAddress, otherKey)

    try {
      mesh.set([{ name: 'other', address: peerAddress, port: 7947, instanceId: peerAddress }])
      await body({ mesh, reports, other, localAddress, peerAddress })
    } finally {
      mesh.close()
      await other.stop()
    }
  })
}

const waitForBothUp = ({ mesh, other }: MeshFixture) =>
  waitUntil(() => mesh.isUp('other') && other.lines.includes('up'), 'both sessions are Up', TIMEOUT_MS)

defineTest('BFD mesh reports a killed peer as lost after the detection time', async (fixture) => {
  await waitForBothUp(fixture)
  await sleep(300)
  fixture.other.kill('SIGKILL')
  const sinceMs = performance.now()
  await waitUntil(() => fixture.reports.length > 1, 'the peer is lost', TIMEOUT_MS)
  const elapsedMs = performance.now() - sinceMs
  assert.deepEqual(fixture.reports, ['up', 'lost'])
  // The detection time is 4 × 100 ms. The upper bound leaves twice that as slack for a loaded machine.
  assert.ok(elapsedMs > 200 && elapsedMs < 1200, `${elapsedMs} ms`)
})

defineTest('BFD mesh stays Up while both event loops are blocked for a second', async (fixture) => {
  await waitForBothUp(fixture)
  await sleep(300)
  fixture.other.sendCommand('busy')
  const endMs = performance.now() + 1000
  while (performance.now() < endMs);
  await waitUntil(() => fixture.other.lines.includes('done'), "the peer's event loop runs again", TIMEOUT_MS)
  await sleep(600)
  assert.deepEqual([fixture.reports, fixture.other.reports.filter((line) => line !== 'paused')], [['up'], ['up']])
  assert.equal(fixture.mesh.isUp('other'), true)
})

defineTest(
  'BFD mesh reports a peer suspended for 2 s as lost, and the resumed peer reports no loss',
  async (fixture) => {
    await waitForBothUp(fixture)
    await sleep(300)
    fixture.other.kill('SIGSTOP')
    await sleep(2000)
    assert.deepEqual(fixture.reports, ['up', 'lost'])
    fixture.other.kill('SIGCONT')
    await waitUntil(() => fixture.mesh.isUp('other'), 'the session is Up again', TIMEOUT_MS)
    await sleep(600)
    assert.ok(fixture.other.reports.includes('paused'))
    assert.deepEqual(fixture.other.reports.filter((line) => line !== 'paused').slice(0, 2), ['up', 'up'])
    assert.ok(!fixture.other.reports.includes('lost'))
  },
)

test('BFD mesh stays Up when both speakers are suspended and resumed together', async () => {
  const [localAddress, peerAddress] = [allocateAddress(), allocateAddress()]
  const both = [new PeerProcess(localAddress, peerAddress), new PeerProcess(peerAddress, localAddress)]

  try {
    await waitUntil(() => both.every(({ lines }) => lines.includes('up')), 'both sessions are Up', TIMEOUT_MS)
    await sleep(300)

    for (const peer of both) peer.kill('SIGSTOP')
    await sleep(1500)
    for (const peer of both) peer.kill('SIGCONT')
    await waitUntil(
      () => both.every(({ lines }) => lines.includes('paused')),
      'both speakers detect the pause',
      TIMEOUT_MS,
    )

    await sleep(1000)
    for (const { reports } of both) {
      assert.deepEqual(
        reports.filter((line) => line !== 'paused'),
        ['up'],
      )
    }
  } finally {
    for (const peer of both) await peer.stop()
  }
})

defineTest('BFD mesh does not report a peer that shuts down gracefully as lost', async (fixture) => {
  await waitForBothUp(fixture)
  fixture.other.sendCommand('close')
  await waitUntil(() => !fixture.mesh.isUp('other'), 'the session is down', TIMEOUT_MS)
  await sleep(1000)
  assert.deepEqual(fixture.reports, ['up'])
})

defineTest(
  'BFD mesh never comes Up with a peer that has another key, and counts its packets',
  async ({ mesh, reports, other }) => {
    await waitUntil(() => mesh.counters().authFailed > 0, 'unauthenticated packets arrive', TIMEOUT_MS)
    await sleep(300)
    assert.deepEqual([mesh.isUp('other'), reports, other.reports], [false, [], []])
  },
  'ffff',
)

defineTest('BFD mesh accepts a restarted peer once its new instance ID is known', async (fixture) => {
  await waitForBothUp(fixture)
  fixture.other.kill('SIGKILL')
  await once(fixture.other.process, 'exit')
  const instanceId = 'again'
  const restarted = new PeerProcess(fixture.peerAddress, fixture.localAddress, KEY, instanceId)
  try {
    await waitUntil(
      () => fixture.mesh.counters().authFailed > 0 && !fixture.mesh.isUp('other'),
      "the restarted peer's packets are rejected",
      TIMEOUT_MS,
    )
    fixture.mesh.set([{ name: 'other', address: fixture.peerAddress, port: 7947, instanceId }])
    await waitUntil(
      () => fixture.mesh.isUp('other') && restarted.lines.includes('up'),
      'the session is Up again',
      TIMEOUT_MS,
    )
    assert.deepEqual(fixture.reports, ['up', 'lost', 'up'])
  } finally {
    await restarted.stop()
  }
})

test('the native BFD thread can be closed from within a listener callback', async () => {
  const address = allocateAddress()
  const fastPath = startBfdFastPath()
  const socket = fastPath.openSocket({ address, port: 7947 }, { ttl: 255 })
  const to = { address, port: 7947 }
  const session = fastPath.openSession(socket, { to, remotePort: null, discriminator: 1, minTtl: 0 })
  let eventCount = 0
  const onEvent = () => {
    eventCount++
    fastPath.close()
  }
  fastPath.listen({ onPacket: onEvent, onDetectionTimeout: onEvent, onPaused: onEvent })
  const empty = new Uint8Array(0)
  const state = { packet: Uint8Array.of(1), intervalUs: 1000, detectMult: 3, detectUs: 2000, expected: empty }
  fastPath.setSession(session, state, true)
  const endMs = performance.now() + 50
  while (performance.now() < endMs); // Let several events queue up.
  await sleep(50)
  assert.equal(eventCount, 1)
})

defineTest('a process exits cleanly while its BFD mesh is open', async (fixture) => {
  await waitForBothUp(fixture)
  fixture.other.sendCommand('exit')
  const [code] = await once(fixture.other.process, 'exit')
  assert.equal(code, 0)
})

test('terminating a worker with an open BFD mesh stops the native thread', async () => {
  for (let times = 0; times < 3; times++) {
    const worker = new Worker(PEER_SCRIPT, { argv: [allocateAddress(), allocateAddress(), KEY] })
    await waitUntil(() => listThreads('bfd-fast-path').length === 1, 'the native thread runs', TIMEOUT_MS)
    await worker.terminate()
    await waitUntil(() => listThreads('bfd-fast-path').length === 0, 'the native thread has exited', TIMEOUT_MS)
  }
})

test('the native BFD thread does not wake up while idle and exits on close()', async () => {
  for (let times = 0; times < 20; times++) {
    const fastPath = startBfdFastPath()
    assert.equal(listThreads('bfd-fast-path').length, 1)
    fastPath.close()
    // The thread may remain in /proc for a moment after it has been joined.
    await waitUntil(() => listThreads('bfd-fast-path').length === 0, 'the native thread has exited', TIMEOUT_MS)
  }
  const fastPath = startBfdFastPath()
  fastPath.openSocket({ address: allocateAddress(), port: 7947 }, { ttl: 255 })
  await sleep(100)
  const before = readContextSwitches()
  await sleep(1000)
  assert.deepEqual(readContextSwitches(), before)
  fastPath.close()
})

test('the native BFD thread uses real-time scheduling if the process is permitted to', async () => {
  const fastPath = startBfdFastPath()
  await sleep(100)
  const [thread = ''] = listThreads('bfd-fast-path')
  const canUseRealTime = spawnSync('chrt', ['-f', '1', 'true']).status === 0
  const policy = readFileSync(`${thread}/stat`, 'utf8').split(') ')[1]?.split(' ')[38]
  assert.equal(policy, canUseRealTime ? '1' : '0') // SCHED_FIFO, SCHED_OTHER
  fastPath.close()
})

/** Returns the number of voluntary context switches of each fast path thread. */
function readContextSwitches(): string[] {
  return listThreads('bfd-fast-path').map((thread) => readStatusField(thread, 'voluntary_ctxt_switches'))
}

/** Returns the /proc directories of this process's threads with the given name. */
function listThreads(name: string): string[] {
  const all = readdirSync('/proc/self/task').map((id) => `/proc/self/task/${id}`)
  return all.filter((thread) => {
    try {
      return readFileSync(`${thread}/comm`, 'utf8').trim() === name
    } catch {
      return false // The thread has exited in the meantime.
    }
  })
}

function readStatusField(thread: string, field: string): string {
  const status = readFileSync(`${thread}/status`, 'utf8')
  return new RegExp(`^${field}:\\s*(\\S+)$`, 'm').exec(status)?.[1] ?? ''
}
