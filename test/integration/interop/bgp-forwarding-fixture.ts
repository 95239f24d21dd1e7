// SPDX-License-Identifier: Apache-2.0
/**
 * Topology for bgp-forwarding.test.ts. Three nodes and a forwarding router share a switch. A client and two more
 * routers are behind that router. node-1 has two extra links, each to one more router.
 */

import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
  type Manifest,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { formatEcmpHashSysctls } from '../../framework/netns/ecmp-hash.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { FrrRouter } from '../../framework/routers/frr.ts'
import type { RouterNeighborConfig, TestRouter } from '../../framework/routers/router.ts'

export const NODES = ['node-1', 'node-2', 'node-3'] as const
export const SERVICE_ADDRESS = '198.51.100.1'
const SERVICE_PREFIX = `${SERVICE_ADDRESS}/32`
/** AS numbers of the nodes and of all routers. */
export const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]
/**
 * Addresses of node-1's VRF link. Its router's address is also reachable through the switch, where it belongs to
 * another router.
 */
export const [VRF_NODE_ADDRESS, VRF_ROUTER_ADDRESS] = ['10.8.0.1', '10.8.0.2']

/** One end of a veth pair: the host, the interface name and an optional address. */
type LinkEnd = Readonly<{ host: string; link: string; address?: string }>

export async function createVethPair(fixture: BgpFixture, ...ends: readonly [LinkEnd, LinkEnd]): Promise<void> {
  const [a, b] = ends
  const netnsArgs = ['netns', b.host]
  await fixture.host(a.host).run(['ip', 'link', 'add', a.link, 'type', 'veth', 'peer', 'name', b.link, ...netnsArgs])
  for (const { host, link: name, address } of ends) {
    if (address !== undefined) await fixture.host(host).run(['ip', 'address', 'add', address, 'dev', name])
    await fixture.host(host).run(['ip', 'link', 'set', 'dev', name, 'up'])
  }
}

/** Attaches a host behind the router on its own subnet: the host is `10.9.N.2` and the router is `10.9.N.1`. */
async function attachBehindRouter(fixture: BgpFixture, name: string, number: number): Promise<void> {
  const near = { host: 'router', link: name, address: `10.9.${number}.1/24` }
  await createVethPair(fixture, near, { host: name, link: 'side', address: `10.9.${number}.2/24` })
  await fixture.host(name).run(['ip', 'route', 'add', 'default', 'via', `10.9.${number}.1`])
}

/** Builds the network and starts the backends and the ECMP router. The speakers are not started. */
export async function buildForwardingTopology(): Promise<{ fixture: BgpFixture; router: FrrRouter }> {
  const fixture = await BgpFixture.build(['router', ...NODES, 'client', 'far-bird', 'far-frr', 'blue', 'bare'])
  const via = fixture.ipv4('router')
  await fixture.host('router').run(['sysctl', '-qw', 'net.ipv4.ip_forward=1', ...formatEcmpHashSysctls('ipv4')])
  await fixture.host('client').run(['ip', 'link', 'set', 'eth0', 'down'])
  const behind = ['client', 'far-bird', 'far-frr']
  for (const [index, name] of behind.entries()) await attachBehindRouter(fixture, name, index + 1)
  for (const name of NODES) {
    await fixture.host(name).run(['ip', 'address', 'add', SERVICE_PREFIX, 'dev', 'lo'])
    await fixture.host(name).run(['ip', 'route', 'add', '10.9.0.0/16', 'via', via])
    const backend = [{ pod: name, node: name, ip: SERVICE_ADDRESS, port: 80 }]
    const backendProcess = fixture.start(name, `pods-${name}`, [process.execPath, BACKENDS, JSON.stringify(backend)])
    await backendProcess.waitForLog('ready', 20_000)
  }
  const router = fixture.createRouter('frr', 'router', ['zebra'])
  const plans = NODES.map((name) => buildNeighborPlan(fixture, name, { localAddress: via, holdS: 3 }))
  const ecmpConfig = [' address-family ipv4 unicast', '  maximum-paths 4', ' exit-address-family']
  await router.start({ asn: ROUTER_ASN, routerId: via, neighbors: plans, extra: ecmpConfig })
  if (!(router instanceof FrrRouter)) throw new Error('expected an FRR router')
  return { fixture, router }
}

const BACKENDS = new URL('../../framework/netns/backend-pods.ts', import.meta.url).pathname

export function buildNeighborPlan(
  fixture: BgpFixture,
  name: string,
  overrides: Partial<RouterNeighborConfig> & { localAddress: string },
): RouterNeighborConfig {
  return { address: fixture.ipv4(name), remoteAs: NODE_ASN, families: ['ipv4'], ...overrides }
}

const selectNode = (name: string): object => ({ nodeSelectors: [{ matchLabels: { name } }] })

/**
 * Returns the cluster's manifests: every node peers with the shared router, and node-1 also with `extraPeers`, keyed by
 * name.
 */
export function buildForwardingManifests(
  fixture: BgpFixture,
  extraPeers: Readonly<Record<string, object>>,
): Manifest[] {
  const session = { myASN: NODE_ASN, peerASN: ROUTER_ASN }
  const common = { ...session, peerAddress: fixture.ipv4('router'), holdTime: '3s' }
  return [
    ...NODES.map((name) => buildNode(name, fixture.ipv4(name), { name })),
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    ...buildServiceWithEndpoint('web', [SERVICE_ADDRESS]),
    buildBgpPeerManifest('router-1', {
      ...common,
      ...selectNode('node-1'),
      gracefulRestart: { enabled: true, restartTime: '60s' },
    }),
    ...['node-2', 'node-3'].map((name) =>
      buildBgpPeerManifest(`router-${name.slice(-1)}`, { ...common, ...selectNode(name) }),
    ),
    ...Object.entries(extraPeers).map(([name, spec]) =>
      buildBgpPeerManifest(name, { ...session, ...selectNode('node-1'), ...spec }),
    ),
  ]
}

/** Waits until the router has a route to the Service whose next hops include `nextHop`. */
export async function waitForServiceRoute(router: TestRouter, nextHop: string): Promise<void> {
  let seen: unknown
  const condition = async (): Promise<true | undefined> => {
    const routes = await router.listRoutes()
    seen = routes
    return routes.some((route) => route.prefix === SERVICE_PREFIX && route.nextHops.includes(nextHop))
      ? true
      : undefined
  }
  await pollUntil(condition, () => `${router.name} shows ${JSON.stringify(seen)}. ${router.describe()}`, SLOW_POLLING)
}

/** Sets a host's switch port up or down. */
export async function setHostLinkState(name: string, state: 'up' | 'down'): Promise<void> {
  await run(['ip', 'link', 'set', name, state])
}
