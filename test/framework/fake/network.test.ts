// SPDX-License-Identifier: Apache-2.0
/** Tests the fault injection of the simulated network, which goes beyond the socket contract. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ByteStream, DatagramSocket } from '../../../src/net/socket-interfaces.ts'
import { SimClock } from './clock.ts'
import { SimNetwork } from './network.ts'
import { SuspendableClock } from './suspendable-clock.ts'

const A = '10.0.0.1'
const B = '10.0.0.2'
const C = '10.0.0.3'
const PORT = 7946

type TestHost = { socket: DatagramSocket; received: number[]; send: (to: string, number: number) => void }

async function createTestHost(network: SimNetwork, address: string): Promise<TestHost> {
  const received: number[] = []
  const socket = await network.addHost(address).bindDatagrams({
    local: { address, port: PORT },
    onReceived: (bytes) => void received.push(Buffer.from(bytes).readUInt32BE()),
    onError: assert.fail,
  })
  const send = (to: string, number: number) => {
    const bytes = Buffer.alloc(4)
    bytes.writeUInt32BE(number)
    socket.send({ address: to, port: PORT }, bytes)
  }
  return { socket, received, send }
}

async function setUp(seed = 1) {
  const clock = new SimClock()
  const network = new SimNetwork(clock, { seed })
  const [a, b, c] = [
    await createTestHost(network, A),
    await createTestHost(network, B),
    await createTestHost(network, C),
  ]
  return { clock, network, a, b, c }
}

async function sendOverLossyLink(seed: number): Promise<number[]> {
  const { clock, network, a, b } = await setUp(seed)
  network.setLoss(A, B, 0.3)
  network.setDelayMs('*', '*', [1, 20])
  for (let i = 0; i < 1000; i++) {
    a.send(B, i)
    b.send(A, i)
    await clock.advance(1)
  }
  await clock.advance(30)
  assert.equal(a.received.length, 1000, 'the reverse direction must lose nothing')
  return b.received
}

test('SimNetwork drops datagrams at the configured rate and reorders them, deterministically for a seed', async () => {
  const [one, again, other] = [await sendOverLossyLink(7), await sendOverLossyLink(7), await sendOverLossyLink(8)]
  assert.ok(one.length > 640 && one.length < 760, `${one.length} of 1000 arrived`)
  assert.ok(one.some((number, i) => number < (one[i - 1] ?? 0)))
  assert.deepEqual(one, again)
  assert.notDeepEqual(one, other)
})

test('SimNetwork applies the most specific loss setting: pair, source, destination, then global', async () => {
  const { clock, network, a, b, c } = await setUp()
  network.setLoss('*', '*', 1)
  network.setLoss('*', A, 0)
  network.setLoss(C, '*', 0)
  network.setLoss(C, A, 1)
  a.send(B, 1) // Lost by the global setting.
  b.send(A, 2) // Delivered by the setting for destination A.
  c.send(B, 3) // Delivered by the setting for source C.
  c.send(A, 4) // Lost by the setting for the pair.
  await clock.advance(5)
  assert.deepEqual([a.received, b.received, c.received], [[2], [3], []])
})

test('SimNetwork.partition drops traffic in both directions, including packets in flight, until it is healed', async () => {
  const { clock, network, a, b, c } = await setUp()
  network.setDelayMs('*', '*', 10)
  a.send(B, 1)
  await clock.advance(5)
  network.partition([A], [B, C])
  a.send(C, 2)
  b.send(A, 3)
  b.send(C, 4)
  await clock.advance(20)
  assert.deepEqual([a.received, b.received, c.received], [[], [], [4]])
  network.heal()
  a.send(B, 5)
  await clock.advance(20)
  assert.deepEqual(b.received, [5])
})

test('SimNetwork.kill stops all traffic of a host and lets a new host reuse its address', async () => {
  const { clock, network, a, b } = await setUp()
  a.send(B, 1)
  network.kill(B)
  b.send(A, 2)
  await clock.advance(5)
  assert.deepEqual([a.received, b.received], [[], []])
  const restarted = await createTestHost(network, B)
  a.send(B, 3)
  await clock.advance(5)
  assert.deepEqual([restarted.received, b.received], [[3], []])
  assert.throws(() => network.addHost(B), /still alive/)
})

test('SimNetwork.suspend drops outgoing datagrams and delivers 256 queued ones in order on resume', async () => {
  const { clock, network, a, b } = await setUp()
  network.suspend(B)
  for (let i = 0; i < 1000; i++) a.send(B, i)
  b.send(A, 1)
  await clock.advance(1000)
  assert.deepEqual([a.received, b.received], [[], []])
  network.resume(B)
  await clock.advance(1)
  assert.deepEqual(
    b.received,
    Array.from({ length: 256 }, (_, i) => i),
  )
  b.send(A, 2)
  await clock.advance(5)
  assert.deepEqual(a.received, [2])
})

test('SimNetwork counts sent datagrams, including lost ones, and received datagrams', async () => {
  const { clock, network, a } = await setUp()
  network.setLoss(A, C, 1)
  a.send(B, 1)
  a.send(C, 2)
  await clock.advance(5)
  assert.deepEqual(network.getStatistics(A), { datagrams: 2, bytes: 8, received: { datagrams: 0, bytes: 0 } })
  assert.deepEqual(network.getStatistics(B), { datagrams: 0, bytes: 0, received: { datagrams: 1, bytes: 4 } })
  assert.equal(network.getStatistics(C).received.datagrams, 0)
})

const formatHostAddress = (i: number) => `10.1.${i >> 8}.${i & 255}`

async function setUpTcp() {
  const all = await setUp()
  const log: string[] = []
  const listen = (name: string, stream: ByteStream) =>
    stream.listen({
      onData: (bytes) => log.push(`${name} ${Buffer.from(bytes).toString()}`),
      onEnd: () => log.push(`${name} end`),
      onClose: (error) => log.push(`${name} close: ${error?.message ?? 'peace'}`),
    })
  const [near, far] = [all.network.addHost('10.0.1.1'), all.network.addHost('10.0.1.2')]
  const local = { address: '0.0.0.0', port: 179 }
  await far.listenStreams({ local, onReceived: (stream) => listen('far', stream), onError: assert.fail })
  const dial = async () => {
    const stream = await near.connectStream({ address: '10.0.1.2', port: 179 }, { timeoutMs: 100_000 })
    listen('near', stream)
    return stream
  }
  return { ...all, log, dial }
}

test('a simulated TCP connection survives packet loss by retransmitting, including the handshake', async () => {
  const { clock, network, log, dial } = await setUpTcp()
  network.setLoss('*', '*', 0.5)
  const dialled = dial()
  await clock.advance(100_000)
  const stream = await dialled
  for (let i = 0; i < 50; i++) stream.write(Buffer.from(`${i},`))
  await clock.advance(100_000)
  const text = log.map((line) => line.replace('far ', '')).join('')
  assert.equal(text, Array.from({ length: 50 }, (_, i) => `${i},`).join(''))
})

test('a suspended host in the simulated network accepts TCP connections and reads their data after it resumes', async () => {
  const { clock, network, log, dial } = await setUpTcp()
  network.suspend('10.0.1.2')
  const dialled = dial()
  await clock.advance(10)
  const stream = await dialled
  stream.write(Buffer.from('hello'))
  await clock.advance(10_000)
  assert.deepEqual(log, [])
  network.resume('10.0.1.2')
  await clock.advance(10)
  assert.deepEqual(log, ['far hello'])
})

test('a simulated TCP connection to a killed host stays open until the restarted host resets it', async () => {
  const { clock, network, log, dial } = await setUpTcp()
  const dialled = dial()
  await clock.advance(10)
  const stream = await dialled
  network.kill('10.0.1.2')
  stream.write(Buffer.from('anybody?'))
  await clock.advance(60_000)
  assert.deepEqual(log, [])
  network.addHost('10.0.1.2')
  await clock.advance(120_000)
  assert.deepEqual(log, ['near close: cannot communicate with 10.0.1.2 port 179: connection reset by peer'])
})

test('a simulated TCP connection times out after about 15 minutes without acknowledgements', async () => {
  const { clock, network, log, dial } = await setUpTcp()
  const dialled = dial()
  await clock.advance(10)
  const stream = await dialled
  network.partition(['10.0.1.1'], ['10.0.1.2'])
  stream.write(Buffer.from('lost'))
  await clock.advance(900_000)
  assert.deepEqual(log, [])
  await clock.advance(200_000)
  assert.deepEqual(log, ['near close: cannot communicate with 10.0.1.2 port 179: connection timed out'])
})

test('SuspendableClock fires overdue timers on resume, but not cancelled ones or those of a killed process', async () => {
  const clock = new SimClock()
  const processClock = new SuspendableClock(clock)
  const fired: string[] = []
  const recordFiring = (name: string) => () => void fired.push(`${name} ${processClock.monotonicMs()}`)
  processClock.after(10, recordFiring('first'))
  const second = processClock.after(20, recordFiring('second'))
  processClock.after(30, recordFiring('third'))
  processClock.after(500, recordFiring('late'))
  await clock.advance(10)
  processClock.stop()
  await clock.advance(90)
  assert.deepEqual(fired, ['first 10'])
  second.cancel()
  processClock.continue()
  await clock.advance(0)
  assert.deepEqual(fired, ['first 10', 'third 100'])
  processClock.kill()
  await clock.advance(1000)
  assert.equal(fired.length, 2)
})

test('SimNetwork handles 1,000 hosts and 10,000 datagrams per second', async () => {
  const clock = new SimClock()
  const network = new SimNetwork(clock)
  const hosts: TestHost[] = []
  for (let i = 0; i < 1000; i++) hosts.push(await createTestHost(network, formatHostAddress(i)))
  network.setDelayMs('*', '*', [0.5, 5])
  hosts.forEach(({ send }, i) => {
    let next = i
    const tick = () => {
      next = (next * 7 + 1) % 1000
      send(formatHostAddress(next), i)
      clock.after(100, tick)
    }
    clock.after(i / 10, tick)
  })
  await clock.advance(1000)
  const received = hosts.reduce((sum, one) => sum + one.received.length, 0)
  assert.ok(received > 9900, `${received}`)
})
