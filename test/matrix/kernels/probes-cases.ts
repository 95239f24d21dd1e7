// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that the speakers' probe metrics agree with a client, on kernel features that a build machine may lack. The
 * metrics stand in for `doctor`, which needs an API server. Each Service is broken at first and is then repaired, because
 * in this order the speakers publish both results at once.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { disableChecksumOffload } from '../../framework/netns/checksum-offload.ts'
import { run } from '../../framework/netns/run-command.ts'
import { startKubeProxies } from './kube-proxy.ts'
import {
  type AddressPair,
  CLIENT,
  listReachable,
  OWNER,
  POD_IPS,
  PROBER,
  readProbeMetrics,
  runOn,
  setService,
  startCluster,
  waitForValue,
} from './probes-fixture.ts'

/** The addresses of the Service and of the client in the clients' network. */
type Network = Readonly<{ ips: AddressPair; clientIps: AddressPair }>
/** The shell script with which each host creates its interface `lan0` in the clients' network, from `eth1` and `eth2`. */
type LinkScripts = Readonly<{ owner?: string; prober?: string; client?: string }>

const PLAIN = 'ip link set eth1 name lan0'
const VLAN = 'ip link set eth1 up; ip link add link eth1 name lan0 type vlan id 31'
const BOND = `ip link add lan0 type bond mode active-backup miimon 100
  ip link set eth1 master lan0; ip link set eth2 master lan0`
const VRF = `${PLAIN}; ip link add red up type vrf table 10; ip link set lan0 master red
  for family in 4 6; do ip -$family route replace unreachable default metric 9999 table 10; done`
const LEAK_POD_ROUTES = 'for net in 10.244.0.0/24 fd00:244::/64; do ip route replace $net dev veth0 table 10; done'
const DROP_FORWARDED = `nft 'add table inet firewall
  add chain inet firewall forward { type filter hook forward priority 0; policy drop; }'`
const TRANSLATE = `nft 'add table inet proxy; add chain inet proxy services { type nat hook prerouting priority dstnat; }
  add rule inet proxy services tcp dport 80 dnat ip to ${POD_IPS[0]}
  add rule inet proxy services tcp dport 80 dnat ip6 to ${POD_IPS[1]}'`
const CLEAN_UP = `for name in lan0 eth1 eth2 red; do ip link delete $name || true; done
  for table in proxy firewall; do nft delete table inet $table || true; done`

await startCluster()

/** Connects the hosts to a new switch until the test ends. The network is 172.16.ID.0/24 and fd00:ID::/64. */
async function buildClientNetwork(t: TestContext, id: number, scripts: LinkScripts = {}): Promise<Network> {
  const { owner = PLAIN, prober = PLAIN, client = PLAIN } = scripts
  const getIps = (host: number): AddressPair => [`172.16.${id}.${host}`, `fd00:${id}::${host}`]
  const hosts = [
    { name: CLIENT, script: client, ports: [1], ips: getIps(1) },
    { name: OWNER, script: owner, ports: owner === BOND ? [1, 2] : [1], ips: getIps(11) },
    { name: PROBER, script: prober, ports: [1], ips: getIps(12) },
  ]
  t.after(() => Promise.all(hosts.map(({ name }) => runOn(name, CLEAN_UP))))
  const cables = hosts.flatMap(({ name, ports }) =>
    ports.map((port) => `link add ${name}-${id}-${port} up master lan${id} type veth peer eth${port} netns ${name}`),
  )
  await run(['ip', '-batch', '-'], [`link add lan${id} up type bridge mcast_snooping 0`, ...cables].join('\n'))
  for (const { name, script, ips } of hosts) {
    const addAddresses = `ip address add ${ips[0]}/24 dev lan0; ip address add ${ips[1]}/64 dev lan0`
    await runOn(name, `${script}; ip link set lan0 up; ${addAddresses}`)
  }
  await disableChecksumOffload()
  return { ips: getIps(100), clientIps: getIps(1) }
}

/** Returns the script that leaks the routes to a network of `buildClientNetwork` out of the VRF, through `device`. */
function leakClientRoutes(id: number, device: string): string {
  return `for net in 172.16.${id}.0/24 fd00:${id}::/64; do ip route add $net dev ${device}; done`
}

/** Returns the script that adds or deletes routes which discard the packets for the Pod. */
function changeBlackholes(verb: 'add' | 'delete'): string {
  return `for ip in ${POD_IPS.join(' ')}; do ip route ${verb} blackhole $ip; done`
}

/** Asserts that the probes and the client both fail, and that both succeed once the script `repair` has run on the owner. */
async function assertAgreement({ ips, clientIps }: Network, repair: string): Promise<void> {
  await waitForValue(readProbeMetrics, { ok: 0, pending: 0, skipped: 0, failed: [...ips] })
  assert.deepEqual(await listReachable(ips, clientIps), [])
  await runOn(OWNER, repair)
  await waitForValue(readProbeMetrics, { ok: 2, pending: 0, skipped: 0, failed: [] })
  await waitForValue(() => listReachable(ips, clientIps), [...ips])
}

test('the kernel has no dup', async () => {
  const rule = `nft --check 'add table ip t; add chain ip t c; add rule ip t c dup to 192.0.2.1'`
  await assert.rejects(runOn(OWNER, rule), /No such file or directory/)
})

test('the probes agree with a client that only the return path reaches, on a kernel without dup', async (t) => {
  const { ips, clientIps: gateways } = await buildClientNetwork(t, 1)
  // The nodes have no route to these addresses, so a reply can only take the pool's gateway.
  const clientIps = ['198.51.100.1', '2001:db8:ff::1'] as const
  await runOn(CLIENT, `for ip in ${clientIps.join(' ')}; do ip address add $ip dev lo; done`)
  setService(ips, gateways)
  await assertAgreement({ ips, clientIps }, TRANSLATE)
})

test('the probes agree with a client on a tagged VLAN', async (t) => {
  const network = await buildClientNetwork(t, 2, { owner: VLAN, prober: VLAN, client: VLAN })
  setService(network.ips)
  await assertAgreement(network, TRANSLATE)
})

test('the probes agree with a client before and after a bond failover', async (t) => {
  const network = await buildClientNetwork(t, 3, { owner: BOND })
  await runOn(OWNER, `${TRANSLATE}; ${DROP_FORWARDED}`)
  setService(network.ips)
  await assertAgreement(network, 'ip link set lan0 type bond active_slave eth2; nft delete table inet firewall')
})

test("the probes agree with a client when the owner's interface is in a VRF, with and without routes to the Pods", async (t) => {
  const network = await buildClientNetwork(t, 4, { owner: VRF })
  await runOn(OWNER, `${TRANSLATE}; ${leakClientRoutes(4, 'red')}`)
  setService(network.ips)
  await assertAgreement(network, LEAK_POD_ROUTES)
})

test('the probes agree with a client under kube-proxy in IPVS mode, with and without a route to the Pod', async (t) => {
  const network = await buildClientNetwork(t, 5)
  await runOn(OWNER, changeBlackholes('add'))
  await startKubeProxies(t, network.ips)
  setService(network.ips)
  await assertAgreement(network, changeBlackholes('delete'))
})

test('a working Service counts as not checked when the only other speaker is in the VRF too', async (t) => {
  const { ips, clientIps } = await buildClientNetwork(t, 6, { owner: VRF, prober: VRF })
  // A route through the member makes the network look like one of the default VRF, where the address cannot be bound.
  for (const node of [OWNER, PROBER]) await runOn(node, leakClientRoutes(6, 'lan0'))
  await runOn(OWNER, `${TRANSLATE}; ${LEAK_POD_ROUTES}`)
  setService(ips)
  await waitForValue(() => listReachable(ips, clientIps), [...ips])
  await waitForValue(readProbeMetrics, { ok: 0, pending: 0, skipped: 2, failed: [] })
})
