// SPDX-License-Identifier: Apache-2.0
/** Contract tests for the `BgpSockets` interface, between two addresses of each IP family. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type {
  BgpDialOptions,
  BgpListenSocket,
  BgpPeerSecurity,
  BgpSockets,
  BgpStream,
} from '../../../src/net/bgp-sockets.ts'
import { FAR_IPV4, FAR_IPV6, failOnError, NEAR_IPV4, NEAR_IPV6, StreamRecorder } from './sockets-fixture.ts'

export type PeerSocketsFixture = Readonly<{
  near: BgpSockets
  far: BgpSockets
  /** Advances time until the promise settles. */
  waitForPromise<Value>(promise: Promise<Value>): Promise<Value>
  /** Advances time until the condition holds. Fails with `description` on timeout. */
  waitUntil(condition: () => boolean, description: string): Promise<void>
}>

type TestServer = Readonly<{ listener: BgpListenSocket; accepted: BgpStream[] }>
type DialContext = Readonly<{ fixture: PeerSocketsFixture; server: TestServer }>

const TIMEOUT_MS = 5000
/** Connect timeout for attempts that must be dropped. A longer wait would not change the result. */
const DROP_TIMEOUT_MS = 250
const SECRET = 'correct horse'

async function startServer(
  fixture: PeerSocketsFixture,
  peers: Readonly<Record<string, BgpPeerSecurity>>,
  address = FAR_IPV4,
): Promise<TestServer> {
  const accepted: BgpStream[] = []
  const listener = await fixture.waitForPromise(
    fixture.far.listen({
      local: { address, port: 0 },
      peers: new Map(Object.entries(peers)),
      onStream: (stream) => accepted.push(stream),
      onError: failOnError,
    }),
  )
  return { listener, accepted }
}

/** Connects from the near to the far IPv4 address, unless the options override them. */
function dial(
  { fixture, server }: DialContext,
  options: Partial<BgpDialOptions> & { address?: string } = {},
): Promise<BgpStream> {
  const { address = FAR_IPV4, ...rest } = options
  const to = { address, port: server.listener.local.port }
  return fixture.waitForPromise(fixture.near.dial({ to, from: NEAR_IPV4, timeoutMs: TIMEOUT_MS, ...rest }))
}

function getAddresses({ local, remote }: BgpStream) {
  return [local?.address, remote.address]
}

/** Asserts that a connection is accepted, has the expected addresses at both ends, and carries data both ways. */
async function assertConnects(context: DialContext, options: Parameters<typeof dial>[1] = {}): Promise<void> {
  const { accepted } = context.server
  const before = accepted.length
  const stream = await dial(context, options)
  await context.fixture.waitUntil(() => accepted.length > before, 'the connection to be accepted')
  const inbound = accepted.at(-1)
  assert.ok(inbound)
  const { from = NEAR_IPV4, address = FAR_IPV4 } = options
  assert.deepEqual(
    [getAddresses(stream), getAddresses(inbound)],
    [
      [from, address],
      [address, from],
    ],
  )
  const [near, far] = [new StreamRecorder(stream), new StreamRecorder(inbound)]
  near.stream.write(Buffer.from('ping'))
  far.stream.write(Buffer.from('pong'))
  await context.fixture.waitUntil(() => near.text === 'pong' && far.text === 'ping', 'bytes both ways')
  near.stream.destroy()
  await context.fixture.waitUntil(() => far.closed, 'the connection to close')
}

async function assertRejectsWithCode(promise: Promise<unknown>, code: string): Promise<void> {
  await assert.rejects(promise, (thrown: { name: string; kind: { code: string }; message: string }) => {
    assert.deepEqual([thrown.name, thrown.kind.code], ['OperationalError', code], thrown.message)
    return true
  })
}

/** Asserts that the listener accepts no connection: either the dial fails or the connection is reset at once. */
async function assertReset(context: DialContext): Promise<void> {
  const before = context.server.accepted.length
  const stream = await dial(context).catch(() => null)
  if (stream) {
    const near = new StreamRecorder(stream)
    await context.fixture.waitUntil(() => near.closed, 'the connection to close')
    assert.ok(near.error)
  }
  assert.equal(context.server.accepted.length, before)
}

/** Registers the contract tests for one implementation of BGP peer sockets. `createFixture` is called once per test. */
export function definePeerSocketsTests(name: string, createFixture: () => Promise<PeerSocketsFixture>): void {
  const defineTest = (title: string, body: (fixture: PeerSocketsFixture) => Promise<void>): void => {
    void test(`the TCP sockets for BGP peers (${name}) meet the contract: ${title}`, async () =>
      body(await createFixture()))
  }
  const defineServerTest = (
    title: string,
    peers: Readonly<Record<string, BgpPeerSecurity>>,
    body: (context: DialContext) => Promise<void>,
  ) =>
    defineTest(title, async (fixture) => {
      const server = await startServer(fixture, peers)
      await body({ fixture, server })
      server.listener.close()
    })

  defineServerTest('accept a configured peer', { [NEAR_IPV4]: {} }, (context) => assertConnects(context))
  defineServerTest('reset a connection from an unknown peer', { '192.0.2.1': {} }, assertReset)
  defineServerTest('reset every connection if no peer is configured', {}, assertReset)
  defineServerTest('connect with matching TCP MD5 passwords', { [NEAR_IPV4]: { md5: SECRET } }, (context) =>
    assertConnects(context, { md5: SECRET }),
  )
  defineServerTest('connect with GTSM on both sides', { [NEAR_IPV4]: { minTtl: 255 } }, (context) =>
    assertConnects(context, { minTtl: 255 }),
  )
  defineServerTest('time out with a wrong password', { [NEAR_IPV4]: { md5: SECRET } }, (context) =>
    assertRejectsWithCode(dial(context, { md5: 'wrong', timeoutMs: DROP_TIMEOUT_MS }), 'timeout'),
  )
  defineServerTest('time out if a required password is missing', { [NEAR_IPV4]: { md5: SECRET } }, (context) =>
    assertRejectsWithCode(dial(context, { timeoutMs: DROP_TIMEOUT_MS }), 'timeout'),
  )
  defineServerTest('time out with an unexpected password', { [NEAR_IPV4]: {} }, (context) =>
    assertRejectsWithCode(dial(context, { md5: SECRET, timeoutMs: DROP_TIMEOUT_MS }), 'timeout'),
  )

  defineServerTest(
    'apply setPeers() to new connections and keep established ones',
    { [NEAR_IPV4]: {} },
    async (context) => {
      const { fixture, server } = context
      const first = new StreamRecorder(await dial(context))
      await fixture.waitUntil(() => server.accepted.length === 1, 'the first connection')
      server.listener.setPeers(new Map([[NEAR_IPV4, { md5: SECRET }]]))
      await assertRejectsWithCode(dial(context, { timeoutMs: DROP_TIMEOUT_MS }), 'timeout')
      await assertConnects(context, { md5: SECRET })
      server.listener.setPeers(new Map())
      await assertReset(context)
      server.accepted[0]?.write(Buffer.from('still here'))
      await fixture.waitUntil(() => first.text === 'still here', 'the first connection to keep working')
      first.stream.destroy()
    },
  )

  defineTest('refuse new connections after close() and keep established ones', async (fixture) => {
    const server = await startServer(fixture, { [NEAR_IPV4]: {} })
    const context = { fixture, server }
    const first = new StreamRecorder(await dial(context))
    await fixture.waitUntil(() => server.accepted.length === 1, 'the first connection')
    const { port } = server.listener.local
    server.listener.close()
    server.listener.close()
    server.listener.setPeers(new Map())
    const to = { address: FAR_IPV4, port }
    await assertRejectsWithCode(
      fixture.waitForPromise(fixture.near.dial({ to, from: NEAR_IPV4, timeoutMs: TIMEOUT_MS })),
      'refused',
    )
    server.accepted[0]?.write(Buffer.from('still here'))
    await fixture.waitUntil(() => first.text === 'still here', 'the first connection to keep working')
    first.stream.destroy()
  })

  defineTest('accept IPv4 and IPv6 peers on a dual-stack listener', async (fixture) => {
    const server = await startServer(fixture, { [NEAR_IPV4]: {}, [NEAR_IPV6]: { md5: SECRET } }, '::')
    const context = { fixture, server }
    await assertConnects(context)
    await assertConnects(context, { address: FAR_IPV6, from: NEAR_IPV6, md5: SECRET })
    server.listener.close()
  })

  defineServerTest('fail with noAddress for a non-local source address', { [NEAR_IPV4]: {} }, (context) =>
    assertRejectsWithCode(dial(context, { from: '192.0.2.77' }), 'noAddress'),
  )
  defineServerTest('fail with addressInUse for a port that is in use', { [NEAR_IPV4]: {} }, ({ fixture, server }) =>
    assertRejectsWithCode(
      fixture.waitForPromise(
        fixture.far.listen({
          local: server.listener.local,
          peers: new Map(),
          onStream: () => undefined,
          onError: failOnError,
        }),
      ),
      'addressInUse',
    ),
  )
}
