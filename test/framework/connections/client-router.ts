// SPDX-License-Identifier: Apache-2.0
/** Makes the client host of an e2e cluster a BGP peer of the nodes. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { E2eCluster } from '../cluster/e2e-cluster.ts'
import { applyYaml, E2E_TIMEOUT_MS } from '../cluster/e2e-fixture.ts'
import { pollUntil } from '../netns/poll.ts'
import { BirdRouter } from '../routers/bird.ts'

export const CLIENT_IP = '192.168.1.100'
const BGP_MANIFESTS = `
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: client, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT_IP} }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: all-pools, namespace: metallb-system }
`

/** Starts BIRD on the client host, with BGP sessions to the nodes at the given addresses. */
export async function startClientRouter(
  fixture: E2eCluster,
  nodes: readonly string[],
  extra: readonly string[] = [],
): Promise<BirdRouter> {
  const directory = join(fixture.directory, 'router')
  mkdirSync(directory)
  const router = new BirdRouter({ host: fixture.client, directory, name: 'router' })
  const neighbors = nodes.map((address) => {
    return { address, localAddress: CLIENT_IP, remoteAs: 64_500, families: ['ipv4'], isPassive: true } as const
  })
  await router.start({ asn: 64_501, routerId: CLIENT_IP, neighbors, extra })
  return router
}

/** Starts the router, adds it as the BGPPeer `client`, and waits until it has a route to `ip` from every node. */
export async function peerWithClient(fixture: E2eCluster, ip: string): Promise<void> {
  const nodes = fixture.nodes.map(({ host }) => host.config.address)
  const router = await startClientRouter(fixture, nodes)
  await applyYaml(fixture, BGP_MANIFESTS)
  const listRoutes = async () => (await router.listRoutes()).filter(({ prefix }) => prefix === `${ip}/32`)
  await pollUntil(
    async () => (await listRoutes()).length === nodes.length || undefined,
    () => `expected the client to have a route to ${ip} from each node: ${router.describe()}`,
    E2E_TIMEOUT_MS,
  )
}
