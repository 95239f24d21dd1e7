// SPDX-License-Identifier: Apache-2.0
/**
 * Evaluates the probes through Layer 2 successors: the nodes that would take over an address from its owner. The owner
 * sends these probes, so it is the `from` of their results.
 */

import type { ObservedDataPathResult } from '../../diagnostics/status-response.ts'
import {
  DATA_PATH_FAILED_CODE,
  isDataPathFailure,
  type OnDemandDataPathProbes,
} from '../../findings/data-path-result.ts'
import type { Finding } from '../../findings/finding.ts'
import { formatList } from '../../model/message-format.ts'
import { describeFailedPath, describeNodeCauses, describeSkipReason } from './messages.ts'
import { isDataPathSkipReason } from './report.ts'

type Results = readonly ObservedDataPathResult[]
type SuccessorFailures = NonNullable<OnDemandDataPathProbes['successorFailures']>

/** Omits the results that would only repeat what `doctor` says about the Service or about the path through its owner. */
export function omitOwnerFaults(results: Results, throughOwners: Results): Results {
  const faults = throughOwners.filter(({ outcome }) => outcome !== 'ok')
  return results.filter(
    (result) =>
      result.outcome !== 'noTcpPort' &&
      result.outcome !== 'turnedOff' &&
      !faults.some((fault) => isThroughOwner(fault, result)),
  )
}

/**
 * Returns the probes that fail through a successor although the same port connects through its owner. `notChecked` has
 * one line for each reason why a path has no verdict. If `throughOwners` has several results for a port, the first one
 * counts.
 */
export function evaluateSuccessors(
  results: Results,
  throughOwners: Results,
): Readonly<{ failures: SuccessorFailures; notChecked: readonly string[] }> {
  const failures: SuccessorFailures[number][] = []
  const unchecked: Readonly<{ path: string; reason: string }>[] = []
  for (const result of results) {
    const { service, node, outcome } = result
    const path = `${service} through ${node}`

    if (outcome === 'noPeerOnLink') {
      unchecked.push({ path, reason: 'the announcing node has received no ARP or NDP reply from that node' })
    } else if (isDataPathSkipReason(outcome)) {
      unchecked.push({ path, reason: describeSkipReason(outcome) })
    } else if (isDataPathFailure(outcome)) {
      const throughOwner = throughOwners.find((candidate) => isThroughOwner(candidate, result))
      if (throughOwner?.outcome === 'ok') failures.push({ ...result, outcome })
      else unchecked.push({ path, reason: 'the probes fail, and may also fail through the current node' })
    }
  }

  const byReason = Map.groupBy(unchecked, ({ reason }) => reason)
  const notChecked = Array.from(byReason, ([reason, entries]) => {
    const paths = [...new Set(entries.map(({ path }) => path))]
    return `There is no probe result for ${formatList(paths)} after a failover: ${reason}.`
  })

  return { failures, notChecked }
}

/**
 * Returns one warning for each successor through which probes fail. The warning concerns only that node, because the
 * Services still work through their owners.
 *
 * `findPolicy` returns the name of a NetworkPolicy that may explain a failure. An example is a policy that admits only
 * traffic from the Pod's own node.
 */
export function diagnoseSuccessors(
  failures: SuccessorFailures,
  findPolicy?: (failure: ObservedDataPathResult) => string | undefined,
): readonly Finding[] {
  const findings: Finding[] = []
  for (const [node, ofNode] of Map.groupBy(failures, (failure) => failure.node)) {
    const [first] = ofNode
    if (!first) continue

    const services = formatList([...new Set(ofNode.map(({ service }) => service))].toSorted())
    const symptom = describeFailedPath(first, first.outcome, first.from)
    const policy = ofNode.map((failure) => findPolicy?.(failure)).find(Boolean)
    const suspect = policy ? `Check first whether the NetworkPolicy ${policy} blocks the Pods. ` : ''

    const message = `Node ${node} would take over ${services}, but probes through it fail. ${symptom} They succeed through ${first.from}, which has the address now. ${suspect}${describeNodeCauses(node)}`
    findings.push({ code: DATA_PATH_FAILED_CODE, severity: 'warning', message, fix: '', concerns: [`Node ${node}`] })
  }

  return findings
}

// Reports whether `result` is about the same port as a probe through a successor, but through the owner that sent that
// probe.
function isThroughOwner(
  result: ObservedDataPathResult,
  { service, address, port, from }: ObservedDataPathResult,
): boolean {
  return result.node === from && result.service === service && result.address === address && result.port === port
}
