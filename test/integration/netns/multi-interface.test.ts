// SPDX-License-Identifier: Apache-2.0
/** Tests layer 2 with real packets on nodes that have more than one plain interface or are out of service. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../../src/speaker/membership/config.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { PARTITION_SWITCH } from '../../framework/netns/bridge-network.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import { run } from '../../framework/netns/run-command.ts'
import { createFailoverFixture, measureLongestReplyGapMs, startArpProber } from './failover-setup.ts'

const NODES = ['node-1', 'node-2'] as const
const [FIRST, SECOND] = NODES
const VRRP = { four: '192.168.1.90/24', six: '2001:db8::90/64' }
/** Same limit as for a node failure. */
const MAX_FAILOVER_MS = DETECTOR_GRACE_MS + 2000
const QUIET_MS = 100

/**
 * Starts keepalived. A master has priority 255 and starts immediately. A backup waits 30 s for it, which suffices on a
 * loaded machine.
 */
async function startKeepalived(fixture: FailoverFixture, host: string, state: 'MASTER' | 'BACKUP'): Promise<void> {
  const instances = Object.entries(VRRP).flatMap(([name, address]) => [
    `vrrp_instance ${name} {`,
    `state ${state}\npriority ${state === 'MASTER' ? 255 : 100}\nadvert_int 10`,
    `interface eth0\nvirtual_router_id 51\nuse_vmac ${name}`,
    `virtual_ipaddress {\n${address}\n}\n}\n`,
  ])
  const base = join(dirname(fixture.manifests), `keepalived-${host}`)
  writeFileSync(`${base}.conf`, instances.join('\n'))
  const files = ['--use-file', `${base}.conf`, '--pid', `${base}.pid`, '--vrrp_pid', `${base}.vrrp`]
  const flags = ['--dont-fork', '--vrrp', '--log-console', '--no-syslog']
  const keepalived = fixture.startProcess(host, `keepalived-${host}`, ['keepalived', ...flags, ...files])
  for (const name of Object.keys(VRRP)) await keepalived.waitForLog(`(${name}) Entering ${state} STATE`)
}

test('the speaker does not announce on the VMAC interfaces of a keepalived backup, so the VRRP master keeps its traffic', async () => {
  const [ipv4, ipv6] = ['198.18.0.1', '2001:db8:1::1']
  const fixture = await createFailoverFixture({ nodes: [FIRST], addresses: [ipv4, ipv6] })
  const [node, client] = [fixture.host(FIRST), fixture.host('client')]
  for (const host of [FIRST, 'client', 'visitor']) {
    // Disable duplicate address detection, so that addresses are usable immediately.
    await fixture.host(host).run(['sysctl', '-w', 'net.ipv6.conf.default.accept_dad=0'])
    const linkLocal = `fe80::${fixture.getMac(host).slice(-2)}/64`
    await runIpBatch(host, ['address flush dev eth0 scope link', `address add ${linkLocal} dev eth0 nodad`])
  }
  await startKeepalived(fixture, FIRST, 'BACKUP')
  await startKeepalived(fixture, 'visitor', 'MASTER')
  const links = await node.run(['ip', '-brief', 'link', 'show', 'up'])
  assert.match(links, /^four@.* 00:00:5e:00:01:33 .*\nsix@.* 00:00:5e:00:02:33 /m)

  // Capture ARP from the IPv4 address and neighbor advertisements for 2001:db8:1::/64.
  const claims = `arp src host ${ipv4} or (icmp6 and ip6[40] = 136 and ip6[52:4] = 0x10000)`
  const capture = fixture.startProcess('client', 'claims', [
    'tcpdump',
    '-Z',
    'root',
    '-lne',
    '--immediate-mode',
    '-i',
    'eth0',
    claims,
  ])
  await capture.waitForLog('listening on')
  await fixture.start(FIRST, { joinsMemberlist: false })
  const prober = await startArpProber(fixture, [ipv4])
  await prober.waitForSoleOwner(fixture.getMac(FIRST), QUIET_MS)
  await client.run(['ndisc6', '-1', ipv6, 'eth0'])
  assert.match(await client.run(['ping', '-c', '20', '-i', '0.01', '192.168.1.90']), / 20 received/)
  await capture.waitForLog(`tgt is ${ipv6}`)
  const senders = [...capture.log.matchAll(/^\S+ (\S+) > /gm)].map(([, mac]) => mac)
  assert.deepEqual(new Set(senders), new Set([fixture.getMac(FIRST)]))
  assert.match(await run(['bridge', 'fdb']), /^00:00:5e:00:01:33 dev visitor /m)
})

const LAN_MACS = { [FIRST]: '02:00:00:00:01:01', [SECOND]: '02:00:00:00:01:02' }

/**
 * Moves the client to a separate switch, which the nodes reach through `lan`. The memberlist stays on eth0. On the
 * first node, `lan` is a plain link. On the second it is a bridge with one member, which loses carrier with its member
 * like a bond. The test kernels have no bonding driver.
 */
async function addSecondLinks(fixture: FailoverFixture, prefix: string): Promise<void> {
  await fixture.partition(['client'])
  const commands = [
    `link add ${prefix}1 type veth peer name lan address ${LAN_MACS[FIRST]} netns ${FIRST}`,
    `link add ${prefix}2 type veth peer name member netns ${SECOND}`,
    ...[1, 2].map((number) => `link set ${prefix}${number} master ${PARTITION_SWITCH} up`),
  ]
  await run(['ip', '-batch', '-'], commands.join('\n'))
  await runIpBatch(FIRST, ['link set lan up'])
  const bridge = `link add lan address ${LAN_MACS[SECOND]} type bridge`
  await runIpBatch(SECOND, [bridge, 'link set member master lan up', 'link set lan up'])
}

const changeBridgeMember = (change: string) => () => runIpBatch(SECOND, [`link set member ${change}`])

for (const { description, prefix, interfaces } of [
  { description: 'the advertisement names', prefix: 'named', interfaces: ['lan'] },
  { description: "is in the pool's subnet", prefix: 'numbered', interfaces: [] },
] as const) {
  test(`the other node takes over when the interface that ${description} loses its carrier or last member`, async (context) => {
    const fixture = await createFailoverFixture({ nodes: NODES, interfaces })
    await addSecondLinks(fixture, prefix)
    for (const [at, node] of interfaces.length === 0 ? NODES.entries() : []) {
      await runIpBatch(node, [`address add 198.18.255.${at + 1}/16 dev lan`])
    }
    await fixture.startAll()

    const toggleLink = (state: 'up' | 'down') => () => fixture.setLinkState(`${prefix}1`, state)
    for (const { owner, successor, breakLink, restoreLink } of [
      { owner: FIRST, successor: SECOND, breakLink: toggleLink('down'), restoreLink: toggleLink('up') },
      {
        owner: SECOND,
        successor: FIRST,
        breakLink: changeBridgeMember('nomaster'),
        restoreLink: changeBridgeMember('master lan'),
      },
    ] as const) {
      const prober = await startArpProber(fixture, fixture.findAddressesByRanking([owner], 3))
      await prober.waitForSoleOwner(LAN_MACS[owner], QUIET_MS)

      const fromMs = monotonicMs()
      await breakLink()
      await prober.waitForSoleOwner(LAN_MACS[successor], QUIET_MS)

      const outageMs = measureLongestReplyGapMs(prober, fromMs)
      context.diagnostic(`taken over after ${outageMs.toFixed(0)} ms without a reply`)
      assert.ok(outageMs <= MAX_FAILOVER_MS, `${outageMs} ms`)

      await restoreLink()
      await prober.waitForSoleOwner(LAN_MACS[owner], QUIET_MS)
      await prober.stop()
    }
  })
}

test('without memberlist, another node announces the addresses of an out-of-service node', async () => {
  const fixture = await createFailoverFixture({ nodes: NODES, outOfService: FIRST })
  await fixture.start(SECOND, { joinsMemberlist: false })
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking([FIRST], 3))
  await prober.waitForSoleOwner(fixture.getMac(SECOND), QUIET_MS)
})
