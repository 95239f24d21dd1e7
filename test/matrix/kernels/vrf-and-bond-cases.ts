// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Layer 2 responder and the BGP listener with the kernel's VRF, bonding and VLAN drivers. This process is the
 * node, and the network namespace `lan` has the switch and the router.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { L2Responder } from '../../../src/l2/responder.ts'
import { systemClock as clock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { startNeighborFastPath } from '../../../src/os/neighbor-fast-path.ts'
import { BgpSessionReconciler } from '../../../src/speaker/bgp/session-reconciler.ts'
import { mustParseIp } from '../../framework/builders/must-parse-ip.ts'
import { buildClusterState, buildNode, buildPeer } from '../../framework/builders/plan/cluster-state-fixture.ts'
import { run } from '../../framework/netns/run-command.ts'
import { TIMEOUT_MS, waitForCondition } from '../../framework/nftables/conn-forwarding-fixture.ts'

/** Longer than the five rounds of gratuitous announcements, which would hide a missing one. */
const ANNOUNCEMENTS_MS = 10_000

const runOnNode = (script: string) => run(['sh', '-ec', script])
const runOnLan = (script: string) => run(['ip', 'netns', 'exec', 'lan', 'sh', '-ec', script])
const getsOpen = async () => (await runOnLan('nc -N -w5 10.0.0.11 179 </dev/null | wc -c')).trim() !== '0'
const createVrf = () => runOnNode('ip link add red up type vrf table 10; ip link set eth0 master red up')

await runOnNode(`echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
  ip netns add lan
  for n in 0 1 2; do ip link add eth$n type veth peer name port$n netns lan; done
  ip address add 10.0.0.11/24 dev eth0`)
await createVrf()
await runOnLan(`echo 0 >/proc/sys/net/ipv6/conf/port0/accept_dad
  ip link set port0 up; ip address add 10.0.0.1/24 dev port0; ip address add fd00::1/64 dev port0 nodad`)

const log = createLog('warn')
const links = startLinkMonitor()
const fastPath = startNeighborFastPath({ pauseMs: TIMEOUT_MS })
const responder = new L2Responder({ fastPath, links, clock, log, excludeInterfaces: [] })
after(() => {
  responder.close()
  links.close()
})

for (const ip of ['10.0.0.100', 'fd00::100']) {
  test(`the responder answers for ${ip} on the member of a VRF`, async () => {
    responder.set('default/web', [{ ip, interfaces: ['eth0'] }])
    await waitForCondition('the router has resolved the address', async () => {
      return (await runOnLan(`ping -c1 -W1 ${ip} >/dev/null || true; ip neighbor show ${ip}`)).includes('REACHABLE')
    })
  })
}

test('a passive BGP peer can connect after its VRF was recreated', async (t) => {
  const bgp = new BgpSessionReconciler({
    node: 'a',
    links,
    clock,
    log,
    sockets: createBgpSocketFactory(),
    listForeignConnections: () => [],
    openRouters: () => assert.fail('no peer is unnumbered'),
    openFastPath: () => assert.fail('no peer has BFD'),
    random: Math.random,
    listen: { address: '::', port: 179 },
    drainMs: 0,
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  })
  t.after(() => bgp.stop())
  await bgp.start()
  const peers = [buildPeer('router', ['a'], { address: mustParseIp('10.0.0.1'), vrf: 'red', passive: true })]
  bgp.applyConfig(buildClusterState({ nodes: [buildNode('a')], peers }).model)
  await waitForCondition('the router gets an OPEN', getsOpen)
  await runOnNode('ip link delete red')
  await createVrf()
  await waitForCondition('the router gets an OPEN again', getsOpen)
})

for (const ip of ['10.0.31.100', 'fd00:31::100']) {
  test(`after a bond failover, the switch learns the new port for ${ip} on a VLAN`, async (t) => {
    // The switch ports are VLAN interfaces, so that the bridge learns only from frames of that VLAN.
    await runOnLan(`ip link add vlan31 up type bridge
      for n in 1 2; do ip link set port$n up; ip link add link port$n name port$n.31 master vlan31 up type vlan id 31; done`)
    // The kernel must send nothing itself, so that only the responder can teach the switch.
    await runOnNode(`echo 0 >/proc/sys/net/ipv6/conf/default/router_solicitations
      ip link add bond0 type bond mode active-backup miimon 100 num_grat_arp 0 resend_igmp 0
      for n in 1 2; do ip link set eth$n down; ip link set eth$n master bond0; done
      ip link set bond0 up; ip link add link bond0 name bond0.31 up type vlan id 31`)
    t.after(async () => {
      await runOnNode('ip link delete bond0')
      await runOnLan('for name in vlan31 port1.31 port2.31; do ip link delete $name; done')
    })
    const hasLearned = async (port: string) => {
      const mac = links.list().find(({ name }) => name === 'bond0.31')?.mac
      return (await runOnLan('bridge fdb show br vlan31')).includes(`${mac} dev ${port}`)
    }
    responder.set('default/web', [{ ip, interfaces: ['bond0.31'] }])
    await waitForCondition('the switch knows the first port', () => hasLearned('port1.31'))
    await sleep(ANNOUNCEMENTS_MS)
    await runOnNode('ip link set bond0 type bond active_slave eth2')
    await waitForCondition('the switch knows the second port', () => hasLearned('port2.31'))
  })
}

const getMac = (link: string) => links.list().find(({ name }) => name === link)?.mac ?? assert.fail(link)

test('the router learns another MAC address when the passive slave of a balance-alb bond loses its carrier', async () => {
  const ip = '10.0.32.100'
  await runOnLan(`ip link add switch up type bridge; ip address add 10.0.32.1/24 dev switch
    for n in 1 2; do ip link set port$n master switch up; done`)
  await runOnNode(`ip link add bond1 type bond mode balance-alb miimon 100
    for n in 1 2; do ip link set eth$n down; ip link set eth$n master bond1; done
    ip link set bond1 up; ip link set bond1 type bond active_slave eth1`)
  responder.set('default/web', [{ ip, interfaces: ['bond1'] }])
  await sleep(ANNOUNCEMENTS_MS)

  // The bond gives its slaves to the neighbors in turn. Preset the router's cache, so that the turn does not matter.
  await runOnLan(`ip neighbor replace ${ip} lladdr ${getMac('eth2')} dev switch nud stale`)

  await runOnLan('ip link set port2 down')

  await waitForCondition('the router has the MAC address of the remaining slave', async () => {
    return (await runOnLan(`ip neighbor show ${ip}`)).includes(getMac('eth1'))
  })
})
