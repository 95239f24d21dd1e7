// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the shared setup of the three-cluster fault tests: an application in clusters a, b and c, preferred in that
 * order, and reachable through BGP routes, DNS and the balancer.
 */
import assert from 'node:assert/strict'
import { after } from 'node:test'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import type { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import { buildAnycastGlobalService, buildDnsGlobalService } from '../../../framework/fleet/fleet-manifests.ts'
import { GLOBAL_SERVICES_PATH } from '../../../framework/fleet/fleet-traffic.ts'
import { setUpTrafficPaths, waitForDnsTargets, waitForRouterNextHops } from '../../../framework/fleet/traffic-paths.ts'
import { mention } from '../../../framework/mention.ts'
import { type ExpectedStatus, formatExpectedStatus, hasStatus } from './global-service-status.ts'
import { startFleet } from './start-fleet.ts'

export const fixture = await startFleet()
const [first, second, third] = fixture.clusters
assert.ok(first && second && third)
export const [a, b, c] = [first, second, third]
const resolver = await setUpTrafficPaths(fixture)
after(() => resolver.signal('SIGKILL'))

/** The status while all three clusters are healthy. */
export const SERVED_BY_A: ExpectedStatus = { traffic: ['a'], standby: ['b', 'c'], message: mention('cluster a serves') }

/**
 * Builds the GlobalServices `demo-app` and `site` for these members. The probe timeout is 2 s, because a probe may take
 * longer than a second on a busy machine.
 */
export function buildGlobalServices(members: readonly FleetCluster[]): readonly Manifest[] {
  const order = members.map(({ name }) => ({ name }))
  return [buildAnycastGlobalService(members.map(({ config }) => config)), buildDnsGlobalService(order, 'failover')].map(
    ({ spec, ...object }) => {
      const healthCheck = { ...Object(spec).healthCheck, timeout: '2s', successThreshold: 1, failureThreshold: 2 }
      return { ...object, spec: { ...Object(spec), healthCheck } }
    },
  )
}

export async function applyToClusters(clusters: readonly FleetCluster[], objects: readonly Manifest[]): Promise<void> {
  await Promise.all(clusters.flatMap(({ server }) => objects.map(async (object) => await server.client.apply(object))))
}

/** Waits until a GlobalService in this cluster has the expected status. */
export async function waitForGlobalServiceStatus(
  { server, name: cluster }: FleetCluster,
  expected: ExpectedStatus,
  name = 'demo-app',
): Promise<void> {
  const holds = (object: unknown) => hasStatus(object, expected)
  await waitForObject(
    server.client,
    { path: GLOBAL_SERVICES_PATH, name },
    holds,
    `cluster ${cluster} reports ${formatExpectedStatus(expected)}`,
  )
}

/** Waits until the routers, and the DNS servers of `dnsClusters`, send traffic to this cluster. */
export async function waitForTrafficTarget(
  cluster: FleetCluster,
  dnsClusters: readonly FleetCluster[] = fixture.clusters,
): Promise<void> {
  await Promise.all([waitForRouterNextHops(fixture, [cluster]), waitForDnsTargets(fixture, [cluster], dnsClusters)])
}

const isUp = (object: unknown) =>
  getNestedList(object, 'status', 'members').every((one) => getNestedString(one, 'health') === 'Up')

/** Waits until every cluster reports all members as up and cluster a as active. */
export async function waitForHealthyFleet(): Promise<void> {
  for (const cluster of fixture.clusters) {
    for (const name of ['demo-app', 'site']) {
      await waitForGlobalServiceStatus(cluster, SERVED_BY_A, name)
      await waitForObject(
        cluster.server.client,
        { path: GLOBAL_SERVICES_PATH, name },
        isUp,
        `${cluster.name} reports all members up`,
      )
    }
  }
  await waitForTrafficTarget(a)
}
