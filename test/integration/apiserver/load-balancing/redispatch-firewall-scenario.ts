// SPDX-License-Identifier: Apache-2.0
/** Tests that redispatch works behind the firewalls of the surviving nodes, and gets no packet past them. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { formatAddresses, formatNodeAddresses, runIn } from '../../../framework/load-balancing/network.ts'
import type { BalancingNode } from '../../../framework/load-balancing/node.ts'
import { Workload } from '../../../framework/load-balancing/workload.ts'
import { type Firewall, startCalicoModel, startFirewalld, startUfw } from './firewalls.ts'
import {
  assertCopied,
  assertLosses,
  MAX_AVOIDED_FLOWS,
  ORDINARY,
  type RedispatchCluster,
} from './redispatch-fixture.ts'

type FirewallKind = Readonly<{ name: string; start(host: string): Promise<Firewall>; canDeny: boolean }>
/** Each workload has one Service on Layer 2. That of `restricted` admits only the client on the LAN. */
type Scene = Readonly<{ fixture: RedispatchCluster; open: Workload; restricted: Workload }>

/** Runs the cases of each firewall as subtests of `parent`. */
export async function runFirewallScenario(parent: TestContext, fixture: RedispatchCluster): Promise<void> {
  const { cluster, proxyMode } = fixture
  const [ipv4, ipv6] = cluster.clients.lan.addresses
  const spec = { ...ORDINARY.spec, loadBalancerSourceRanges: [`${ipv4}/32`, `${ipv6}/128`] }
  const open = await Workload.deploy(parent, cluster, { ...ORDINARY, pools: ['lan'] })
  const restricted = await Workload.deploy(parent, cluster, { ...ORDINARY, spec, pools: ['lan'] })

  const kinds: readonly FirewallKind[] = [
    // In iptables mode, kube-proxy accepts a Service's flows before ufw sees them, with or without redispatch.
    { name: 'ufw', start: startUfw, canDeny: proxyMode === 'nftables' },
    { name: 'firewalld', start: startFirewalld, canDeny: true },
    { name: 'the model of Calico', start: startCalicoModel, canDeny: true },
  ]
  for (const kind of kinds) {
    await parent.test(`behind ${kind.name}`, (t) => testFirewall(t, { fixture, open, restricted }, kind))
  }
}

async function testFirewall(parent: TestContext, { fixture, open, restricted }: Scene, kind: FirewallKind) {
  const { cluster, victim, survivors } = fixture
  const services = [...open.services, ...restricted.services]
  const [openService = assert.fail(), restrictedService = assert.fail()] = services

  // Pods are avoided for only 90 s, so each firewall gets a new fault.
  const [firewalls] = await Promise.all([
    Promise.all(survivors.map((node) => startFirewall(parent, node, kind))),
    fixture.restoreVictim(),
  ])
  await fixture.shutDownVictim()
  await fixture.waitUntilAvoided(services)
  await fixture.waitForFailover(services)

  await parent.test('saves most new flows with strict rp_filter', async (t) => {
    // The higher of the two values applies, and 1 is strict.
    for (const { name } of survivors) {
      assert.match(
        await runIn(name, 'sysctl -n net.ipv4.conf.all.rp_filter net.ipv4.conf.eth0.rp_filter'),
        /^1\n[01]\n$/,
      )
    }

    const burst = await fixture.sendBurst(t, openService)

    assertCopied(burst)
    assertLosses(burst, MAX_AVOIDED_FLOWS)
  })

  await parent.test('keeps loadBalancerSourceRanges', async (t) => {
    const outsider = cluster.clients.routed

    const allowed = await fixture.sendBurst(t, restrictedService)
    const denied = await fixture.sendBurst(t, { ...restrictedService, client: outsider })
    const elsewhere = await fixture.sendBurst(t, { ...openService, client: outsider })

    assert.deepEqual(denied.arrivals, [0, 0, 0])
    for (const burst of [allowed, elsewhere]) {
      assertCopied(burst)
      assertLosses(burst, MAX_AVOIDED_FLOWS)
    }
  })

  if (!kind.canDeny) return

  await parent.test('keeps a rule that names an input interface and a Pod', async (t) => {
    // The Pod is the announcer's own, so that no second firewall could stop a copy that has passed the first.
    const announcer = await open.findAnnouncer()
    const firewall = firewalls[survivors.indexOf(announcer)] ?? assert.fail()
    for (const ip of formatAddresses(announcer.number, 1)) await firewall.denyPod(ip)

    const burst = await fixture.sendBurst(t, openService)

    assertCopied(burst)
    assert.equal(burst.arrivals[announcer.number - 1], 0)
    for (const { pods } of burst.results) assert(pods.length > MAX_AVOIDED_FLOWS, 'the other Pod must stay reachable')
  })

  await parent.test("keeps a rule for the Pods' interface after the dead node's route is removed", async (t) => {
    // Packets for the dead Pod then take the default route, which the rule does not cover.
    for (const node of survivors) await removePodRoutes(t, node, victim)
    await Promise.all(firewalls.map((firewall) => firewall.denyPodInterface()))

    const burst = await fixture.sendBurst(t, restrictedService)

    assertCopied(burst)
    assert.deepEqual(burst.arrivals, [0, 0, 0])
  })
}

/** Runs a firewall on a node until the end of a test. kube-proxy is restarted, because a firewall may flush its rules. */
async function startFirewall(t: TestContext, node: BalancingNode, kind: FirewallKind): Promise<Firewall> {
  await node.killKubeProxy()
  const firewall = await kind.start(node.name)
  await node.startKubeProxy()

  t.after(async () => {
    await node.killKubeProxy()
    await firewall.stop()
    await node.startKubeProxy()
  })
  return firewall
}

/** Removes the routes of `node` to the Pods of `peer` until the end of a test. */
async function removePodRoutes(t: TestContext, node: BalancingNode, peer: BalancingNode): Promise<void> {
  const networks = formatAddresses(peer.number, 0)
  const gateways = formatNodeAddresses(peer.number)
  const routes = [`${networks[0]}/24 via ${gateways[0]}`, `${networks[1]}/64 via ${gateways[1]}`]

  await runIn(node.name, ...routes.map((route) => `ip route delete ${route}`))
  t.after(() => runIn(node.name, ...routes.map((route) => `ip route add ${route}`)))
}
