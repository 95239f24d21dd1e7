// SPDX-License-Identifier: Apache-2.0
/** Contract tests for the `PeerSockets` interface, between two addresses of each IP family. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerAccess, PeerDial, PeerListener, PeerSockets, PeerStream } from '../../src/lib/peer-sockets.ts'
import { FAR, FAR6, Listening, NEAR, NEAR6, noFault } from './sockets-bench.ts'

export type PeerBench = Readonly<{
  near: PeerSockets
  far: PeerSockets
  /** Advances time until the promise settles. */
  settled<Value>(promise: Promise<Value>): Promise<Value>
  /** Advances time until the condition holds. Fails with `description` on timeout. */
  until(condition: () => boolean, what: string): Promise<void>
}>

type House = Readonly<{ listener: PeerListener; visitors: PeerStream[] }>
type Caller = Readonly<{ bench: PeerBench; house: House }>

const LONG_MS = 5000
/** Connect timeout for attempts that must be dropped. A longer wait would not change the result. */
const SHORT_MS = 250
const SECRET = 'correct horse'

async function open(bench: PeerBench, peers: Readonly<Record<string, PeerAccess>>, address = FAR): Promise<House> {
  const visitors: PeerStream[] = []
  const listener = await bench.settled(
    bench.far.listen({
      local: { address, port: 0 },
      peers: new Map(Object.entries(peers)),
      onStream: (stream) => visitors.push(stream),
      onFault: noFault,
    }),
  )
  return { listener, visitors }
}

/** Connects from the near to the far IPv4 address, unless the options override them. */
function dial({ bench, house }: Caller, options: Partial<PeerDial> & { address?: string } = {}): Promise<PeerStream> {
  const { address = FAR, ...rest } = options
  const to = { address, port: house.listener.local.port }
  return bench.settled(bench.near.dial({ to, from: NEAR, timeoutMs: LONG_MS, ...rest }))
}

function ends({ local, remote }: PeerStream) {
  return [local?.address, remote.address]
}

/** Asserts that a connection is accepted, has the expected addresses at both ends, and carries data both ways. */
async function talks(caller: Caller, options: Parameters<typeof dial>[1] = {}): Promise<void> {
  const { visitors } = caller.house
  const before = visitors.length
  const stream = await dial(caller, options)
  await caller.bench.until(() => visitors.length > before, 'the connection to be accepted')
  const visitor = visitors.at(-1)
  assert.ok(visitor)
  const { from = NEAR, address = FAR } = options
  assert.deepEqual(
    [ends(stream), ends(visitor)],
    [
      [from, address],
      [address, from],
    ],
  )
  const [near, far] = [new Listening(stream), new Listening(visitor)]
  near.stream.write(Buffer.from('ping'))
  far.stream.write(Buffer.from('pong'))
  await caller.bench.until(() => near.text === 'pong' && far.text === 'ping', 'bytes both ways')
  near.stream.destroy()
  await caller.bench.until(() => far.closed, 'the connection to close')
}

async function fails(promise: Promise<unknown>, code: string): Promise<void> {
  await assert.rejects(promise, (thrown: { name: string; kind: { code: string }; message: string }) => {
    assert.deepEqual([thrown.name, thrown.kind.code], ['Fault', code], thrown.message)
    return true
  })
}

/** Asserts that the listener accepts no connection: either the dial fails or the connection is reset at once. */
async function isReset(caller: Caller): Promise<void> {
  const before = caller.house.visitors.length
  const stream = await dial(caller).catch(() => null)
  if (stream) {
    const near = new Listening(stream)
    await caller.bench.until(() => near.closed, 'the connection to close')
    assert.ok(near.fault)
  }
  assert.equal(caller.house.visitors.length, before)
}

/** Registers the contract tests for one implementation of BGP peer sockets. `createFixture` is called once per test. */
export function peerSocketsContract(name: string, openBench: () => Promise<PeerBench>): void {
  const on = (title: string, body: (bench: PeerBench) => Promise<void>): void => {
    void test(`BGP peer sockets (${name}) ${title}`, async () => body(await openBench()))
  }
  const withHouse = (
    title: string,
    peers: Readonly<Record<string, PeerAccess>>,
    body: (caller: Caller) => Promise<void>,
  ) =>
    on(title, async (bench) => {
      const house = await open(bench, peers)
      await body({ bench, house })
      house.listener.close()
    })

  withHouse('accept a configured peer', { [NEAR]: {} }, (caller) => talks(caller))
  withHouse('reset a connection from an unknown peer', { '192.0.2.1': {} }, isReset)
  withHouse('reset every connection if no peer is configured', {}, isReset)
  withHouse('connect with matching TCP MD5 passwords', { [NEAR]: { md5: SECRET } }, (caller) =>
    talks(caller, { md5: SECRET }),
  )
  withHouse('connect with GTSM on both sides', { [NEAR]: { minTtl: 255 } }, (caller) => talks(caller, { minTtl: 255 }))
  withHouse('time out with a wrong password', { [NEAR]: { md5: SECRET } }, (caller) =>
    fails(dial(caller, { md5: 'wrong', timeoutMs: SHORT_MS }), 'timeout'),
  )
  withHouse('time out if a required password is missing', { [NEAR]: { md5: SECRET } }, (caller) =>
    fails(dial(caller, { timeoutMs: SHORT_MS }), 'timeout'),
  )
  withHouse('time out with an unexpected password', { [NEAR]: {} }, (caller) =>
    fails(dial(caller, { md5: SECRET, timeoutMs: SHORT_MS }), 'timeout'),
  )

  withHouse('apply setPeers() to new connections and keep established ones', { [NEAR]: {} }, async (caller) => {
    const { bench, house } = caller
    const first = new Listening(await dial(caller))
    await bench.until(() => house.visitors.length === 1, 'the first connection')
    house.listener.setPeers(new Map([[NEAR, { md5: SECRET }]]))
    await fails(dial(caller, { timeoutMs: SHORT_MS }), 'timeout')
    await talks(caller, { md5: SECRET })
    house.listener.setPeers(new Map())
    await isReset(caller)
    house.visitors[0]?.write(Buffer.from('still here'))
    await bench.until(() => first.text === 'still here', 'the first connection to keep working')
    first.stream.destroy()
  })

  on('refuse new connections after close() and keep established ones', async (bench) => {
    const house = await open(bench, { [NEAR]: {} })
    const caller = { bench, house }
    const first = new Listening(await dial(caller))
    await bench.until(() => house.visitors.length === 1, 'the first connection')
    const { port } = house.listener.local
    house.listener.close()
    house.listener.close()
    house.listener.setPeers(new Map())
    const to = { address: FAR, port }
    await fails(bench.settled(bench.near.dial({ to, from: NEAR, timeoutMs: LONG_MS })), 'refused')
    house.visitors[0]?.write(Buffer.from('still here'))
    await bench.until(() => first.text === 'still here', 'the first connection to keep working')
    first.stream.destroy()
  })

  on('accept IPv4 and IPv6 peers on a dual-stack listener', async (bench) => {
    const house = await open(bench, { [NEAR]: {}, [NEAR6]: { md5: SECRET } }, '::')
    const caller = { bench, house }
    await talks(caller)
    await talks(caller, { address: FAR6, from: NEAR6, md5: SECRET })
    house.listener.close()
  })

  withHouse('fail with noAddress for a non-local source address', { [NEAR]: {} }, (caller) =>
    fails(dial(caller, { from: '192.0.2.77' }), 'noAddress'),
  )
  withHouse('fail with addressInUse for a port that is in use', { [NEAR]: {} }, ({ bench, house }) =>
    fails(
      bench.settled(
        bench.far.listen({
          local: house.listener.local,
          peers: new Map(),
          onStream: () => undefined,
          onFault: noFault,
        }),
      ),
      'addressInUse',
    ),
  )
}
