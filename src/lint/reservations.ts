// SPDX-License-Identifier: Apache-2.0
/**
 * Validates AddressReservations against the pools. `metallb check` and the webhook report these problems before the
 * controller sees the objects.
 */
import type { AllocationTable } from '../ipam/allocation-table.ts'
import { validateReservation } from '../ipam/reservation-policy.ts'
import type { Problem } from '../lib/config-problem.ts'
import { isAddressRetentionRecord, type KubeObject, RESERVATION_KIND, toObjectRef } from '../lib/kube-object.ts'
import { parseReservation } from '../model/pool/reservation.ts'
import { buildLintWarning } from './lint-context.ts'

/**
 * Records the AddressReservations among `objects` in the allocation table, and returns a warning for each one that
 * cannot be used.
 */
export function loadAndLintReservations(table: AllocationTable, objects: readonly KubeObject[]): readonly Problem[] {
  const reservationObjects = objects.filter(
    (object) => object.kind === RESERVATION_KIND && !isAddressRetentionRecord(toObjectRef(object)),
  )

  // A reservation that has not been created yet is treated as the newest.
  const loaded = reservationObjects.map((object) => {
    const parsed = parseReservation(object)
    const reservation = { ...parsed, createdMs: parsed.createdMs || Number.MAX_SAFE_INTEGER }
    table.reservations.setReservation(reservation.name, reservation)
    return { object, reservation }
  })

  return loaded.flatMap(({ object, reservation }) => {
    // Only a reservation with a valid spec is compared with the pools.
    if (reservation.error) return []

    const message = validateReservation(table, reservation)
    return message === null ? [] : buildLintWarning(object, { field: 'spec', code: 'invalidReservation', message })
  })
}
