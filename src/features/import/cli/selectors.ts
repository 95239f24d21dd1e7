// SPDX-License-Identifier: Apache-2.0
/** Reads label selectors, including the keys with which Cilium selects a Service's namespace and name. */

import { parseLabelSelector } from '../../../model/config/parse-selector.ts'
import { type LabelRequirement, matchesSelector, type Selector } from '../../../model/label-selector.ts'
import type { LabelSelector } from '../../../model/resources.generated.ts'
import type { Service } from '../../../model/service/service.ts'
import type { SourceField } from './source-field.ts'

const NAMESPACE_KEY = 'io.kubernetes.service.namespace'
const NAME_KEY = 'io.kubernetes.service.name'

/** Cilium's documentation selects all Services with `NotIn` and this value. */
const PLACEHOLDER_VALUE = 'never-used-value'

/** Reads and validates a LabelSelector. An absent one selects everything. */
export function readSelector(field: SourceField): Selector {
  const labels = field.get('matchLabels').getEntries()
  const expressions = field.get('matchExpressions').getItems()

  const selector = {
    matchLabels: Object.fromEntries(labels.map(([key, value]) => [key, value.getString()])),
    matchExpressions: expressions.map((expression) => ({
      key: expression.get('key').getString(),
      operator: expression.get('operator').getString(),
      values: [...new Set(readStrings(expression.get('values')))],
    })),
  }
  return parseSelector(selector, field)
}

/** Validates a LabelSelector that was read from `field`. */
export function parseSelector(selector: LabelSelector, field: SourceField): Selector {
  const fail = (_code: string, _field: string, message: string): void => field.fail(message)
  return parseLabelSelector(selector, '', { error: fail, transient: fail, warning: fail })
}

/** Reads a list of strings. */
export function readStrings(field: SourceField): readonly string[] {
  return field.getItems().map((item) => item.getString())
}

/** Formats selectors for a field such as spec.nodeSelectors. Returns undefined if they select everything. */
export function formatSelectors(...selectors: readonly Selector[]): readonly LabelSelector[] | undefined {
  if (selectors.length === 0 || selectors.some(({ requirements }) => requirements.length === 0)) return undefined
  return removeDuplicates(selectors.map(formatSelector))
}

function formatSelector({ requirements }: Selector): LabelSelector {
  const matchLabels = new Map<string, string>()
  const matchExpressions = []
  for (const { key, operator, values } of removeDuplicates(requirements)) {
    const [value] = values
    const fitsMatchLabels = operator === 'In' && values.length === 1 && !matchLabels.has(key)
    if (fitsMatchLabels && value !== undefined) matchLabels.set(key, value)
    else matchExpressions.push({ key, operator, ...(values.length > 0 && { values }) })
  }

  return {
    ...(matchLabels.size > 0 && { matchLabels: Object.fromEntries(matchLabels) }),
    ...(matchExpressions.length > 0 && { matchExpressions }),
  }
}

function removeDuplicates<T>(items: readonly T[]): readonly T[] {
  return [...new Map(items.map((item) => [JSON.stringify(item), item])).values()]
}

/** A Cilium Service selector, split by what its requirements refer to. */
export type ServiceSelector = Readonly<{
  labels: Selector
  namespace: readonly LabelRequirement[]
  selectsName: boolean
  allowsNamespace(namespace: string): boolean
  matches(service: Service): boolean
}>

/** Reads a Cilium Service selector. An absent one selects all Services. */
export function readServiceSelector(field: SourceField): ServiceSelector {
  const requirements = readSelector(field).requirements.filter((requirement) => !selectsAllServices(requirement))
  const namespace = requirements.filter(({ key }) => key === NAMESPACE_KEY)

  return {
    labels: { requirements: requirements.filter(({ key }) => key !== NAMESPACE_KEY && key !== NAME_KEY) },
    namespace,
    selectsName: requirements.some(({ key }) => key === NAME_KEY),
    allowsNamespace: (name) => matchesSelector({ requirements: namespace }, { [NAMESPACE_KEY]: name }),
    matches: (service) => {
      const labels = { ...service.labels, [NAMESPACE_KEY]: service.namespace, [NAME_KEY]: service.name }
      return matchesSelector({ requirements }, labels)
    },
  }
}

/** Returns whether a requirement is one of the ways to select all Services in Cilium. */
function selectsAllServices({ key, operator, values }: LabelRequirement): boolean {
  if (operator === 'Exists') return key === NAMESPACE_KEY || key === NAME_KEY
  return operator === 'NotIn' && values.length === 1 && values[0] === PLACEHOLDER_VALUE
}
