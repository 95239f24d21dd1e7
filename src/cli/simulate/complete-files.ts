// SPDX-License-Identifier: Apache-2.0
/**
 * Refuses files that may not show all that would be applied. `--prune` would take a missing object for a deleted one,
 * and `--fail-on` would pass a change that it has not seen.
 */

import { basename, dirname, join, resolve, sep } from 'node:path'
import type { Problem } from '../../lib/config-problem.ts'
import { asRecord, getNestedList } from '../../lib/unstructured.ts'
import { parseFirstDocument } from '../../manifests/parse-documents.ts'
import type { ManifestFile } from '../../manifests/parse-manifest.ts'
import { layOutProblem } from '../check/report.ts'
import { createUsageError } from '../exit-codes-and-output.ts'

/** The fields of a kustomization whose effect `changesObjects` can rule out. */
const PLAIN_KUSTOMIZATION_FIELDS = new Set(['apiVersion', 'kind', 'metadata', 'resources', 'namespace'])

/** Throws a usage error unless `files`, which were read from `paths`, hold objects in the form that a cluster gets. */
export function requireCompleteFiles(paths: readonly string[], files: readonly ManifestFile[]): void {
  const kustomization = files.find((file) => isKustomization(file) && changesObjects(file, files))
  if (kustomization) {
    const { file } = kustomization
    throw createUsageError(
      `cannot tell what would be applied, because ${file} changes the objects or their list. Pass the output of "kubectl kustomize ${dirname(file)}" instead`,
    )
  }

  const problem = files.flatMap(({ problems }) => problems).find(hidesObjects)
  if (problem) {
    const { headline, details } = layOutProblem(problem)
    throw createUsageError(`cannot tell what would be applied: ${[headline, ...details].join(' ')}`)
  }

  if (files.every(({ entries, problems }) => entries.length + problems.length === 0)) {
    const where = paths.map((path) => (path === '-' ? 'stdin' : path)).join(', ')
    throw createUsageError(
      `found no Services or MetalLB objects in ${where}. Check the path, and the command that has written the files`,
    )
  }
}

function hidesObjects({ severity, code, object }: Problem): boolean {
  // A Secret that cannot be read only makes a password unknown.
  if (object.kind === 'Secret') return false
  return code === 'unrendered' || code === 'unreadable' || (severity === 'error' && object.kind === '')
}

function isKustomization({ file }: ManifestFile): boolean {
  return /^kustomization\.ya?ml$/.test(basename(file))
}

/** Returns whether kustomize may produce other objects than those in the files below a kustomization. */
function changesObjects({ file, text }: ManifestFile, files: readonly ManifestFile[]): boolean {
  const parsed = parseFirstDocument(Buffer.from(text.text))
  if (!parsed.ok) return true

  const fields = asRecord(parsed.value)
  if (Object.keys(fields).some((field) => !PLAIN_KUSTOMIZATION_FIELDS.has(field))) return true

  const resources = getNestedList(fields, 'resources').map((path) => join(dirname(file), String(path)))
  const below = files.filter((other) => isWithin(other.file, dirname(file)))
  const hasUnreadResource = resources.some((resource) => !below.some((other) => isWithin(other.file, resource)))
  const hasUnlistedFile = below.some(
    (other) => other.entries.length > 0 && !resources.some((resource) => isWithin(other.file, resource)),
  )

  const { namespace } = fields
  const namespaces = below.flatMap(({ entries }) => entries.flatMap(({ ref }) => ref.namespace || []))
  const changesNamespace = namespace !== undefined && namespaces.some((own) => own !== namespace)
  return hasUnreadResource || hasUnlistedFile || changesNamespace
}

function isWithin(path: string, parent: string): boolean {
  return join(resolve(path), sep).startsWith(join(resolve(parent), sep))
}
