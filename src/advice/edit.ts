// SPDX-License-Identifier: Apache-2.0
/**
 * Represents a suggested change to a Kubernetes object. The same value is applied in memory for a dry run and formatted
 * as a kubectl command, so every printed command has been tested.
 */
import type { KubeObject } from '../lib/object.ts'
import { type Fields, isRecord, textAt } from '../lib/unchecked.ts'

/**
 * A change to a Kubernetes object: a JSON merge patch (as in `kubectl patch --type merge`, where null removes a field),
 * or with `isNew` the creation of the object.
 */
export type Edit = Readonly<{ object: KubeObject; patch: Fields }> | Readonly<{ object: KubeObject; isNew: true }>

/** Returns the Kubernetes object with the edit applied, without modifying the original. */
export function edited(edit: Edit): KubeObject {
  if ('isNew' in edit) return edit.object
  return merged(edit.object, edit.patch)
}

function merged<T extends Fields>(target: T, patch: Fields): T {
  const entries = Object.entries(patch).map(([key, value]) => {
    const before = target[key]
    return [key, isRecord(value) ? merged(isRecord(before) ? before : {}, value) : value]
  })
  const changed: T = { ...target, ...Object.fromEntries(entries) }
  for (const [key, value] of Object.entries(patch)) if (value === null) Reflect.deleteProperty(changed, key)
  return changed
}

/** Formats an object edit as a shell command: `kubectl apply`, `annotate`, `label` or `patch`. */
export function commandOf(edit: Edit): string {
  const { kind, metadata } = edit.object
  if ('isNew' in edit) return `kubectl apply -f - <<'END'\n${manifestOf(edit.object)}END`
  const place = metadata.namespace === '' ? '' : ` -n ${metadata.namespace}`
  const what = `${kind.toLowerCase()} ${metadata.name}`
  const only = Object.keys(edit.patch).length === 1 && isRecord(edit.patch['metadata']) ? edit.patch['metadata'] : null
  for (const [field, verb] of [
    ['annotations', 'annotate'],
    ['labels', 'label'],
  ] as const) {
    const changes = only && Object.keys(only).length === 1 ? only[field] : null
    if (!isRecord(changes)) continue
    const words = Object.entries(changes).map(([key, value]) =>
      value === null ? `${key}-` : `${key}=${quoted(textAt(changes, key))}`,
    )
    return `kubectl ${verb}${place} ${what} --overwrite ${words.join(' ')}`
  }
  return `kubectl patch${place} ${what} --type merge -p ${quoted(JSON.stringify(edit.patch))}`
}

/** Quotes an argument for a POSIX shell if it contains special characters. */
export function quoted(word: string): string {
  return /^[\w./:,=@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}

/** Formats a Kubernetes object as YAML. Strings in the spec are quoted so that they are not parsed as another type. */
function manifestOf({ apiVersion, kind, metadata: { name, namespace }, spec }: KubeObject): string {
  const lines = [`apiVersion: ${apiVersion}`, `kind: ${kind}`, `metadata: {name: ${name}, namespace: ${namespace}}`]
  return `${[...lines, `spec: ${JSON.stringify(spec)}`].join('\n')}\n`
}
