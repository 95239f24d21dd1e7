// SPDX-License-Identifier: Apache-2.0
/**
 * The network of the BGP benchmark. The nodes' gateway spreads the clients' connections over two FRR routers, and each of
 * those over the nodes (ECMP). All three have their own hash seed, which needs Linux 6.11.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedField } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { CONTROL_PLANE, type E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { E2E_TIMEOUT_MS } from '../../framework/cluster/e2e-fixture.ts'
import { retry } from '../../framework/lifecycle/fixture.ts'
import { addHosts } from '../../framework/netns/bridge-network.ts'
import { formatEcmpHashSysctls } from '../../framework/netns/ecmp-hash.ts'
import { runIp } from '../../framework/netns/network-namespace.ts'
import { SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'
import { RouteMonitor } from '../../framework/routers/route-monitor.ts'
import type { RouterConfig } from '../../framework/routers/router.ts'
import { buildRouterHostPlan } from '../../framework/routers/router-hosts.ts'

/** `routes` has a monitor for each Service. */
export type BenchRouter = Readonly<{ frr: FrrRouter; config: RouterConfig; routes: readonly RouteMonitor[] }>

/** The gateway's address in the clients' subnet. */
export const CLIENT_GATEWAY = '203.0.113.1'

const SERVICE_SUBNET = '198.51.100.0/24'
const ROUTER_ADDRESSES = ['192.168.1.1', '192.168.1.2']
const [CLUSTER_ASN, ROUTER_ASN] = [64_500, 64_501]
const BFD = { intervalMs: 300, multiplier: 3 }
const BFD_TIMERS = {
  receiveInterval: BFD.intervalMs,
  transmitInterval: BFD.intervalMs,
  detectMultiplier: BFD.multiplier,
}
const ROUTER_DOWN_MS = 3000
const ROUTE_POLLING = { ...SLOW_POLLING, timeoutMs: 2 * E2E_TIMEOUT_MS }

/** The objects with which the speakers announce to the routers. */
export const BGP_CONFIGURATION = [
  buildMetallbObject('BGPAdvertisement', 'routed', {}),
  buildMetallbObject('BFDProfile', 'routers', BFD_TIMERS),
  ...buildPeers(false),
]

/** Returns a BGPPeer with BFD for each router. */
export function buildPeers(hasGracefulRestart: boolean): Manifest[] {
  const gracefulRestart = { enabled: hasGracefulRestart }

  return ROUTER_ADDRESSES.map((peerAddress, index) => {
    const spec = { myASN: CLUSTER_ASN, peerASN: ROUTER_ASN, peerAddress, bfdProfile: 'routers', gracefulRestart }
    return buildMetallbObject('BGPPeer', `router-${index + 1}`, spec, 'v1beta2')
  })
}

/** Configures the gateway, starts the routers, and monitors their routes to `ips`, which are in 198.51.100.0/24. */
export async function startRouters({ directory, nodes }: E2eCluster, ips: readonly string[]): Promise<BenchRouter[]> {
  await configureGateway()
  chmodSync(directory, 0o711) // FRR's daemons run as another user.
  const routers: BenchRouter[] = []
  for (const [index, host] of (await addHosts(ROUTER_ADDRESSES.map(buildRouterHostPlan))).entries()) {
    await host.run(['sysctl', '-w', `net.ipv4.fib_multipath_hash_seed=${index + 1}`])
    await host.run(['ip', 'route', 'add', 'default', 'via', CONTROL_PLANE])
    const localAddress = host.config.address
    const session = { localAddress, remoteAs: CLUSTER_ASN, families: ['ipv4'], isPassive: true, bfd: BFD } as const
    const neighbors = nodes.map(({ address }) => ({ ...session, address }))
    const config = { asn: ROUTER_ASN, routerId: localAddress, neighbors }
    mkdirSync(join(directory, host.name))
    const frr = new FrrRouter({ host, directory: join(directory, host.name), name: host.name }, ['zebra', 'bfdd'])
    routers.push({ frr, config, routes: ips.map((ip) => new RouteMonitor(host, ip)) })
    await startFrr({ frr, config })
  }
  routeVia(routers)
  return routers
}

/** Waits until each of the routers has one of `counts` next hops for each Service. */
export async function waitForNextHops(routers: readonly BenchRouter[], ...counts: readonly number[]): Promise<void> {
  for (const { frr, routes } of routers) {
    const hasNextHops = () => routes.every(({ changes }) => counts.includes(changes.at(-1)?.count ?? 0))
    await waitUntil(hasNextHops, `${frr.name} has ${counts.join(' or ')} next hops for each Service`, ROUTE_POLLING)
  }
}

/**
 * Waits until all BGP sessions are established with or without graceful restart, BFD is up, and no route is stale. The
 * next hops do not show this, because graceful restart keeps them.
 */
export async function waitForSessions(routers: readonly BenchRouter[], hasGracefulRestart: boolean): Promise<void> {
  for (const router of routers) await retry(() => assertSessions(router, hasGracefulRestart))
}

async function assertSessions({ frr, config }: BenchRouter, hasGracefulRestart: boolean): Promise<void> {
  const neighbors: unknown = JSON.parse(await frr.runCommand('show bgp neighbors json'))
  const bfdSessions: readonly Readonly<{ peer: string; status: string }>[] = JSON.parse(
    await frr.runDaemonCommand('bfdd', 'show bfd peers json'),
  )
  const routes = await frr.listRoutes()
  for (const { address } of config.neighbors) {
    const restartSeconds = getNestedField(neighbors, address, 'gracefulRestartInfo', 'timers', 'receivedRestartTimer')
    const session = {
      state: getNestedField(neighbors, address, 'bgpState'),
      hasGracefulRestart: Number(restartSeconds) > 0,
      isBfdUp: bfdSessions.some(({ peer, status }) => peer === address && status === 'up'),
      isStale: routes.some(({ peer, stale }) => peer === address && stale),
    }
    assert.deepEqual(
      session,
      { state: 'Established', hasGracefulRestart, isBfdUp: true, isStale: false },
      `the session of ${frr.name} with ${address} has not settled: ${JSON.stringify(session)}`,
    )
  }
}

/**
 * Restarts the first router, which the gateway avoids while it has no routes. Returns the time in milliseconds from its
 * start until all next hops are back.
 */
export async function restartRouter(routers: readonly BenchRouter[]): Promise<number> {
  const [router, ...others] = routers
  assert(router)
  routeVia(others)
  await router.frr.stop()
  await waitForNextHops([router], 0)
  await sleep(ROUTER_DOWN_MS)
  const startMs = performance.now()
  await startFrr(router)
  await waitForNextHops([router], 1, 2, 3)
  routeVia(routers)
  await waitForNextHops([router], 3)
  return performance.now() - startMs
}

/** A real router does not compete with the cluster for CPU time, so the daemons inherit the highest priority. */
async function startFrr({ frr, config }: Omit<BenchRouter, 'routes'>): Promise<void> {
  const priority = getPriority()
  setPriority(constants.priority.PRIORITY_HIGHEST)
  await frr.start(config).finally(() => setPriority(priority))
}

async function configureGateway(): Promise<void> {
  const settings = ['ip_forward=1', 'conf.all.send_redirects=0', 'conf.switch.send_redirects=0']
  await run(['sysctl', '-w', ...settings.map((setting) => `net.ipv4.${setting}`), ...formatEcmpHashSysctls('ipv4')])
  runIp('address', 'add', `${CLIENT_GATEWAY}/24`, 'dev', 'switch')
}

function routeVia(routers: readonly BenchRouter[]): void {
  const nextHops = routers.flatMap(({ frr }) => ['nexthop', 'via', frr.host.config.address])
  runIp('route', 'replace', SERVICE_SUBNET, ...nextHops)
}
