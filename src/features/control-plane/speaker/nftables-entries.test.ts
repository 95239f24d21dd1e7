// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import { listControlPlaneEntries } from './nftables-entries.ts'

const PORTS = [
  { port: 8443, targetPort: 0x192b, proxyPort: 7952 },
  { port: 9345, targetPort: 0x1f11, proxyPort: 7953 },
]

for (const { name, addresses, target } of [
  { name: 'IPv4', addresses: ['192.0.2.10', '192.0.2.11'], target: 'c000020b' },
  { name: 'IPv6', addresses: ['2001:db8::10', '2001:db8::11'], target: '20010db8000000000000000000000011' },
]) {
  test(`listControlPlaneEntries translates each port of an ${name} VIP, and protects the port of its proxy`, () => {
    const [vip, localIp] = addresses.map((text) => parseIp(text))
    assert.ok(vip && localIp)
    const entries = listControlPlaneEntries(vip, localIp, PORTS).map(({ values = [], ...key }) => ({
      ...key,
      values: values.map((bytes) => Buffer.from(bytes).toString('hex')),
    }))
    assert.deepEqual(entries, [
      { type: 0, ip: vip, values: [target] },
      { type: 1, ip: vip, port: 8443, values: [target, '192b'] },
      { type: 2, ip: localIp, port: 7952, values: [] },
      { type: 1, ip: vip, port: 9345, values: [target, '1f11'] },
      { type: 2, ip: localIp, port: 7953, values: [] },
    ])
  })
}
