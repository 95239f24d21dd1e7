// SPDX-License-Identifier: Apache-2.0
/** Decides what `move` has to write, given the two Services and the AddressReservations. */
import type { V1Service } from '@kubernetes/client-node'
import type { Json } from '../../lib/kube-json.ts'
import { isAddressRetentionRecord, RESERVATION_KIND } from '../../lib/kube-object.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import {
  hasPendingMove,
  type Move,
  type MoveRequest,
  readUndoRecord,
  type StoredReservation,
  snapshotReservation,
} from './move-request.ts'

/** The objects that a move concerns. `source` and `target` are null if the Service does not exist. */
export type MoveState = Move &
  Readonly<{
    source: Json<V1Service> | null
    target: Json<V1Service> | null
    reservations: readonly StoredReservation[]
  }>

/**
 * How far a requested move has come. The controller writes the two Services one after the other, and `started` is the
 * time in between. `none` means that the move is not requested, or that it was completed and reverted later.
 */
export type MoveStage = Readonly<
  { stage: 'none' } | { stage: 'requested' | 'started' | 'completed'; reservation: StoredReservation }
>

export type MovePlan = Readonly<
  | { type: 'write'; request: MoveRequest; stage: 'none' | 'requested' | 'started' }
  | { type: 'completed' | 'otherMovePending'; reservation: StoredReservation }
  | { type: 'noAddress' }
>

/** Returns the valid addresses in a Service's status, in canonical form. */
export function listServiceAddresses(service: Json<V1Service> | null): readonly string[] {
  const ingress = service?.status?.loadBalancer?.ingress ?? []
  return ingress.flatMap((entry) => parseIp(entry.ip ?? '') ?? []).map(formatIp)
}

/** Returns those addresses of a reservation that a Service has. */
export function listHeldAddresses(service: Json<V1Service> | null, reserved: readonly string[]): readonly string[] {
  return listServiceAddresses(service).filter((address) => reserved.includes(address))
}

/**
 * Returns whether the target has a reserved address, and the source has no reserved address that the target lacks. The
 * second condition is needed because the two Services may have shared one address before the move.
 */
export function hasTargetTakenOver(
  { source, target }: Pick<MoveState, 'source' | 'target'>,
  reserved: readonly string[],
): boolean {
  const heldByTarget = new Set(listHeldAddresses(target, reserved))
  return heldByTarget.size > 0 && listHeldAddresses(source, reserved).every((address) => heldByTarget.has(address))
}

/**
 * Determines how far the move has come. The Services decide, because the controller writes the reservation's status
 * last.
 */
export function findMoveStage({ from, to, source, target, reservations }: MoveState): MoveStage {
  const reservation = reservations.find(({ takeFrom, service }) => takeFrom === from && service === to)
  if (!reservation) return { stage: 'none' }

  const hasAddress = (service: Json<V1Service> | null) => listHeldAddresses(service, reservation.addresses).length > 0
  if (hasAddress(target) && !hasAddress(source)) return { stage: 'completed', reservation }
  // The reservation records the move as completed, but the target is not the only holder of the address. A new move is
  // needed.
  if (!hasPendingMove(reservation)) return { stage: 'none' }

  const hasSourceLostAddress = source !== null && !hasAddress(source) && readUndoRecord(reservation).sourceHadAddress
  const hasStarted = hasTargetTakenOver({ source, target }, reservation.addresses) || hasSourceLostAddress
  return { stage: hasStarted ? 'started' : 'requested', reservation }
}

/**
 * Plans a move. One that is already requested is resumed with its original addresses, because the source may have
 * received another address in the meantime.
 */
export function planMove(state: MoveState): MovePlan {
  const current = findMoveStage(state)
  if (current.stage === 'none') return planNewMove(state)

  const { stage, reservation: existing } = current
  if (stage === 'completed') return { type: 'completed', reservation: existing }

  const { from, to } = state
  const request = { from, to, existing, addresses: existing.addresses, undo: readUndoRecord(existing) }
  return { type: 'write', stage, request }
}

/**
 * Plans a move that has not been requested yet. The move covers the addresses that the source has. If the source has
 * none, the move covers the addresses that are retained or reserved for the source. If a reservation for these
 * addresses exists, the request is written to that reservation instead of a new one.
 */
function planNewMove({ from, to, source, reservations }: MoveState): MovePlan {
  const inUse = listServiceAddresses(source)
  const keptForSource = reservations.find((reservation) => getHolder(reservation) === from)?.addresses ?? []
  const sourceAddresses = inUse.length > 0 ? inUse : keptForSource
  if (sourceAddresses.length === 0) return { type: 'noAddress' }

  const reservesSourceAddress = ({ name, addresses }: StoredReservation) =>
    !isAddressRetentionRecord({ kind: RESERVATION_KIND, name }) &&
    addresses.some((address) => sourceAddresses.includes(address))
  const existing = reservations.find(reservesSourceAddress) ?? null
  if (existing && hasPendingMove(existing)) {
    // The reservation still requests an earlier move. That move is over if its target is the source of the new move and
    // already has an address.
    const isOver = existing.service === from && inUse.length > 0
    if (!isOver) return { type: 'otherMovePending', reservation: existing }
  }

  // A dual-stack source moves both of its addresses. Otherwise, the addresses of an existing reservation move, because
  // the reservation may also hold an address of the other IP family.
  const isSourceDualStack = sourceAddresses.length > 1
  const addresses = existing && !isSourceDualStack ? existing.addresses : sourceAddresses

  const previous = existing ? snapshotReservation(existing.object) : null
  const undo = { from, to, sourceHadAddress: inUse.length > 0, previous }
  return { type: 'write', stage: 'none', request: { from, to, addresses, existing, undo } }
}

/**
 * Returns the Service that holds a reservation's addresses. If no Service holds them, returns the Service for which
 * they are retained or reserved.
 */
function getHolder({ object, service }: StoredReservation): string {
  return (object.status?.service ?? '') || service
}
