// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the result of `metallb explain`, which explains the state of one
 * Service, address, pool, peer or node.
 */

import type { FindingCode } from '../findings/catalogue.ts'
import type { Finding, Remediation } from '../findings/finding.ts'
import { formatList } from '../model/message-format.ts'

export const EXPLAINED_KINDS = ['service', 'address', 'pool', 'peer', 'node'] as const
export type ExplainedKind = (typeof EXPLAINED_KINDS)[number]

export type ExplainResponse = Readonly<{
  /** Time at which the response was generated (ISO 8601). */
  at: string
  /** Version of the controller that served the request. */
  version: string
  kind: ExplainedKind
  /** Name of the object as given in the query; `namespace/name` for a Service. */
  name: string
  /** Whether the object exists. If it does not, `summary` suggests a similar name. */
  found: boolean
  /** One-line summary of the explanation. */
  summary: string
  /** The summary without the cause. It is set if `findings` contains the cause. */
  headline?: string
  /** Whether one of `findings` is an error or an unacknowledged warning. */
  isUnhealthy: boolean
  /** The findings of the status response that apply to the object. */
  findings: readonly Finding[]
  /** Error code (see docs/reference/errors.md), or null if the object is healthy. */
  code: string | null
  /** The code in the Service's condition or Event, if that is only a symptom of `code`. `summary` describes it. */
  symptom?: string
  /** Time at which the object entered this state (ISO 8601), or null if unknown. */
  since: string | null
  /** The decision steps that led to this state, in evaluation order. */
  steps: readonly ExplainStep[]
  /** The controller's recent decisions about the object, oldest first. The controller keeps only a limited history. */
  history: readonly Readonly<{ at: string; message: string }>[]
  /**
   * The smallest change that fixed the problem in an in-memory dry run, or null if none is needed or none was found.
   * `addresses` are the Service's addresses after the change.
   */
  remediation: (Remediation & Readonly<{ addresses: readonly string[] }>) | null
}>

/** One titled section in the output of `metallb explain`. A section with `isLimit` is printed only with `-v`. */
export type ExplainStep = Readonly<{ title: string; facts: readonly ExplainFact[]; isLimit?: true }>

/** One line of a `metallb explain` section, marked as good, bad or neutral. */
export type ExplainFact = Readonly<{
  /** True if the fact is as expected or favorable, false if it is a problem, and null if it is neutral. */
  ok: boolean | null
  /** Subject of the fact, such as a pool name or node names, or '' for the queried object itself. */
  subject: string
  text: string
  /** The code of the finding that this fact restates, if any. The CLI then prints only the finding. */
  restates?: FindingCode
}>

/** What no speaker can observe about BGP. FRR, for example, discards all eBGP routes unless it has an import policy. */
export const ROUTER_POLICY_LIMIT =
  'No speaker can see whether the router accepts the routes. Check the import policy on the router.'

export const ON_DEMAND_PROBE_STEP_TITLE = 'On the network, just now'

const OK_BY_RESULT = { ok: true, problem: false, note: null } as const

/** Builds one fact of a step of `explain`. A `note` is neither good nor bad. */
export function buildFact(result: keyof typeof OK_BY_RESULT, text: string, subject = ''): ExplainFact {
  return { ok: OK_BY_RESULT[result], subject, text }
}

/** Builds a step about something that `explain` cannot see in any cluster. */
export function buildLimitStep(...texts: readonly string[]): ExplainStep {
  return { title: 'Never checked', facts: texts.map((text) => buildFact('note', text)), isLimit: true }
}

export const WITHOUT_ENDPOINTS_FACT = buildFact(
  'note',
  'the Service asks to be announced even without a ready endpoint (kube-proxy then rejects connections)',
)

/** Merges identical facts about several nodes into one fact that lists the nodes. Their text must suit a list. */
export function mergeEqualFacts(facts: readonly ExplainFact[]): readonly ExplainFact[] {
  const groups = Map.groupBy(facts, ({ ok, text }) => `${ok} ${text}`)
  return [...groups.values()].flatMap((group) => {
    const [first] = group
    return first ? { ...first, subject: formatList(group.map(({ subject }) => subject)) } : []
  })
}
