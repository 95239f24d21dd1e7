// SPDX-License-Identifier: Apache-2.0
/** The scenery of several clusters: three of them and two routers on one link, and a client behind the routers. */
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
  /** The path of a kubectl with a context for each cluster, and with our plugin. */
  kubectl: string
}>

/** What the client reaches by the routers: the address of all clusters, and those of each. */
const RANGES = ['203.0.113.0/24', '192.168.100.0/24']
const CUT = 'cut'

/** Builds everything in the current sandbox; resolves when all is ready. Throws a Fault where a program is missing. */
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

/** Names of machines on the switch. */
type Machines = Pick<FleetCluster, 'machines'>

/** Nothing passes between the machines of two clusters any more; both go on reaching everybody else. */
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

/** Nothing passes between this cluster and the other ones any more; routers and client reach all of them. */
export async function cutOff({ clusters }: FleetScene, cluster: FleetCluster): Promise<void> {
  await cutLink(cluster, { machines: clusters.flatMap((other) => (other === cluster ? [] : other.machines)) })
}

/** Ends all cuts. */
export async function healLink(): Promise<void> {
  await run(['nft', 'delete', 'table', 'bridge', CUT])
}

/** Ends all programs, without which this process would not end by itself. */
export async function endFleet({ client, clusters, routers }: FleetScene): Promise<void> {
  client.dismiss()
  await Promise.all([
    ...clusters.map(async (cluster) => await cluster.lose()),
    ...routers.map(async ({ router }) => await router.stop('SIGKILL')),
  ])
}
