// SPDX-License-Identifier: Apache-2.0
/** Derives the phase and the problems of a control-plane speaker from what it has observed. It performs no I/O. */
import type { ControlPlanePhase } from '../../../model/node/control-plane.ts'
import {
  CONTROL_PLANE_PROBLEM_CODES,
  type ControlPlaneProblem,
  type ControlPlaneProblemCode,
  type ControlPlaneStatus,
} from '../status.ts'
import type { AddressUsage } from './address-usage.ts'

/** Each field that is a message or names something is null if there is nothing to report. */
export type NodeObservations = Readonly<{
  vip: string
  memberlistPort: number
  isMigrating: boolean
  /** Whether this node has written its rules and entered the election. */
  hasStarted: boolean
  /** The result of the check for other hosts, or null if it is over or was not needed. */
  usage: AddressUsage | null
  /** The address in --peers whose MAC address answers for the VIP, although that node is not a member. */
  holderPeer: string | null
  isProbeStalled: boolean
  interfaceWithVip: string | null
  /** A host that has recently announced the VIP while this node owned it. */
  conflictingMac: string | null
  /** The peers that run a speaker but are not members, if gossip has arrived that cannot be decrypted. */
  peersWithOtherKey: readonly string[]
  isAlone: boolean
  networkError: string | null
  agentError: string | null
  nameConflict: string | null
  keyWarning: string | null
  stateError: string | null
  busyBfdPort: number | null
}>

/**
 * Returns the phase and the problems of a node. A blocking problem makes the phase `Blocked`. Another key, or another
 * host with the VIP, blocks only a node that is still checking the VIP. Later, it is merely reported.
 */
export function diagnoseNode(observed: NodeObservations): Pick<ControlPlaneStatus, 'phase' | 'problems'> {
  const { usage, nameConflict, isMigrating } = observed
  const isCheckingVip = usage !== null
  const keyMismatch = describeKeyMismatch(observed)
  // During a key rotation, the first node with the new key is alone. The key mismatch must not block that node. As in
  // any migration, the node waits until the current owner gives up the VIP.
  const isWaitingForOwner = isMigrating && usage?.state === 'used'
  const wouldKeyMismatchBlock = isCheckingVip && observed.isAlone && !isWaitingForOwner

  // In both tables, null means that the node does not have the problem.
  const blocking = toProblems({
    keyMismatch: wouldKeyMismatchBlock ? keyMismatch : null,
    addressInUse: usage?.state === 'used' && !isMigrating ? describeHolder(observed, usage) : null,
    noLocalNetwork: observed.networkError ?? describeStalledProbe(observed),
    agentFailed: observed.agentError,
    nameConflict: nameConflict && `This node ${nameConflict}. Give each node its own name.`,
  })

  const nonBlocking = toProblems({
    keyMismatch: wouldKeyMismatchBlock ? null : keyMismatch,
    addressInUse: isCheckingVip ? null : describeLateConflict(observed),
    portInUse: describeBusyBfdPort(observed),
    keyExposed: observed.keyWarning,
    stateNotSaved: observed.stateError,
  })

  const phase = blocking.length > 0 ? 'Blocked' : getUnblockedPhase(observed)
  return { phase, problems: [...blocking, ...nonBlocking] }
}

function getUnblockedPhase({ hasStarted, usage }: NodeObservations): ControlPlanePhase {
  if (hasStarted) return 'Active'
  return usage?.state === 'used' ? 'Standby' : 'Starting'
}

function toProblems(messages: Partial<Record<ControlPlaneProblemCode, string | null>>): ControlPlaneProblem[] {
  return CONTROL_PLANE_PROBLEM_CODES.flatMap((code) => {
    const message = messages[code]
    return message ? [{ code, message }] : []
  })
}

const MIGRATE_HINT = 'To take it over from keepalived or kube-vip, add --migrate.'

/** Describes who has the VIP: an interface of this node, an unknown host, or a node in --peers that is not a member. */
function describeHolder(
  { vip, holderPeer, memberlistPort }: NodeObservations,
  { holder, isLocal }: Extract<AddressUsage, { state: 'used' }>,
): string {
  const until = 'This node leaves it alone until it has been unused for 60 s.'
  if (isLocal) {
    return `The VIP ${vip} is or was on the interface ${holder} of this node. ${until} Remove it from the interface. ${MIGRATE_HINT}`
  }

  const isUnknownHost = holderPeer === null
  if (isUnknownHost) {
    return `Another host (MAC address ${holder}) answers for the VIP ${vip}. ${until} Set --address to an unused address. ${MIGRATE_HINT}`
  }

  return `The node ${holderPeer} (MAC address ${holder}) answers for the VIP ${vip}, but is not in this node’s memberlist. ${until} Check that both have the same key, and that port ${memberlistPort}/TCP and UDP is open between them. ${MIGRATE_HINT}`
}

function describeLateConflict({ vip, interfaceWithVip, conflictingMac }: NodeObservations): string | null {
  if (interfaceWithVip !== null) {
    return `The VIP ${vip} is also on the interface ${interfaceWithVip} of this node. Stop keepalived or kube-vip, and remove the address with "ip address delete".`
  }
  if (conflictingMac === null) return null
  return `Another host (MAC address ${conflictingMac}) also announces the VIP ${vip}, so clients may reach it instead. Remove the address from that host.`
}

function describeKeyMismatch({ peersWithOtherKey }: NodeObservations): string | null {
  if (peersWithOtherKey.length === 0) return null
  return `This node cannot join ${peersWithOtherKey.join(', ')}, and receives gossip that it cannot decrypt. Give all control-plane nodes the same key file and --address. Then restart the Pod on each node that you have changed.`
}

function describeBusyBfdPort({ busyBfdPort }: NodeObservations): string | null {
  if (busyBfdPort === null) return null
  return `Port ${busyBfdPort}/UDP for BFD was in use by another program. A failure of this node is detected seconds later. Free the port and restart this Pod, or choose another with --l2-bfd-port.`
}

function describeStalledProbe({ vip, isProbeStalled }: NodeObservations): string | null {
  if (!isProbeStalled) return null
  return `This node cannot check whether another host uses the VIP ${vip}. Give its interface a carrier and a permanent address.`
}
