// SPDX-License-Identifier: Apache-2.0
/** Fleet demo steps in which an operator runs a `kubectl metallb fleet` command that affects all clusters. */

import type { FleetFixture } from '../../test/framework/fleet/fleet-fixture.ts'
import {
  BALANCER_URL,
  formatClusterMarker,
  HOSTNAME_URL,
  startFleetTraffic,
} from '../../test/framework/fleet/fleet-traffic.ts'
import { createExpectationError } from '../../test/framework/netns/poll.ts'
import { run } from '../../test/framework/netns/run-command.ts'
import { assertNoRequestsLost, formatTrafficStats } from '../../test/framework/netns/traffic-generator.ts'
import type { DemoLogger } from '../run-steps.ts'

/** Runs `kubectl metallb fleet …` on the operator's workstation and logs its output. */
export async function runFleetCommand({ kubectl }: FleetFixture, log: DemoLogger, args: string): Promise<void> {
  log(`$ kubectl metallb fleet ${args}`)
  const output = await run([kubectl, 'metallb', 'fleet', ...args.split(' ')])
  for (const line of output.trimEnd().split('\n')) log(`  ${line}`)
}

/** Switches traffic from cluster a to c and back, and verifies that no request is lost or served by cluster b. */
export async function switchOverAndBack(fixture: FleetFixture, log: DemoLogger): Promise<string> {
  const routes = Object.entries({ 'the hostname': HOSTNAME_URL, 'the balancer': BALANCER_URL })
  const all = await Promise.all(
    routes.map(async ([name, url]) => ({ name, traffic: await startFleetTraffic(fixture, url) })),
  )
  for (const [target, args] of Object.entries({ c: '--to c', a: '--back' })) {
    await runFleetCommand(fixture, log, `switch ${args} --yes`)
    await Promise.all(
      all.map(
        async ({ traffic }) => await traffic.waitForResponseContaining(formatClusterMarker(target), performance.now()),
      ),
    )
  }
  const results = await Promise.all(all.map(async (route) => ({ ...route, outcome: await route.traffic.stop() })))
  for (const { name, traffic, outcome } of results) {
    log(`client, via ${name}: ${formatTrafficStats(outcome)}`)
    assertNoRequestsLost(outcome, `via ${name}`)
    const servedByB = traffic.listResponses(0).filter((body) => body.includes(formatClusterMarker('b'))).length
    if (servedByB > 0) throw createExpectationError(`Cluster b unexpectedly served ${servedByB} requests via ${name}.`)
  }
  return results.map(({ name, outcome }) => `via ${name} ${formatTrafficStats(outcome)}`).join('; ')
}
