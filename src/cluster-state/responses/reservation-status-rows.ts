// SPDX-License-Identifier: Apache-2.0
/** Lists reserved and retained addresses for `status`, `explain address` and the UI. */

import * as v from 'valibot'
import type { ReservationStatusRow } from '../../diagnostics/status-response.ts'
import { formatTime } from '../../lib/time-format.ts'
import { formatNamedList } from '../../model/message-format.ts'
import { formatRetentionExpiry, getRetentionRecordName } from '../../model/pool/reservation.ts'
import type { AddressReservationStatus } from '../../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawText } from '../../model/schema.ts'
import type { ClusterView } from '../cluster-view.ts'

const StatusFields = lenientObject({
  service: RawText,
  since: RawText,
  message: RawText,
} satisfies EntriesOf<AddressReservationStatus>)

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
    const ownerWithoutService = namespaces.length === 0 ? 'no Service' : formatNamedList('namespace', namespaces)
    const owner = service || ownerWithoutService

    const { service: holder, since, message } = v.parse(StatusFields, status)
    const use = holder === '' ? '' : ` (in use by ${holder} since ${formatTime(since)})`
    const description = `reserved for ${owner} by AddressReservation ${name}${use}`
    return { name, addresses, description, error: message }
  })

  const retained = [...retentionRecords.values()]
    .flatMap((record) => (record?.state === 'Retained' ? record : []))
    .toSorted((a, b) => a.sinceMs + a.retainMs - (b.sinceMs + b.retainMs))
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
