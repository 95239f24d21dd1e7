// SPDX-License-Identifier: Apache-2.0
/** What is wrong with one Service, one node or one BGP session of the document `status`. */
import { EXCLUDE_LABEL } from '../model/node.ts'
import { podCure } from './cures.ts'
import type { Finding } from './finding.ts'
import { type NodeRow, type ServiceRow, type SessionRow, UNKNOWN_STATE } from './status-document.ts'

/** For a Service with trouble. The code and the sentence are those of its condition. */
export function serviceFinding({ service, code, message, remedy }: ServiceRow): Finding {
  const known = { code: code ?? 'noIPAllocated', severity: 'error', concerns: [`Service ${service}`] } as const
  return { ...known, message: message || 'the leading controller has not given it an address yet', fix: '', ...remedy }
}

/** For running text, which is broken between any two words. The finding has the command. */
export function withoutCommand(row: ServiceRow): ServiceRow {
  return row.message === '' ? row : { ...row, message: serviceFinding(row).message }
}

/** Why the node cannot announce although it should; null if it can, or if somebody wants it so. */
export function nodeFlaw(node: NodeRow): Finding | null {
  const flaw = (code: string, message: string, severity: Finding['severity'] = 'error'): Finding => {
    return { code, severity, message, fix: '', concerns: [`Node ${node.name}`] }
  }
  if (!node.ready)
    return flaw('nodeLost', 'Kubernetes does not hear from the node; check its power, its cable and its kubelet')
  if (node.pod !== undefined) return flaw('speakerMissing', `no speaker runs: ${podCure(node.pod, node.name)}`)
  if (node.networkUnavailable)
    return flaw('nodeNetworkUnavailable', 'the node has the condition NetworkUnavailable; repair its network plugin')
  if (node.speaker !== false || node.excluded || node.leaving !== null) return null
  const cure = `check the nodeSelector and the tolerations of the DaemonSet, or give the node the label ${EXCLUDE_LABEL}`
  return flaw('speakerMissing', `no speaker runs, and the node has no Pod for one; ${cure}`, 'warning')
}

/** Null if the session is established. `ofNode` is the flaw of its node, which is the cause if nobody knows the state. */
export function sessionFinding(row: SessionRow, ofNode: Finding | null): Finding | null {
  const { node, peer, router, vrf, state, message } = row
  if (state === 'Established') return null
  const concerns = [`Node ${node}`, `BGPPeer ${peer}`]
  if (state === UNKNOWN_STATE && ofNode) return { ...ofNode, concerns }
  // Without the state, which alternates between attempts to connect.
  const down = `the session with ${router}${vrf === '' ? '' : ` in VRF ${vrf}`} is ${state === UNKNOWN_STATE ? 'in an unknown state' : 'down'}`
  const why = message === '' ? 'check the BGPPeer, and the configuration of the router' : message
  return { code: 'noSession', severity: 'error', message: `${down}: ${why}`, fix: '', concerns }
}

/** Why a node announces nothing, where somebody wants that. */
export function intentionsOf({ excluded, leaving, drained }: NodeRow): readonly string[] {
  return [
    ...(excluded ? ['is excluded by its label'] : []),
    ...(leaving === null ? [] : ['is about to leave']),
    ...(drained === null ? [] : [`is drained (${drained})`]),
  ]
}

/** Whether nothing keeps the node from announcing. */
export function canAnnounce(row: NodeRow): boolean {
  return row.ready && row.speaker !== false && !row.networkUnavailable && intentionsOf(row).length === 0
}
