// SPDX-License-Identifier: Apache-2.0
/** Searches with dry runs for the smallest change that gives a Service an address and an announcing node. */

import { commandOf, edited } from '../../../advice/edit.ts'
import type { ExplainDocument } from '../../../advice/explain-document.ts'
import { corrections, type Proposal, proposalsFor } from '../../../advice/proposals.ts'
import { keyOfObject } from '../../../lib/object.ts'
import { printable } from '../../daemon/text-table.ts'
import type { ControllerView } from '../controller.ts'
import type { ServiceEntry } from '../services.ts'
import type { Outcome, Rehearsal } from './rehearsal.ts'

/**
 * Maximum number of changes in one suggested fix. A Service may need several, such as a pool and an advertisement for
 * it.
 */
const MOST_CHANGES = 3

type Found = Readonly<{ proposal: Proposal; outcome: Outcome }>

/**
 * Returns the commands that would get the Service an address and an announcer, or null if no change is needed or no
 * known change helps.
 */
export async function remedyFor(
  { services, configuration }: Pick<ControllerView, 'configuration' | 'services'>,
  key: string,
  rehearsal: Pick<Rehearsal, 'try'>,
): Promise<ExplainDocument['remedy']> {
  const entry = services.get(key)
  let now = await rehearsal.try([])
  if (!entry || !now) return null
  if (rankOf(now) === DONE) {
    // The Service works, but a misspelled annotation may keep it from getting what was intended.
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

/** Ranks a dry run result: 0 for no address, 1 for an address that no node announces, 2 for healthy. */
function rankOf({ service, announcer }: Outcome): number {
  return service.ingress.length === 0 ? 0 : announcer === null ? 1 : DONE
}

/**
 * Returns whether the Service keeps all its addresses after a change. Clients may know an address even while it is not
 * announced.
 */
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

/**
 * Returns the first candidate change that makes the Service healthy, else the first that improves its rank, else null.
 */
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

/**
 * Returns whether the command is safe to copy and paste. A tenant's value could contain a line that looks like another
 * command.
 */
function isCopyable(edit: Proposal): boolean {
  return 'isNew' in edit || printable(commandOf(edit)) === commandOf(edit)
}
