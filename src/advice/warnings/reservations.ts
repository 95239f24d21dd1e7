// SPDX-License-Identifier: Apache-2.0
/** What is wrong with AddressReservations beside the pools. `check` and the webhook say it before the controller sees them. */
import type { Ledger } from '../../ipam/ledger.ts'
import { flawIn } from '../../ipam/promised.ts'
import { isNote, type KubeObject, RESERVATION, refOf } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { parseReservation } from '../../model/reservation.ts'
import { warning } from './subject.ts'

/** Books the reservations among these objects in the ledger, and returns a warning for each that cannot be used there. */
export function bookReservations(ledger: Ledger, objects: readonly KubeObject[]): readonly Problem[] {
  const own = objects.filter((object) => object.kind === RESERVATION && !isNote(refOf(object)))
  // One that is not created yet is the newest.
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
