// SPDX-License-Identifier: Apache-2.0
/**
 * Admission validation of AddressReservations. Conflicts with other objects are only warnings, because the pool may
 * still be created.
 */
import { bookReservations } from '../../../advice/warnings/reservations.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import type { AdmissionVerdict } from '../../../kube/admission-review.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { reservationProblems } from '../../../model/reservation.ts'
import type { ControllerView } from '../controller.ts'
import { describe, refusalOf } from './admit.ts'

/** Returns the admission decision for a new or updated AddressReservation, based on the controller's caches. */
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
