// SPDX-License-Identifier: Apache-2.0
/** Judges the steps of a simulation for `--fail-on disruption`. What was wrong before a step does not count. */

import { isDeepStrictEqual } from 'node:util'
import { formatProblem } from '../../lib/config-problem.ts'
import { getProblemKey } from '../../lib/kube-object.ts'
import { formatPluralizedCount, pluralize } from '../../lib/plural.ts'
import { formatList, formatNamedList } from '../../model/message-format.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import {
  type Assumption,
  createDisruption,
  DISRUPTION_TITLES,
  type Disruption,
  formatObjectName,
  type Judgement,
} from './disruption.ts'
import { listMissingState } from './missing-state.ts'
import { judgeOmittedObjects } from './omitted-objects.ts'
import { judgePoolMoves, judgeStartingAddresses, listServiceDisruptions } from './service-disruptions.ts'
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

/** Each rule compares the states before and after a step. */
const RULES: readonly ((before: StepSnapshot, after: StepSnapshot) => Iterable<Judgement>)[] = [
  listServiceDisruptions,
  judgeOmittedObjects,
  judgePoolMoves,
  judgeSessions,
  judgePodSelectors,
  listNewErrors,
  listMissingState,
]

/** Compares each snapshot with the one before it. `allowances` has the values of --allow. */
export function judge(snapshots: readonly StepSnapshot[], allowances: ReadonlySet<string> = new Set()): Verdict {
  const judgements = snapshots.flatMap((after, index) => {
    const before = snapshots[index - 1]
    return before ? RULES.flatMap((rule) => [...rule(before, after)]) : [...judgeStartingAddresses(after)]
  })
  const assumptions = judgements.filter((judgement) => 'code' in judgement)

  const types = Object.keys(DISRUPTION_TITLES)
  const disruptions = judgements
    .filter((judgement) => 'type' in judgement)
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

function* judgeSessions(_: StepSnapshot, { sessionChanges }: StepSnapshot): Generator<Judgement> {
  for (const { peer, effect, nodes, fields } of sessionChanges) {
    const cause = fields.length > 0 ? `The change of ${formatList(fields)}` : 'Its deletion'
    const message = `${cause} ${effect}s the ${pluralize(nodes.length, 'session')} of ${formatNamedList('node', nodes)}.`
    yield createDisruption('session', `BGPPeer/${peer}`, message)

    if (!fields.some((field) => BFD_FIELDS.has(field))) continue
    yield {
      code: 'bfd',
      message: `The BFD sessions of BGPPeer ${peer} end. The simulation assumes that the router then resets BGP, although some routers do not.`,
    }
  }
}

/** Returns the errors that a step brings. They cannot be allowed, because they hide what the step would do. */
function listNewErrors(before: StepSnapshot, after: StepSnapshot): readonly Disruption[] {
  const known = new Set(before.errors.map(getProblemKey))

  return after.errors
    .filter((problem) => !known.has(getProblemKey(problem)))
    .map((problem) => createDisruption('invalid', formatObjectName(problem.object), formatProblem(problem), []))
}

function* judgePodSelectors(before: StepSnapshot, after: StepSnapshot): Generator<Assumption> {
  const reselected = [...after.services].flatMap(([key, { service }]) => {
    const old = before.services.get(key)?.service
    return old && !isDeepStrictEqual(old.podSelector, service.podSelector) ? key : []
  })
  if (reselected.length === 0) return

  const message = `The selector of ${formatNamedList('Service', reselected)} changes. The simulation sees no Pods, and assumes that the endpoints stay.`
  yield { code: 'podSelectors', message }
}
