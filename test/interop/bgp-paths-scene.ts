// SPDX-License-Identifier: Apache-2.0
/**
 * Topology for bgp-forwarding-cases.ts. Three nodes and a forwarding router share a switch. A client and two more
 * routers are behind that router. node-1 has two extra links, each to one more router.
 */
import { run } from '../../lab/command.ts'
import { Frr } from '../../lab/routers/frr.ts'
import type { NeighborPlan, Router } from '../../lab/routers/router.ts'
import { advertisement, type Manifest, node, peer, pool, service } from './bgp-objects.ts'
import { BgpScene, eventually } from './bgp-scene.ts'

export const NODES = ['node-1', 'node-2', 'node-3'] as const
export const ADDRESS = '198.51.100.1'
export const PREFIX = `${ADDRESS}/32`
/** AS numbers of the nodes and of all routers. */
export const [OURS, THEIRS] = [64_500, 64_501]
/**
 * Addresses of node-1's VRF link. Its router's address is also reachable through the switch, where it belongs to
 * another router.
 */
export const [BLUE_NODE, BLUE_ROUTER] = ['10.8.0.1', '10.8.0.2']

/** One end of a veth pair: the host, the interface name and an optional address. */
type End = Readonly<{ host: string; link: string; address?: string }>

export async function link(scene: BgpScene, ...ends: readonly [End, End]): Promise<void> {
  const [a, b] = ends
  const place = ['netns', b.host]
  await scene.host(a.host).run(['ip', 'link', 'add', a.link, 'type', 'veth', 'peer', 'name', b.link, ...place])
  for (const { host, link: name, address } of ends) {
    if (address !== undefined) await scene.host(host).run(['ip', 'address', 'add', address, 'dev', name])
    await scene.host(host).run(['ip', 'link', 'set', 'dev', name, 'up'])
  }
}

/** Attaches a host behind the router on its own subnet: the host is `10.9.N.2` and the router is `10.9.N.1`. */
async function putBehind(scene: BgpScene, name: string, number: number): Promise<void> {
  const near = { host: 'router', link: name, address: `10.9.${number}.1/24` }
  await link(scene, near, { host: name, link: 'side', address: `10.9.${number}.2/24` })
  await scene.host(name).run(['ip', 'route', 'add', 'default', 'via', `10.9.${number}.1`])
}

/** Builds the network and starts the backends and the ECMP router. The speakers are not started. */
export async function buildPaths(): Promise<{ scene: BgpScene; router: Frr }> {
  const scene = await BgpScene.build(['router', ...NODES, 'client', 'far-bird', 'far-frr', 'blue', 'bare'])
  const via = scene.ipv4('router')
  await scene.host('router').run(['sysctl', '-qw', 'net.ipv4.ip_forward=1', 'net.ipv4.fib_multipath_hash_policy=1'])
  await scene.host('client').run(['ip', 'link', 'set', 'eth0', 'down'])
  const behind = ['client', 'far-bird', 'far-frr']
  for (const [index, name] of behind.entries()) await putBehind(scene, name, index + 1)
  for (const name of NODES) {
    await scene.host(name).run(['ip', 'address', 'add', PREFIX, 'dev', 'lo'])
    await scene.host(name).run(['ip', 'route', 'add', '10.9.0.0/16', 'via', via])
    const backend = [{ pod: name, node: name, ip: ADDRESS, port: 80 }]
    const program = scene.start(name, `pods-${name}`, [process.execPath, BACKENDS, JSON.stringify(backend)])
    await program.said('ready', 20_000)
  }
  const router = scene.router('frr', 'router', ['zebra'])
  const plans = NODES.map((name) => neighborOf(scene, name, { localAddress: via, holdS: 3 }))
  const many = [' address-family ipv4 unicast', '  maximum-paths 4', ' exit-address-family']
  await router.start({ asn: THEIRS, routerId: via, neighbors: plans, extra: many })
  if (!(router instanceof Frr)) throw new Error('expected an FRR router')
  return { scene, router }
}

const BACKENDS = new URL('../../lab/backends.ts', import.meta.url).pathname

export function neighborOf(
  scene: BgpScene,
  name: string,
  more: Partial<NeighborPlan> & { localAddress: string },
): NeighborPlan {
  return { address: scene.ipv4(name), remoteAs: OURS, families: ['ipv4'], ...more }
}

const on = (name: string): object => ({ nodeSelectors: [{ matchLabels: { name } }] })

/**
 * Returns the cluster's manifests: every node peers with the shared router, and node-1 also with `extraPeers`, keyed by
 * name.
 */
export function objects(scene: BgpScene, own: Readonly<Record<string, object>>): Manifest[] {
  const session = { myASN: OURS, peerASN: THEIRS }
  const common = { ...session, peerAddress: scene.ipv4('router'), holdTime: '3s' }
  return [
    ...NODES.map((name) => node(name, scene.ipv4(name), { name })),
    pool(),
    advertisement('all'),
    ...service('web', [ADDRESS]),
    peer('router-1', { ...common, ...on('node-1'), gracefulRestart: { enabled: true, restartTime: '60s' } }),
    ...['node-2', 'node-3'].map((name) => peer(`router-${name.slice(-1)}`, { ...common, ...on(name) })),
    ...Object.entries(own).map(([name, spec]) => peer(name, { ...session, ...on('node-1'), ...spec })),
  ]
}

/** Waits until the router has a route to the Service whose next hops include `nextHop`. */
export async function hasRoute(router: Router, nextHop: string): Promise<void> {
  let seen: unknown
  const isSo = async (): Promise<true | undefined> => {
    const routes = await router.routes()
    seen = routes
    return routes.some((route) => route.prefix === PREFIX && route.nextHops.includes(nextHop)) ? true : undefined
  }
  await eventually(isSo, () => `${router.name} shows ${JSON.stringify(seen)}. ${router.describe()}`)
}

/** Sets a host's switch port up or down. */
export async function setCable(name: string, state: 'up' | 'down'): Promise<void> {
  await run(['ip', 'link', 'set', name, state])
}
