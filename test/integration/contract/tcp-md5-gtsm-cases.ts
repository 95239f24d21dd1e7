// SPDX-License-Identifier: Apache-2.0
/**
 * Tests TCP MD5 signatures (RFC 2385) and GTSM (RFC 5082) for each IP family, on single-stack and dual-stack sockets.
 */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { openTcpDescriptor, setTtlOptions } from '../../../src/os/tcp-options.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import {
  assertConnects,
  assertDropped,
  assertReset,
  closeTcpServer,
  MD5_PASSWORD,
  startTcpServer,
  TIMEOUT_MS,
} from './tcp-fixture.ts'

/**
 * Each entry is a name, the listen address, the dialed address, the source address, a prefix that contains the source,
 * and an address outside that prefix.
 */
const FAMILIES = [
  {
    family: 'IPv4',
    listenAddress: '127.0.0.1',
    address: '127.0.0.1',
    from: '127.0.0.9',
    prefix: '127.0.0.0/16',
    outsider: '127.9.0.1',
  },
  {
    family: 'IPv6',
    listenAddress: 'fd00::1',
    address: 'fd00::1',
    from: 'fd00::2',
    prefix: 'fd00::/64',
    outsider: 'fd00:1::1',
  },
  {
    family: 'IPv4 on a dual-stack socket',
    listenAddress: '::',
    address: '127.0.0.1',
    from: '127.0.0.9',
    prefix: '127.0.0.0/16',
    outsider: '127.9.0.1',
  },
  {
    family: 'IPv6 on a dual-stack socket',
    listenAddress: '::',
    address: 'fd00::1',
    from: 'fd00::2',
    prefix: 'fd00::/64',
    outsider: 'fd00:1::1',
  },
] as const

const KEY_CASES: readonly Readonly<{
  name: string
  listenerKey: string | undefined
  dialerKey: string | undefined
  outcome: 'talks' | 'dropped'
}>[] = [
  { name: 'matching passwords', listenerKey: MD5_PASSWORD, dialerKey: MD5_PASSWORD, outcome: 'talks' },
  { name: 'no password on either side', listenerKey: undefined, dialerKey: undefined, outcome: 'talks' },
  { name: 'a password only on the listener', listenerKey: MD5_PASSWORD, dialerKey: undefined, outcome: 'dropped' },
  { name: 'a password only on the dialer', listenerKey: undefined, dialerKey: MD5_PASSWORD, outcome: 'dropped' },
  { name: 'different passwords', listenerKey: MD5_PASSWORD, dialerKey: `${MD5_PASSWORD}!`, outcome: 'dropped' },
  { name: 'matching 80-byte passwords', listenerKey: 'ü'.repeat(40), dialerKey: 'ü'.repeat(40), outcome: 'talks' },
]
const buildKeyOption = (md5: string | undefined) => (md5 === undefined ? {} : { md5 })

/** Registers the TCP MD5 tests: keys for addresses and prefixes, and key changes on a running listener. */
export function defineMd5Tests(): void {
  for (const { family, listenAddress, address, from, prefix, outsider } of FAMILIES) {
    for (const { name, listenerKey, dialerKey, outcome } of KEY_CASES) {
      for (const peer of [from, prefix]) {
        test(`a TCP MD5 connection (${family}, peer ${peer}) with ${name} has the outcome "${outcome}"`, async () => {
          const server = await startTcpServer({ peers: new Map([[peer, buildKeyOption(listenerKey)]]) }, listenAddress)
          const dialOptions = { address, from, ...buildKeyOption(dialerKey) }
          if (outcome === 'talks') await assertConnects(server, dialOptions)
          else await assertDropped(server, dialOptions)
          closeTcpServer(server)
        })
      }
    }

    test(`TCP MD5 (${family}) uses the key of the longest matching prefix, allows keyless peers, and resets unknown peers`, async () => {
      const peers = new Map([
        [prefix, { md5: 'wide' }],
        [from, { md5: 'narrow' }],
        [outsider, {}],
      ])
      const server = await startTcpServer({ peers }, listenAddress)
      await assertConnects(server, { address, from, md5: 'narrow' })
      await assertDropped(server, { address, from, md5: 'wide' })
      const neighbor = address // This address is in the prefix too.
      await assertConnects(server, { address, from: neighbor, md5: 'wide' })
      await assertDropped(server, { address, from: neighbor, md5: 'narrow' })
      await assertDropped(server, { address, from: neighbor })
      await assertConnects(server, { address, from: outsider })
      await assertReset(server, { address, from: outsider.replace(/1$/, '2') })
      closeTcpServer(server)
    })

    test(`TCP MD5 (${family}) applies key changes to a running listener and keeps established connections`, async () => {
      const server = await startTcpServer({ peers: new Map([[from, { md5: 'old' }]]) }, listenAddress)
      const earlier = await assertConnects(server, { address, from, md5: 'old' })
      server.listener.setPeers(new Map([[from, { md5: 'new' }]]))
      await assertDropped(server, { address, from, md5: 'old' })
      await assertConnects(server, { address, from, md5: 'new' })
      server.listener.setPeers(new Map([[from, {}]]))
      await assertDropped(server, { address, from, md5: 'new' })
      await assertConnects(server, { address, from })
      server.listener.setPeers(new Map([[prefix, { md5: 'all' }]]))
      await assertDropped(server, { address, from })
      await assertConnects(server, { address, from, md5: 'all' })
      server.listener.setPeers(new Map())
      await assertReset(server, { address, from })
      earlier.near.stream.write(Buffer.from(' again'))
      await waitUntil(() => earlier.far.text === 'ping again', 'the first connection to keep working', TIMEOUT_MS)
      closeTcpServer(server)
    })

    test(`TCP MD5 (${family}) resets an unsigned connection that was queued just before a password was set`, async () => {
      const server = await startTcpServer({ peers: new Map([[from, {}]]) }, listenAddress)
      await assertReset(server, { address, from }, async () => {
        // Node connects on the next tick and the kernel completes the handshake within that call. The listener accepts
        // in a later event loop phase.
        await new Promise<void>((resolve) => {
          process.nextTick(() => process.nextTick(resolve))
        })
        server.listener.setPeers(new Map([[from, { md5: MD5_PASSWORD }]]))
      })
      await assertConnects(server, { address, from, md5: MD5_PASSWORD })
      closeTcpServer(server)
    })
  }
}

/** Registers the GTSM tests: packets with a low TTL are dropped, for the whole listener or for one peer. */
export function defineGtsmTests(): void {
  for (const { family, listenAddress, address, from, outsider } of FAMILIES) {
    test(`GTSM (${family}) enforces the minimum TTL per listener, per peer and on outgoing connections`, async () => {
      const listenerWide = await startTcpServer({ peers: new Map([[from, {}]]), minTtl: 255 }, listenAddress)
      await assertDropped(listenerWide, { address, from, ttl: 254 })
      await assertConnects(listenerWide, { address, from })
      closeTcpServer(listenerWide)
      const peers = new Map([
        [from, { minTtl: 254 }],
        [outsider, {}],
      ])
      const perPeer = await startTcpServer({ peers }, listenAddress)
      await assertReset(perPeer, { address, from, ttl: 253 })
      await assertConnects(perPeer, { address, from, ttl: 254 })
      await assertConnects(perPeer, { address, from: outsider, ttl: 1 })
      closeTcpServer(perPeer)
      const far = await startTcpServer({ peers: new Map([[from, {}]]), ttl: 254 }, listenAddress)
      await assertDropped(far, { address, from, minTtl: 255 })
      await assertConnects(far, { address, from, minTtl: 254 })
      closeTcpServer(far)
    })

    test(`GTSM (${family}) also drops low-TTL segments on an established connection`, async () => {
      const server = await startTcpServer({ peers: new Map([[address, { minTtl: 255 }]]) }, listenAddress)
      const fd = openTcpDescriptor(address.includes(':') ? 'ipv6' : 'ipv4', 'test')
      setTtlOptions(fd, { ttl: 255, minTtl: 0 })
      const options = { fd, manualStart: true }
      const socket = new Socket(options)
      socket.connect({ host: address, port: server.listener.local.port })
      await waitUntil(() => server.accepted.length === 1, 'the connection to be accepted', TIMEOUT_MS)
      let received = ''
      server.accepted[0]?.listen({
        onData: (bytes) => (received += Buffer.from(bytes)),
        onEnd: () => undefined,
        onClose: () => undefined,
      })
      setTtlOptions(fd, { ttl: 254, minTtl: 0 })
      socket.write('from afar')
      await sleep(100)
      assert.equal(received, '')
      setTtlOptions(fd, { ttl: 255, minTtl: 0 })
      await waitUntil(() => received === 'from afar', 'the retransmission', TIMEOUT_MS)
      socket.destroy()
      closeTcpServer(server)
    })
  }
}
