// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  findMacInArpTable,
  lookUpNeighborMac,
  parseDefaultGateways,
  parseDefaultRouteInterface,
  parseNameServers,
} from './procfs.ts'

const HEAD = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n'
const NETWORK = 'eth1\t0001A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n'
const formatDefaultRoute = (link: string, metric: number) =>
  `${link}\t00000000\t0101A8C0\t0003\t0\t0\t${metric}\t00000000\t0\t0\t0\n`

const ROUTES: readonly Readonly<{ name: string; text: string; expected: string | null }>[] = [
  { name: 'none', text: HEAD, expected: null },
  { name: 'only a subnet route', text: HEAD + NETWORK, expected: null },
  { name: 'one default route', text: HEAD + NETWORK + formatDefaultRoute('eth0', 100), expected: 'eth0' },
  {
    name: 'two default routes with different metrics',
    text: HEAD + formatDefaultRoute('wlan0', 600) + formatDefaultRoute('eth0', 100),
    expected: 'eth0',
  },
  { name: 'a missing file', text: '', expected: null },
]
for (const { name, text, expected } of ROUTES) {
  test(`parseDefaultRouteInterface returns the interface of the best default route, if any (routes: ${name})`, () =>
    assert.equal(parseDefaultRouteInterface(text), expected))
}

test('parseDefaultGateways returns the gateways of the IPv4 and IPv6 default routes', () => {
  const [none, gateway] = ['0'.repeat(32), `20010db8${'0'.repeat(23)}1`]
  const route6 = (bits: string, via: string) =>
    `${none} ${bits} ${none} 00 ${via} 00000400 00000001 00000000 00000003 eth0\n`
  const routes6 = route6('00', gateway) + route6('00', none) + route6('40', gateway)
  assert.deepEqual(parseDefaultGateways(HEAD + NETWORK + formatDefaultRoute('eth0', 100), routes6), [
    '192.168.1.1',
    '2001:db8::1',
  ])
  assert.deepEqual(parseDefaultGateways('', ''), [])
  const routes = HEAD + formatDefaultRoute('eth1', 100)
  assert.deepEqual(parseDefaultGateways(routes, routes6, 'eth0'), ['2001:db8::1'])
  assert.deepEqual(parseDefaultGateways(routes, routes6, 'eth1'), ['192.168.1.1'])
})

test('parseDefaultGateways does not take 0.0.0.0/1 for a default route', () => {
  assert.deepEqual(parseDefaultGateways(`${HEAD}tun0\t00000000\t0100080A\t0003\t0\t0\t0\t00000080\t0\t0\t0\n`, ''), [])
})

test('parseNameServers ignores comments and strips zone identifiers', () => {
  const text = '# nameserver 192.0.2.1\nsearch example\nnameserver 192.0.2.53 # ours\nnameserver\tfe80::1%eth0\n'
  assert.deepEqual(parseNameServers(text), ['192.0.2.53', 'fe80::1'])
})

const NEIGHBORS = `IP address       HW type     Flags       HW address            Mask     Device
192.0.2.11       0x1         0x2         02:00:00:00:00:11     *        eth0
192.0.2.12       0x1         0x0         00:00:00:00:00:00     *        eth0
`
test('findMacInArpTable matches the whole IP address and ignores unresolved entries', () => {
  const found = ['192.0.2.11', '192.0.2.1', '192.0.2.12'].map((ip) => findMacInArpTable(NEIGHBORS, ip))
  assert.deepEqual(found, ['02:00:00:00:00:11', null, null])
})

test("lookUpNeighborMac returns null for an address that is not in the kernel's ARP table", () =>
  assert.equal(lookUpNeighborMac('203.0.113.1'), null))
