// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the per-source rate limit on incoming connections on Linux. sandbox-requirements.ts adds the addresses below,
 * and leaves this process only the speaker's capabilities.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { limitAcceptRate } from '../../../src/os/accept-rate-limit.ts'
import { dialTcp } from '../../../src/os/bgp-tcp-dial.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'

/** Number of connections per second from one source that triggers the rate limit. */
const CONNECTIONS = 128
const FAMILIES = [
  // All addresses of an IPv6 /64 are treated as one source.
  { family: 'IPv4', host: '127.0.0.1', floodSources: ['127.0.0.2'], other: '127.0.0.3' },
  { family: 'IPv6', host: 'fd00::1', floodSources: ['fd00:1::1', 'fd00:1::2'], other: 'fd00:2::1' },
]

/**
 * Repeats the connection flood until it is throttled. On a slow machine, one flood may be spread over too much time to
 * hit the limit.
 */
async function waitUntilThrottled(flood: () => Promise<number>): Promise<void> {
  assert.equal(await flood(), CONNECTIONS, 'the first flood is accepted in full')
  for (let tries = 0; tries < 5; tries++) {
    const count = await flood()
    if (count === CONNECTIONS) continue
    assert.ok(
      count > CONNECTIONS / 8 && count < CONNECTIONS / 2,
      `${count} connections were accepted; expected about one in four`,
    )
    return
  }
  assert.fail('no flood was throttled')
}

for (const { family, host, floodSources, other } of FAMILIES) {
  test(`the TCP accept rate limit (${family}) admits a quarter of a flood, and spares open connections, other sources and on-link clients`, async (t) => {
    const accepted: Socket[] = []
    const server = createServer((socket) => accepted.push(socket.on('error', () => {})))
    limitAcceptRate(server)
    // Listen on both IP families, like a server without a bind address, with a backlog that holds every connection.
    await once(server.listen({ port: 0, host: '::', backlog: 4 * CONNECTIONS }), 'listening')
    const address = server.address()
    const port = typeof address === 'object' ? (address?.port ?? 0) : 0

    const dialled: Socket[] = []
    t.after(() => {
      for (const socket of [...dialled, ...accepted]) socket.destroy()
      server.close()
    })
    const dial = (localAddress: string): Socket => {
      const socket = connect({ host, port, localAddress }).on('error', () => {})
      dialled.push(socket)
      return socket
    }

    const flood = async (): Promise<number> => {
      const before = accepted.length
      for (let index = 0; index < CONNECTIONS; index++) dial(floodSources[index % floodSources.length] ?? '')
      // Stop counting before dropped SYNs are retransmitted after one second.
      const all = before + CONNECTIONS
      for (const endMs = performance.now() + 800; accepted.length < all && performance.now() < endMs;) await sleep(10)
      return accepted.length - before
    }

    await waitUntilThrottled(flood)

    // Clients on the link and from another source still connect.
    const [from = ''] = floodSources
    const near = await Promise.all(
      Array.from({ length: CONNECTIONS }, () => dialTcp({ to: { address: host, port }, from, timeoutMs: 900 })),
    )
    t.after(() => near.forEach((stream) => stream.destroy()))
    await once(dial(other), 'connect')

    // The connections from before the limit still work.
    const received = dialled.slice(0, CONNECTIONS).map((socket) => once(socket, 'data'))
    for (const socket of accepted.slice(0, CONNECTIONS)) socket.write('still here')
    await Promise.all(received)
  })
}
