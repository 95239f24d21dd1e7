// SPDX-License-Identifier: Apache-2.0
/** Explains whether speakers announce a LoadBalancer Service of another class, and what would make them do so. */

import { addressesOf } from '../../../ipam/address-lists.ts'
import { explainNotOwned } from '../../../ipam/clashes.ts'
import { isUnannounceable } from '../../../ipam/promised.ts'
import { whyUnserved, whyWaiting } from '../../../ipam/unserved.ts'
import { classOf, listedPart, type Service } from '../../../model/service.ts'
import { list } from '../../../model/wording.ts'
import { holdingOf } from '../../../plan/eligibility.ts'
import { nodeSteps, onEachNode } from './explain-service.ts'
import type { Explanation, Sources } from './explain-types.ts'
import { Rehearsal, worldOf } from './rehearsal.ts'

const PLAIN = { code: null, since: null, steps: [], history: [], remedy: null } as const

/** Returns the explanation for a Service whose type is not LoadBalancer. */
export function explainOtherType({ key, type }: Service): Explanation {
  const answer = `it is of type ${type}, and only Services of type LoadBalancer get an address`
  return { ...PLAIN, answer, concerns: [`Service ${key}`] }
}

/** Returns the explanation for a LoadBalancer Service whose class this controller does not handle. */
export async function explainForeign(service: Service, { view, cluster, status }: Sources): Promise<Explanation> {
  const { model } = view.configuration
  const answer = `it has ${classOf(service)}, so another program gives it its address`
  const common = { ...PLAIN, answer, concerns: [`Service ${service.key}`] }
  if (!model) return common
  const ledger = await new Rehearsal({ view, key: service.key, endpoints: [], speakers: null }).ledgerOf(model)
  const unserved = whyUnserved(service, model)
  if (unserved) return { ...common, answer: unserved.message, code: 'otherClass' }
  if (service.ingress.length === 0) return { ...common, answer: whyWaiting(service) }
  const notOwned = explainNotOwned(ledger, service)
  if (notOwned !== null) return { ...common, answer: notOwned, code: 'addressNotOwned' }
  const listed = listedPart(service, model.poolIndex, (address) => isUnannounceable(ledger, service.key, address))
  const holding = listed && holdingOf(listed, model)
  if (!listed || !holding?.ok) return common
  const [known, speakers] = await Promise.all([cluster.endpoints(service), cluster.speakers()])
  const all = view.announcers()
  const row = { pool: holding.pool.name, announcers: all && (all.get(service.key) ?? []) }
  const around = {
    endpoints: known ?? onEachNode(model),
    world: worldOf(model, speakers),
    row,
    speakers,
    sessions: status.sessions ?? [],
  }
  const nodes = [...new Set(row.announcers?.map(({ node }) => node))]
  const by = nodes.length === 0 ? 'may be announced' : `is announced by ${list(nodes)}`
  return {
    ...common,
    answer: `${answer}; pool ${row.pool} lists the class, so ${list(addressesOf(listed))} ${by}`,
    steps: nodeSteps(listed, around),
  }
}
