// SPDX-License-Identifier: Apache-2.0
import '../netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { addHosts, buildNetwork } from '../netns/bridge-network.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { runIp } from '../netns/network-namespace.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { clearKernelState, clearMemoryVolumes, removePodRoutes, restorePodRoutes } from './volatile-state.ts'

await buildNetwork([{ ...buildIdentity(1), loopbackAddresses: [], routes: [], sysctls: {} }])

function buildIdentity(number: number): Readonly<{ name: string; address: string; mac: string }> {
  return { name: `host-${number}`, address: `192.168.1.${number}`, mac: `02:00:00:00:00:0${number}` }
}

/** Adds a host with a default route, and with a route of each family to the Pods of another node. */
async function addNode(number: number): Promise<NetnsHost> {
  const routes = [
    { to: 'default', via: '192.168.1.1' },
    { to: '10.244.2.0/24', via: '192.168.1.12' },
  ]
  const [host] = await addHosts([{ ...buildIdentity(number), loopbackAddresses: [], routes, sysctls: {} }])
  assert(host)

  await runScript(host, 'ip route add fd00:244:2::/64 via 2001:db8:1::12 dev eth0 onlink')
  return host
}

const runScript = (host: NetnsHost, script: string) => host.run(['sh', '-ec', script])
const showGatewayRoutes = (host: NetnsHost) =>
  runScript(host, "(ip -4 route show table all; ip -6 route show table all) | grep via | sed 's/ linkdown//'")

test('clearKernelState removes what the agent and the Pods have added, and keeps the configuration', async () => {
  const host = await addNode(2)
  await runScript(host, 'ip rule add from 10.9.9.9 table 9; ip route add 10.9.0.0/16 via 192.168.1.9 table 9')
  const showState = `ip -4 rule; ip -6 rule; ip neighbor; ls /sys/class/net; tc qdisc; nft list tables
    cat /proc/sys/net/ipv4/conf/eth0/src_valid_mark`
  const readState = async () => [await runScript(host, showState), await showGatewayRoutes(host)]
  const configured = await readState()

  await runScript(
    host,
    `nft add table ip metallb
    tc qdisc add dev lo clsact
    ip link add veth1234 type veth peer name pod netns host-1
    for family in -4 -6; do ip $family rule add fwmark 1 table 747201 protocol 109; done
    ip route add default via 192.168.1.1 table 747201 protocol 109
    ip route add default via 2001:db8:1::1 dev eth0 onlink table 747201 protocol 109
    ip neighbor add 192.168.1.1 lladdr 02:00:00:00:00:01 dev eth0 nud permanent
    ip neighbor add 192.168.1.12 lladdr 02:00:00:00:00:12 dev eth0 nud stale
    echo 1 >/proc/sys/net/ipv4/conf/eth0/src_valid_mark`,
  )
  await clearKernelState(host)

  assert.deepEqual(await readState(), configured)
})

test('restorePodRoutes adds the routes that removePodRoutes took from a link without carrier', async () => {
  const host = await addNode(3)
  const configured = await showGatewayRoutes(host)
  runIp('link', 'set', host.name, 'down')

  const routes = await removePodRoutes(host)
  assert.equal((await showGatewayRoutes(host)).trim(), 'default via 192.168.1.1 dev eth0')

  runIp('link', 'set', host.name, 'up')
  await restorePodRoutes(host, routes)
  assert.equal(await showGatewayRoutes(host), configured)
})

test('restorePodRoutes keeps the route to a node that has changed its address meanwhile', async () => {
  const host = await addNode(4)
  const routes = await removePodRoutes(host)
  await runScript(host, 'ip route add 10.244.2.0/24 via 192.168.1.32')

  await restorePodRoutes(host, routes)

  assert.equal((await runScript(host, 'ip route show 10.244.2.0/24')).trim(), '10.244.2.0/24 via 192.168.1.32 dev eth0')
})

test('clearMemoryVolumes empties a volume in memory, and keeps one on the disk', async () => {
  const kubelet = join(getSandboxDirectory() ?? assert.fail('this file must run in a sandbox'), 'kubelet')
  const memory = join(kubelet, 'pods/1/volumes/kubernetes.io~empty-dir/memory')
  const disk = join(kubelet, 'pods/1/volumes/kubernetes.io~empty-dir/disk')
  for (const volume of [memory, disk]) mkdirSync(volume, { recursive: true })
  await run(['mount', '-t', 'tmpfs', 'volume', memory])
  for (const volume of [memory, disk]) writeFileSync(join(volume, 'file'), '')

  clearMemoryVolumes(kubelet)

  assert.deepEqual([readdirSync(memory), readdirSync(disk)], [[], ['file']])
})
