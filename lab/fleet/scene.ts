// SPDX-License-Identifier: Apache-2.0
/** Fixture for multi-cluster tests: three clusters and two routers on one link, and a client behind the routers. */
import { join } from 'node:path'
import { run } from '../command.ts'
import type { Host } from '../host.ts'
import { buildNetwork } from '../network.ts'
import type { UplinkKind } from '../uplink-plans.ts'
import { makeUplinks, startUplinks, type Uplink } from '../uplinks.ts'
import { FleetCluster } from './cluster.ts'
import { CLIENT, CLUSTERS, clusterHosts, fleetRouterPlan, OWN_ADDRESS, ROUTERS, routerHost } from './plans.ts'
import { furnishWorkstation } from './workstation.ts'

export type FleetScene = Readonly<{
  directory: string
  client: Host
  clusters: readonly FleetCluster[]
  routers: readonly Uplink[]
  /** Path of a kubectl wrapper that has the metallb plugin and one context per cluster. */
  kubectl: string
}>

/** Ranges that the client reaches through the routers: the anycast address and the per-cluster addresses. */
const RANGES = ['203.0.113.0/24', '192.168.100.0/24']
const CUT = 'cut'

/** Builds the fixture in the current sandbox and waits until it is ready. Throws if a required binary is missing. */
export async function buildFleet(directory: string, asked?: UplinkKind): Promise<FleetScene> {
  const plans = [CLIENT, ...ROUTERS.map(routerHost), ...CLUSTERS.flatMap(clusterHosts)]
  const [client, ...hosts] = await buildNetwork(plans)
  if (!client) throw new Error('the network has a client')
  await run(['ip', 'address', 'add', `${OWN_ADDRESS}/24`, 'dev', 'switch'])
  const routers = await makeUplinks(hosts, ROUTERS, { asked, told: fleetRouterPlan })
  const [clusters] = await Promise.all([
    Promise.all(CLUSTERS.map(async (plan) => await FleetCluster.start(plan, { hosts, directory }))),
    startUplinks(routers, client, RANGES),
  ])
  const kubectl = furnishWorkstation(join(directory, 'workstation'), clusters)
  return { directory, client, clusters, routers, kubectl }
}

/** A set of hosts on the switch, identified by name. */
type Machines = Pick<FleetCluster, 'machines'>

/** Drops all traffic between the hosts of two clusters. Both can still reach all other hosts. */
export async function cutLink(one: Machines, other: Machines): Promise<void> {
  const [from, to] = [one, other].map(({ machines }) => machines.join(', '))
  const rules = [
    `table bridge ${CUT} {`,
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
export async function cutOff({ clusters }: FleetScene, cluster: FleetCluster): Promise<void> {
  await cutLink(cluster, { machines: clusters.flatMap((other) => (other === cluster ? [] : other.machines)) })
}

/** Removes all network partitions between clusters. */
export async function healLink(): Promise<void> {
  await run(['nft', 'delete', 'table', 'bridge', CUT])
}

/** Stops all processes of the fixture, which would otherwise keep the test process alive. */
export async function endFleet({ client, clusters, routers }: FleetScene): Promise<void> {
  client.dismiss()
  await Promise.all([
    ...clusters.map(async (cluster) => await cluster.lose()),
    ...routers.map(async ({ router }) => await router.stop('SIGKILL')),
  ])
}
