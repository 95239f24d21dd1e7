// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the shared setup of the three-cluster fault tests: an application in clusters a, b and c, preferred in that
 * order, and reachable through BGP routes, DNS and the balancer.
 */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { FleetCluster } from '../../lab/fleet/cluster.ts'
import { globalService, namedService } from '../../lab/fleet/objects.ts'
import { GLOBAL_SERVICES } from '../../lab/fleet/watching.ts'
import { namesLeadTo, openWays, routersUse } from '../../lab/fleet/ways.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { scene } from './routers-fleet-open.ts'

const [first, second, third] = scene.clusters
assert.ok(first && second && third)
export const [a, b, c] = [first, second, third]
const resolver = await openWays(scene)
after(() => resolver.signal('SIGKILL'))

/**
 * Builds the GlobalServices `demo-app` and `site` for these members. The probe timeout is 2 s, because a probe may take
 * longer than a second on a busy machine.
 */
export function globalServices(members: readonly FleetCluster[]): readonly Manifest[] {
  const order = members.map(({ name }) => ({ name }))
  return [globalService(members.map(({ plan }) => plan)), namedService(order, 'failover')].map(
    ({ spec, ...object }) => {
      const healthCheck = { ...Object(spec).healthCheck, timeout: '2s', passes: 1, fails: 2 }
      return { ...object, spec: { ...Object(spec), healthCheck } }
    },
  )
}

export async function applyTo(clusters: readonly FleetCluster[], objects: readonly Manifest[]): Promise<void> {
  await Promise.all(clusters.flatMap(({ server }) => objects.map(async (object) => await server.client.apply(object))))
}

/** Waits until a GlobalService in this cluster has the given status message. */
export async function says({ server, name: cluster }: FleetCluster, message: string, name = 'demo-app'): Promise<void> {
  const holds = (object: unknown) => textAt(object, 'status', 'message') === message
  await observed(server.client, { path: GLOBAL_SERVICES, name }, holds, `cluster ${cluster} reports "${message}"`)
}

/** Waits until the routers, and the DNS servers of `dnsClusters`, send traffic to this cluster. */
export async function allLeadTo(cluster: FleetCluster, asked: readonly FleetCluster[] = scene.clusters): Promise<void> {
  await Promise.all([routersUse(scene, [cluster]), namesLeadTo(scene, [cluster], asked)])
}

const isUp = (object: unknown) => listAt(object, 'status', 'members').every((one) => textAt(one, 'health') === 'Up')

/** Waits until every cluster reports all members as up and cluster a as active. */
export async function allIsWell(): Promise<void> {
  for (const cluster of scene.clusters) {
    for (const name of ['demo-app', 'site']) {
      await says(cluster, 'a serves; b and c stand by', name)
      await observed(
        cluster.server.client,
        { path: GLOBAL_SERVICES, name },
        isUp,
        `${cluster.name} reports all members up`,
      )
    }
  }
  await allLeadTo(a)
}
