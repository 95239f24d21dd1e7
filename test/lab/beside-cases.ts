// SPDX-License-Identifier: Apache-2.0
/**
 * Tests layer 2 with real packets on nodes that have more than one plain interface or are out of service.
 * multi-interface.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import { ISLAND } from '../../lab/network.ts'
import { buildScene, longestSilenceMs, probe } from './failover-start.ts'

const NODES = ['node-1', 'node-2'] as const
const [FIRST, SECOND] = NODES
const VRRP = { four: '192.168.1.90/24', six: '2001:db8::90/64' }
/** Same limit as for a node failure. */
const TAKE_OVER_MS = 500
const QUIET_MS = 100

const configure = (scene: FailoverScene, host: string, ...lines: readonly string[]) =>
  scene.host(host).run(['ip', '-batch', '-'], lines.join('\n'))

/**
 * Starts keepalived. A master has priority 255 and starts immediately. A backup waits 30 s for it, which suffices on a
 * loaded machine.
 */
async function startKeepalived(scene: FailoverScene, host: string, state: 'MASTER' | 'BACKUP'): Promise<void> {
  const instances = Object.entries(VRRP).flatMap(([name, address]) => [
    `vrrp_instance ${name} {`,
    `state ${state}\npriority ${state === 'MASTER' ? 255 : 100}\nadvert_int 10`,
    `interface eth0\nvirtual_router_id 51\nuse_vmac ${name}`,
    `virtual_ipaddress {\n${address}\n}\n}\n`,
  ])
  const base = join(dirname(scene.manifests), `keepalived-${host}`)
  writeFileSync(`${base}.conf`, instances.join('\n'))
  const files = ['--use-file', `${base}.conf`, '--pid', `${base}.pid`, '--vrrp_pid', `${base}.vrrp`]
  const flags = ['--dont-fork', '--vrrp', '--log-console', '--no-syslog']
  const program = scene.startOther(host, `keepalived-${host}`, ['keepalived', ...flags, ...files])
  for (const name of Object.keys(VRRP)) await program.said(`(${name}) Entering ${state} STATE`)
}

test('the speaker does not announce on the VMAC interfaces of a keepalived backup, so the VRRP master keeps its traffic', async () => {
  const [four, six] = ['198.18.0.1', '2001:db8:1::1']
  const scene = await buildScene({ nodes: [FIRST], addresses: [four, six] })
  const [node, client] = [scene.host(FIRST), scene.host('client')]
  for (const host of [FIRST, 'client', 'visitor']) {
    // Disable duplicate address detection, so that addresses are usable immediately.
    await scene.host(host).run(['sysctl', '-w', 'net.ipv6.conf.default.accept_dad=0'])
    const own = `fe80::${scene.macOf(host).slice(-2)}/64`
    await configure(scene, host, 'address flush dev eth0 scope link', `address add ${own} dev eth0 nodad`)
  }
  await startKeepalived(scene, FIRST, 'BACKUP')
  await startKeepalived(scene, 'visitor', 'MASTER')
  const links = await node.run(['ip', '-brief', 'link', 'show', 'up'])
  assert.match(links, /^four@.* 00:00:5e:00:01:33 .*\nsix@.* 00:00:5e:00:02:33 /m)

  // Capture ARP from the IPv4 address and neighbor advertisements for 2001:db8:1::/64.
  const claims = `arp src host ${four} or (icmp6 and ip6[40] = 136 and ip6[52:4] = 0x10000)`
  const capture = scene.startOther('client', 'claims', [
    'tcpdump',
    '-Z',
    'root',
    '-lne',
    '--immediate-mode',
    '-i',
    'eth0',
    claims,
  ])
  await capture.said('listening on')
  await scene.start(FIRST, { isInRing: false })
  const prober = await probe(scene, [four])
  await prober.settled(scene.macOf(FIRST), QUIET_MS)
  await client.run(['ndisc6', '-1', six, 'eth0'])
  assert.match(await client.run(['ping', '-c', '20', '-i', '0.01', '192.168.1.90']), / 20 received/)
  await capture.said(`tgt is ${six}`)
  const senders = [...capture.log.matchAll(/^\S+ (\S+) > /gm)].map(([, mac]) => mac)
  assert.deepEqual(new Set(senders), new Set([scene.macOf(FIRST)]))
  assert.match(await run(['bridge', 'fdb']), /^00:00:5e:00:01:33 dev visitor /m)
})

const LAN_MACS = { [FIRST]: '02:00:00:00:01:01', [SECOND]: '02:00:00:00:01:02' }

/**
 * Moves the client to a separate switch, which the nodes reach through `lan`. The memberlist stays on eth0. On the
 * first node, `lan` is a plain link. On the second it is a bridge with one member, which loses carrier with its member
 * like a bond. The test kernels have no bonding driver.
 */
async function addSecondCables(scene: FailoverScene, prefix: string): Promise<void> {
  await scene.cut(['client'])
  const cables = [
    `link add ${prefix}1 type veth peer name lan address ${LAN_MACS[FIRST]} netns ${FIRST}`,
    `link add ${prefix}2 type veth peer name member netns ${SECOND}`,
    ...[1, 2].map((number) => `link set ${prefix}${number} master ${ISLAND} up`),
  ]
  await run(['ip', '-batch', '-'], cables.join('\n'))
  await configure(scene, FIRST, 'link set lan up')
  const bridge = `link add lan address ${LAN_MACS[SECOND]} type bridge`
  await configure(scene, SECOND, bridge, 'link set member master lan up', 'link set lan up')
}

for (const [how, prefix, interfaces] of [
  ['the advertisement names', 'named', ['lan']],
  ["is in the pool's subnet", 'numbered', []],
] as const) {
  test(`the other node takes over when the interface that ${how} loses its carrier or last member`, async (context) => {
    const scene = await buildScene({ nodes: NODES, interfaces })
    await addSecondCables(scene, prefix)
    for (const [at, node] of interfaces.length === 0 ? NODES.entries() : [])
      await configure(scene, node, `address add 198.18.255.${at + 1}/16 dev lan`)
    await scene.startAll()
    const cable = (state: 'up' | 'down') => () => scene.setCable(`${prefix}1`, state)
    const member = (change: string) => () => configure(scene, SECOND, `link set member ${change}`)
    for (const [owner, heir, lose, mend] of [
      [FIRST, SECOND, cable('down'), cable('up')],
      [SECOND, FIRST, member('nomaster'), member('master lan')],
    ] as const) {
      const prober = await probe(scene, scene.addressesOf([owner], 3))
      await prober.settled(LAN_MACS[owner], QUIET_MS)
      const fromMs = monotonicMs()
      await lose()
      await prober.settled(LAN_MACS[heir], QUIET_MS)
      const silentMs = longestSilenceMs(prober, fromMs)
      context.diagnostic(`taken over after ${silentMs.toFixed(0)} ms without a reply`)
      assert.ok(silentMs <= TAKE_OVER_MS, `${silentMs} ms`)
      await mend()
      await prober.settled(LAN_MACS[owner], QUIET_MS)
      await prober.stop()
    }
  })
}

test('without memberlist, another node announces the addresses of an out-of-service node', async () => {
  const scene = await buildScene({ nodes: NODES, outOfService: FIRST })
  await scene.start(SECOND, { isInRing: false })
  const prober = await probe(scene, scene.addressesOf([FIRST], 3))
  await prober.settled(scene.macOf(SECOND), QUIET_MS)
})
