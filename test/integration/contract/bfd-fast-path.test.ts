// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SocketAddress } from '../../../src/net/socket-interfaces.ts'
import { startBfdFastPath } from '../../../src/os/bfd-fast-path.ts'
import { SimBfdFastPath } from '../../framework/fake/bfd-fast-path.ts'
import { SimClock } from '../../framework/fake/clock.ts'
import { SimNetwork } from '../../framework/fake/network.ts'
import { SuspendableClock } from '../../framework/fake/suspendable-clock.ts'
import { type BfdFastPathFixture, defineBfdFastPathTests } from './bfd-fast-path-suite.ts'

execFileSync(join(import.meta.dirname, '../../../tools/build/build-native'))

const TIMEOUT_MS = 10_000

function createSimulatedFactory(addresses: readonly [string, string]): () => Promise<BfdFastPathFixture> {
  const [nearAddress, farAddress] = addresses
  return async () => {
    const clock = new SimClock()
    const network = new SimNetwork(clock)
    let seed = 0
    const random = () => ((seed += 7) % 10) / 10
    const near = new SimBfdFastPath({ clock, network: network.addHost(nearAddress), random })
    const far = new SimBfdFastPath({ clock, network: network.addHost(farAddress), random })
    return {
      near,
      far,
      addresses: {
        near: { address: nearAddress, port: 7947 },
        far: { address: farAddress, port: 7947 },
        farther: { address: farAddress, port: 7948 },
      },
      nowMs: () => clock.monotonicMs(),
      advance: (ms) => clock.advance(ms),
      waitUntil: (condition) => clock.runUntil(condition, TIMEOUT_MS),
      async blockEventLoop(ms, then) {
        near.setBusy(true)
        far.setBusy(true)
        await clock.advance(ms)
        then()
        near.setBusy(false)
        far.setBusy(false)
      },
      close: async () => {
        near.close()
        far.close()
      },
    }
  }
}

function createKernelFactory(
  at: Readonly<Record<'near' | 'far' | 'farther', SocketAddress>>,
): () => Promise<BfdFastPathFixture> {
  return async () => {
    // Stall detection is disabled because threads are delayed on a loaded machine. It has separate tests.
    const near = startBfdFastPath({ lateMs: 0 })
    const far = startBfdFastPath({ lateMs: 0 })
    return {
      near,
      far,
      addresses: at,
      nowMs: () => performance.now(),
      advance: (ms) => sleep(ms),
      async waitUntil(condition) {
        const endMs = performance.now() + TIMEOUT_MS
        while (!condition() && performance.now() < endMs) await sleep(5)
        return condition()
      },
      async blockEventLoop(ms, then) {
        const endMs = performance.now() + ms
        while (performance.now() < endMs);
        then()
      },
      close: async () => {
        near.close()
        far.close()
      },
    }
  }
}

defineBfdFastPathTests('simulated', createSimulatedFactory(['192.0.2.1', '192.0.2.2']))
defineBfdFastPathTests('simulated, IPv6', createSimulatedFactory(['2001:db8::1', '2001:db8::2']))

/** Loopback prefix derived from the PID, so that concurrent test processes use different addresses. */
const LOOPBACK_PREFIX = `127.79.${process.pid % 250}`
defineBfdFastPathTests(
  'kernel',
  createKernelFactory({
    near: { address: `${LOOPBACK_PREFIX}.1`, port: 7947 },
    far: { address: `${LOOPBACK_PREFIX}.2`, port: 7947 },
    farther: { address: `${LOOPBACK_PREFIX}.2`, port: 7948 },
  }),
)
const PORT = 20_000 + 3 * (process.pid % 4000)
defineBfdFastPathTests(
  'kernel, IPv6',
  createKernelFactory({
    near: { address: '::1', port: PORT },
    far: { address: '::1', port: PORT + 1 },
    farther: { address: '::1', port: PORT + 2 },
  }),
)

test('the simulated native BFD thread reports a process pause and extends every deadline by its length', async () => {
  const wallClock = new SimClock()
  const clock = new SuspendableClock(wallClock)
  const network = new SimNetwork(wallClock)
  const near = new SimBfdFastPath({ clock, network: network.addHost('192.0.2.1'), random: () => 0 })
  const events: unknown[] = []
  near.listen({
    onPacket: () => events.push('packet'),
    onDetectionTimeout: () => events.push('silence'),
    onPaused: (ms) => events.push(ms),
  })

  const socket = near.openSocket({ address: '192.0.2.1', port: 7947 }, { ttl: 255 })
  const to = { address: '192.0.2.2', port: 7947 }
  const session = near.openSession(socket, { to, remotePort: null, discriminator: 1, minTtl: 0 })
  const empty = new Uint8Array(0)
  const state = { packet: empty, intervalUs: 0, detectMult: 3, detectUs: 400_000, expected: empty }
  near.setSession(session, state, false)

  await wallClock.advance(100)
  clock.stop()
  await wallClock.advance(2100)
  clock.continue()

  await wallClock.advance(390)
  assert.deepEqual(events, [1800])
  await wallClock.advance(20)
  assert.deepEqual(events, [1800, 'silence'])
  near.close()
})

const fixedRandom = (): number => 0.5

test('the simulated native BFD thread has no false timeouts under CPU throttling and still detects a dead peer', async () => {
  const wallClock = new SimClock()
  const clock = new SuspendableClock(wallClock)
  const network = new SimNetwork(wallClock)
  const near = new SimBfdFastPath({ clock, network: network.addHost('192.0.2.1'), random: fixedRandom })
  const far = new SimBfdFastPath({ clock: wallClock, network: network.addHost('192.0.2.2'), random: fixedRandom })
  const timeouts: number[] = []
  near.listen({
    onPacket: () => undefined,
    onDetectionTimeout: () => timeouts.push(wallClock.monotonicMs()),
    onPaused: () => undefined,
  })

  const bytes = new Uint8Array(24)
  const empty = new Uint8Array(0)
  const idle = { packet: empty, intervalUs: 0, detectMult: 3, detectUs: 0, expected: empty }
  const [session, farSession] = [near, far].map((fastPath, at) => {
    const socket = fastPath.openSocket({ address: `192.0.2.${1 + at}`, port: 7947 }, { ttl: 255 })
    const to = { address: `192.0.2.${2 - at}`, port: 7947 }
    return fastPath.openSession(socket, { to, remotePort: null, discriminator: 1, minTtl: 0 })
  })
  assert.ok(session !== undefined && farSession !== undefined)
  near.setSession(session, { ...idle, packet: bytes, intervalUs: 20_000, expected: bytes, detectUs: 300_000 }, false)
  far.setSession(farSession, { ...idle, packet: bytes, intervalUs: 50_000 }, true)

  /** Simulates 100 ms of a process that is throttled to 5 % of the CPU. */
  const runThrottledPeriod = async (): Promise<void> => {
    clock.stop()
    network.suspend('192.0.2.1')
    await wallClock.advance(95)
    clock.continue()
    network.resume('192.0.2.1')
    await wallClock.advance(5)
  }

  for (let i = 0; i < 50; i++) await runThrottledPeriod()
  assert.deepEqual(timeouts, [])

  far.close()
  const stoppedMs = wallClock.monotonicMs()
  for (let i = 0; i < 10; i++) await runThrottledPeriod()
  assert.equal(timeouts.length, 1)
  assert.ok((timeouts[0] ?? 0) - stoppedMs <= 2 * 300 + 100, `after ${(timeouts[0] ?? 0) - stoppedMs} ms`)
  near.close()
})
