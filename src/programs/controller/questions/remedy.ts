// SPDX-License-Identifier: Apache-2.0
/** Finds the smallest change that gives a Service an address and a node that announces it, by trying. */

import { commandOf, edited } from '../../../advice/edit.ts'
import type { ExplainDocument } from '../../../advice/explain-document.ts'
import { corrections, type Proposal, proposalsFor } from '../../../advice/proposals.ts'
import { keyOfObject } from '../../../lib/object.ts'
import { printable } from '../../daemon/text-table.ts'
import type { ControllerView } from '../controller.ts'
import type { ServiceEntry } from '../services.ts'
import type { Outcome, Rehearsal } from './rehearsal.ts'

/** A Service may lack several things, such as a pool and an advertisement for it. */
const MOST_CHANGES = 3

type Found = Readonly<{ proposal: Proposal; outcome: Outcome }>

/** Null if no change that we know of helps, and if nothing has to be changed. */
export async function remedyFor(
  { services, configuration }: Pick<ControllerView, 'configuration' | 'services'>,
  key: string,
  rehearsal: Pick<Rehearsal, 'try'>,
): Promise<ExplainDocument['remedy']> {
  const entry = services.get(key)
  let now = await rehearsal.try([])
  if (!entry || !now) return null
  if (rankOf(now) === DONE) {
    // Nothing is lacking, but the Service may get something else than it asks for in a misspelt annotation.
    for (const proposal of corrections(entry).filter(isCopyable)) {
      const outcome = await rehearsal.try([proposal])
      if (outcome && rankOf(outcome) === DONE) return remedyOf([proposal], outcome)
    }
  }
  const chosen: Proposal[] = []
  while (rankOf(now) < DONE && chosen.length < MOST_CHANGES) {
    const found = await better({ configuration, entry, now, chosen, rehearsal })
    if (!found) break
    chosen.push(found.proposal)
    now = found.outcome
  }
  return chosen.length === 0 ? null : remedyOf(chosen, now)
}

function remedyOf(chosen: readonly Proposal[], { service, announcer }: Outcome): ExplainDocument['remedy'] {
  const addresses = service.ingress.map(({ ip }) => ip)
  const then = announcer === null ? '' : `, and ${announcer} announces it`
  const outcome = `Tried in memory: the Service then has ${addresses.join(' and ')}${then}.`
  const message = [...chosen.flatMap(({ caution }) => caution || []), outcome].join('\n')
  return { message, fix: chosen.map(commandOf).join('\n'), addresses }
}

const DONE = 2

/** 0: no address; 1: nobody announces it; 2: all is well. */
function rankOf({ service, announcer }: Outcome): number {
  return service.ingress.length === 0 ? 0 : announcer === null ? 1 : DONE
}

/** Clients may know an address that nobody announces at the moment. */
function keepsAddresses({ service }: Outcome, after: Outcome): boolean {
  return service.ingress.every(({ ip }) => after.service.ingress.some((one) => one.ip === ip))
}

type Search = Readonly<{
  configuration: ControllerView['configuration']
  entry: ServiceEntry
  now: Outcome
  chosen: readonly Proposal[]
  rehearsal: Pick<Rehearsal, 'try'>
}>

/** The first change after which all is well, else the first one that helps at all. */
async function better({ configuration, entry, now, chosen, rehearsal }: Search): Promise<Found | null> {
  const changed = new Map(chosen.map((edit) => [keyOfObject(edit.object), edited(edit)]))
  const objects = [...configuration.objects.filter((object) => !changed.has(keyOfObject(object))), ...changed.values()]
  const object = changed.get(keyOfObject(entry.object)) ?? entry.object
  let helpful: Found | null = null
  for (const proposal of proposalsFor({ ...now, object, objects, namespace: configuration.namespace }).filter(
    isCopyable,
  )) {
    const outcome = await rehearsal.try([...chosen, proposal])
    if (!outcome || rankOf(outcome) <= rankOf(now) || !keepsAddresses(now, outcome)) continue
    if (rankOf(outcome) === DONE) return { proposal, outcome }
    helpful ??= { proposal, outcome }
  }
  return helpful
}

/** Whether people can copy the command: a tenant's value may contain a line that looks like another one. */
function isCopyable(edit: Proposal): boolean {
  return 'isNew' in edit || printable(commandOf(edit)) === commandOf(edit)
}
