// SPDX-License-Identifier: Apache-2.0
/** Judges the steps of a simulation for `--fail-on disruption`. What was wrong before a step does not count. */

import { isDeepStrictEqual } from 'node:util'
import { formatProblem, type Problem } from '../../lib/config-problem.ts'
import { getObjectRefKey } from '../../lib/kube-object.ts'
import { formatPluralizedCount, pluralize } from '../../lib/plural.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import type { Assumption } from './assumptions.ts'
import { DISRUPTION_TITLES, type Disruption, formatObjectName } from './disruption.ts'
import { listMissingState } from './missing-state.ts'
import { listPoolMoves, listServiceDisruptions } from './service-disruptions.ts'
import type { StepSnapshot } from './simulation.ts'

export type Verdict = Readonly<{
  /** The disruptions of all steps. Those that are not allowed come first, and among them the worst. */
  disruptions: readonly (Disruption & Readonly<{ allowed: boolean }>)[]
  /** What the verdict assumes beyond the assumptions of the simulation. */
  assumptions: readonly Assumption[]
  status: number
  /** The verdict as one sentence. */
  summary: string
}>

const BFD_FIELDS: ReadonlySet<string> = new Set(['bfdProfile', 'ebgpMultiHop'])

type VerdictOptions = Readonly<{ allowances: ReadonlySet<string>; downSessions: ReadonlySet<string> }>

/** Compares each snapshot with the one before it. `allowances` has the values of --allow. */
export function judge(snapshots: readonly StepSnapshot[], { allowances, downSessions }: VerdictOptions): Verdict {
  const found: Disruption[] = []
  const assumptions: Assumption[] = []

  for (const [index, after] of snapshots.entries()) {
    const before = snapshots[index - 1]
    if (!before) continue

    const disruptions = [
      ...listServiceDisruptions({ before, after }, downSessions),
      ...listSessionDisruptions(after),
      ...listNewErrors(before, after),
      ...listMissingState(before, after),
    ]
    for (const disruption of disruptions) found.push(disruption)
    assumptions.push(...listChangeAssumptions(before, after))

    for (const { from, to, isNamed } of listPoolMoves({ before, after })) {
      const message = `The webhook refuses pool ${to} while pool ${from} has the same addresses, but admits the objects that refer to it. Annotate ${to} with "metallb.io/replaces: ${from}".`
      const object = `IPAddressPool/${from}`
      if (isNamed) found.push({ type: 'announcement', object, message, allowedBy: [object] })
      else assumptions.push({ code: 'order', message: `The simulation applies all objects at once. ${message}` })
    }
  }

  const types = Object.keys(DISRUPTION_TITLES)
  const disruptions = found
    .map((disruption) => ({ ...disruption, allowed: disruption.allowedBy.some((name) => allowances.has(name)) }))
    .toSorted((a, b) => Number(a.allowed) - Number(b.allowed) || types.indexOf(a.type) - types.indexOf(b.type))
  return { disruptions, assumptions, ...conclude(disruptions) }
}

function conclude(disruptions: Verdict['disruptions']): Pick<Verdict, 'status' | 'summary'> {
  const open = disruptions.filter(({ allowed }) => !allowed)
  const certain = open.filter(({ type }) => type !== 'unknown')

  if (certain.length > 0) {
    const summary = `The change causes ${formatPluralizedCount(certain.length, 'disruption')}.`
    return { status: EXIT_CODE.problemsFound, summary }
  }
  if (open.length > 0) return { status: EXIT_CODE.fatal, summary: 'The effect of the change cannot be judged.' }

  const summary = `The change causes ${disruptions.length > 0 ? 'only allowed disruptions' : 'no disruption'}.`
  return { status: EXIT_CODE.ok, summary }
}

function listSessionDisruptions({ sessionChanges }: StepSnapshot): readonly Disruption[] {
  return sessionChanges.map(({ peer, effect, nodes, fields }) => {
    const object = `BGPPeer/${peer}`
    const cause = fields.length > 0 ? `The change of ${formatList(fields)}` : 'Its deletion'
    const message = `${cause} ${effect}s the ${pluralize(nodes.length, 'session')} of ${formatNamedList('node', nodes)}.`
    return { type: 'session', object, message, allowedBy: [object] }
  })
}

/** Returns the errors that a step brings. They cannot be allowed, because they hide what the step would do. */
function listNewErrors(before: StepSnapshot, after: StepSnapshot): readonly Disruption[] {
  const known = new Set(before.errors.map(getProblemKey))

  return after.errors
    .filter((problem) => !known.has(getProblemKey(problem)))
    .map((problem) => ({
      type: 'invalid',
      object: formatObjectName(problem.object),
      message: formatProblem(problem),
      allowedBy: [],
    }))
}

function getProblemKey({ object, field, code }: Problem): string {
  return `${getObjectRefKey(object)} ${field} ${code}`
}

function* listChangeAssumptions(before: StepSnapshot, after: StepSnapshot): Generator<Assumption> {
  const reselected = [...after.services].flatMap(([key, { service }]) => {
    const old = before.services.get(key)?.service
    return old && !isDeepStrictEqual(old.podSelector, service.podSelector) ? key : []
  })
  if (reselected.length > 0) {
    const message = `The selector of ${formatNamedList('Service', reselected)} changes. The simulation sees no Pods, and assumes that the endpoints stay.`
    yield { code: 'podSelectors', message }
  }

  const endingBfd = after.sessionChanges.filter(({ fields }) => fields.some((field) => BFD_FIELDS.has(field)))
  if (endingBfd.length > 0) {
    const peers = formatNamedList('BGPPeer', [...new Set(endingBfd.map(({ peer }) => peer))])
    const message = `The BFD sessions of ${peers} end. The simulation assumes that the router then resets BGP, as FRR and BIRD do.`
    yield { code: 'bfd', message }
  }
}
