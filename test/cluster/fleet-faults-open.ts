// SPDX-License-Identifier: Apache-2.0
/** What the cases about faults of three clusters have in common: an application in a, b and c, in this order, by all three ways. */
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

/** The GlobalServices `demo-app` and `site` with these members. On a busy machine, a probe may take longer than a second. */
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

/** Waits until this cluster says so in the status of a GlobalService. */
export async function says({ server, name: cluster }: FleetCluster, message: string, name = 'demo-app'): Promise<void> {
  const holds = (object: unknown) => textAt(object, 'status', 'message') === message
  await observed(server.client, { path: GLOBAL_SERVICES, name }, holds, `cluster ${cluster} says "${message}"`)
}

/** Waits until the routers, and the DNS servers of the clusters `asked`, lead to this cluster. */
export async function allLeadTo(cluster: FleetCluster, asked: readonly FleetCluster[] = scene.clusters): Promise<void> {
  await Promise.all([routersUse(scene, [cluster]), namesLeadTo(scene, [cluster], asked)])
}

const isUp = (object: unknown) => listAt(object, 'status', 'members').every((one) => textAt(one, 'health') === 'Up')

/** Waits until each cluster has the other ones in sight, and a serves. */
export async function allIsWell(): Promise<void> {
  for (const cluster of scene.clusters) {
    for (const name of ['demo-app', 'site']) {
      await says(cluster, 'a serves; b and c stand by', name)
      await observed(cluster.server.client, { path: GLOBAL_SERVICES, name }, isUp, `${cluster.name} sees all up`)
    }
  }
  await allLeadTo(a)
}
