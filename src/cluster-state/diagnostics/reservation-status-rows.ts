// SPDX-License-Identifier: Apache-2.0
/** Lists reserved and retained addresses for `status`, `explain address` and the UI. */

import type { ReservationStatusRow } from '../../diagnostics/status-response.ts'
import { formatTime } from '../../lib/time-format.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import { formatList } from '../../model/message-format.ts'
import { formatRetentionExpiry, getRetentionRecordName } from '../../model/pool/reservation.ts'
import type { ClusterView } from '../cluster-view.ts'

/**
 * Returns a row of the `metallb status` response for each AddressReservation, followed by the addresses retained for
 * deleted Services in order of expiry.
 */
export function buildReservationRows({
  reservations,
  retentionRecords,
}: ClusterView['reservationStore']): readonly ReservationStatusRow[] {
  const reserved = Array.from(reservations, ([name, { reservation, status }]) => {
    const { addresses, service, namespaces } = reservation
    const owner = service || (namespaces.length === 0 ? 'no Service' : `namespace ${formatList(namespaces)}`)
    const holder = getNestedString(status, 'service')
    const use = holder === '' ? '' : `; ${holder} has had it since ${formatTime(getNestedString(status, 'since'))}`
    const description = `reserved for ${owner} by AddressReservation ${name}${use}`
    return { name, addresses, description, error: getNestedString(status, 'message') }
  })
  const retained = [...retentionRecords.values()]
    .flatMap((record) => (record?.state === 'Retained' ? record : []))
    .toSorted((a, b) => a.sinceMs + a.retainMs - b.sinceMs - b.retainMs)
    .map((record) => {
      const { service, addresses } = record
      return {
        name: getRetentionRecordName(service),
        addresses,
        description: `retained for ${service} until ${formatRetentionExpiry(record)}`,
        error: '',
      }
    })
  return [...reserved, ...retained]
}
