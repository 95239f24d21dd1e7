// SPDX-License-Identifier: Apache-2.0
/**
 * Reads and builds the AddressReservation that requests a move (docs/dev/design/controller.md#address-reservations). An
 * annotation records how to undo the request, so that another run of the command can cancel it.
 */

import * as v from 'valibot'
import { findPendingMoveSourceService } from '../../ipam/reservation-policy.ts'
import { ADDRESS_RESERVATIONS, type AddressReservationObject } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { tryParseJson, type UnstructuredObject } from '../../lib/unstructured.ts'
import {
  getNamespaceOfServiceKey,
  isStatusOfMove,
  parseReservation,
  type Reservation,
  type ReservationRejectionReason,
} from '../../model/pool/reservation.ts'
import { lenientObject, RawText, RawValue } from '../../model/schema.ts'

/** The source and the target of a move, as `namespace/name`. */
export type Move = Readonly<{ from: string; to: string }>

/** An AddressReservation or a retention record, together with the API object from which it was parsed. */
export type StoredReservation = Reservation & Readonly<{ object: AddressReservationObject }>

/** What a reservation was like before a move was requested. */
export type UndoRecord = Move &
  Readonly<{
    /** False if the address was only retained or reserved for the source. */
    sourceHadAddress: boolean
    /** A merge patch that restores the reservation, or null if it was created for this move. */
    previous: UnstructuredObject | null
  }>

/** A request to write. `existing` is the reservation to patch, or null if one must be created. */
export type MoveRequest = Move &
  Readonly<{ addresses: readonly string[]; existing: StoredReservation | null; undo: UndoRecord }>

/** The controller's answer to a request. `superseded` means that someone has changed or deleted the reservation. */
export type MoveProgress = Readonly<
  { state: 'completed' | 'superseded' } | { state: 'rejected' | 'pending'; message: string }
>

export const UNDO_ANNOTATION = 'ipam.metallb.io/undo-move'

/** In a merge patch, null removes a field. */
const OrNull = v.optional(v.unknown(), null)

/** The fields that a request or the controller's answer to it changes. */
const RestoredFields = lenientObject({
  spec: lenientObject({ addresses: OrNull, service: OrNull, takeFrom: OrNull, moveId: OrNull }),
  status: lenientObject({
    addresses: OrNull,
    state: OrNull,
    reason: OrNull,
    message: OrNull,
    observedMoveId: OrNull,
    movedFrom: OrNull,
    movedTo: OrNull,
    boundServices: OrNull,
  }),
})

const UndoAnnotation = lenientObject({ from: RawText, to: RawText, sourceHadAddress: RawValue, previous: RawValue })

/** `NotAllocated` is not final, because the controller also reports it just before it reconciles the target. */
const FINAL_REASONS: readonly string[] = [
  'Unusable',
  'ServiceNotHandled',
  'AllocationFailed',
] satisfies ReservationRejectionReason[]

/** Parses an AddressReservation from the API server. Returns null if there is none. */
export function parseStoredReservation(object: AddressReservationObject | null): StoredReservation | null {
  const trimmed = new ObjectTrimmer(ADDRESS_RESERVATIONS).trim(object)
  if (!object || !trimmed) return null
  return { ...parseReservation(trimmed), object }
}

/** Returns whether a reservation requests a move that the controller has not recorded as completed. */
export function hasPendingMove(reservation: Reservation): boolean {
  return findPendingMoveSourceService(reservation) !== ''
}

/** Returns the merge patch that restores the fields of a reservation that a move changes. */
export function snapshotReservation(object: unknown): UnstructuredObject {
  return v.parse(RestoredFields, object)
}

/**
 * Returns how to undo the move that a reservation requests. If the reservation was written by hand, its earlier state
 * is unknown, and undoing the move reserves the address for the source.
 */
export function readUndoRecord({ object, takeFrom: from, service: to }: StoredReservation): UndoRecord {
  const record = v.parse(UndoAnnotation, tryParseJson(object.metadata?.annotations?.[UNDO_ANNOTATION] ?? ''))

  // The annotation of a reservation that was written by hand is absent, or is left over from another move.
  const isRecordOfThisMove = record.from === from && record.to === to
  if (!isRecordOfThisMove) {
    const spec = { addresses: object.spec?.addresses, service: from }
    return { from, to, sourceHadAddress: true, previous: snapshotReservation({ spec }) }
  }

  const { previous } = record
  const sourceHadAddress = typeof record.sourceHadAddress === 'boolean' ? record.sourceHadAddress : true

  // A `previous` of null means that the reservation was created for this move, so that undoing the move deletes it.
  return { from, to, sourceHadAddress, previous: previous === null ? null : snapshotReservation(previous) }
}

/** Returns the name of the reservation that carries a request. */
export function getReservationName({ existing, addresses }: MoveRequest): string {
  if (existing) return existing.name

  const firstAddress = addresses[0] ?? ''
  return `ip-${firstAddress.replaceAll(/[.:]/g, '-')}-moved`
}

/** Builds the merge patch that adds a request to an existing reservation, provided that it has not changed. */
export function buildRequestPatch({ from, to, addresses, existing, undo }: MoveRequest, moveId: string) {
  const resourceVersion = existing?.object.metadata?.resourceVersion ?? ''
  return {
    metadata: { ...(existing && { resourceVersion }), annotations: { [UNDO_ANNOTATION]: JSON.stringify(undo) } },
    spec: { addresses, service: to, takeFrom: from, moveId },
  }
}

/** Builds the complete AddressReservation as it is after the request has been written. */
export function buildRequestObject(
  request: MoveRequest,
  { namespace, moveId }: Readonly<{ namespace: string; moveId: string }>,
): AddressReservationObject {
  const { group, version, kind } = ADDRESS_RESERVATIONS
  const namespaces = [...new Set([request.from, request.to].map(getNamespaceOfServiceKey))]
  const base: AddressReservationObject = request.existing?.object ?? {
    metadata: { name: getReservationName(request), namespace },
    spec: { namespaces },
  }

  const patch = buildRequestPatch(request, moveId)
  const annotations = { ...base.metadata?.annotations, ...patch.metadata.annotations }
  return {
    apiVersion: `${group}/${version}`,
    kind,
    ...base,
    metadata: { ...base.metadata, annotations },
    spec: { ...base.spec, ...patch.spec },
  }
}

/** Evaluates the controller's answer to the request `moveId`. A status about another request counts as no answer. */
export function evaluateProgress(
  reservation: StoredReservation | null,
  { from, to, moveId }: Move & Readonly<{ moveId: string }>,
): MoveProgress {
  const stillHasThisRequest =
    reservation?.moveId === moveId && reservation.takeFrom === from && reservation.service === to
  if (!stillHasThisRequest) return { state: 'superseded' }
  if (!hasPendingMove(reservation)) return { state: 'completed' }

  const { status } = reservation.object
  if (!isStatusOfMove(status, moveId)) return { state: 'pending', message: '' }

  const isRejected = FINAL_REASONS.includes(status?.reason ?? '')
  return { state: isRejected ? 'rejected' : 'pending', message: status?.message ?? '' }
}
