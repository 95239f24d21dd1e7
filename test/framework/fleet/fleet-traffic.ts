// SPDX-License-Identifier: Apache-2.0
/**
 * Helpers shared by the fleet tests and demo: generate client traffic, apply objects, and wait for GlobalService
 * status.
 */
import { getNestedField } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import { waitForObject } from '../apiserver/wait-for-objects.ts'
import { TrafficGenerator } from '../netns/traffic-generator.ts'
import type { FleetCluster } from './fleet-cluster.ts'
import type { FleetFixture } from './fleet-fixture.ts'
import { ANYCAST_ADDRESS, BALANCER, GLOBAL_HOSTNAME } from './fleet-manifests.ts'
import type { FleetClusterConfig } from './topology.ts'

export const ANYCAST_URL = `http://${ANYCAST_ADDRESS}/`
export const HOSTNAME_URL = `http://${GLOBAL_HOSTNAME}/`
export const BALANCER_URL = `http://${BALANCER.address}/`
export const GLOBAL_SERVICES_PATH = '/apis/fleet.metallb.io/v1alpha1/namespaces/default/globalservices'
const FAST_INTERVAL_MS = 10
/** Request interval for DNS and the balancer, whose failover takes seconds anyway. */
const SLOW_INTERVAL_MS = 50

/** Starts sending requests from the client to `url`, and resolves once responses arrive. */
export async function startFleetTraffic(
  { client }: FleetFixture,
  url = ANYCAST_URL,
  intervalMs = url === ANYCAST_URL ? FAST_INTERVAL_MS : SLOW_INTERVAL_MS,
): Promise<TrafficGenerator> {
  const traffic = new TrafficGenerator(client, url, intervalMs)
  await traffic.start()
  return traffic
}

/** Returns the substring that identifies a response from the application in the given cluster. */
export function formatClusterMarker(cluster: string): string {
  return `"node":"${cluster}-`
}

export async function applyToAllClusters(
  clusters: readonly FleetCluster[],
  buildObjects: (config: FleetClusterConfig) => readonly Manifest[],
): Promise<void> {
  await Promise.all(
    clusters.map(async (cluster) => {
      const list = { apiVersion: 'v1', kind: 'List', items: buildObjects(cluster.config) }
      await cluster.kubectl(['apply', '-f', '-'], JSON.stringify(list))
    }),
  )
}

/** Waits until the GlobalService's `status.traffic` equals `name` in all clusters. */
export async function waitForServingCluster(
  clusters: readonly FleetCluster[],
  name: string,
  service = 'demo-app',
): Promise<void> {
  await Promise.all(
    clusters.map(async ({ server, name: observer }) => {
      const isServing = (object: unknown) => getNestedField(object, 'status', 'traffic') === name
      await waitForObject(
        server.client,
        { path: GLOBAL_SERVICES_PATH, name: service },
        isServing,
        `cluster ${observer} reports that ${name} serves the traffic`,
      )
    }),
  )
}
