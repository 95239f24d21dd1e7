// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the packets that docs/reference/network-traffic.md lists for the local link against real network daemons. Run by
 * network-daemons.long.test.ts. METALLB_PROBE_ROUNDS sets how often each address is probed in each phase.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildBgpPeerManifest } from '../../framework/interop/bgp-manifest-builders.ts'
import { mention } from '../../framework/mention.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { createFailoverFixture } from '../netns/failover-setup.ts'
import { createL2ProbeFixture, listProbeWarnings } from '../netns/l2-probe-fixture.ts'
import {
  probeFrom,
  startDhcpcd,
  startKeepalived,
  startNetworkd,
  TIMEOUT_MS,
  waitForIp,
} from './network-daemons-fixture.ts'

const ROUNDS = Number(process.env['METALLB_PROBE_ROUNDS'] ?? 2)
/** Only the first node runs a speaker. The others are Nodes too, so the speaker probes them when it starts alone. */
const [NODE, DHCPCD, NETWORKD] = ['node-1', 'node-2', 'node-3']
const [NODE_ADDRESS, DHCPCD_ADDRESS, NETWORKD_ADDRESS] = ['192.168.1.11', '192.168.1.12', '192.168.1.13']
const PROBER = { name: NODE, address: NODE_ADDRESS }
const GATEWAY = '192.168.1.1'
const GATEWAY_6 = 'fe80::1'
/** A secondary address, a /32, a primary address in a narrower subnet, and the only address in its subnet. */
const VRRP_GROUPS = {
  four: [`${GATEWAY}/24`, '192.168.1.2/32', '192.168.1.33/28', '203.0.113.1/24'],
  six: [`${GATEWAY_6}/64`, '2001:db8::1/64'],
}
const TENTATIVE = '2001:db8::77'
const SERVICES = ['198.18.0.1', '2001:db8:1::1']

/** How tcpdump prints each kind of packet. */
const PACKETS = {
  'gratuitous ARP': /Request who-has 198\.18\.0\.1 .*tell 198\.18\.0\.1,/,
  'unsolicited neighbor advertisement': /> ff02::1: ICMP6, neighbor advertisement, tgt is 2001:db8:1::1,/,
  'ARP probe': /Request who-has 192\.168\.1\.12 tell /,
  'NDP probe': /neighbor solicitation, who has 2001:db8::77,/,
  'MLD report': /multicast listener report/,
  'router solicitation': /router solicitation/,
  'router advertisement': /router advertisement/,
  'TCP probe': /> 192\.168\.1\.12\.80: Flags \[S\]/,
}

const listTransitions = (log: string) => log.match(/Entering \w+ STATE/g)

/** Captures what the node sends, apart from VRRP itself. */
async function startCapture(fixture: FailoverFixture): Promise<LoggedProcess> {
  const filter = `ether src ${fixture.getMac(NODE)} and not proto 112`
  const capture = fixture.startProcess(NODE, 'capture', [
    'tcpdump',
    '-Z',
    'root',
    '-ln',
    '--immediate-mode',
    '-i',
    'eth0',
    filter,
  ])
  await capture.waitForLog('listening on', TIMEOUT_MS)
  return capture
}

async function probeAll(fixture: FailoverFixture, addresses: readonly string[]): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) await probeFrom(fixture, PROBER, addresses)
}

/** Fails if a host has a neighbor entry whose MAC address is not that of the expected host. Returns the number of entries. */
async function assertNeighbors(fixture: FailoverFixture, owners: ReadonlyMap<string, string>): Promise<number> {
  let count = 0
  for (const host of [DHCPCD, NETWORKD, 'client']) {
    for (const [line, address = '', mac] of (await runIpBatch(host, ['neighbor'])).matchAll(
      /^(\S+) .*lladdr (\S+)/gm,
    )) {
      const owner = owners.get(address)
      if (owner === undefined) continue
      assert.equal(mac, fixture.getMac(owner), `${host} has a wrong entry: ${line}`)
      count++
    }
  }
  return count
}

test("the speaker's probes and announcements cost no host an address, route or VRRP role, and poison no neighbor cache", async (context) => {
  const fixture = await createFailoverFixture({ nodes: [NODE, DHCPCD, NETWORKD], addresses: SERVICES, preferred: NODE })
  writeFileSync(
    join(fixture.manifests, 'peer.json'),
    JSON.stringify(buildBgpPeerManifest('router', { myASN: 64512, peerASN: 64513, interface: 'eth0' })),
  )
  for (const host of [DHCPCD, NETWORKD]) await fixture.host(host).run(['ip', '-4', 'address', 'flush', 'dev', 'eth0'])
  // The VRRP hosts must be routers. Otherwise keepalived's advertisements would lack the router flag, which deletes
  // routes (RFC 4861 §7.2.5), and the kernel's router solicitations would be mistaken for the speaker's.
  for (const host of [NODE, 'visitor']) await fixture.host(host).run(['sysctl', '-w', 'net.ipv6.conf.all.forwarding=1'])
  await runIpBatch(NODE, ['address add 2001:db8::11/64 dev eth0 nodad'])
  const dhcpcd = startDhcpcd(fixture, { host: DHCPCD, address: DHCPCD_ADDRESS, gateway: GATEWAY })
  startNetworkd(fixture, { host: NETWORKD, address: NETWORKD_ADDRESS, gateway: GATEWAY })
  for (const host of [NODE, 'visitor']) {
    await waitForIp(fixture, host, ['-6 address show dev eth0 -tentative', 'fe80::'])
  }
  const master = await startKeepalived(fixture, { host: NODE, priority: 255, groups: VRRP_GROUPS })
  const backup = await startKeepalived(fixture, { host: 'visitor', priority: 100, groups: VRRP_GROUPS })
  for (const host of [DHCPCD, NETWORKD]) await waitForIp(fixture, host, ['route', `default via ${GATEWAY}`])
  await fixture.host(NODE).run([process.execPath, join(import.meta.dirname, 'send-router-advertisement.ts'), GATEWAY_6])
  for (const host of [NETWORKD, 'client']) await waitForIp(fixture, host, ['-6 route', `default via ${GATEWAY_6}`])
  const monitors = [DHCPCD, NETWORKD, 'client'].map((host) =>
    fixture.startProcess(host, `monitor-${host}`, ['ip', 'monitor', 'address', 'route']),
  )
  const capture = await startCapture(fixture)
  const [masterLog, backupLog] = [master.log, backup.log]

  // In the first phase, the speaker's node is the VRRP master.
  await fixture.start(NODE)
  await fixture.host('client').run(['sysctl', '-w', 'net.ipv6.conf.eth0.dad_transmits=3'])
  await runIpBatch('client', [`address add ${TENTATIVE}/64 dev eth0`])
  await probeAll(fixture, [TENTATIVE, DHCPCD_ADDRESS, NETWORKD_ADDRESS, '192.168.1.40', '203.0.113.7'])
  await waitForIp(fixture, 'client', ['-6 address show dev eth0 -tentative', TENTATIVE])
  assert.deepEqual(await probeFrom(fixture, PROBER, [DHCPCD_ADDRESS, NODE_ADDRESS]), [[fixture.getMac(DHCPCD)], null])
  const launcher = ['env', `METALLB_ML_BIND_ADDR=${NODE_ADDRESS}`, join(import.meta.dirname, '../../../bin/metallb')]
  await assert.rejects(
    fixture.host(NODE).run([...launcher, 'probe-address', `${DHCPCD_ADDRESS}:80`, '--for', '1']),
    mention('all connection attempts', `${DHCPCD_ADDRESS}:80`, 'failed'),
  )
  assert.deepEqual([master.log, backup.log].map(listTransitions), [masterLog, backupLog].map(listTransitions))
  const packets = capture.log

  // In the second phase, the floating addresses move away while the speaker keeps probing.
  for (const host of [DHCPCD, NETWORKD, 'client']) await fixture.host(host).run(['ping', '-c', '1', GATEWAY])
  master.signal('SIGTERM')
  await probeAll(fixture, [DHCPCD_ADDRESS, NETWORKD_ADDRESS])
  for (const name of Object.keys(VRRP_GROUPS)) await backup.waitForLog(`(${name}) Entering MASTER STATE`, TIMEOUT_MS)
  await probeAll(fixture, [DHCPCD_ADDRESS, NETWORKD_ADDRESS, GATEWAY, '2001:db8::1'])
  const owners = new Map([[NODE_ADDRESS, NODE], ...[GATEWAY, GATEWAY_6].map((entry) => [entry, 'visitor'] as const)])
  assert.ok((await assertNeighbors(fixture, owners)) >= 6)
  assert.doesNotMatch(backup.log.slice(backupLog.length), /Entering (?:BACKUP|FAULT) STATE/)
  for (const { name, log, hasExited } of monitors) {
    assert.deepEqual([name, hasExited, log.match(/^Deleted.*/gm)], [name, false, null])
  }
  assert.doesNotMatch(dhcpcd.log, /claims|defence/)

  const counts = Object.entries(PACKETS).map(([kind, pattern]) => ({
    kind,
    count: capture.log.split('\n').filter((line) => pattern.test(line)).length,
  }))
  context.diagnostic(`captured ${counts.map(({ kind, count }) => `${count} × ${kind}`).join(', ')}`)
  assert.deepEqual(
    counts.filter(({ count }) => count === 0),
    [],
  )
  const requests = [...packets.matchAll(/Request who-has (\S+) .*tell ([\d.]+)/g)].filter(
    ([, target, sender]) => target !== sender,
  )
  assert.deepEqual(new Set(requests.map(([, , sender]) => sender)), new Set([NODE_ADDRESS]))
  const sources = packets.matchAll(/IP6 (\S+) > \S+ ICMP6, (?:router \w+|neighbor solicitation, who has 2001)/g)
  assert.deepEqual(new Set(Array.from(sources, ([, source]) => source)), new Set(['fe80::ff:fe00:b']))

  // As a control that this test can fail, check that ARP requests from 0.0.0.0 do make dhcpcd delete its address.
  await fixture
    .host('client')
    .run(['arping', '-0', '-c', '3', '-W', '0.2', '-I', 'eth0', DHCPCD_ADDRESS])
    .catch(() => {
      // arping fails if a request gets no reply, as the last one should.
    })
  await monitors[0]?.waitForLog('Deleted', TIMEOUT_MS)
})

test('the speaker reports a Linux router with proxy ARP and its default delay as a proxy, not as a conflict', async () => {
  const fixture = await createL2ProbeFixture({ nodes: [NODE], addresses: generateServiceAddresses(5) })
  await runIpBatch('visitor', ['address add 198.18.255.254/16 dev eth0'])
  const settings = ['ip_forward=1', 'conf.eth0.proxy_arp_pvlan=1', 'neigh.eth0.proxy_delay=80', 'conf.all.rp_filter=1']
  await fixture.host('visitor').run(['sysctl', '-w', ...settings.map((setting) => `net.ipv4.${setting}`)])
  const speaker = await fixture.start(NODE)
  await speaker.waitForLog('"event":"proxyArp"', TIMEOUT_MS)
  // Each of these takes as long as a probe that could still confirm a conflict.
  for (const address of generateServiceAddresses(3)) {
    assert.deepEqual(await probeFrom(fixture, PROBER, [address]), [[fixture.getMac('visitor')]])
  }

  const [warning = '', ...others] = listProbeWarnings(fixture, NODE)
  assert.match(warning, mention('proxyArp', fixture.getMac('visitor')))
  assert.deepEqual(others, [])
})
