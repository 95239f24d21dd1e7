// SPDX-License-Identifier: Apache-2.0
/**
 * Represents a suggested change to a Kubernetes object. The same value is applied in memory for a dry run and formatted
 * as a kubectl command, so every printed command has been tested.
 */
import type { KubeObject } from '../lib/kube-object.ts'
import { quoteShellArgument } from '../lib/shell-argument.ts'
import { isRecord, type UnstructuredObject } from '../lib/unstructured.ts'

/**
 * A change to a Kubernetes object: a JSON merge patch (as in `kubectl patch --type merge`, where null removes a field),
 * or with `isNew` the creation of the object.
 */
export type ObjectEdit =
  Readonly<{ object: KubeObject; patch: UnstructuredObject }> | Readonly<{ object: KubeObject; isNew: true }>

/** Returns the Kubernetes object with the edit applied, without modifying the original. */
export function applyObjectEdit(edit: ObjectEdit): KubeObject {
  if ('isNew' in edit) return edit.object
  return applyMergePatch(edit.object, edit.patch)
}

/** Returns a copy of `target` with a JSON merge patch (RFC 7386) applied: objects merge, and null removes a field. */
function applyMergePatch<T extends UnstructuredObject>(target: T, patch: UnstructuredObject): T {
  const entries = Object.entries(patch).map(([key, value]) => {
    if (!isRecord(value)) return [key, value]

    const before = target[key]
    return [key, applyMergePatch(isRecord(before) ? before : {}, value)]
  })

  const changed: T = { ...target, ...Object.fromEntries(entries) }
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) Reflect.deleteProperty(changed, key)
  }
  return changed
}

/** The fields of `metadata` that have a kubectl command of their own. */
const METADATA_COMMANDS = [
  { field: 'annotations', verb: 'annotate' },
  { field: 'labels', verb: 'label' },
] as const

/** Formats an object edit as a shell command: `kubectl apply`, `annotate`, `label` or `patch`. */
export function formatKubectlCommand(edit: ObjectEdit): string {
  const { kind, metadata } = edit.object
  if ('isNew' in edit) return `kubectl apply -f - <<'END'\n${formatManifest(edit.object)}END`

  const namespaceFlag = metadata.namespace === '' ? '' : ` -n ${metadata.namespace}`
  const resource = `${kind.toLowerCase()} ${metadata.name}`

  const metadataPatch = getOnlyField(edit.patch, 'metadata')
  for (const { field, verb } of METADATA_COMMANDS) {
    const changes = metadataPatch && getOnlyField(metadataPatch, field)
    if (!changes) continue

    // kubectl sets a key with `key=value`, and removes it with `key-`.
    const args = Object.entries(changes).map(([key, value]) =>
      typeof value === 'string' ? `${key}=${quoteShellArgument(value)}` : `${key}-`,
    )
    return `kubectl ${verb}${namespaceFlag} ${resource} --overwrite ${args.join(' ')}`
  }

  return `kubectl patch${namespaceFlag} ${resource} --type merge -p ${quoteShellArgument(JSON.stringify(edit.patch))}`
}

/** Returns the object in a field of a patch, or null if the field is not an object or is not the only field. */
function getOnlyField(patch: UnstructuredObject, field: string): UnstructuredObject | null {
  const value = patch[field]
  return Object.keys(patch).length === 1 && isRecord(value) ? value : null
}

/** Formats a Kubernetes object as YAML. Its values are JSON, so that no string is parsed as another type. */
function formatManifest({ apiVersion, kind, metadata: { name, namespace }, spec }: KubeObject): string {
  const lines = [
    `apiVersion: ${apiVersion}`,
    `kind: ${kind}`,
    `metadata: ${JSON.stringify({ name, namespace })}`,
    `spec: ${JSON.stringify(spec)}`,
  ]
  return `${lines.join('\n')}\n`
}
