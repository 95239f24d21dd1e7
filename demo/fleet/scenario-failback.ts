// SPDX-License-Identifier: Apache-2.0
/** Fleet demo step in which an operator moves the traffic by hand. */

import { getNestedField } from '../../src/lib/unstructured.ts'
import { waitForObject } from '../../test/framework/apiserver/wait-for-objects.ts'
import type { FleetFixture } from '../../test/framework/fleet/fleet-fixture.ts'
import { SITE_SERVICE } from '../../test/framework/fleet/fleet-manifests.ts'
import {
  BALANCER_URL,
  formatClusterMarker,
  GLOBAL_SERVICES_PATH,
  HOSTNAME_URL,
  startFleetTraffic,
  waitForServingCluster,
} from '../../test/framework/fleet/fleet-traffic.ts'
import { run } from '../../test/framework/netns/run-command.ts'
import { assertNoRequestsLost, formatTrafficStats } from '../../test/framework/netns/traffic-generator.ts'
import type { DemoLogger } from '../run-steps.ts'

const SITE = { path: GLOBAL_SERVICES_PATH, name: SITE_SERVICE }

/** Runs kubectl on the operator's workstation and logs its output. */
export async function runWorkstationKubectl({ kubectl }: FleetFixture, log: DemoLogger, args: string): Promise<void> {
  log(`$ kubectl ${args}`)
  const output = await run([kubectl, ...args.split(' ')])
  for (const line of output.trimEnd().split('\n')) log(`  ${line}`)
}

/**
 * With `failback: manual`, moves one GlobalService from cluster a to b with the drain annotation, and returns it with
 * `fleet drain`. Verifies that the traffic stays after each drain has ended, and that no request is lost.
 */
export async function failBackManually(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const routes = Object.entries({ 'the hostname': HOSTNAME_URL, 'the balancer': BALANCER_URL })
  const all = await Promise.all(
    routes.map(async ([name, url]) => ({ name, traffic: await startFleetTraffic(fixture, url) })),
  )
  const waitForResponsesFrom = (cluster: string) =>
    Promise.all(
      all.map(({ traffic }) => traffic.waitForResponseContaining(formatClusterMarker(cluster), performance.now())),
    )
  await setFailback(fixture, 'manual')
  await waitUntilOnlyFirstIsActive(fixture)
  log(`set failback: manual in the GlobalService ${SITE_SERVICE}`)

  const annotate = `--context a annotate globalservice ${SITE_SERVICE} fleet.metallb.io/drain`
  await runWorkstationKubectl(fixture, log, `${annotate}=true`)
  await waitForServingCluster(fixture.clusters, 'b', SITE_SERVICE)
  await runWorkstationKubectl(fixture, log, `${annotate}-`)
  await waitForMessage(fixture, log, 'b serves; a can serve again and waits for its failback; c is on standby')
  await waitForResponsesFrom('b')

  await runWorkstationKubectl(fixture, log, 'metallb fleet drain b --context b')
  await runWorkstationKubectl(fixture, log, 'metallb fleet undrain b --context b')
  await waitForMessage(fixture, log, 'a serves; b and c are on standby')
  await waitForResponsesFrom('a')

  await setFailback(fixture, null)
  const results = await Promise.all(all.map(async ({ name, traffic }) => ({ name, outcome: await traffic.stop() })))
  for (const { name, outcome } of results) {
    log(`client, via ${name}: ${formatTrafficStats(outcome)}`)
    assertNoRequestsLost(outcome, `via ${name}`)
  }
  return results.map(({ name, outcome }) => `via ${name} ${formatTrafficStats(outcome)}`).join('; ')
}

/** Sets `spec.failback` in all clusters, or removes it if it is null. */
async function setFailback({ clusters }: FleetFixture, failback: 'manual' | null): Promise<void> {
  const args = ['patch', 'globalservice', SITE_SERVICE, '--type=merge', '-p', JSON.stringify({ spec: { failback } })]
  await Promise.all(clusters.map((cluster) => cluster.kubectl(args)))
}

/**
 * With immediate failback, every cluster has the rank of an active one (route-rank.ts). The others give it up only
 * after some seconds, and a drain before that would move the traffic to whichever still has it.
 */
async function waitUntilOnlyFirstIsActive({ clusters }: FleetFixture): Promise<void> {
  const isWaiting = (object: unknown) => Number(getNestedField(object, 'status', 'rank')) > clusters.length
  for (const { server, name } of clusters.slice(1))
    await waitForObject(server.client, SITE, isWaiting, `cluster ${name} has the rank of a standby`)
}

async function waitForMessage({ clusters }: FleetFixture, log: DemoLogger, message: string): Promise<void> {
  const hasMessage = (object: unknown) => getNestedField(object, 'status', 'message') === message
  for (const { server, name } of clusters)
    await waitForObject(server.client, SITE, hasMessage, `cluster ${name} reports: ${message}`)
  log(`all clusters report: ${message}`)
}
