// SPDX-License-Identifier: Apache-2.0
/** Merges the statuses of the control-plane speakers into the owner and the backends of their VIP, and formats them. */
import type { ControlPlaneBackendRow, ControlPlaneSummary } from '../../diagnostics/status-response.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { formatList } from '../../model/message-format.ts'
import { BACKEND_STATES, type BackendState } from '../../model/node/control-plane.ts'
import type { ControlPlaneStatus } from './status.ts'

/** The status of one node, or why it could not be read. `endpoint` is the `host:port` that was asked, or ''. */
export type ControlPlaneObservation = Readonly<{ endpoint: string; node: string | null }> &
  (Readonly<{ status: ControlPlaneStatus }> | Readonly<{ error: string }>)

/** Returns the statuses among the observations that are about the VIP `address`. */
export function listControlPlaneStatuses(
  address: string,
  observations: readonly ControlPlaneObservation[],
): readonly ControlPlaneStatus[] {
  return observations.flatMap((observation) =>
    'status' in observation && observation.status.address === address ? observation.status : [],
  )
}

/** Summarizes what the nodes report about the VIP `address`, which is in canonical form. */
export function summarizeControlPlane(
  address: string,
  observations: readonly ControlPlaneObservation[],
): ControlPlaneSummary {
  const statuses = listControlPlaneStatuses(address, observations)
  const active = statuses.filter(({ phase }) => phase === 'Active')

  const claimants = active.flatMap(({ node, owner }) => (owner === node ? node : []))
  const electedOwners = active.flatMap(({ owner }) => owner ?? [])
  // An owner whose own status is missing cannot claim the VIP, so the other nodes' elections stand in for its claim.
  const ownersWithoutStatus = electedOwners.filter((name) => !statuses.some(({ node }) => node === name))

  return {
    address,
    ports: [...new Set(statuses.flatMap(({ ports }) => ports))],
    owners: claimants.length > 0 ? claimants : [...new Set(ownersWithoutStatus)],
    nodes: observations.map((observation) => ({
      name: observation.node ?? observation.endpoint,
      phase: listControlPlaneStatuses(address, [observation])[0]?.phase ?? null,
    })),
    backends: mergeBackends(statuses),
  }
}

/** Returns one row for each API server, with the states in which the nodes (its observers) see it. */
function mergeBackends(statuses: readonly ControlPlaneStatus[]): readonly ControlPlaneBackendRow[] {
  const reports = statuses.flatMap(({ node, backends }) => backends.map((backend) => ({ ...backend, observer: node })))

  const reportsByAddress = Map.groupBy(reports, ({ address }) => address)

  return Array.from(reportsByAddress, ([address, rows]) => {
    const node = rows.find((row) => row.node !== null)?.node ?? null
    const states = BACKEND_STATES.flatMap((state) => {
      const observers = rows.flatMap((row) => (row.state === state ? row.observer : []))
      return observers.length > 0 ? { state, observers } : []
    })
    const selectedBy = rows.flatMap(({ isSelected, observer }) => (isSelected ? observer : []))
    return { address, node, states, selectedBy }
  })
}

/** Reports whether an API server in this state passes its readiness check, or is assumed to. */
export function isBackendReady(state: BackendState): boolean {
  return state === 'Ready' || state === 'AssumedReady'
}

/** Formats one line, such as `192.0.2.10 is owned by cp-1, 3 of 3 nodes active, 3 of 3 API servers ready`. */
export function formatControlPlaneHeadline({ address, owners, nodes, backends }: ControlPlaneSummary): string {
  const hasAllStatuses = nodes.length > 0 && nodes.every(({ phase }) => phase !== null)
  const noOwner = hasAllStatuses ? 'no owner' : 'no known owner'

  const activeCount = nodes.filter(({ phase }) => phase === 'Active').length
  const readyCount = backends.filter(({ states }) => states.some(({ state }) => state === 'Ready')).length
  const readyOrAssumedCount = backends.filter(({ states }) => states.some(({ state }) => isBackendReady(state))).length
  const assumedCount = readyOrAssumedCount - readyCount

  const clauses = [owners.length > 0 ? `${address} is owned by ${formatList(owners)}` : `${address} has ${noOwner}`]
  if (nodes.length > 0) clauses.push(`${activeCount} of ${formatPluralizedCount(nodes.length, 'node')} active`)
  if (backends.length > 0) {
    clauses.push(`${readyCount} of ${formatPluralizedCount(backends.length, 'API server')} ready`)
  }
  if (assumedCount > 0) clauses.push(`${assumedCount} assumed ready`)
  return clauses.join(', ')
}

/** Formats a backend as its address and, if it is known, its node: `192.0.2.11 (cp-1)`. */
export function formatBackendName({ address, node }: ControlPlaneBackendRow): string {
  return node === null ? address : `${address} (${node})`
}

/** Formats the state of a backend, with its observers only if they disagree: `Ready from cp-1; Down from cp-2`. */
export function formatBackendStates({ states }: ControlPlaneBackendRow): string {
  return states
    .map(({ state, observers }) => (states.length > 1 ? `${state} from ${formatList(observers)}` : state))
    .join('; ')
}

/** Formats a line for each backend, such as `API server 192.0.2.11 (cp-1)  Ready, used by cp-1`. */
export function formatControlPlaneBackends({ backends }: ControlPlaneSummary): readonly string[] {
  const width = Math.max(0, ...backends.map((row) => formatBackendName(row).length))

  return backends.map((row) => {
    const users = row.selectedBy.length > 0 ? `, used by ${formatList(row.selectedBy)}` : ''
    return `API server ${formatBackendName(row).padEnd(width)}  ${formatBackendStates(row)}${users}`
  })
}
