// SPDX-License-Identifier: Apache-2.0
/**
 * Admission validation of AddressReservations. Conflicts with other objects are only warnings, because the pool may
 * still be created.
 */

import { buildDenial, formatAdmissionProblem } from '../../admission/validate.ts'
import { AllocationTable } from '../../ipam/allocation-table.ts'
import type { AdmissionDecision } from '../../kube/admission-review.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { loadAndLintReservations } from '../../lint/reservations.ts'
import { validateReservationObject } from '../../model/pool/reservation.ts'
import type { ControllerView } from '../controller.ts'

/** Returns the admission decision for a new or updated AddressReservation, based on the controller's caches. */
export function validateReservation(
  object: KubeObject,
  { configuration, reservationStore }: Pick<ControllerView, 'configuration' | 'reservationStore'>,
): AdmissionDecision {
  const denial = buildDenial(validateReservationObject(object, configuration.namespace))
  if (denial || !configuration.model) return { denial, warnings: [] }

  const table = new AllocationTable(configuration.model.pools)
  for (const [name, { reservation }] of reservationStore.reservations) {
    table.reservations.setReservation(name, reservation)
  }
  return { denial, warnings: loadAndLintReservations(table, [object]).map(formatAdmissionProblem) }
}
