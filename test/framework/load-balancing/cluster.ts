// SPDX-License-Identifier: Apache-2.0
/** Starts an API server, six nodes, a BGP router and two clients for the tests of load balancing. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buildBundle } from '../../../tools/build/bundle.ts'
import type { ApiClient } from '../apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../apiserver/api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from '../apiserver/apply-manifests.ts'
import { NAMESPACE } from '../apiserver/credentials.ts'
import { buildMetallbObject, buildNamespace } from '../apiserver/object-builders.ts'
import { FlowClient } from './client.ts'
import {
  API_SERVER_ADDRESS,
  AS_NUMBERS,
  createNetwork,
  formatAddresses,
  GATEWAY,
  NODE_NUMBERS,
  SUBNETS,
} from './network.ts'
import { BalancingNode, BUNDLE_DIRECTORY } from './node.ts'

/** `lan` and `dmz` are announced on Layer 2, and `routed` with BGP. */
export type PoolName = 'lan' | 'dmz' | 'routed'

export type BalancingCluster = Readonly<{
  server: ApiServer
  api: ApiClient
  nodes: readonly BalancingNode[]
  /** The client that uses each pool. That of `lan` is on the nodes' link, and the other one is behind the router. */
  clients: Readonly<Record<PoolName, FlowClient>>
  getNode(number: number): BalancingNode
}>

/** By default, there are six nodes with the features that load balancing is tested with. */
type ClusterOptions = Readonly<{ nodeCount?: number; featureFlags?: readonly string[]; proxyMode?: string }>

const labels = { component: 'speaker' }
/** A speaker that stops leaves its rules in place only if its successor will have the agent's container. */
const SPEAKER_DAEMON_SET = {
  apiVersion: 'apps/v1',
  kind: 'DaemonSet',
  metadata: { name: 'speaker', namespace: NAMESPACE },
  spec: {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [{ name: 'nftables-agent', image: 'none' }] } },
  },
}

/** Creates the cluster in the current sandbox. The logs of its nodes stay in `build/test/NAME-MODE/`. */
export async function createBalancingCluster(
  name: string,
  { nodeCount, featureFlags, proxyMode = process.env['METALLB_PROXY_MODE'] ?? 'nftables' }: ClusterOptions = {},
): Promise<BalancingCluster> {
  const logDirectory = join(import.meta.dirname, `../../../build/test/${name}-${proxyMode}`)
  rmSync(logDirectory, { recursive: true, force: true })
  mkdirSync(logDirectory, { recursive: true })
  await buildBundle(BUNDLE_DIRECTORY)
  await createNetwork()
  const server = await startApiServer({ address: API_SERVER_ADDRESS, audit: false })
  await applyCrds(server.client)
  // The cases with a power loss are about the hold time, after which the router drops the dead node's routes.
  const session = { ...AS_NUMBERS, holdTime: '9s' }
  await applyManifests(server.client, [
    buildNamespace(),
    ...readInstallManifests('rbac'),
    SPEAKER_DAEMON_SET,
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
    buildMetallbObject('L2Advertisement', 'dmz', { ipAddressPools: ['dmz'], interfaces: ['eth1'] }),
    buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'] }),
    ...formatAddresses(SUBNETS.lan, GATEWAY).map((peerAddress, at) =>
      buildMetallbObject('BGPPeer', `router-${at}`, { ...session, peerAddress }, 'v1beta2'),
    ),
  ])
  const nodes = NODE_NUMBERS.slice(0, nodeCount).map(
    (number) => new BalancingNode(number, server, logDirectory, proxyMode),
  )
  if (featureFlags) for (const node of nodes) node.featureFlags = featureFlags
  await Promise.all(nodes.map((node) => node.register()))
  await Promise.all(nodes.map((node) => node.boot()))
  const remote = new FlowClient('remote', SUBNETS.remote)
  const clients = { lan: new FlowClient('client', SUBNETS.lan), dmz: remote, routed: remote }
  return { server, api: server.client, nodes, clients, getNode: (number) => nodes[number - 1] ?? assert.fail() }
}
