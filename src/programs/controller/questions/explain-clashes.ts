// SPDX-License-Identifier: Apache-2.0
/** Parts of answers about addresses that Services use without having them from us. */
import { addressesOf } from '../../../ipam/address-lists.ts'
import { Clashes, type Party } from '../../../ipam/clashes.ts'
import type { Ledger } from '../../../ipam/ledger.ts'
import { classOf } from '../../../model/service.ts'
import type { Sources } from './explain.ts'
import type { ExplainStep, Fact } from './explain-document.ts'

/** The warnings of ipam/clashes.ts about one Service, as a step; none if there is no warning. */
export function clashSteps(party: Party, ledger: Ledger, { services }: Sources['view']): readonly ExplainStep[] {
  const clashes = new Clashes(ledger)
  for (const { service } of [...services.values(), ...services.foreign.values()]) clashes.note(service)
  const facts = clashes.warningsOf(party).map(({ reason, message }): Fact => {
    return { holds: false, about: '', text: `${message} (${reason})` }
  })
  return facts.length === 0 ? [] : [{ title: 'Addresses', facts }]
}

/** A fact for each Service of another class with an address in its status that `isMeant`. */
export function foreignFacts({ services }: Sources['view'], isMeant: (address: string) => boolean): readonly Fact[] {
  return [...services.foreign.values()].flatMap(({ service }) => {
    const addresses = addressesOf(service).filter(isMeant)
    const text = `${addresses.join(' ')}, from another program (${classOf(service)})`
    return addresses.length === 0 ? [] : { holds: null, about: service.key, text }
  })
}
