// SPDX-License-Identifier: Apache-2.0
/** Lists reserved and retained addresses for `status`, `explain address` and the UI. */
import type { PromisedRow } from '../../../advice/status-document.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { noteName, untilOf } from '../../../model/reservation.ts'
import { list } from '../../../model/wording.ts'
import type { ControllerView } from '../controller.ts'

/** Returns a status row for each reservation, followed by the retained addresses in order of expiry. */
export function promisedRows({ reservations, notes }: ControllerView['promises']): readonly PromisedRow[] {
  const reserved = Array.from(reservations, ([name, { reservation, status }]) => {
    const { addresses, service, namespaces } = reservation
    const whom = service || (namespaces.length === 0 ? 'nobody' : `namespace ${list(namespaces)}`)
    const holder = textAt(status, 'service')
    const use = holder === '' ? '' : `; ${holder} has had it since ${textAt(status, 'since').replace(/\.\d+/, '')}`
    const what = `reserved for ${whom} by AddressReservation ${name}${use}`
    return { name, addresses, what, refusal: textAt(status, 'message') }
  })
  const kept = [...notes.values()]
    .flatMap((note) => (note?.state === 'Kept' ? note : []))
    .toSorted((a, b) => a.sinceMs + a.keepMs - b.sinceMs - b.keepMs)
    .map((note) => {
      const { service, addresses } = note
      return { name: noteName(service), addresses, what: `kept for ${service} until ${untilOf(note)}`, refusal: '' }
    })
  return [...reserved, ...kept]
}
