// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for the guide to multiple BGP routers: three routers, the guide's objects, and a client that routes
 * through the first router.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { addHosts } from '../../lab/network.ts'
import { readText } from '../../lab/read-text.ts'
import { Bird } from '../../lab/routers/bird.ts'
import { until } from '../../lab/wait.ts'
import { addressOf, kubectl, PATIENCE_MS, ready, type Scene } from '../../lab/whole-cluster/scene.ts'
import { guide, only } from '../cluster/guide-text.ts'
import { applyText, SYSTEM } from './guide-cluster.ts'
import { BIRD_EXTRA, routerHost } from './router-hosts.ts'

export const SERVICE_IP = '192.168.1.240'
const ROUTERS = ['192.168.1.1', '192.168.1.2', '192.168.1.3']
const WEB = join(import.meta.dirname, '../../lab/whole-cluster/manifests/web.yaml')
/** The guide's BGPPeers without sourceAddress, which no node has here, so that every node has sessions. */
const PEERS = guide('2.6-peers.yaml').replaceAll(/\n {2}sourceAddress: .*/g, '')

/**
 * Replaces the current configuration with the guide's and starts three routers. Resolves when each router has a route
 * to the guide's Service through every node.
 */
export async function openRouters(scene: Scene): Promise<readonly Bird[]> {
  await kubectl(scene, 'delete', 'service', 'shop')
  const kinds = 'bgpadvertisements,l2advertisements,bgppeers,ipaddresspools'
  await kubectl(scene, 'delete', kinds, ...SYSTEM, '--all')
  const hosts = await addHosts(ROUTERS.map(routerHost))
  const routers = hosts.map((host) => {
    const directory = join(scene.directory, host.name)
    mkdirSync(directory)
    return new Bird({ host, directory, name: host.name })
  })
  await Promise.all(routers.map(async (router) => await start(scene, router)))
  const web = only(readText(WEB) ?? '', 'kind: Deployment').replaceAll('app: web', 'app: critical-app')
  const advertisement = only(guide('2.8-advertisements.yaml'), 'production-advertisement')
  const objects = [guide('2.4-pools.yaml'), PEERS, advertisement, web, guide('2.18-critical-service.yaml')]
  await applyText(scene, objects.join('\n---\n'))
  assert.equal(await addressOf(scene, 'critical-service'), SERVICE_IP)
  await ready(scene, 'deployments', 'web', 3)
  for (const router of routers) await hasRoutes(router, scene.nodes.length)
  return routers
}

async function start({ nodes }: Scene, router: Bird): Promise<void> {
  const { address } = router.host.plan
  const password = address === ROUTERS[2] ? { password: 'bgp-shared-secret' } : {}
  const neighbors = nodes.map(({ host }) => {
    const ends = { address: host.plan.address, localAddress: address }
    return { ...ends, ...password, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  })
  await router.start({ asn: 64_501, routerId: address, neighbors, extra: BIRD_EXTRA })
}

/** Waits until a router has `count` routes to the Service. */
export async function hasRoutes(router: Bird, count: number): Promise<void> {
  const routes = async () => (await router.routes()).filter(({ prefix }) => prefix === `${SERVICE_IP}/32`)
  await until(
    async () => ((await routes()).length === count ? true : undefined),
    async () => `expected ${router.name} to have ${count} routes to ${SERVICE_IP}: ${JSON.stringify(await routes())}`,
    PATIENCE_MS,
  )
}

/** Routes the client's traffic for the Service to the first router, which falls back to the second. */
export async function goByRouters({ client }: Scene, [first]: readonly Bird[]): Promise<void> {
  await client.run(['ip', 'route', 'add', `${SERVICE_IP}/32`, 'via', ROUTERS[0] ?? ''])
  await first?.host.run(['ip', 'route', 'add', `${SERVICE_IP}/29`, 'via', ROUTERS[1] ?? ''])
}

/**
 * Returns the time at which each of a router's BGP sessions was established, or an empty string for a session that is
 * down.
 */
export async function sessionsOf({ nodes }: Scene, router: Bird): Promise<string[]> {
  return await Promise.all(nodes.map(async ({ host }) => (await router.session(host.plan.address)).upSince))
}
