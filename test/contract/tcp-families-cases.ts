// SPDX-License-Identifier: Apache-2.0
/**
 * Tests TCP MD5 signatures (RFC 2385) and GTSM (RFC 5082) for each IP family, on single-stack and dual-stack sockets.
 */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { openDescriptor, setHops } from '../../src/os/tcp-options.ts'
import { until } from '../lab/wire-namespace.ts'
import { closeHouse, isDropped, isReset, LONG_MS, openHouse, SECRET, talks } from './tcp-scene.ts'

/**
 * Each entry is a name, the listen address, the dialed address, the source address, a prefix that contains the source,
 * and an address outside that prefix.
 */
const FAMILIES = [
  ['IPv4', '127.0.0.1', '127.0.0.1', '127.0.0.9', '127.0.0.0/16', '127.9.0.1'],
  ['IPv6', 'fd00::1', 'fd00::1', 'fd00::2', 'fd00::/64', 'fd00:1::1'],
  ['IPv4 on a dual-stack socket', '::', '127.0.0.1', '127.0.0.9', '127.0.0.0/16', '127.9.0.1'],
  ['IPv6 on a dual-stack socket', '::', 'fd00::1', 'fd00::2', 'fd00::/64', 'fd00:1::1'],
] as const

const KEYS: readonly (readonly [string, string | undefined, string | undefined, 'talks' | 'dropped'])[] = [
  ['matching passwords', SECRET, SECRET, 'talks'],
  ['no password on either side', undefined, undefined, 'talks'],
  ['a password only on the listener', SECRET, undefined, 'dropped'],
  ['a password only on the dialer', undefined, SECRET, 'dropped'],
  ['different passwords', SECRET, `${SECRET}!`, 'dropped'],
  ['matching 80-byte passwords', 'ü'.repeat(40), 'ü'.repeat(40), 'talks'],
]
const withKey = (md5: string | undefined) => (md5 === undefined ? {} : { md5 })

/** Registers the TCP MD5 tests: keys for addresses and prefixes, and key changes on a running listener. */
export function passwords(): void {
  for (const [family, at, address, from, prefix, elsewhere] of FAMILIES) {
    for (const [name, theirs, ours, outcome] of KEYS) {
      for (const peer of [from, prefix]) {
        test(`TCP MD5 (${family}, peer ${peer}) with ${name} has the outcome "${outcome}"`, async () => {
          const house = await openHouse({ peers: new Map([[peer, withKey(theirs)]]) }, at)
          const calling = { address, from, ...withKey(ours) }
          if (outcome === 'talks') await talks(house, calling)
          else await isDropped(house, calling)
          closeHouse(house)
        })
      }
    }

    test(`TCP MD5 (${family}) uses the key of the longest matching prefix, allows keyless peers, and resets unknown peers`, async () => {
      const peers = new Map([
        [prefix, { md5: 'wide' }],
        [from, { md5: 'narrow' }],
        [elsewhere, {}],
      ])
      const house = await openHouse({ peers }, at)
      await talks(house, { address, from, md5: 'narrow' })
      await isDropped(house, { address, from, md5: 'wide' })
      const neighbor = address // This address is in the prefix too.
      await talks(house, { address, from: neighbor, md5: 'wide' })
      await isDropped(house, { address, from: neighbor, md5: 'narrow' })
      await isDropped(house, { address, from: neighbor })
      await talks(house, { address, from: elsewhere })
      await isReset(house, { address, from: elsewhere.replace(/1$/, '2') })
      closeHouse(house)
    })

    test(`TCP MD5 (${family}) applies key changes to a running listener and keeps established connections`, async () => {
      const house = await openHouse({ peers: new Map([[from, { md5: 'old' }]]) }, at)
      const earlier = await talks(house, { address, from, md5: 'old' })
      house.listener.setPeers(new Map([[from, { md5: 'new' }]]))
      await isDropped(house, { address, from, md5: 'old' })
      await talks(house, { address, from, md5: 'new' })
      house.listener.setPeers(new Map([[from, {}]]))
      await isDropped(house, { address, from, md5: 'new' })
      await talks(house, { address, from })
      house.listener.setPeers(new Map([[prefix, { md5: 'all' }]]))
      await isDropped(house, { address, from })
      await talks(house, { address, from, md5: 'all' })
      house.listener.setPeers(new Map())
      await isReset(house, { address, from })
      earlier.near.stream.write(Buffer.from(' again'))
      await until(() => earlier.far.text === 'ping again', 'the first connection to keep working', LONG_MS)
      closeHouse(house)
    })

    test(`TCP MD5 (${family}) resets an unsigned connection that was queued just before a password was set`, async () => {
      const house = await openHouse({ peers: new Map([[from, {}]]) }, at)
      await isReset(house, { address, from }, async () => {
        // Node connects on the next tick and the kernel completes the handshake within that call. The listener accepts
        // in a later event loop phase.
        await new Promise<void>((resolve) => {
          process.nextTick(() => process.nextTick(resolve))
        })
        house.listener.setPeers(new Map([[from, { md5: SECRET }]]))
      })
      await talks(house, { address, from, md5: SECRET })
      closeHouse(house)
    })
  }
}

/** Registers the GTSM tests: packets with a low TTL are dropped, for the whole listener or for one peer. */
export function hopLimits(): void {
  for (const [family, at, address, from, , elsewhere] of FAMILIES) {
    test(`GTSM (${family}) enforces the minimum TTL per listener, per peer and on outgoing connections`, async () => {
      const all = await openHouse({ peers: new Map([[from, {}]]), minTtl: 255 }, at)
      await isDropped(all, { address, from, ttl: 254 })
      await talks(all, { address, from })
      closeHouse(all)
      const peers = new Map([
        [from, { minTtl: 254 }],
        [elsewhere, {}],
      ])
      const one = await openHouse({ peers }, at)
      await isReset(one, { address, from, ttl: 253 })
      await talks(one, { address, from, ttl: 254 })
      await talks(one, { address, from: elsewhere, ttl: 1 })
      closeHouse(one)
      const far = await openHouse({ peers: new Map([[from, {}]]), ttl: 254 }, at)
      await isDropped(far, { address, from, minTtl: 255 })
      await talks(far, { address, from, minTtl: 254 })
      closeHouse(far)
    })

    test(`GTSM (${family}) also drops low-TTL segments on an established connection`, async () => {
      const house = await openHouse({ peers: new Map([[address, { minTtl: 255 }]]) }, at)
      const fd = openDescriptor(address.includes(':') ? 'ipv6' : 'ipv4', 'test')
      setHops(fd, { ttl: 255, minTtl: 0 })
      const options = { fd, manualStart: true }
      const socket = new Socket(options)
      socket.connect({ host: address, port: house.listener.local.port })
      await until(() => house.visitors.length === 1, 'the connection to be accepted', LONG_MS)
      let heard = ''
      house.visitors[0]?.listen({
        onData: (bytes) => (heard += Buffer.from(bytes)),
        onEnd: () => undefined,
        onClose: () => undefined,
      })
      setHops(fd, { ttl: 254, minTtl: 0 })
      socket.write('from afar')
      await sleep(100)
      assert.equal(heard, '')
      setHops(fd, { ttl: 255, minTtl: 0 })
      await until(() => heard === 'from afar', 'the retransmission', LONG_MS)
      socket.destroy()
      closeHouse(house)
    })
  }
}
