// SPDX-License-Identifier: Apache-2.0
/** Fixture for multi-cluster tests: three clusters and two routers on one link, and a client behind the routers. */
import { join } from 'node:path'
import { buildNetwork } from '../netns/bridge-network.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { run } from '../netns/run-command.ts'
import { createUplinks, startUplinks, type UplinkRouter } from '../netns/uplink-router.ts'
import type { UplinkRouterKind } from '../netns/uplink-router-config.ts'
import { FleetCluster } from './fleet-cluster.ts'
import { writeKubectlWrapper } from './kubectl-wrapper.ts'
import {
  buildClusterHostConfigs,
  buildFleetRouterConfig,
  buildRouterHostConfig,
  CLIENT_HOST,
  CLUSTERS,
  ROUTERS,
  SWITCH_ADDRESS,
} from './topology.ts'

export type FleetFixture = Readonly<{
  directory: string
  client: NetnsHost
  clusters: readonly FleetCluster[]
  routers: readonly UplinkRouter[]
  /** Path of a kubectl wrapper that has the metallb plugin and one context per cluster. */
  kubectl: string
}>

/** Ranges that the client reaches through the routers: the anycast address and the per-cluster addresses. */
const ROUTED_RANGES = ['203.0.113.0/24', '198.51.100.0/24']
const PARTITION_TABLE = 'cut'

/** Builds the fixture in the current sandbox and waits until it is ready. Throws if a required binary is missing. */
export async function buildFleetFixture(
  directory: string,
  routerKind?: UplinkRouterKind,
  configs = CLUSTERS,
): Promise<FleetFixture> {
  const hostConfigs = [CLIENT_HOST, ...ROUTERS.map(buildRouterHostConfig), ...configs.flatMap(buildClusterHostConfigs)]
  const [client, ...hosts] = await buildNetwork(hostConfigs)
  if (!client) throw new Error('the network has no client host')
  await run(['ip', 'address', 'add', `${SWITCH_ADDRESS}/24`, 'dev', 'switch'])

  const routers = await createUplinks(hosts, ROUTERS, {
    requestedKind: routerKind,
    buildConfig: buildFleetRouterConfig,
  })

  const [clusters] = await Promise.all([
    Promise.all(configs.map(async (config) => await FleetCluster.start(config, { hosts, directory }))),
    startUplinks(routers, client, ROUTED_RANGES),
  ])

  const kubectl = writeKubectlWrapper(join(directory, 'workstation'), clusters)
  return { directory, client, clusters, routers, kubectl }
}

/** A set of hosts on the switch, identified by name. */
type HostGroup = Pick<FleetCluster, 'hostNames'>

/** Drops all traffic between the hosts of two clusters. Both can still reach all other hosts. */
export async function partitionClusters(first: HostGroup, second: HostGroup): Promise<void> {
  const from = first.hostNames.join(', ')
  const to = second.hostNames.join(', ')
  const rules = [
    `table bridge ${PARTITION_TABLE} {`,
    'chain forward {',
    'type filter hook forward priority 0;',
    `iifname { ${from} } oifname { ${to} } drop`,
    `iifname { ${to} } oifname { ${from} } drop`,
    '}',
    '}\n',
  ]

  await run(['nft', '-f', '-'], rules.join('\n'))
}

/** Drops all traffic between one cluster and the others. The routers and the client still reach every cluster. */
export async function isolateCluster({ clusters }: FleetFixture, cluster: FleetCluster): Promise<void> {
  await partitionClusters(cluster, {
    hostNames: clusters.flatMap((other) => (other === cluster ? [] : other.hostNames)),
  })
}

/** Removes all network partitions between clusters. */
export async function healPartitions(): Promise<void> {
  await run(['nft', 'delete', 'table', 'bridge', PARTITION_TABLE])
}

/** Stops all processes of the fixture, which would otherwise keep the test process alive. */
export async function tearDownFleet({ client, clusters, routers }: FleetFixture): Promise<void> {
  client.stopAgent()
  await Promise.all([
    ...clusters.map(async (cluster) => await cluster.powerOff()),
    ...routers.map(async ({ router }) => await router.stop('SIGKILL')),
  ])
}
