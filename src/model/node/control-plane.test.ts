// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatIp } from '../../net/ip.ts'
import { formatControlPlanePort, parseControlPlaneSettings } from './control-plane.ts'

const VALID = { address: '192.0.2.10', peers: ['192.0.2.11'], ports: ['6443'] }
const listPeers = (length: number) => Array.from({ length }, (_, index) => `192.0.2.${100 + index}`)
const listPorts = (length: number) => Array.from({ length }, (_, index) => `${6443 + index}`)

for (const { name, given, expected = given } of [
  { name: 'a single node', given: {} },
  { name: '16 peers and 8 ports', given: { peers: listPeers(16), ports: listPorts(8) } },
  { name: 'two ports with one target', given: { ports: ['8443:6443', '6443', '1:65535'] } },
  { name: 'a target that equals its port', given: { ports: ['6443:6443'] }, expected: { ports: ['6443'] } },
  {
    name: 'IPv6 addresses in any notation',
    given: { address: '2001:DB8:0::10', peers: ['fd00::0011'] },
    expected: { address: '2001:db8::10', peers: ['fd00::11'] },
  },
]) {
  test(`parseControlPlaneSettings accepts ${name}`, () => {
    const result = parseControlPlaneSettings({ ...VALID, ...given })
    assert.ok(result.ok)
    const { address, peers, ports } = result.settings
    assert.deepEqual(
      { address: formatIp(address), peers: peers.map(formatIp), ports: ports.map(formatControlPlanePort) },
      { ...VALID, ...expected },
    )
  })
}

const RESERVED = ['0.0.0.0', '127.0.0.1', '169.254.1.1', '224.0.0.1', '255.255.255.255', '::1', 'fe80::1', 'ff02::1']

for (const { given, expected } of [
  { given: { address: '' }, expected: /^--address is required/ },
  { given: { peers: [] }, expected: /^--peers is required/ },
  ...['192.0.2.10/24', '192.0.2.10:6443', 'api.example.org', '[2001:db8::1]', '2001:db8::1%eth0'].map((address) => ({
    given: { address },
    expected: /^--address: ".*" is not an IP address/,
  })),
  ...RESERVED.map((address) => ({ given: { address }, expected: /^--address: ".*" cannot be the address of a host/ })),
  { given: { address: `\n${'x'.repeat(70)}` }, expected: /^--address: "\\nx{63}" is not/ },
  { given: { peers: ['127.0.0.1'] }, expected: /^--peers: "127.0.0.1" cannot be/ },
  { given: { peers: ['2001:db8::1'] }, expected: /^--peers: 2001:db8::1 is not an IPv4 address/ },
  { given: { peers: ['192.0.2.11', '192.0.2.10'] }, expected: /^--address 192.0.2.10 is also in --peers/ },
  { given: { address: 'fd00::1', peers: ['fd00::a', 'FD00:0::A'] }, expected: /^--peers lists fd00::a twice/ },
  { given: { peers: listPeers(17) }, expected: /^--peers has 17 addresses; expected at most 16/ },
  ...['0', '65536', '6443:0', '6443:', '1:2:3', '6443/tcp', '1e3'].map((port) => ({
    given: { ports: [port] },
    expected: /^--ports: ".*" is not a port/,
  })),
  { given: { ports: ['6443', '6443:9345'] }, expected: /^--ports lists 6443 twice/ },
  { given: { ports: [] }, expected: /^--ports has 0 ports/ },
  { given: { ports: listPorts(9) }, expected: /^--ports has 9 ports; expected 1 to 8/ },
]) {
  test(`parseControlPlaneSettings rejects ${JSON.stringify(given).slice(0, 60)}`, () => {
    const result = parseControlPlaneSettings({ ...VALID, ...given })
    assert.ok(!result.ok)
    assert.match(result.message, expected)
  })
}
