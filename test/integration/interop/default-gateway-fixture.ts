// SPDX-License-Identifier: Apache-2.0
/**
 * Two racks with one BGPPeer that has `dynamicAddress`, BFD and a password. node-a and client-frr use the router frr,
 * and node-b and client-bird use the router bird. The hosts share a switch, so that a node can change its gateway.
 */
import assert from 'node:assert/strict'
import { buildBfdProfile } from '../../framework/interop/bfd-config-builders.ts'
import { BgpFixture, type SpeakerStartOptions } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { eventually } from '../../framework/netns/poll.ts'
import type { RouterNeighborConfig } from '../../framework/routers/router.ts'

export const NODES = ['node-a', 'node-b'] as const
export const ROUTERS = ['frr', 'bird'] as const
type RouterName = (typeof ROUTERS)[number]

const ADDRESS = '198.51.100.1'
const NODE_ASN = 64_500
const ROUTER_ASNS = { frr: 64_501, bird: 64_502 }
const PASSWORD = 'rack-secret'
const BFD = { intervalMs: 1000, multiplier: 5 }

export const fixture = await BgpFixture.build([...NODES, ...ROUTERS, 'client-frr', 'client-bird'])
export const routers = {
  frr: fixture.createRouter('frr', 'frr', ['zebra', 'bfdd']),
  bird: fixture.createRouter('bird', 'bird'),
}

for (const name of ROUTERS) {
  const sysctls = ['ip_forward=1', 'conf.all.send_redirects=0', 'conf.eth0.send_redirects=0']
  await fixture.host(name).run(['sysctl', '-q', ...sysctls.map((setting) => `net.ipv4.${setting}`)])
  await setGateways(`client-${name}`, [name])
}
for (const node of NODES) await fixture.host(node).run(['ip', 'address', 'add', `${ADDRESS}/32`, 'dev', 'lo'])
await setGateways('node-a', ['frr'])
await setGateways('node-b', ['bird'])

writeNodes()
writePeer()
fixture.write('service', buildServiceWithEndpoint('web', [ADDRESS, 'fd11::1']))

export function writeNodes(drained?: string): void {
  const nodes = NODES.map((name) => {
    const annotations = name === drained ? { 'metallb.io/drain': 'reboot' } : {}
    return { ...buildNode(name, fixture.ipv4(name)), metadata: { name, annotations } }
  })
  fixture.write('nodes', nodes)
}

export function writePeer(endpoint: object = { dynamicAddress: 'IPv4DefaultGateway' }): void {
  const spec = { myASN: NODE_ASN, dynamicASN: 'external', password: PASSWORD, bfdProfile: 'rack', ...endpoint }
  const profile = buildBfdProfile('rack', { transmitInterval: 1000, receiveInterval: 1000, detectMultiplier: 5 })
  fixture.write('config', [
    buildAddressPool(),
    buildBgpAdvertisement('all'),
    profile,
    buildBgpPeerManifest('rack', spec),
  ])
}

/** Replaces the default route of a host with one that has a next hop for each of these routers. */
export async function setGateways(
  host: string,
  gateways: readonly RouterName[],
  family: 'ipv4' | 'ipv6' = 'ipv4',
): Promise<void> {
  const nextHops = gateways.flatMap((name) => ['nexthop', 'via', fixture[family](name)])
  await fixture.host(host).run(['ip', family === 'ipv4' ? '-4' : '-6', 'route', 'replace', 'default', ...nextHops])
}

/** Starts both routers. Each accepts both nodes in both IP families, and the other router if `exchangeRoutes` is set. */
export async function startRouters({ exchangeRoutes = false } = {}): Promise<void> {
  const starts = ROUTERS.map((name) => {
    const buildNeighbor = (host: string, remoteAs: number, family: 'ipv4' | 'ipv6'): RouterNeighborConfig => ({
      address: fixture[family](host),
      localAddress: fixture[family](name),
      remoteAs,
      families: [family],
    })
    const nodes = NODES.flatMap((node) => [
      buildNeighbor(node, NODE_ASN, 'ipv4'),
      buildNeighbor(node, NODE_ASN, 'ipv6'),
    ])
    const others = ROUTERS.filter((other) => exchangeRoutes && other !== name)

    const neighbors = [
      ...nodes.map((neighbor) => ({ ...neighbor, password: PASSWORD, bfd: BFD, isPassive: true })),
      ...others.map((other) => buildNeighbor(other, ROUTER_ASNS[other], 'ipv4')),
    ]
    const extra = name === 'bird' ? ['protocol kernel { ipv4 { export all; }; }'] : []
    return routers[name].start({ asn: ROUTER_ASNS[name], routerId: fixture.ipv4(name), neighbors, extra })
  })
  await Promise.all(starts)
}

export function startSpeaker(node: string, options: SpeakerStartOptions = {}) {
  return fixture.startSpeaker(node, {
    ...options,
    flags: ['--ml-bindaddr', fixture.ipv4(node), '--bgp-drain-time', '0s'],
  })
}

/** Waits until each router has routes from exactly these nodes. `a` is node-a's route, and `a-backup` has a long path. */
export async function waitForRoutes(
  expected: Readonly<Record<RouterName, string>>,
  family: 'ipv4' | 'ipv6' = 'ipv4',
): Promise<void> {
  const describe = async (name: RouterName) => {
    const routes = await routers[name].listRoutes()
    const fromNodes = NODES.flatMap((node) =>
      routes
        .filter(({ peer }) => peer === fixture[family](node))
        .map(({ asPath }) => `${node.at(-1)}${asPath.length > 1 ? '-backup' : ''}`),
    )
    return fromNodes.join(' ')
  }

  await eventually(async () => assert.deepEqual({ frr: await describe('frr'), bird: await describe('bird') }, expected))
}

/** Waits until the client behind each router gets a reply from the Service's address. */
export async function waitForClients(): Promise<void> {
  for (const name of ROUTERS) {
    await eventually(() => fixture.host(`client-${name}`).run(['ping', '-c', '1', '-W', '1', ADDRESS]))
  }
}

/** Returns the kernel's route to the Service's address on a router. */
export function readKernelRoute(name: RouterName): Promise<string> {
  return fixture.host(name).run(['ip', 'route', 'show', ADDRESS])
}
