// SPDX-License-Identifier: Apache-2.0
/** Repeats the changes by which kustomize makes a manifest valid that kubectl alone would not accept. */

import { formatFieldPath, type Problem } from '../lib/config-problem.ts'
import { DNS_LABEL } from '../lib/object-names.ts'
import { asRecord, getNestedString, isRecord } from '../lib/unstructured.ts'
import { quoteForMessage } from './decode-text.ts'
import { isMetallbIoGroup } from './kinds.ts'

/** `namespace` is the one that a kustomization sets for a file, or '' if there is none. */
export type KustomizeEffects = Readonly<{ namespace: string }>

type Warning = Omit<Problem, 'object'>

/**
 * Returns an item with the kustomization's namespace, and with a string for each annotation that is another scalar.
 * Each such annotation gets a warning. Labels stay as they are, because kustomize does not quote them.
 */
export function applyKustomize(
  item: unknown,
  { namespace }: KustomizeEffects,
  installNamespace: string,
): Readonly<{ item: unknown; warnings: readonly Warning[] }> {
  if (!isRecord(item) || !isRecord(item['metadata'])) return { item, warnings: [] }

  const annotations = asRecord(item['metadata']['annotations'])
  const unquoted = Object.entries(annotations).filter(
    ([, value]) => value === null || typeof value === 'boolean' || typeof value === 'number',
  )
  const quoted = unquoted.map(([key, value]) => [key, JSON.stringify(value)] as const)

  // No object is moved out of the installation's namespace, because that namespace may only be the default.
  const setsNamespace = namespace === installNamespace && isMetallbIoGroup(getNestedString(item, 'apiVersion'))

  // kustomize also renames a Namespace, so repositories give it a dummy name such as `_`.
  const hasDummyName = item['kind'] === 'Namespace' && !DNS_LABEL.test(getNestedString(item, 'metadata', 'name'))

  const metadata = {
    ...item['metadata'],
    ...(setsNamespace && { namespace }),
    ...(hasDummyName && namespace !== '' && { name: namespace }),
    ...(quoted.length > 0 && { annotations: { ...annotations, ...Object.fromEntries(quoted) } }),
  }
  return { item: { ...item, metadata }, warnings: quoted.map(createUnquotedWarning) }
}

function createUnquotedWarning([key, value]: readonly [string, string]): Warning {
  return {
    severity: 'warning',
    field: formatFieldPath(['metadata', 'annotations', key]),
    code: 'invalidMetadata',
    message: `The value of ${quoteForMessage(key)} is ${value}, which is not a string. kustomize quotes it, but "kubectl apply -f" refuses it. Put it in quotes.`,
    transient: false,
  }
}
