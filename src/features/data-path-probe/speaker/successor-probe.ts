// SPDX-License-Identifier: Apache-2.0
/** Probes on demand through the successors of this node: the nodes that would take over its Layer 2 addresses. */

import { type DataPathResult, isDataPathFailure } from '../../../findings/data-path-result.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import { interleaveByTenant } from '../../../lib/tenant-fair-share.ts'
import { MAX_ON_DEMAND_DATA_PATH_TARGETS, type OnDemandDataPathResult } from '../report.ts'
import { SERVICES_PER_BATCH } from './prober.ts'
import { ATTEMPTS_TO_CONFIRM, type DataPathTargetSpec, isSkipped, RETRY_DELAY_MS } from './target-table.ts'
import type { DataPathTransport } from './transport.ts'

export type SuccessorProbeOptions = Readonly<{
  /** Returns the paths of a Service (`namespace/name`) through its successor. */
  listTargets(service: string): readonly DataPathTargetSpec[]
  transport: Pick<DataPathTransport, 'probe'>
  clock: Clock
}>

type Target = DataPathTargetSpec & Pick<DataPathResult, 'service'>

/**
 * Probes a limited number of paths at once, with a fair share for each successor and IP family. Takes about 7 s to
 * confirm a failure. The results are not stored, so they cause neither Events nor alerts.
 */
export async function probeSuccessorPaths(
  services: readonly string[],
  options: SuccessorProbeOptions,
): Promise<OnDemandDataPathResult> {
  const targets: Target[] = []
  for (const [index, service] of services.entries()) {
    targets.push(...options.listTargets(service).map((target) => ({ ...target, service })))
    // Each Service needs an election, and thousands of them must not delay the memberlist.
    if ((index + 1) % SERVICES_PER_BATCH === 0) await sleep(options.clock, 1)
  }

  // A key has the form `tenant/name`, and each pair of a successor and an IP family acts as a tenant.
  const inTurns = interleaveByTenant(targets, ({ node, address }) => {
    const family = address.includes(':') ? 'ipv6' : 'ipv4'
    return `${node} ${family}/${address}`
  })
  const skippedLast = [...inTurns.filter((target) => !isSkipped(target)), ...inTurns.filter(isSkipped)]
  const chosen = skippedLast.slice(0, MAX_ON_DEMAND_DATA_PATH_TARGETS)

  const results = await Promise.all(chosen.map((target) => probeWithRetries(target, options)))
  return { results, omitted: targets.length - chosen.length }
}

async function probeWithRetries(target: Target, { transport, clock }: SuccessorProbeOptions): Promise<DataPathResult> {
  if (isSkipped(target)) return { ...target, probedAtMs: 0 }

  let outcome = await transport.probe(target, { verifiesLink: true })
  for (let attempts = 1; attempts < ATTEMPTS_TO_CONFIRM && isDataPathFailure(outcome); attempts++) {
    await sleep(clock, RETRY_DELAY_MS)
    outcome = await transport.probe(target, { verifiesLink: true })
  }

  return { ...target, outcome, probedAtMs: clock.wallMs() }
}
