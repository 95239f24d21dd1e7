// SPDX-License-Identifier: Apache-2.0
/** Tests the TCP transport for BGP on Linux. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { constants } from 'node:os'
import { test } from 'node:test'
import { dialTcp } from '../../../src/os/bgp-tcp-dial.ts'
import { listenForBgpPeers } from '../../../src/os/bgp-tcp-listen.ts'
import { loadNativeAddon } from '../../../src/os/native-addon.ts'
import { createVethPairWithoutIpv6, enableIpv6, runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { failOnError } from './sockets-fixture.ts'
import {
  assertConnects,
  assertDropped,
  assertRejectsWithCode,
  assertReset,
  closeTcpServer,
  dialServer,
  MD5_PASSWORD,
  startTcpServer,
  type TcpDialOptions,
  TIMEOUT_MS,
} from './tcp-fixture.ts'
import { defineGtsmTests, defineMd5Tests } from './tcp-md5-gtsm-cases.ts'

const LOCAL_IPV6_ADDRESSES = ['fd00::1', 'fd00::2', 'fd00:1::1', 'fd00:1::2']
runIp('link', 'set', 'lo', 'up')
for (const address of LOCAL_IPV6_ADDRESSES) runIp('address', 'add', `${address}/128`, 'dev', 'lo', 'nodad')
createVethPairWithoutIpv6('near', 'far')
for (const name of ['near', 'far']) enableIpv6(name)

function readLinkLocal(name: string): string {
  const [link] = JSON.parse(
    execFileSync('ip', ['-json', '-6', 'address', 'show', 'dev', name, 'scope', 'link'], { encoding: 'utf8' }),
  )
  return link?.addr_info[0]?.local ?? ''
}
await waitUntil(() => readLinkLocal('near') !== '' && readLinkLocal('far') !== '', 'link-local addresses')

defineMd5Tests()
defineGtsmTests()

test('a BGP listener on all addresses accepts its IPv4 peers on a kernel without IPv6', async (t) => {
  const addon = loadNativeAddon()
  const openSocket = addon.tcpOpen.bind(addon)
  t.mock.method(addon, 'tcpOpen', (family: 4 | 6) =>
    family === 6 ? -constants.errno.EAFNOSUPPORT : openSocket(family),
  )
  const peers = new Map(['127.0.0.1', 'fd00::1'].map((address) => [address, { md5: MD5_PASSWORD }]))

  const server = await startTcpServer({ peers }, '::')

  await assertConnects(server, { address: '127.0.0.1', md5: MD5_PASSWORD })
  await assertDropped(server, { address: '127.0.0.1' })
  await assertRejectsWithCode(startTcpServer({ peers }, 'fd00::1'), 'system', /EAFNOSUPPORT/)
  closeTcpServer(server)
})

test('BGP TCP sockets send with TTL 255 and DSCP CS6 by default', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.0/8', {}]]) }, '127.0.0.1')
  const rules = `table ip seen { chain in { type filter hook input priority 0
    tcp dport ${server.listener.local.port} ip ttl 255 ip dscp cs6 counter
    tcp sport ${server.listener.local.port} ip ttl 255 ip dscp cs6 tcp flags ack counter
  }
}`
  execFileSync('nft', ['-f', '-'], { input: rules })
  await assertConnects(server, { address: '127.0.0.1' })
  const seen = execFileSync('nft', ['list', 'table', 'ip', 'seen'], { encoding: 'utf8' })
  execFileSync('nft', ['delete', 'table', 'ip', 'seen'])
  assert.deepEqual(
    [...seen.matchAll(/packets (\d+)/g)].map(([, count]) => Number(count) > 0),
    [true, true],
  )
  closeTcpServer(server)
})

test("BGP TCP sockets use the requested source address, or else the route's", async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.0/8', {}]]) }, '::')
  const chosen = await dialServer(server, { address: '127.0.0.1', from: '127.3.2.1' })
  assert.equal(chosen.local.address, '127.3.2.1')
  const routed = await dialServer(server, { address: '::ffff:127.0.0.1' })
  assert.equal(routed.local.address, '127.0.0.1')
  await waitUntil(() => server.accepted.length === 2, 'both', TIMEOUT_MS)
  const ends = server.accepted.map(({ local, remote }) => [local.address, remote.address])
  assert.deepEqual(ends, [
    ['127.0.0.1', '127.3.2.1'],
    ['127.0.0.1', '127.0.0.1'],
  ])
  for (const stream of [chosen, routed]) stream.destroy()
  closeTcpServer(server)
})

test('a BGP TCP stream reports unacknowledged data while it retransmits, and recovers after an ACK', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.0/8', {}]]) }, '127.0.0.1')
  const stream = await dialServer(server, { address: '127.0.0.1' })
  assert.equal(stream.isRetransmitting(), false)
  const rule = `tcp dport ${server.listener.local.port} drop`
  execFileSync('nft', ['-f', '-'], {
    input: `table ip cut { chain in { type filter hook input priority 0; ${rule}; }; }`,
  })
  stream.write(Buffer.from('ping'))
  await waitUntil(() => stream.isRetransmitting(), 'a retransmission', TIMEOUT_MS)
  execFileSync('nft', ['delete', 'table', 'ip', 'cut'])
  await waitUntil(() => !stream.isRetransmitting(), 'the acknowledgement', TIMEOUT_MS)
  stream.destroy()
  closeTcpServer(server)
})

const CLOSED_IPV4 = { address: '127.0.0.1', port: 9 }
const CLOSED_IPV6 = { address: 'fd00::1', port: 9 }
const DIAL_ERRORS: readonly Readonly<{
  name: string
  dial: Parameters<typeof dialTcp>[0]
  code: string
  message: RegExp
}>[] = [
  {
    name: 'a closed port',
    dial: { to: CLOSED_IPV4, timeoutMs: TIMEOUT_MS },
    code: 'refused',
    message: /^cannot connect to 127\.0\.0\.1 port 9: connection refused$/,
  },
  {
    name: 'a non-local IPv4 source address',
    dial: { to: CLOSED_IPV4, from: '192.0.2.77', timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /from 192\.0\.2\.77: this machine has no such address$/,
  },
  {
    name: 'a non-local IPv6 source address',
    dial: { to: CLOSED_IPV6, from: 'fd00::77', timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /from fd00::77: this machine has no such address$/,
  },
  {
    name: 'a source address of the other IP family',
    dial: { to: CLOSED_IPV4, from: 'fd00::1', timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /the source and destination are in different IP families$/,
  },
  {
    name: 'a link-local source without an interface',
    dial: { to: CLOSED_IPV6, from: 'fe80::1', timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /the link-local address fe80::1 needs an interface, as in fe80::1%eth0$/,
  },
  {
    name: 'a link-local source on a missing interface',
    dial: { to: CLOSED_IPV6, from: 'fe80::1%absent', timeoutMs: TIMEOUT_MS },
    code: 'noLink',
    message: /there is no such interface$/,
  },
  {
    name: 'a missing device',
    dial: { to: CLOSED_IPV4, device: 'absent', timeoutMs: TIMEOUT_MS },
    code: 'noLink',
    message: /on interface absent: there is no such interface$/,
  },
  {
    name: 'an overlong device name',
    dial: { to: CLOSED_IPV4, device: 'x'.repeat(99), timeoutMs: TIMEOUT_MS },
    code: 'noLink',
    message: /no such interface$/,
  },
  {
    name: 'a host name instead of an address',
    dial: { to: { address: 'router', port: 9 }, timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /^'router' is not an IP address$/,
  },
  {
    name: 'an overlong password',
    dial: { to: CLOSED_IPV4, md5: 'x'.repeat(81), timeoutMs: TIMEOUT_MS },
    code: 'badPassword',
    message: /has 81 bytes, and TCP MD5 allows at most 80$/,
  },
  {
    name: 'an empty password',
    dial: { to: CLOSED_IPV4, md5: '', timeoutMs: TIMEOUT_MS },
    code: 'badPassword',
    message: /it is empty$/,
  },
  {
    name: 'a link-local peer without an interface',
    dial: { to: { address: 'fe80::1', port: 9 }, timeoutMs: TIMEOUT_MS },
    code: 'noAddress',
    message: /fe80::1 port 9: a link-local address needs an interface, as in fe80::1%eth0$/,
  },
  {
    name: 'a destination without a route',
    dial: { to: { address: '192.0.2.1', port: 9 }, timeoutMs: TIMEOUT_MS },
    code: 'unreachable',
    message: /no route to the destination network$/,
  },
  {
    name: 'a closed port with a password',
    dial: { to: CLOSED_IPV4, md5: 'x', timeoutMs: 100 },
    code: 'timeout',
    message:
      /within 100 ms. The cause may be a firewall, or another password. Open the port, and compare the passwords$/,
  },
]
for (const { name, dial, code, message } of DIAL_ERRORS) {
  test(`opening an outgoing TCP connection with dialTcp fails with the error ${code} for ${name}`, () =>
    assertRejectsWithCode(dialTcp(dial), code, message))
}

test('dialTcp times out when SYNs are dropped, and the connection does not complete later', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.0/8', {}]]) }, '127.0.0.1')
  execFileSync('nft', ['-f', '-'], {
    input: 'table ip cut { chain in { type filter hook input priority 0\n tcp flags syn drop\n }\n }',
  })
  await assertDropped(server, { address: '127.0.0.1' })
  execFileSync('nft', ['delete', 'table', 'ip', 'cut'])
  await assertConnects(server, { address: '127.0.0.1' })
  assert.equal(server.accepted.length, 1)
  closeTcpServer(server)
})

test('link-local BGP peers are scoped by zone or device, and keys do not apply across interfaces', async () => {
  const [near, far] = [readLinkLocal('near'), readLinkLocal('far')]
  const peers = new Map([[`${near}%far`, { md5: MD5_PASSWORD }]])
  const server = await startTcpServer({ peers }, '::')
  const { far: accepted } = await assertConnects(server, {
    address: `${far}%near`,
    from: `${near}%near`,
    md5: MD5_PASSWORD,
  })
  assert.equal(accepted.stream.remote.address, `${near}%far`)
  await assertConnects(server, { address: far, device: 'near', md5: MD5_PASSWORD })
  await assertDropped(server, { address: `${far}%near` })
  server.listener.setPeers(new Map([[`${near}%near`, { md5: MD5_PASSWORD }]]))
  await assertReset(server, { address: `${far}%near`, md5: MD5_PASSWORD })
  closeTcpServer(server)
})

test('a BGP TCP socket that is bound to a device neither accepts nor connects through another one', async () => {
  const [near, far] = [readLinkLocal('near'), readLinkLocal('far')]
  const peers = new Map([
    ['fe80::/10', { md5: MD5_PASSWORD }],
    ['127.0.0.0/8', {}],
  ])
  const server = await startTcpServer({ peers, device: 'far' }, '::')
  await assertConnects(server, { address: far, device: 'near', md5: MD5_PASSWORD })
  assert.equal(server.accepted[0]?.remote.address, `${near}%far`)
  await assertRejectsWithCode(dialServer(server, { address: '127.0.0.1' }), 'refused', /connection refused$/)
  closeTcpServer(server)
  const inside = await startTcpServer({ peers, device: 'lo' }, '127.0.0.1')
  await assertConnects(inside, { address: '127.0.0.1', device: 'lo' })
  await assert.rejects(dialServer(inside, { address: '127.0.0.1', device: 'near' }, 250), { name: 'OperationalError' })
  assert.equal(inside.accepted.length, 1)
  closeTcpServer(inside)
})

test('dialTcp binds a link-local source address without a zone when a device is given', async () => {
  const server = await startTcpServer({ peers: new Map([['fe80::/10', {}]]) }, '::')
  const dialOptions: TcpDialOptions = { address: readLinkLocal('far'), device: 'near', from: readLinkLocal('near') }
  await assertConnects(server, dialOptions)
  closeTcpServer(server)
})

const startListener = (
  address: string,
  port: number,
  overrides: Partial<Parameters<typeof listenForBgpPeers>[0]> = {},
) =>
  listenForBgpPeers({
    local: { address, port },
    peers: new Map(),
    onStream: () => undefined,
    onError: failOnError,
    ...overrides,
  })

test('listenForBgpPeers explains address, device and password errors', async () => {
  const first = await startListener('127.0.0.1', 0)
  const { port } = first.local
  await assertRejectsWithCode(
    startListener('127.0.0.1', port),
    'addressInUse',
    /^cannot listen on TCP 127\.0\.0\.1 port \d+: address already in use/,
  )
  first.close()
  const second = await startListener('127.0.0.1', port)
  second.close()
  await assertRejectsWithCode(startListener('192.0.2.77', 0), 'noAddress', /this machine has no such address$/)
  await assertRejectsWithCode(startListener('router', 0), 'noAddress', /is not an IP address$/)
  await assertRejectsWithCode(
    startListener('127.0.0.1', 0, { device: 'absent' }),
    'noLink',
    /there is no such interface$/,
  )
  const peers = new Map([['127.0.0.1', { md5: 'x'.repeat(81) }]])
  await assertRejectsWithCode(startListener('127.0.0.1', 0, { peers }), 'badPassword', /81 bytes/)
})

test('setPeers reports when TCP MD5 keys exhaust socket memory, and rejects peers whose key is not installed', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.9', { md5: 'first' }]]) }, '127.0.0.1')
  const many = Array.from({ length: 4000 }, (_, i) => [`10.0.${i >> 8}.${i & 255}`, { md5: 'x' }] as const)
  const last = ['127.0.0.8', { md5: 'last' }] as const
  const setMany = () => server.listener.setPeers(new Map([['127.0.0.9', { md5: 'first' }], ...many, last]))
  const message = /no memory for more keys; raise the sysctl net\.core\.optmem_max$/
  assert.throws(setMany, { name: 'OperationalError', message })
  await assertReset(server, { address: '127.0.0.1', from: '127.0.0.8' })
  await assertDropped(server, { address: '127.0.0.1', from: '127.0.0.8', md5: 'last' })
  await assertConnects(server, { address: '127.0.0.1', from: '127.0.0.9', md5: 'first' })
  server.listener.setPeers(new Map([last]))
  await assertConnects(server, { address: '127.0.0.1', from: '127.0.0.8', md5: 'last' })
  closeTcpServer(server)
})

test('a closed TCP listener does not touch its file descriptor after it has been reused', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.1', {}]]) }, '127.0.0.1')
  server.listener.close()
  server.listener.close()
  const before = countDescriptors()
  const other = await startTcpServer({ peers: new Map([['127.0.0.1', {}]]) }, '127.0.0.1')
  server.listener.setPeers(new Map([['127.0.0.1', { md5: MD5_PASSWORD }]]))
  await assertConnects(other, { address: '127.0.0.1' })
  assert.ok(countDescriptors() > before)
  closeTcpServer(other)
})

function countDescriptors(): number {
  return readdirSync('/proc/self/fd').length
}

/** Waits until at most `count` file descriptors are open, because closing is asynchronous. */
async function waitForDescriptorCount(count: number): Promise<void> {
  await waitUntil(
    () => countDescriptors() <= count,
    `no more than ${count} descriptors; there are ${countDescriptors()}`,
    TIMEOUT_MS,
  )
}

test('200 failed connects and 60 failed listens leak no file descriptors', async () => {
  const server = await startTcpServer({ peers: new Map([['127.0.0.9', { md5: MD5_PASSWORD }]]) }, '127.0.0.1')
  const before = countDescriptors()
  const { local } = server.listener
  const failing = [
    { to: CLOSED_IPV4 },
    { to: CLOSED_IPV4, from: '192.0.2.77' },
    { to: CLOSED_IPV4, device: 'absent' },
    { to: CLOSED_IPV4, md5: 'x'.repeat(81) },
    { to: { address: '192.0.2.1', port: 9 } },
    { to: local, from: '127.0.0.9', timeoutMs: 20 },
    { to: { address: 'fe80::1', port: 9 } },
    { to: CLOSED_IPV4, from: 'fd00::1' },
  ]

  for (let round = 0; round < 25; round++) {
    const dialled = await Promise.allSettled(failing.map((dial) => dialTcp({ timeoutMs: TIMEOUT_MS, ...dial })))
    assert.ok(dialled.every(({ status }) => status === 'rejected'))
  }
  for (let round = 0; round < 20; round++) {
    await assert.rejects(startListener('127.0.0.1', local.port))
    await assert.rejects(startListener('192.0.2.77', 0))
    await assert.rejects(startListener('127.0.0.1', 0, { device: 'absent' }))
  }
  await waitForDescriptorCount(before)

  for (let round = 0; round < 20; round++) await assertReset(server, { address: '127.0.0.1', from: '127.0.0.7' })
  await waitForDescriptorCount(before)
  closeTcpServer(server)
})
