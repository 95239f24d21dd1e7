// SPDX-License-Identifier: Apache-2.0
/** Finds Services that use pool addresses which this controller did not allocate to them. */

import type { Finding } from '../../../advice/finding.ts'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { Clashes } from '../../../ipam/clashes.ts'
import { isUnannounceable } from '../../../ipam/promised.ts'
import { isClassMistaken, whyUnserved, whyWaiting } from '../../../ipam/unserved.ts'
import { listedPart, type Service } from '../../../model/service.ts'
import { list } from '../../../model/wording.ts'
import type { ControllerView } from '../controller.ts'
import { Rehearsal } from './rehearsal.ts'

/**
 * Returns findings for address conflicts, matching the Warning events of those Services, and for Services of other
 * classes that expect an announcement but get none.
 */
export async function clashesIn(view: ControllerView): Promise<readonly Finding[]> {
  const { model } = view.configuration
  const own = Array.from(view.services.values(), ({ service }) => service)
  const foreign = Array.from(view.services.foreign.values(), ({ service }) => service)
  if (!model || (foreign.length === 0 && own.every(({ externalIps }) => externalIps.length === 0))) return []
  const ledger = await new Rehearsal({ view, key: '', endpoints: [], speakers: null }).ledgerOf(model)
  const clashes = new Clashes(ledger, (_, other) => other)
  for (const service of [...own, ...foreign]) clashes.note(service)
  const warningsOf = (service: Service, isForeign: boolean) => {
    return clashes.warningsOf({ service, isForeign }).map(({ reason, message }) => warning(service, reason, message))
  }
  const announcers = view.announcers()
  const unservedOf = (service: Service) => {
    const unserved = whyUnserved(service, model)
    if (unserved) return [warning(service, 'otherClass', unserved.message)]
    if (isClassMistaken(service, model)) return [warning(service, 'otherClass', whyWaiting(service))]
    const listed = listedPart(service, model.poolIndex, (address) => isUnannounceable(ledger, service.key, address))
    const addresses = listed ? addressesOf(listed) : []
    if (addresses.length === 0 || announcers?.has(service.key) !== false) return []
    const message = `no speaker announces ${list(addresses)}; check the advertisements of the pool, and the Pods`
    return [warning(service, 'otherClass', message)]
  }
  return [
    ...own.flatMap((service) => warningsOf(service, false)),
    ...foreign.flatMap((service) => [...warningsOf(service, true), ...unservedOf(service)]),
  ]
}

function warning({ key }: Service, code: string, message: string): Finding {
  return { code, severity: 'warning', message, fix: '', concerns: [`Service ${key}`] }
}
