// SPDX-License-Identifier: Apache-2.0
import { DNS_SUBDOMAIN } from '../../lib/object-names.ts'
import type { LabelRequirement, Selector } from '../label-selector.ts'
import { quoteUserString } from '../message-format.ts'
import type { LabelSelector } from '../resources.generated.ts'
import { reportDuplicateListEntries } from './duplicate-entries.ts'
import type { ProblemReporter } from './problem-collector.ts'

type Expression = NonNullable<LabelSelector['matchExpressions']>[number]

const OPERATORS = ['In', 'NotIn', 'Exists', 'DoesNotExist'] as const
// Kubernetes label syntax: an optional DNS prefix, and a name or value of at most 63 characters.
const NAME = /^[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$/

/** Parses a list of label selectors and reports duplicates. `field` is the path of the list. */
export function parseLabelSelectors(
  selectors: readonly LabelSelector[] | undefined,
  field: string,
  reporter: ProblemReporter,
): readonly Selector[] {
  const all = selectors ?? []
  reportDuplicateListEntries(all.map(getSelectorKey), field, { reporter, what: 'selector' })
  for (const [index, selector] of all.entries()) reportDuplicateExpressions(selector, `${field}[${index}]`, reporter)

  return all.map((selector, index) => parseLabelSelector(selector, `${field}[${index}]`, reporter))
}

/** Parses one label selector. Invalid requirements are reported and omitted. */
export function parseLabelSelector(selector: LabelSelector, field: string, reporter: ProblemReporter): Selector {
  const requirements: LabelRequirement[] = []

  for (const [key, value] of Object.entries(selector.matchLabels ?? {})) {
    const isPlainKey = /^[\w-]{1,64}$/.test(key)
    const path = isPlainKey ? `${field}.matchLabels.${key}` : `${field}.matchLabels[${quoteUserString(key)}]`
    const error = validateLabelKey(key) ?? validateLabelValue(value)
    if (error === null) requirements.push({ key, operator: 'In', values: [value] })
    else reporter.error('invalidSelector', path, error)
  }

  for (const [index, expression] of (selector.matchExpressions ?? []).entries()) {
    const requirement = parseExpression(expression)
    if (typeof requirement === 'string') {
      reporter.error('invalidSelector', `${field}.matchExpressions[${index}]`, requirement)
    } else {
      requirements.push(requirement)
    }
  }

  return { requirements }
}

/** Parses one matchExpressions entry. Returns the requirement, or an error message. */
function parseExpression({ key, operator: rawOperator, values = [] }: Expression): LabelRequirement | string {
  const operator = OPERATORS.find((known) => known === rawOperator)
  if (operator === undefined) {
    return `The operator ${quoteUserString(rawOperator)} is unknown. Use one of ${OPERATORS.join(', ')}.`
  }

  const takesValues = operator === 'In' || operator === 'NotIn'
  if (takesValues && values.length === 0) return `The operator ${operator} needs at least one value. Add one to values.`
  if (!takesValues && values.length > 0) return `The operator ${operator} takes no values. Remove them.`

  const error = validateLabelKey(key) ?? values.map(validateLabelValue).find((found) => found !== null)
  return error ?? { key, operator, values }
}

function validateLabelKey(key: string): string | null {
  const slash = key.indexOf('/')
  const validPrefix = slash < 0 || DNS_SUBDOMAIN.test(key.slice(0, slash))
  if (validPrefix && NAME.test(key.slice(slash + 1))) return null
  return `${quoteUserString(key)} is not a valid label key. Use letters, digits, "-", "_" and ".", with an optional prefix such as example.com/.`
}

function validateLabelValue(value: string): string | null {
  if (value === '' || NAME.test(value)) return null
  return `${quoteUserString(value)} is not a valid label value. Use at most 63 characters, which may be letters, digits, "-", "_" or ".".`
}

/**
 * Returns a key that is equal for selectors that MetalLB considers equal. The order of labels and of values is ignored.
 */
function getSelectorKey({ matchLabels = {}, matchExpressions = [] }: LabelSelector): string {
  const labels = Object.entries(matchLabels).toSorted(([a], [b]) => (a < b ? -1 : 1))
  return JSON.stringify([labels, matchExpressions.map(getExpressionKey)])
}

function getExpressionKey({ key, operator, values = [] }: Expression): string {
  return JSON.stringify([key, operator, values.toSorted()])
}

function reportDuplicateExpressions(
  { matchExpressions = [] }: LabelSelector,
  path: string,
  reporter: ProblemReporter,
): void {
  const field = `${path}.matchExpressions`
  reportDuplicateListEntries(matchExpressions.map(getExpressionKey), field, { reporter, what: 'expression' })

  for (const [index, { values = [] }] of matchExpressions.entries()) {
    reportDuplicateListEntries(values, `${field}[${index}].values`, { reporter, what: 'value' })
  }
}
