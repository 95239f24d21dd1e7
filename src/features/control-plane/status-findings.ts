// SPDX-License-Identifier: Apache-2.0
/** Derives findings about the VIP of the API server from the statuses of the control-plane speakers. */

import type { ControlPlaneSummary } from '../../diagnostics/status-response.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { formatList, joinClauses } from '../../model/message-format.ts'
import type { CONTROL_PLANE_CODES } from './codes.ts'
import type { ControlPlaneProblemCode, ControlPlaneStatus } from './status.ts'
import {
  type ControlPlaneObservation,
  formatBackendName,
  formatBackendStates,
  isBackendReady,
  listControlPlaneStatuses,
  summarizeControlPlane,
} from './summary.ts'

/** The problems with which a node still forwards and announces. */
const WARNING_CODES: ReadonlySet<ControlPlaneProblemCode> = new Set(['keyExposed', 'stateNotSaved'])

/**
 * Returns the findings about the VIP `address`, which is in canonical form. A node whose status could not be read is a
 * warning, and no finding depends on what that node might have reported.
 */
export function diagnoseControlPlane(
  address: string,
  observations: readonly ControlPlaneObservation[],
): readonly Finding[] {
  const summary = summarizeControlPlane(address, observations)
  const statuses = listControlPlaneStatuses(address, observations)
  const active = statuses.filter(({ phase }) => phase === 'Active')

  return [
    ...checkOwner(summary, active),
    ...statuses.flatMap(listNodeProblems),
    ...checkAgreement(address, active),
    ...checkStandby(summary, statuses),
    ...checkBackends(summary),
    ...checkAssumedReadiness(address, statuses),
    ...observations.flatMap((observation) => checkAvailability(address, observation)),
  ]
}

/** Builds a finding about the VIP that concerns the given nodes. */
export function buildControlPlaneFinding(
  code: keyof typeof CONTROL_PLANE_CODES,
  message: string,
  nodes: readonly string[] = [],
): Finding {
  return createFinding(code, message, { concerns: nodes.map((node) => `Node ${node}` as const) })
}

/**
 * Reports a VIP that several nodes claim, or none. A claimant is an active node that has elected itself. If there
 * is no claimant, `summary.owners` may still name a node that others have elected and whose status could not be read.
 */
function checkOwner(summary: ControlPlaneSummary, active: readonly ControlPlaneStatus[]): readonly Finding[] {
  const { address, owners, nodes } = summary
  const claimants = active.flatMap(({ node, owner }) => (owner === node ? node : []))
  if (claimants.length > 1) {
    const message = `${claimants.length} nodes have each elected themselves as the owner of the VIP ${address}. Check that all nodes have the same key. Check that the firewall allows their memberlist port (by default 7950, TCP and UDP).`
    return [buildControlPlaneFinding('controlPlaneSeveralOwners', message, claimants)]
  }

  // A node without a status may be the owner. During a migration, keepalived or kube-vip still answers for the VIP.
  const isAnyStatusMissing = nodes.some(({ phase }) => phase === null)
  const isMigrating = nodes.some(({ phase }) => phase === 'Standby')
  if (owners.length > 0 || nodes.length === 0 || isAnyStatusMissing || isMigrating) return []

  const message = `No control-plane speaker answers for the VIP ${address}. Clients cannot reach the API server through it. Read the logs of the control-plane speakers.`
  return [buildControlPlaneFinding('controlPlaneNoOwner', message)]
}

function listNodeProblems({ node, phase, problems }: ControlPlaneStatus): readonly Finding[] {
  const findings = problems.map(({ code, message }): Finding => {
    const text = `${code}: ${message}`
    if (WARNING_CODES.has(code)) {
      return { ...buildControlPlaneFinding('controlPlaneProblem', text, [node]), severity: 'warning' }
    }
    return buildControlPlaneFinding(phase === 'Blocked' ? 'controlPlaneBlocked' : 'controlPlaneProblem', text, [node])
  })

  // A blocked node always gets a finding that says so, even if none of its problems explains the phase.
  if (phase !== 'Blocked' || findings.some(({ code }) => code === 'controlPlaneBlocked')) return findings
  const message = 'The control-plane speaker neither forwards nor announces the VIP. Read its log for the cause.'
  return [buildControlPlaneFinding('controlPlaneBlocked', message, [node]), ...findings]
}

/** Reports active nodes that do not see each other, have elected different owners, or have different ports. */
function checkAgreement(address: string, active: readonly ControlPlaneStatus[]): readonly Finding[] {
  const names = active.map(({ node }) => node)
  const reportDisagreement = (clauses: readonly string[], advice: string) => {
    if (clauses.length === 0) return []
    const message = `The nodes of the VIP ${address} disagree: ${joinClauses(clauses, ', and ')}. ${advice}`
    return [buildControlPlaneFinding('controlPlaneMembersDisagree', message, names)]
  }

  const unseenMembers = active.flatMap(({ node, members }) => {
    const missing = names.filter((name) => name !== node && !members.some((member) => member.node === name))
    return missing.length > 0 ? `${node} does not see ${formatList(missing)}` : []
  })
  const ownerDifferences = listDifferences(active, ({ owner }) => `the owner is ${owner ?? 'unknown'}`)
  const portDifferences = listDifferences(active, (status) => `--ports is ${status.ports.join(',')}`)

  // Nodes that do not see each other elect different owners as a result, so only the cause is reported.
  const membershipClauses = unseenMembers.length > 0 ? unseenMembers : ownerDifferences
  const membershipAdvice = 'If this lasts, check the key and the firewall between the nodes.'
  const membershipFindings = reportDisagreement(membershipClauses, membershipAdvice).map(
    (finding): Finding => ({ ...finding, causedBy: [{ code: 'controlPlaneSeveralOwners' }] }),
  )

  const portFindings = reportDisagreement(portDifferences, 'Use the same manifest on all nodes.')
  return [...membershipFindings, ...portFindings]
}

/** Returns a clause for each group of nodes with the same description, or none if they all agree. */
function listDifferences(
  statuses: readonly ControlPlaneStatus[],
  describe: (status: ControlPlaneStatus) => string,
): readonly string[] {
  const groups = [...Map.groupBy(statuses, describe)]
  if (groups.length <= 1) return []
  return groups.map(([text, group]) => `${text} on ${formatList(group.map(({ node }) => node))}`)
}

function checkStandby({ address, owners }: ControlPlaneSummary, statuses: readonly ControlPlaneStatus[]): Finding[] {
  const nodes = statuses.flatMap(({ node, phase }) => (phase === 'Standby' ? node : []))
  if (nodes.length === 0) return []

  const message =
    owners.length > 0
      ? `The control-plane speaker still waits for the VIP ${address}, although ${formatList(owners)} has taken it over. Stop keepalived or kube-vip on this node, and compare its key with the owner's.`
      : `The control-plane speaker runs with --migrate and waits for another program to release the VIP ${address}. Stop keepalived or kube-vip on each node to finish the migration.`

  const places = statuses.flatMap(({ node, interfaceWithVip: name }) =>
    name ? `the interface ${name} of ${node}` : [],
  )
  const leftover =
    places.length > 0
      ? ` The VIP is on ${formatList(places)}. If it stays there after the program has stopped, remove it with "ip address delete".`
      : ''

  return [buildControlPlaneFinding('controlPlaneStandby', message + leftover, nodes)]
}

/**
 * Reports each API server that some node finds unready, and each ready one whose host runs no control-plane speaker.
 * Every node probes every API server, so a server has several states if the nodes disagree.
 */
function checkBackends({ address, backends, nodes }: ControlPlaneSummary): readonly Finding[] {
  const isAnyServerReady = backends.some(({ states }) => states.some(({ state }) => isBackendReady(state)))
  const areAllNodesActive = nodes.every(({ phase }) => phase === 'Active')

  return backends.flatMap((row) => {
    const knownStates = row.states.filter(({ state }) => state !== 'Unknown')
    const isReadyForSomeNode = knownStates.some(({ state }) => isBackendReady(state))
    const isUnreadyForSomeNode = knownStates.some(({ state }) => !isBackendReady(state))

    if (isUnreadyForSomeNode) {
      const advice = isReadyForSomeNode
        ? 'Check the network and the firewall between these nodes.'
        : adviseOnUnreadyServer(row.node)
      const message = `API server ${formatBackendName(row)} behind the VIP ${address} is ${formatBackendStates(row)}. ${advice}`
      const finding = buildControlPlaneFinding('controlPlaneBackendUnhealthy', message, row.node ? [row.node] : [])
      return { ...finding, severity: isAnyServerReady ? 'warning' : 'error' }
    }

    // While a node is not active, the API server without a member may be that node's.
    const hasMemberOnHost = row.node !== null
    const isMemberMissing = isReadyForSomeNode && !hasMemberOnHost && areAllNodesActive
    if (!isMemberMissing) return []

    const message = `Host ${row.address} runs an API server, but is not a member of the VIP ${address}. It cannot take the VIP over. Put the manifest and the key on that node.`
    return buildControlPlaneFinding('controlPlaneMemberMissing', message)
  })
}

/** Returns the advice for an API server that no node finds ready. `node` is null if no member has its address. */
function adviseOnUnreadyServer(node: string | null): string {
  const advice = 'Check kube-apiserver and etcd on that node, or remove it from --peers if it is gone.'
  return node === null ? `This is normal until that node has joined the cluster. ${advice}` : advice
}

function checkAssumedReadiness(address: string, statuses: readonly ControlPlaneStatus[]): readonly Finding[] {
  const nodes = statuses.flatMap(({ node, backends }) =>
    backends.some(({ state }) => state === 'AssumedReady') ? node : [],
  )

  const message = `API servers behind the VIP ${address} reject the probes. A server that loses etcd therefore keeps getting connections. With static Pods, allow anonymous requests for /readyz and /livez in an AuthenticationConfiguration. With the DaemonSet, check its ServiceAccount token, and that the servers' certificates are valid for kubernetes.default.svc.`
  return nodes.length > 0 ? [buildControlPlaneFinding('controlPlaneReadinessAssumed', message, nodes)] : []
}

/** Reports a node whose status could not be read, or is about another VIP than `address`. */
function checkAvailability(address: string, observation: ControlPlaneObservation): readonly Finding[] {
  const { endpoint, node } = observation
  if ('status' in observation && observation.status.address === address) return []

  const reason =
    'error' in observation
      ? `${observation.error}. Check that it runs, and that the firewall allows this port.`
      : `it reports the VIP ${observation.status.address} instead of ${address}. Use the same manifest on all nodes.`
  const location = endpoint === '' ? '' : ` at ${endpoint}`
  const message = `The state of the control-plane speaker${location} is unknown: ${reason}`
  return [buildControlPlaneFinding('controlPlaneStatusUnavailable', message, node === null ? [] : [node])]
}
