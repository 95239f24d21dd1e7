// SPDX-License-Identifier: Apache-2.0
/**
 * Tests IPv6 router discovery for unnumbered BGP on Linux. router-discovery.test.ts runs this file in a dedicated
 * network namespace.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { enableIpv6, ip, Tap, until } from '../lab/wire-namespace.ts'
import {
  frame,
  linesOf,
  type Near,
  OtherNamespace,
  openNear,
  type Sent,
  untilLinkLocal,
  wire,
} from './routers-scene.ts'

const LONG_MS = 20_000
const FAR = join(import.meta.dirname, 'routers-far.ts')

const cleaning: (() => unknown)[] = []
afterEach(async () => {
  for (const clean of cleaning.splice(0).toReversed()) await clean()
})

/** Starts router discovery on a link whose far end is a tap for injecting and capturing frames. */
async function openTapped(): Promise<Near & { tap: Tap }> {
  wire()
  cleaning.push(() => ip('link', 'del', 'near'))
  ip('link', 'set', 'far', 'up')
  const tap = new Tap('far')
  await tap.ready
  cleaning.push(() => tap.close())
  const near = openNear()
  cleaning.push(() => near.close())
  await untilLinkLocal(near)
  near.routers.watch(['near'])
  return { ...near, tap }
}

test('router discovery in two namespaces finds the peer, loses it on link down, and finds it again', async () => {
  const other = await OtherNamespace.open()
  cleaning.push(() => other.close())
  wire()
  cleaning.push(() => ip('link', 'del', 'near'))
  other.take('far')
  other.run('sysctl', '-qw', 'net.ipv6.conf.far.accept_dad=0')
  other.run('ip', 'link', 'set', 'far', 'up')
  const near = openNear()
  cleaning.push(() => near.close())
  await untilLinkLocal(near)
  near.routers.watch(['near'])
  const child = other.start(process.execPath, FAR, 'far')
  const heard = linesOf(child)
  await until(() => heard.length >= 2 && near.told.length > 0, 'both sides to discover each other', LONG_MS)
  const [link] = JSON.parse(other.run('ip', '-json', '-6', 'address', 'show', 'dev', 'far', 'scope', 'link'))
  assert.deepEqual(heard, ['ready', near.linkLocal()])
  assert.deepEqual(near.told, [link.addr_info[0].local])
  ip('link', 'set', 'near', 'down')
  await until(() => near.told.at(-1) === '' && heard.at(-1) === 'nobody', 'both sides to lose their neighbor', LONG_MS)
  ip('link', 'set', 'near', 'up')
  await until(() => near.told.length === 3 && heard.length === 4, 'both sides to rediscover each other', LONG_MS)
  assert.deepEqual([near.told[2], heard[3]], [near.told[0], near.linkLocal()])
  near.routers.watch([])
  assert.deepEqual(near.routers.neighbours('near'), [])
  assert.deepEqual(near.said, [])
})

const PEER = 'fe800000000000000000000000000001'
const ADVERTISED = '8600 0000 40 00 001e 00000000 00000000'
const HOSTILE: [string, Sent][] = [
  ['an advertisement with hop limit 254', { from: PEER, hopLimit: 254, message: ADVERTISED }],
  ['an advertisement with hop limit 0', { from: PEER, hopLimit: 0, message: ADVERTISED }],
  ['an advertisement from a global address', { from: '20010db8000000000000000000000001', message: ADVERTISED }],
  ['an advertisement with a wrong checksum', { from: PEER, message: ADVERTISED, spoil: true }],
  ['an advertisement with ICMPv6 code 1', { from: PEER, message: ADVERTISED.replace('8600', '8601') }],
  ['a truncated advertisement', { from: PEER, message: ADVERTISED.slice(0, -3) }],
  ['an advertisement with a zero-length option', { from: PEER, message: `${ADVERTISED} 0100 000000000000` }],
  ['a neighbor advertisement', { from: PEER, message: `8800 0000 e0000000 ${PEER} 0201 020000000001` }],
  ['a redirect', { from: PEER, message: `8900 0000 00000000 ${PEER} ${PEER}` }],
]

test('router discovery accepts a valid advertisement that follows invalid messages', async () => {
  const { tap, routers, told } = await openTapped()
  for (const [, sent] of HOSTILE) tap.send(frame(sent))
  tap.send(frame({ from: `${PEER.slice(0, -1)}2`, message: ADVERTISED }))
  await until(() => told.length > 0, 'the valid advertisement', LONG_MS)
  assert.deepEqual([told, routers.neighbours('near')], [['fe80::2'], ['fe80::2']])
})
for (const [name, sent] of HOSTILE) {
  test(`router discovery ignores ${name}`, async () => {
    const { tap, told } = await openTapped()
    tap.send(frame(sent))
    await tap.settle()
    assert.deepEqual(told, [])
  })
}

test('router discovery advertises with hop limit 255, lifetime 0 and the local MAC address, and replies to solicitations', async () => {
  const { tap, links, linkLocal } = await openTapped()
  const { mac } = links.list().find(({ name }) => name === 'near') ?? {}
  const sent: string[] = []
  const collect = async (count: number, type: string) => {
    await until(
      () => {
        sent.push(...tap.take().map((bytes) => Buffer.from(bytes).toString('hex')))
        return sent.filter((hex) => isMessage(hex, type)).length >= count
      },
      `${count} of type ${type}`,
      LONG_MS,
    )
  }
  await collect(2, '86')
  await collect(2, '85')
  const advertised = sent.find((one) => isMessage(one, '86')) ?? ''
  const hex = (mac ?? '').replaceAll(':', '')
  assert.match(advertised, new RegExp(`^333300000001${hex}86dd60.{8}183aff`))
  assert.match(advertised, new RegExp(`ff0200000000000000000000000000018600....0000000000000000000000000101${hex}$`))
  const asked = sent.find((one) => isMessage(one, '85')) ?? ''
  assert.match(asked, new RegExp(`^333300000002${hex}86dd60.{8}103aff`))
  assert.match(linkLocal(), /^fe80::/)
  await collect(3, '86')
  tap.send(frame({ from: PEER, message: '8500 0000 00000000' }))
  const startedMs = performance.now()
  await collect(4, '86')
  assert.ok(performance.now() - startedMs < 6000, 'the reply precedes the next periodic advertisement')
})

function isMessage(hex: string, type: string): boolean {
  return hex.startsWith('86dd6', 24) && hex.startsWith('3aff', 40) && hex.startsWith(type, 108)
}

test('router discovery keeps only the first few routers of a flood without blocking the event loop', async () => {
  const { tap, told, said } = await openTapped()
  // The kernel would install each one as a default router, which is slow.
  execFileSync('sysctl', ['-qw', 'net.ipv6.conf.near.accept_ra=0'])
  tap.send(frame({ from: PEER, message: ADVERTISED }))
  await until(() => told.length > 0, 'the router', LONG_MS)
  for (let i = 2; i < 1000; i++) {
    const from = `fe80000000000000${i.toString(16).padStart(16, '0')}`
    tap.send(frame({ from, message: ADVERTISED }))
  }
  let turns = 0
  const turning = setInterval(() => turns++, 5)
  await tap.settle()
  clearInterval(turning)
  assert.match(told.at(-1) ?? '', /^fe80::1( fe80::\w+){3}$/)
  assert.deepEqual(said, [])
  assert.ok(turns > 5)
})

test('router discovery listens only on watched interfaces, including one that appears later', async () => {
  ip('link', 'add', 'other', 'type', 'veth', 'peer', 'name', 'beyond')
  cleaning.push(() => ip('link', 'del', 'other'))
  enableIpv6('other')
  for (const name of ['other', 'beyond']) ip('link', 'set', name, 'up')
  const beyond = new Tap('beyond')
  await beyond.ready
  cleaning.push(() => beyond.close())
  const near = openNear()
  cleaning.push(() => near.close())
  near.routers.watch(['near'])
  wire()
  cleaning.push(() => ip('link', 'del', 'near'))
  ip('link', 'set', 'far', 'up')
  const tap = new Tap('far')
  await tap.ready
  cleaning.push(() => tap.close())
  await until(() => groups().includes('near'), 'the socket', LONG_MS)
  beyond.send(frame({ from: PEER.replace(/1$/, '5'), message: ADVERTISED }))
  await beyond.settle()
  tap.send(frame({ from: PEER, message: ADVERTISED }))
  await until(() => near.told.length > 0, 'the router', LONG_MS)
  assert.deepEqual([near.told, near.routers.neighbours('other')], [['fe80::1'], []])
  near.routers.watch(['other'])
  beyond.send(frame({ from: PEER.replace(/1$/, '5'), message: ADVERTISED }))
  await until(() => near.routers.neighbours('other')[0] === 'fe80::5', 'the router on the other interface', LONG_MS)
  assert.deepEqual(near.routers.neighbours('near'), [])
  assert.deepEqual(groups(), ['other'])
})

/** Returns the interfaces that have joined the all-routers multicast group (ff02::2). */
function groups(): string[] {
  const lines = readFileSync('/proc/net/igmp6', 'utf8').split('\n')
  return lines.flatMap((line) => {
    const [, name = '', group] = line.trim().split(/\s+/)
    return group === 'ff020000000000000000000000000002' ? [name] : []
  })
}

function descriptors(): number {
  return readdirSync('/proc/self/fd').length
}

test('router discovery leaks no file descriptors over 100 cycles of starting and stopping a watch', async () => {
  const { routers } = await openTapped()
  const before = descriptors()
  for (let round = 0; round < 100; round++) {
    routers.watch([])
    routers.watch(['near'])
  }
  await until(() => descriptors() <= before, 'the sockets to be closed', LONG_MS)
  routers.close()
  routers.close()
  await until(() => descriptors() < before, 'the last socket to be closed', LONG_MS)
})
