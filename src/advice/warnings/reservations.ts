// SPDX-License-Identifier: Apache-2.0
/**
 * Validates AddressReservations against the pools. `metallb check` and the webhook report these problems before the
 * controller sees the objects.
 */
import type { Ledger } from '../../ipam/ledger.ts'
import { flawIn } from '../../ipam/promised.ts'
import { isNote, type KubeObject, RESERVATION, refOf } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { parseReservation } from '../../model/reservation.ts'
import { warning } from './subject.ts'

/**
 * Records the AddressReservations among `objects` in the allocation table, and returns a warning for each one that
 * cannot be used.
 */
export function bookReservations(ledger: Ledger, objects: readonly KubeObject[]): readonly Problem[] {
  const own = objects.filter((object) => object.kind === RESERVATION && !isNote(refOf(object)))
  // A reservation that has not been created yet is treated as the newest.
  const booked = own.map((object) => {
    const parsed = parseReservation(object)
    const reservation = { ...parsed, createdMs: parsed.createdMs || Number.MAX_SAFE_INTEGER }
    ledger.promises.setReservation(reservation.name, reservation)
    return { object, reservation }
  })
  return booked.flatMap(({ object, reservation }) => {
    const message = reservation.flaw ? null : flawIn(ledger, reservation)
    return message === null ? [] : warning(object, { field: 'spec', code: 'invalidReservation', message })
  })
}
