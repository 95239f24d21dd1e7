// SPDX-License-Identifier: Apache-2.0
/** Tests IPv6 router discovery for unnumbered BGP on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { EthernetTap, enableIpv6, runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import {
  buildIcmpv6Frame,
  collectStdoutLines,
  createRouterDiscoveryFixture,
  createVethPair,
  type Icmpv6MessageSpec,
  PeerNamespace,
  type RouterDiscoveryFixture,
  waitForLinkLocal,
} from './router-discovery-fixture.ts'

const TIMEOUT_MS = 20_000
const PEER_SCRIPT = join(import.meta.dirname, 'router-discovery-peer-process.ts')

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup()
})

/** Starts router discovery on a link whose far end is a tap for injecting and capturing frames. */
async function createTappedFixture({ isSpeaker = false } = {}): Promise<RouterDiscoveryFixture & { tap: EthernetTap }> {
  createVethPair()
  cleanups.push(() => runIp('link', 'del', 'near'))
  runIp('link', 'set', 'far', 'up')
  const tap = new EthernetTap('far')
  await tap.ready
  cleanups.push(() => tap.close())
  const near = createRouterDiscoveryFixture({ isSpeaker })
  cleanups.push(() => near.close())
  await waitForLinkLocal(near)
  near.routers.watch(['near'])
  return { ...near, tap }
}

test('router discovery in two namespaces finds the peer, loses it on link down, and finds it again', async () => {
  const other = await PeerNamespace.create()
  cleanups.push(() => other.close())
  createVethPair()
  cleanups.push(() => runIp('link', 'del', 'near'))
  other.moveInterface('far')
  other.run('sysctl', '-qw', 'net.ipv6.conf.far.accept_dad=0')
  other.run('ip', 'link', 'set', 'far', 'up')

  const near = createRouterDiscoveryFixture()
  cleanups.push(() => near.close())
  await waitForLinkLocal(near)

  near.routers.watch(['near'])
  const child = other.start(process.execPath, PEER_SCRIPT, 'far')
  const peerOutput = collectStdoutLines(child)
  await waitUntil(
    () => peerOutput.length >= 2 && near.neighborChanges.length > 0,
    'both sides to discover each other',
    TIMEOUT_MS,
  )
  const [link] = JSON.parse(other.run('ip', '-json', '-6', 'address', 'show', 'dev', 'far', 'scope', 'link'))
  assert.deepEqual(peerOutput, ['ready', near.linkLocal()])
  assert.deepEqual(near.neighborChanges, [link.addr_info[0].local])

  runIp('link', 'set', 'near', 'down')
  await waitUntil(
    () => near.neighborChanges.at(-1) === '' && peerOutput.at(-1) === 'nobody',
    'both sides to lose their neighbor',
    TIMEOUT_MS,
  )

  runIp('link', 'set', 'near', 'up')
  await waitUntil(
    () => near.neighborChanges.length === 3 && peerOutput.length === 4,
    'both sides to rediscover each other',
    TIMEOUT_MS,
  )
  assert.deepEqual([near.neighborChanges[2], peerOutput[3]], [near.neighborChanges[0], near.linkLocal()])

  near.routers.watch([])
  assert.deepEqual(near.routers.listRouters('near'), [])
  assert.deepEqual(near.errors, [])
})

const PEER = 'fe800000000000000000000000000001'
const ADVERTISEMENT_HEX = '8600 0000 40 00 001e 00000000 00000000'
const INVALID_MESSAGES: Readonly<{ name: string; sent: Icmpv6MessageSpec }>[] = [
  { name: 'an advertisement with hop limit 254', sent: { from: PEER, hopLimit: 254, message: ADVERTISEMENT_HEX } },
  { name: 'an advertisement with hop limit 0', sent: { from: PEER, hopLimit: 0, message: ADVERTISEMENT_HEX } },
  {
    name: 'an advertisement from a global address',
    sent: { from: '20010db8000000000000000000000001', message: ADVERTISEMENT_HEX },
  },
  {
    name: 'an advertisement with a wrong checksum',
    sent: { from: PEER, message: ADVERTISEMENT_HEX, corruptChecksum: true },
  },
  {
    name: 'an advertisement with ICMPv6 code 1',
    sent: { from: PEER, message: ADVERTISEMENT_HEX.replace('8600', '8601') },
  },
  { name: 'a truncated advertisement', sent: { from: PEER, message: ADVERTISEMENT_HEX.slice(0, -3) } },
  {
    name: 'an advertisement with a zero-length option',
    sent: { from: PEER, message: `${ADVERTISEMENT_HEX} 0100 000000000000` },
  },
  { name: 'a neighbor advertisement', sent: { from: PEER, message: `8800 0000 e0000000 ${PEER} 0201 020000000001` } },
  { name: 'a redirect', sent: { from: PEER, message: `8900 0000 00000000 ${PEER} ${PEER}` } },
]

test('router discovery accepts a valid advertisement that follows invalid messages', async () => {
  const { tap, routers, neighborChanges } = await createTappedFixture()
  for (const { sent } of INVALID_MESSAGES) tap.send(buildIcmpv6Frame(sent))
  tap.send(buildIcmpv6Frame({ from: `${PEER.slice(0, -1)}2`, message: ADVERTISEMENT_HEX }))
  await waitUntil(() => neighborChanges.length > 0, 'the valid advertisement', TIMEOUT_MS)
  assert.deepEqual([neighborChanges, routers.listRouters('near')], [['fe80::2'], ['fe80::2']])
})

test('a speaker ignores the advertisements of more speakers than it has slots for, and finds the router', async () => {
  const { tap, neighborChanges } = await createTappedFixture({ isSpeaker: true })
  const message = `${ADVERTISEMENT_HEX} 0e01 6d6574616c62`
  for (const digit of '23456') tap.send(buildIcmpv6Frame({ from: PEER.slice(0, -1) + digit, message }))
  tap.send(buildIcmpv6Frame({ from: PEER, message: ADVERTISEMENT_HEX }))
  await waitUntil(() => neighborChanges.length > 0, 'the router', TIMEOUT_MS)
  assert.deepEqual(neighborChanges, ['fe80::1'])
})

for (const { name, sent } of INVALID_MESSAGES) {
  test(`IPv6 router discovery ignores ${name}`, async () => {
    const { tap, neighborChanges } = await createTappedFixture()
    tap.send(buildIcmpv6Frame(sent))
    await tap.drainWhenIdle()
    assert.deepEqual(neighborChanges, [])
  })
}

test('router discovery advertises with hop limit 255, lifetime 0 and the local MAC address, and replies to solicitations', async () => {
  const { tap, links, linkLocal } = await createTappedFixture()
  const { mac } = links.list().find(({ name }) => name === 'near') ?? {}
  const sent: string[] = []
  const collect = async (count: number, type: string) => {
    await waitUntil(
      () => {
        sent.push(...tap.drainFrames().map((bytes) => Buffer.from(bytes).toString('hex')))
        return sent.filter((hex) => isMessage(hex, type)).length >= count
      },
      `${count} of type ${type}`,
      TIMEOUT_MS,
    )
  }

  await collect(2, '86')
  await collect(2, '85')
  const advertisement = sent.find((entry) => isMessage(entry, '86')) ?? ''
  const hex = (mac ?? '').replaceAll(':', '')
  assert.match(advertisement, new RegExp(`^333300000001${hex}86dd60.{8}183aff`))
  assert.match(advertisement, new RegExp(`ff0200000000000000000000000000018600....0000000000000000000000000101${hex}$`))
  const solicitation = sent.find((entry) => isMessage(entry, '85')) ?? ''
  assert.match(solicitation, new RegExp(`^333300000002${hex}86dd60.{8}103aff`))
  assert.match(linkLocal(), /^fe80::/)

  await collect(3, '86')
  tap.send(buildIcmpv6Frame({ from: PEER, message: '8500 0000 00000000' }))
  const startedMs = performance.now()
  await collect(4, '86')
  assert.ok(performance.now() - startedMs < 6000, 'the reply precedes the next periodic advertisement')
})

function isMessage(hex: string, type: string): boolean {
  return hex.startsWith('86dd6', 24) && hex.startsWith('3aff', 40) && hex.startsWith(type, 108)
}

test('router discovery keeps only the first few routers of a flood without blocking the event loop', async () => {
  const { tap, neighborChanges, errors } = await createTappedFixture()
  // The kernel would install each one as a default router, which is slow.
  execFileSync('sysctl', ['-qw', 'net.ipv6.conf.near.accept_ra=0'])
  tap.send(buildIcmpv6Frame({ from: PEER, message: ADVERTISEMENT_HEX }))
  await waitUntil(() => neighborChanges.length > 0, 'the router', TIMEOUT_MS)
  for (let i = 2; i < 1000; i++) {
    const from = `fe80000000000000${i.toString(16).padStart(16, '0')}`
    tap.send(buildIcmpv6Frame({ from, message: ADVERTISEMENT_HEX }))
  }
  let ticks = 0
  const ticker = setInterval(() => ticks++, 5)
  await tap.drainWhenIdle()
  clearInterval(ticker)
  assert.match(neighborChanges.at(-1) ?? '', /^fe80::1( fe80::\w+){3}$/)
  assert.deepEqual(errors, [])
  assert.ok(ticks > 5)
})

test('router discovery listens only on watched interfaces, including one that appears later', async () => {
  runIp('link', 'add', 'other', 'type', 'veth', 'peer', 'name', 'beyond')
  cleanups.push(() => runIp('link', 'del', 'other'))
  enableIpv6('other')
  for (const name of ['other', 'beyond']) runIp('link', 'set', name, 'up')
  const beyond = new EthernetTap('beyond')
  await beyond.ready
  cleanups.push(() => beyond.close())

  const near = createRouterDiscoveryFixture()
  cleanups.push(() => near.close())
  near.routers.watch(['near'])

  createVethPair()
  cleanups.push(() => runIp('link', 'del', 'near'))
  runIp('link', 'set', 'far', 'up')
  const tap = new EthernetTap('far')
  await tap.ready
  cleanups.push(() => tap.close())
  await waitUntil(() => listAllRoutersInterfaces().includes('near'), 'the socket', TIMEOUT_MS)

  beyond.send(buildIcmpv6Frame({ from: PEER.replace(/1$/, '5'), message: ADVERTISEMENT_HEX }))
  await beyond.drainWhenIdle()
  tap.send(buildIcmpv6Frame({ from: PEER, message: ADVERTISEMENT_HEX }))
  await waitUntil(() => near.neighborChanges.length > 0, 'the router', TIMEOUT_MS)
  assert.deepEqual([near.neighborChanges, near.routers.listRouters('other')], [['fe80::1'], []])

  near.routers.watch(['other'])
  beyond.send(buildIcmpv6Frame({ from: PEER.replace(/1$/, '5'), message: ADVERTISEMENT_HEX }))
  await waitUntil(
    () => near.routers.listRouters('other')[0] === 'fe80::5',
    'the router on the other interface',
    TIMEOUT_MS,
  )
  assert.deepEqual(near.routers.listRouters('near'), [])
  assert.deepEqual(listAllRoutersInterfaces(), ['other'])
})

/** Returns the interfaces that have joined the all-routers multicast group (ff02::2). */
function listAllRoutersInterfaces(): string[] {
  const lines = readFileSync('/proc/net/igmp6', 'utf8').split('\n')
  return lines.flatMap((line) => {
    const [, name = '', group] = line.trim().split(/\s+/)
    return group === 'ff020000000000000000000000000002' ? [name] : []
  })
}

function countDescriptors(): number {
  return readdirSync('/proc/self/fd').length
}

test('router discovery leaks no file descriptors over 100 cycles of starting and stopping a watch', async () => {
  const { routers } = await createTappedFixture()
  const before = countDescriptors()
  for (let round = 0; round < 100; round++) {
    routers.watch([])
    routers.watch(['near'])
  }
  await waitUntil(() => countDescriptors() <= before, 'the sockets to be closed', TIMEOUT_MS)
  routers.close()
  routers.close()
  await waitUntil(() => countDescriptors() < before, 'the last socket to be closed', TIMEOUT_MS)
})
