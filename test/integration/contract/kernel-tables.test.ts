// SPDX-License-Identifier: Apache-2.0
/** Reads the routing table and the TCP connections of a real kernel. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, test } from 'node:test'
import { listAttachedNetworks } from '../../../src/net/links.ts'
import { findOnLinkInterface } from '../../../src/net/on-link.ts'
import { formatCidr } from '../../../src/net/prefix.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { listOtherProcessTcpConnections } from '../../../src/os/other-process-tcp-connections.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { runLocalIpBatch } from '../../framework/netns/ip-batch.ts'
import { pollUntil } from '../../framework/netns/poll.ts'

runLocalIpBatch([
  'link set lo up',
  'link add lan type veth peer name far',
  'link set lan up',
  'link set far up',
  'link add vpn type veth peer name vpn-far',
  'link set vpn arp off up',
  'address add 10.0.0.11/32 dev lan',
  'address add 10.5.0.11/24 dev lan noprefixroute',
  'address add 2001:db8::11/128 dev lan nodad',
  'address add 10.9.0.11/32 dev vpn',
  'route add 10.0.0.0/24 dev lan',
  'route add 2001:db8::/64 dev lan',
  'route add 169.254.0.0/16 dev lan',
  'route add default via 10.0.0.1',
  'route add 10.0.0.7 via 10.0.0.1',
  'route add 10.1.0.1 via 10.1.0.1 dev lan onlink',
  'route add 10.2.0.0/24 via inet6 fe80::1 dev lan',
  'route add 10.8.0.0/24 dev vpn',
  'route add 10.244.0.5 dev far',
  'route add fd00:244::5 dev far',
  'route add 10.6.0.0/24 dev far',
  'route add 2001:db8:6::/64 dev far',
  'route add 10.3.0.0/24 dev lan table 100',
  'rule add from 10.5.0.11 table 100',
])
const links = startLinkMonitor()
after(() => links.close())

const findLink = (text: string) => findOnLinkInterface(mustParseIp(text), links.list())?.link.name
const listConnections = (...remotes: readonly string[]) =>
  listOtherProcessTcpConnections(remotes.map(mustParseIp)).map(
    ({ local, remote }) => `${local.address}:${local.port} ${remote.address}`,
  )

const ROUTES = [
  {
    title: 'an on-link route on an interface with a /32 address',
    to: '10.0.0.1',
    expected: 'lan on-link from 10.0.0.11',
  },
  {
    title: 'an on-link route on an interface with a /128 address',
    to: '2001:db8::1',
    expected: 'lan on-link from 2001:db8::11',
  },
  { title: 'a more specific route through a gateway', to: '10.0.0.7', expected: 'lan routed from 10.0.0.11' },
  { title: 'the subnet of an address that has no prefix route', to: '10.5.0.1', expected: 'lan routed from 10.0.0.11' },
  { title: 'a destination that is its own gateway', to: '10.1.0.1', expected: 'lan on-link from 10.0.0.11' },
  { title: 'an IPv6 gateway for IPv4', to: '10.2.0.1', expected: 'lan routed from 10.0.0.11' },
  { title: 'a route through a tunnel', to: '10.8.0.1', expected: 'vpn on-link from 10.9.0.11' },
  {
    title: 'a policy rule for the source address',
    to: '10.3.0.1',
    from: '10.5.0.11',
    expected: 'lan on-link from 10.5.0.11',
  },
  { title: 'a destination without a route', to: '2001:db8:9::1', expected: null },
]
for (const { title, to, from, expected } of ROUTES) {
  test(`the kernel route lookup for a BGP peer handles ${title}`, () => {
    const route = links.lookUpRoute({ to: mustParseIp(to), from: from ? mustParseIp(from) : null, device: null })
    assert.equal(route && `${route.link} ${route.isOnLink ? 'on-link' : 'routed'} from ${route.source}`, expected)
  })
}

test('the connected networks of a node are its on-link routes, also on a link without an address, except tunnel, Pod and link-local prefixes', () => {
  const networks = listAttachedNetworks(links.list().filter(({ name }) => name !== 'lo')).map(formatCidr)
  assert.deepEqual(networks.toSorted(), [
    '10.0.0.0/24',
    '10.3.0.0/24',
    '10.5.0.0/24',
    '10.6.0.0/24',
    '2001:db8:6::/64',
    '2001:db8::/64',
  ])
})

test('on-link detection follows the routing table instead of the address prefixes', async () => {
  assert.deepEqual(['10.0.0.1', '2001:db8::1', '10.5.0.1'].map(findLink), ['lan', 'lan', undefined])
  runLocalIpBatch(['route add 10.5.0.0/24 dev lan'])
  await pollUntil(
    async () => findLink('10.5.0.1'),
    () => 'the new route is not seen',
    10_000,
  )
  runLocalIpBatch(['route del 10.5.0.0/24 dev lan'])
  await pollUntil(
    async () => (findLink('10.5.0.1') ? undefined : true),
    () => 'the deleted route is still used',
    10_000,
  )
})

test("listOtherProcessTcpConnections finds IPv4-mapped sockets and ignores both ends of this process's connections", async (context) => {
  const script =
    "require('node:net').createServer(() => console.log('accepted')).listen(179, '::', () => console.log())"
  const daemon = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
  context.after(() => daemon.kill())
  await once(daemon.stdout, 'data')
  assert.deepEqual(listConnections('127.0.0.1'), [], 'a listening socket is not listed')
  for (const localAddress of ['127.0.0.1', '127.0.0.2']) {
    const socket = connect({ host: '127.0.0.1', port: 179, localAddress }).on('error', () => {})
    context.after(() => socket.destroy())
    await once(daemon.stdout, 'data')
  }
  assert.deepEqual(listConnections('127.0.0.1'), [])
  for (const remotes of [['127.0.0.2'], ['127.0.0.2', '::5', '127.0.0.9'], ['::5', '127.0.0.9', '127.0.0.2']]) {
    assert.deepEqual(listConnections(...remotes), ['127.0.0.1:179 127.0.0.2'])
  }
  assert.deepEqual(listConnections('127.0.0.9', '::5'), [])
})
