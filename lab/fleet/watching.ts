// SPDX-License-Identifier: Apache-2.0
/**
 * Helpers shared by the fleet tests and demo: generate client traffic, apply objects, and wait for GlobalService
 * status.
 */
import { fieldAt } from '../../src/lib/unchecked.ts'
import type { Manifest } from '../cluster/api-client.ts'
import { observed } from '../cluster/observe.ts'
import { Visits } from '../visits.ts'
import type { FleetCluster } from './cluster.ts'
import { ADDRESS, BALANCER, HOSTNAME } from './objects.ts'
import type { ClusterPlan } from './plans.ts'
import type { FleetScene } from './scene.ts'

export const PAGE = `http://${ADDRESS}/`
export const PAGE_BY_NAME = `http://${HOSTNAME}/`
export const PAGE_BY_BALANCER = `http://${BALANCER.address}/`
export const GLOBAL_SERVICES = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const EVERY_MS = 10
/** Request interval for DNS and the balancer, whose failover takes seconds anyway. */
const SELDOM_MS = 50

/** Starts sending requests from the client to `url`, and resolves once responses arrive. */
export async function visit(
  { client }: FleetScene,
  url = PAGE,
  everyMs = url === PAGE ? EVERY_MS : SELDOM_MS,
): Promise<Visits> {
  const visits = new Visits(client, url, everyMs)
  await visits.start()
  return visits
}

/** Returns the substring that identifies a response from the application in the given cluster. */
export function from(cluster: string): string {
  return `"node":"${cluster}-`
}

export async function applyToAll(
  clusters: readonly FleetCluster[],
  objects: (plan: ClusterPlan) => readonly Manifest[],
): Promise<void> {
  await Promise.all(
    clusters.map(async (cluster) => {
      const list = { apiVersion: 'v1', kind: 'List', items: objects(cluster.plan) }
      await cluster.kubectl(['apply', '-f', '-'], JSON.stringify(list))
    }),
  )
}

/** Waits until the GlobalService's `status.traffic` equals `name` in all clusters. */
export async function trafficIs(clusters: readonly FleetCluster[], name: string, service = 'demo-app'): Promise<void> {
  await Promise.all(
    clusters.map(async ({ server, name: observer }) => {
      const isSo = (object: unknown) => fieldAt(object, 'status', 'traffic') === name
      await observed(
        server.client,
        { path: GLOBAL_SERVICES, name: service },
        isSo,
        `cluster ${observer} says that ${name} serves`,
      )
    }),
  )
}
