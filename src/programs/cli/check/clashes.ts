// SPDX-License-Identifier: Apache-2.0
/**
 * Checks for Services that use the same address, and for Services that rely on MetalLB although they have a different
 * loadBalancerClass.
 */

import { type Subject, warning } from '../../../advice/warnings/subject.ts'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { CLASH_CODES, Clashes } from '../../../ipam/clashes.ts'
import { converge, withHolding } from '../../../ipam/converge.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import { isOpen, requestOf } from '../../../ipam/request.ts'
import { hasAddress } from '../../../ipam/review.ts'
import { whyUnserved } from '../../../ipam/unserved.ts'
import { keyOf, keyOfObject } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { fieldText } from '../../../lib/problem.ts'
import type { Service } from '../../../model/service.ts'
import { gateOf, MixedGates } from '../../../plan/gate.ts'
import { ledgerOf } from './requests.ts'

/**
 * Yields the address conflict warnings that the controller would record as Events, as well as `otherClass` and
 * `healthChecksDiffer` warnings.
 */
export function* clashWarnings(subject: Subject): Generator<Problem> {
  const objects = new Map(subject.objects.map((object) => [keyOfObject(object), object]))
  const ledger = ledgerOf(subject) ?? new Ledger([])
  const parties = [
    ...subject.services.map((service) => ({ service: withCertainAddresses(service, ledger), isForeign: false })),
    ...(subject.others ?? []).map((service) => ({ service, isForeign: service.type === 'LoadBalancer' })),
  ]
  const clashes = new Clashes(ledger, (_, other) => other)
  const mixedGates = new MixedGates()
  for (const { service } of parties) {
    clashes.note(service)
    if (subject.draft.model.l2ByPool.size > 0) mixedGates.set(service.key, service)
  }
  for (const party of parties) {
    const object = objects.get(keyOf('Service', party.service.namespace, party.service.name))
    if (!object) continue
    const unserved = party.isForeign && whyUnserved(party.service, subject.draft.model)
    if (unserved) {
      const { annotation, message } = unserved
      const field = annotation === null ? 'status.loadBalancer' : fieldText(['metadata', 'annotations', annotation])
      yield warning(object, { field, code: 'otherClass', message })
    }
    const [ip = ''] = addressesOf(party.service)
    if (gateOf(party.service) && mixedGates.has(ip)) {
      const message = `the health check is ignored on Layer 2; give all Services that share ${ip} the same annotation healthCheckNodePort`
      yield warning(object, { field: 'metadata.annotations', code: 'healthChecksDiffer', message })
    }
    for (const { reason, message } of clashes.warningsOf(party)) {
      const code = CLASH_CODES.find((one) => one === reason)
      if (code) yield warning(object, { field: code === 'externalIPIgnored' ? 'spec.externalIPs' : '', code, message })
    }
  }
}

/**
 * Returns the Service with the addresses that it already has or explicitly requests. Automatically assigned addresses
 * cannot be predicted from manifests.
 */
function withCertainAddresses(service: Service, ledger: Ledger): Service {
  if (!hasAddress(service) && isOpen(requestOf(service, ledger).wanted)) return service
  const { lease } = converge(ledger, service)
  ledger.release(service.key)
  return withHolding(service, lease ?? { ips: [], pool: null })
}
