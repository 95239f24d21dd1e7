// SPDX-License-Identifier: Apache-2.0
/** Judges an AddressReservation. Its pool may still be created, so what is wrong beside other objects is only a warning. */
import { bookReservations } from '../../../advice/warnings/reservations.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import type { AdmissionVerdict } from '../../../kube/admission-review.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { reservationProblems } from '../../../model/reservation.ts'
import type { ControllerView } from '../controller.ts'
import { describe, refusalOf } from './admit.ts'

/** The verdict on a new or changed object, by what the controller has in memory. */
export function judgeReservation(
  object: KubeObject,
  { configuration, promises }: Pick<ControllerView, 'configuration' | 'promises'>,
): AdmissionVerdict {
  const refusal = refusalOf(reservationProblems(object, configuration.namespace))
  if (refusal || !configuration.model) return { refusal, warnings: [] }
  const ledger = new Ledger(configuration.model.pools)
  for (const [name, { reservation }] of promises.reservations) ledger.promises.setReservation(name, reservation)
  return { refusal, warnings: bookReservations(ledger, [object]).map(describe) }
}
