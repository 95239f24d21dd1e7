// SPDX-License-Identifier: Apache-2.0
/**
 * Turns failed data path probes into findings. It compares the results of different Services and nodes to tell a broken
 * node from a blocked Service.
 */

import type { ObservedDataPathResult } from '../../diagnostics/status-response.ts'
import { DATA_PATH_FAILED_CODE, type DataPathFailure, isDataPathFailure } from '../../findings/data-path-result.ts'
import type { Finding } from '../../findings/finding.ts'
import { formatList } from '../../model/message-format.ts'
import {
  DATA_PATH_FAILURE_LABELS,
  DATA_PATH_OPT_OUT_HINT,
  describeFailedPath,
  describeLikelyCauses,
  describeNodeCauses,
  ENDPOINTS_HINT,
  MASQUERADING_HINT,
} from './messages.ts'
import type { PolicyVerdict } from './policies.ts'
import type { CurrentDataPathResults } from './results.ts'

export type DataPathServiceFacts = Readonly<{
  /** Whether any probe of the Service succeeds. */
  hasSuccess(service: string): boolean
  /** Whether the check of the Service's Pods has found a closed targetPort that explains any failed probe. */
  hasClosedTargetPort(service: string): boolean
  /** Whether the controller has tried the Service's Pods, and none has accepted a connection. */
  hasSilentPods(service: string): boolean
  /** Whether the Service has `externalTrafficPolicy: Local`, so that its Pods can tell the probing node from a client. */
  keepsClientAddress(service: string): boolean
  /** Whether the Service has direct server return, so that nodes reply from an address that they may not announce. */
  isBalanced(service: string): boolean
  /** Returns undefined if the NetworkPolicies are unknown. */
  getPolicyVerdict(failure: ObservedDataPathResult): PolicyVerdict | undefined
  /** Whether the network plugin may have policies of its own kinds, which are not read. */
  mayHavePluginPolicies: boolean
}>

type Failure = ObservedDataPathResult & Readonly<{ outcome: DataPathFailure }>
/** The announcing nodes, the ports of Services (`getPortKey`) and the paths (`getPathKey`) with a successful probe. */
type Successes = Readonly<Record<'nodes' | 'ports' | 'paths', ReadonlySet<string>>>

const BASE = { code: DATA_PATH_FAILED_CODE, severity: 'error', fix: '' } as const
const FIREWALL_HINT = `A firewall may block only the probes. ${DATA_PATH_OPT_OUT_HINT}`

/**
 * Returns one finding for each node that is the likely cause, and one for each other failing Service. A failure that a
 * NetworkPolicy may explain is never held against a node.
 *
 * A speaker's report has a limited size. `listed` has the results that the reports contain in full, and `unlisted` has
 * only the counts of the remaining results, by announcing node.
 */
export function diagnoseDataPath(
  { listed, unlisted }: CurrentDataPathResults,
  facts: DataPathServiceFacts,
): readonly Finding[] {
  const failures = listed.filter((result): result is Failure => isDataPathFailure(result.outcome))
  const passed = listed.filter(({ outcome }) => outcome === 'ok' || outcome === 'intermittent')
  const countsWithSuccess = unlisted.filter(({ ok }) => ok > 0)
  const successes = {
    nodes: new Set([...passed, ...countsWithSuccess].map(({ node }) => node)),
    ports: new Set(passed.filter(({ outcome }) => outcome === 'ok').map(getPortKey)),
    paths: new Set(passed.map(getPathKey)),
  }

  // First blame the nodes. The failures of a node are judged together only if they have the same outcome.
  const mayBeFaultOfNode = (failure: Failure) =>
    failure.outcome !== 'intermittent' &&
    !facts.hasClosedTargetPort(failure.service) &&
    !facts.getPolicyVerdict(failure)?.policy
  const byNode = Map.groupBy(failures.filter(mayBeFaultOfNode), ({ node, outcome }) => `${node} ${outcome}`)
  const ofBrokenNodes = [...byNode.values()].filter((ofNode) => isNodeTheCause(ofNode, successes))

  // The failures that no broken node explains are blamed on their Services.
  const explained = new Set(ofBrokenNodes.flat())
  const unexplained = failures.filter((failure) => !explained.has(failure))
  const byService = Map.groupBy(unexplained, ({ service }) => service)

  const nodesWithListedFailures = new Set(failures.map(({ node }) => node))
  const nodesWithUnlistedFailures = new Set(unlisted.flatMap(({ node, failed }) => (failed > 0 ? node : [])))
  const nodesWithOnlyUnlistedFailures = nodesWithUnlistedFailures.difference(nodesWithListedFailures)

  return [
    ...ofBrokenNodes.flatMap((ofNode) => buildNodeFinding(ofNode, successes, facts)),
    ...Array.from(nodesWithOnlyUnlistedFailures, buildUnlistedFinding),
    ...[...byService.values()].flatMap((ofService) => buildServiceFinding(ofService, successes, facts)),
    ...listed.filter(({ outcome }) => outcome === 'closed').map((result) => buildClosedPortFinding(result, facts)),
  ]
}

/**
 * Changes the outcome `closed` to the failure `reset` if the Pods listen on the port, or if another probe of the port
 * succeeds. The refusal must then come from the path and not from the Pods.
 */
export function reviseClosedPorts(
  results: readonly ObservedDataPathResult[],
  doPodsListen: (service: string) => boolean,
): readonly ObservedDataPathResult[] {
  const working = new Set(results.filter(({ outcome }) => outcome === 'ok').map(getPortKey))
  return results.map((result) =>
    result.outcome === 'closed' && (working.has(getPortKey(result)) || doPodsListen(result.service))
      ? { ...result, outcome: 'reset' }
      : result,
  )
}

/**
 * Warns that one of several ports of a Service refuses connections. The controller also checks the Pods directly. If
 * that check reports `targetPortClosed` for the Service, its finding replaces this one (`causedBy`).
 */
function buildClosedPortFinding(result: ObservedDataPathResult, facts: DataPathServiceFacts): Finding {
  const { service, port } = result
  const suspectedPolicy = facts.getPolicyVerdict(result)?.policy
  const unknownFilter = nameUnreadPolicy(result, facts) ?? 'a firewall'
  const filter = suspectedPolicy ? `the NetworkPolicy ${suspectedPolicy}` : unknownFilter
  const message = `Port ${port} of Service ${service} refuses connections. The Service has other ports, so this port may be unused. If clients need the port, check that the Pods listen on its targetPort, and not only on 127.0.0.1. Also check that ${filter} does not reject the connections.`

  const code = 'targetPortClosed'
  const concerns = [`Service ${service}`] as const
  const causedBy = [{ code, objects: concerns }] as const
  return { code, severity: 'warning', message, fix: '', concerns, causedBy }
}

/**
 * A node is the cause if a port that fails through the node works through another node, or if several Services get no
 * reply through the node. Successful probes through the node prove nothing, because they may be older than the fault.
 * A refused connection usually comes from a Pod, so it counts only if nothing works through the node.
 */
function isNodeTheCause(ofNode: readonly Failure[], successes: Successes): boolean {
  const significant = ofNode.filter(({ node, outcome }) => outcome !== 'reset' || !successes.nodes.has(node))
  return countServices(significant) > 1 || ofNode.some((failure) => successes.ports.has(getPortKey(failure)))
}

function getPortKey({ service, address, port }: ObservedDataPathResult): string {
  return `${service} ${address} ${port}`
}

/** Identifies a port and the node through which it is probed. Both IP families have the same key. */
function getPathKey({ service, port, node }: ObservedDataPathResult): string {
  return `${service} ${port} ${node}`
}

function countServices(failures: readonly Failure[]): number {
  return new Set(failures.map(({ service }) => service)).size
}

/** Builds the finding that blames a node. All `failures` go through that node and have the same outcome. */
function buildNodeFinding(
  failures: readonly Failure[],
  successes: Successes,
  facts: DataPathServiceFacts,
): readonly Finding[] {
  const [first] = failures
  if (!first) return []

  const { node, outcome, from } = first
  const count = countServices(failures)
  const scope = successes.nodes.has(node) ? `Probes of ${count} Services fail` : 'No probed Service connects'
  const symptom =
    count === 1
      ? `${describeServiceFailure(first.service, facts)} ${describeFailedPath(first, outcome, from)}`
      : `${scope} through ${node} (${DATA_PATH_FAILURE_LABELS[outcome]}, probed from ${from}).`
  const serviceNames = new Set(failures.map(({ service }) => `Service ${service}` as const))
  const concerns = [`Node ${node}` as const, ...serviceNames]

  // If other probes get through the node, the cause may be a host firewall that admits the clients of these Services
  // but not the probes. Two observations make that unlikely: a failing port works through another node, or the Pods do
  // not accept the controller's connections either.
  const speaksAgainstFirewall = (failure: Failure) =>
    successes.ports.has(getPortKey(failure)) || facts.hasSilentPods(failure.service)
  const mayBeFirewall = successes.nodes.has(node) && !failures.some(speaksAgainstFirewall)

  const unreadPolicyKind = nameUnreadPolicy(first, facts)
  const suspectsSwitch = outcome === 'timeout' && failures.every(({ service }) => facts.isBalanced(service))
  const describeCauses = (where: string) =>
    joinSentences([
      suspectsSwitch &&
        `Check first that the switch lets ${where} reply from a balanced address (IP source guard, port security).`,
      describeLikelyCauses(outcome, where),
      describeAlternative(unreadPolicyKind, choosePolicyHint(first, facts)),
      mayBeFirewall && FIREWALL_HINT,
    ])

  // Nodes that fail in the same way share a finding, because the cause is then likely to be the same.
  const sharedMessage = `Probes fail through several nodes (${DATA_PATH_FAILURE_LABELS[outcome]}). ${describeCauses('each node')}`
  return [
    {
      ...BASE,
      severity: mayBeFirewall ? 'warning' : 'error',
      message: `${symptom} ${describeCauses(node)}`,
      sharedMessage,
      concerns,
    },
  ]
}

/** Covers a node whose failures did not fit into any speaker's list. */
function buildUnlistedFinding(node: string): Finding {
  const message = `Probes of Services fail through ${node}. ${describeNodeCauses(node)}`
  return { ...BASE, message, concerns: [`Node ${node}`] }
}

/** Builds the finding that blames a Service. All `failures` belong to that Service, and the message describes one. */
function buildServiceFinding(
  failures: readonly Failure[],
  successes: Successes,
  facts: DataPathServiceFacts,
): readonly Finding[] {
  // A failure has a `networkPolicy` if that policy blocks the probes on purpose. Such a failure must not hide a port
  // that is really broken, so it is described only if there is no other.
  const first = failures.find(({ networkPolicy }) => networkPolicy === undefined) ?? failures[0]
  if (!first) return []

  const { service, address, port, outcome, from } = first
  const nodes = [...new Set(failures.map(({ node }) => node))].toSorted()
  const symptom = describeFailedPath({ address, port, node: formatList(nodes) }, outcome, from)

  const verdict = facts.getPolicyVerdict(first)
  // A failure is isolated if the probes of this Service are lost, although other probes get through the same nodes.
  const isIsolated = outcome !== 'reset' && nodes.every((node) => successes.nodes.has(node))
  const causes =
    describePolicyCause(verdict, facts) ?? describeServiceCauses(first, { nodes, isIsolated, successes }, facts)

  // A host firewall may drop the probes and still admit the clients, because it sees each source address before
  // kube-proxy masquerades it.
  const isAlwaysLost = isIsolated && outcome !== 'intermittent'
  const mayBeFirewall = isAlwaysLost && !verdict?.policy && !facts.hasSilentPods(service)

  const concerns = [`Service ${service}`] as const
  const severity = mayBeFirewall || mayAdmitOnlyClients(first, facts) ? 'warning' : 'error'
  const headline = describeServiceFailure(service, facts)
  const message = joinSentences([headline, symptom, causes, mayBeFirewall && FIREWALL_HINT])

  // Intermittent failures may be a symptom of packet loss that another check reports. With the policy Cluster, the
  // lossy link may also be that of a Pod's node, which can be any node.
  const isOnlyIntermittent = failures.every((failure) => failure.outcome === 'intermittent')
  const packetLossCauses: Finding['causedBy'] = facts.keepsClientAddress(service)
    ? [from, ...nodes].map((node) => ({ code: 'packetLoss', objects: [`Node ${node}`] }))
    : [{ code: 'packetLoss' }]

  return [
    {
      ...BASE,
      severity,
      message,
      ...(isOnlyIntermittent && {
        sharedMessage: `Some probes fail through ${formatList(nodes)}. ${causes}`,
        causedBy: packetLossCauses,
      }),
      concerns,
      // A closed targetPort replaces packet loss as the cause.
      ...(facts.hasClosedTargetPort(service) && { causedBy: [{ code: 'targetPortClosed', objects: concerns }] }),
    },
  ]
}

function describeServiceFailure(service: string, facts: DataPathServiceFacts): string {
  return `${facts.hasSuccess(service) ? 'Some' : 'All'} probes of Service ${service} fail.`
}

/** Reports whether a filter can tell the probe from a client, and so may drop or reject it on purpose. */
function mayAdmitOnlyClients(failure: Failure, facts: DataPathServiceFacts): boolean {
  const verdict = facts.getPolicyVerdict(failure)
  if (verdict?.type === 'outsideOnly') return true

  const blocksClients = verdict?.type === 'noClients' && !facts.mayHavePluginPolicies
  return facts.keepsClientAddress(failure.service) && failure.outcome !== 'intermittent' && !blocksClients
}

/**
 * Lists what to check for a Service that fails through `nodes`, the likeliest cause first. `isIsolated` means that the
 * probes of this Service are lost, although other probes get through these nodes.
 */
function describeServiceCauses(
  failure: Failure,
  { nodes, isIsolated, successes }: Readonly<{ nodes: readonly string[]; isIsolated: boolean; successes: Successes }>,
  facts: DataPathServiceFacts,
): string {
  const { outcome, node } = failure
  const isRefusedInOneFamily = outcome === 'reset' && successes.paths.has(getPathKey(failure))
  const where = nodes.length === 1 ? node : 'each node'
  const otherCauses = isRefusedInOneFamily
    ? 'The probe succeeds in the other IP family, so check that the Pods listen on both 0.0.0.0 and [::].'
    : describeLikelyCauses(outcome, where)

  const policyHint = choosePolicyHint(failure, facts)
  const blamePolicyFirst = (policy: string) =>
    `Check first whether ${policy} blocks the Pods. ${policyHint} ${otherCauses}`

  const suspectedPolicy = facts.getPolicyVerdict(failure)?.policy
  if (suspectedPolicy) return blamePolicyFirst(`the NetworkPolicy ${suspectedPolicy}`)

  // A policy that has not been read is the likeliest cause only if the nodes work for other Services.
  const unreadPolicyKind = nameUnreadPolicy(failure, facts)
  if (isIsolated && unreadPolicyKind) return blamePolicyFirst(unreadPolicyKind)

  const mayBeEndpoints = isIsolated && outcome !== 'intermittent'
  const policyAlternative = describeAlternative(unreadPolicyKind, policyHint)
  return joinSentences([otherCauses, policyAlternative, mayBeEndpoints && ENDPOINTS_HINT])
}

/** Describes a NetworkPolicy that is known to block the probe. Returns null if there is none. */
function describePolicyCause(verdict: PolicyVerdict | undefined, facts: DataPathServiceFacts): string | null {
  if (verdict?.type === 'outsideOnly') {
    return `The NetworkPolicy ${verdict.policy} admits only outside clients. ${MASQUERADING_HINT}`
  }

  if (verdict?.type !== 'noClients') return null
  const unless = facts.mayHavePluginPolicies ? ', unless a policy of the network plugin does' : ''
  return `The NetworkPolicy ${verdict.policy} selects the Pods, and no NetworkPolicy admits outside clients to this port. Add an ingress rule that admits these clients${unless}.`
}

/** Names the kind of policy that has not been read and may explain a failure. Returns null if there is none. */
function nameUnreadPolicy(failure: ObservedDataPathResult, facts: DataPathServiceFacts): string | null {
  if (failure.outcome === 'intermittent') return null
  if (!facts.getPolicyVerdict(failure)) return 'a NetworkPolicy'
  return facts.mayHavePluginPolicies ? 'a policy of the network plugin' : null
}

function choosePolicyHint({ service }: Failure, facts: DataPathServiceFacts): string {
  return facts.keepsClientAddress(service) ? DATA_PATH_OPT_OUT_HINT : MASQUERADING_HINT
}

function joinSentences(sentences: readonly (string | false)[]): string {
  return sentences.filter(Boolean).join(' ')
}

function describeAlternative(policy: string | null, hint: string): string {
  return policy === null ? '' : `The Pods may also be blocked by ${policy}. ${hint}`
}
