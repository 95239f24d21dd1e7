// SPDX-License-Identifier: Apache-2.0
/**
 * Test fixture for the guide to multiple BGP routers: three routers, the guide's objects, and a client that routes
 * through the first router.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import {
  E2E_TIMEOUT_MS,
  runKubectl,
  waitForLoadBalancerIp,
  waitForReadyPods,
} from '../framework/cluster/e2e-fixture.ts'
import { addHosts } from '../framework/netns/bridge-network.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { readFileIfExists } from '../framework/netns/read-file-if-exists.ts'
import { BirdRouter } from '../framework/routers/bird.ts'
import { readGuideBlock, selectYamlDocuments } from '../integration/apiserver/guides/guide-text.ts'
import { applyYaml, METALLB_NAMESPACE_ARGS } from './guide-cluster-fixture.ts'
import { BIRD_ECMP_CONFIG, buildRouterHostPlan } from './router-hosts.ts'

export const SERVICE_IP = '192.168.1.240'
const ROUTERS = ['192.168.1.1', '192.168.1.2', '192.168.1.3']
const WEB = join(import.meta.dirname, '../../demo/cluster/manifests/web.yaml')
/** The guide's BGPPeers without sourceAddress, which no node has here, so that every node has sessions. */
const PEERS = readGuideBlock('2.6-peers.yaml').replaceAll(/\n {2}sourceAddress: .*/g, '')

/**
 * Replaces the current configuration with the guide's and starts three routers. Resolves when each router has a route
 * to the guide's Service through every node.
 */
export async function startGuideRouters(fixture: E2eCluster): Promise<readonly BirdRouter[]> {
  await runKubectl(fixture, 'delete', 'service', 'shop')
  const kinds = 'bgpadvertisements,l2advertisements,bgppeers,ipaddresspools'
  await runKubectl(fixture, 'delete', kinds, ...METALLB_NAMESPACE_ARGS, '--all')
  const hosts = await addHosts(ROUTERS.map(buildRouterHostPlan))
  const routers = hosts.map((host) => {
    const directory = join(fixture.directory, host.name)
    mkdirSync(directory)
    return new BirdRouter({ host, directory, name: host.name })
  })
  await Promise.all(routers.map(async (router) => await startRouter(fixture, router)))
  const web = selectYamlDocuments(readFileIfExists(WEB) ?? '', 'kind: Deployment').replaceAll(
    'app: web',
    'app: critical-app',
  )
  const advertisement = selectYamlDocuments(readGuideBlock('2.8-advertisements.yaml'), 'production-advertisement')
  const objects = [
    readGuideBlock('2.4-pools.yaml'),
    PEERS,
    advertisement,
    web,
    readGuideBlock('2.18-critical-service.yaml'),
  ]
  await applyYaml(fixture, objects.join('\n---\n'))
  assert.equal(await waitForLoadBalancerIp(fixture, 'critical-service'), SERVICE_IP)
  await waitForReadyPods(fixture, 'deployments', 'web', 3)
  for (const router of routers) await waitForRouteCount(router, fixture.nodes.length)
  return routers
}

async function startRouter({ nodes }: E2eCluster, router: BirdRouter): Promise<void> {
  const { address } = router.host.config
  const password = address === ROUTERS[2] ? { password: 'bgp-shared-secret' } : {}
  const neighbors = nodes.map(({ host }) => {
    const ends = { address: host.config.address, localAddress: address }
    return { ...ends, ...password, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  })
  await router.start({ asn: 64_501, routerId: address, neighbors, extra: BIRD_ECMP_CONFIG })
}

/** Waits until a router has `count` routes to the Service. */
export async function waitForRouteCount(router: BirdRouter, count: number): Promise<void> {
  const routes = async () => (await router.listRoutes()).filter(({ prefix }) => prefix === `${SERVICE_IP}/32`)
  await pollUntil(
    async () => ((await routes()).length === count ? true : undefined),
    async () => `expected ${router.name} to have ${count} routes to ${SERVICE_IP}: ${JSON.stringify(await routes())}`,
    E2E_TIMEOUT_MS,
  )
}

/** Routes the client's traffic for the Service to the first router, which falls back to the second. */
export async function routeClientViaRouters({ client }: E2eCluster, [first]: readonly BirdRouter[]): Promise<void> {
  await client.run(['ip', 'route', 'add', `${SERVICE_IP}/32`, 'via', ROUTERS[0] ?? ''])
  await first?.host.run(['ip', 'route', 'add', `${SERVICE_IP}/29`, 'via', ROUTERS[1] ?? ''])
}

/**
 * Returns the time at which each of a router's BGP sessions was established, or an empty string for a session that is
 * down.
 */
export async function getSessionStartTimes({ nodes }: E2eCluster, router: BirdRouter): Promise<string[]> {
  return await Promise.all(nodes.map(async ({ host }) => (await router.getSession(host.config.address)).upSince))
}
