// SPDX-License-Identifier: Apache-2.0
/** Merges the objects of several manifest files into one set, as if they were applied to one cluster. */
import { isDeepStrictEqual } from 'node:util'
import type { ObjectRef, Problem } from '../lib/config-problem.ts'
import { buildObjectKey, getObjectKey, type KubeObject, toObjectRef } from '../lib/kube-object.ts'
import { formatPluralizedCount } from '../lib/plural.ts'
import type { EmbeddedAnnotations } from './embedded-annotations.ts'
import type { ExtractedObject } from './extract-objects.ts'
import type { ManifestEntry, ManifestFile } from './parse-manifest.ts'
import type { SourcePosition } from './source-position.ts'
import { METALLB_KINDS } from './validate-against-crd.ts'

/** One definition of an object in a manifest file. */
type Occurrence = Readonly<{ file: string; entry: ManifestEntry }>

export type ManifestObjects = Readonly<{
  /** One entry per object, in reading order. If an object is defined several times, the last valid definition wins. */
  entries: readonly ExtractedObject[]
  /** Problems of files and objects, including duplicate definitions, each with file, line and column. */
  problems: readonly Problem[]
  /** Number of ignored objects by apiVersion and kind, such as `apps/v1 Deployment`. */
  ignored: ReadonlyMap<string, number>
  /** Our annotations in the ignored objects. `locate` returns the position of a field of that object. */
  embeddedAnnotations: readonly (EmbeddedAnnotations &
    Readonly<{ locate: (field: string) => Pick<Problem, 'file' | 'line' | 'column'> }>)[]
  /** Adds the file, line and column to a problem that concerns one of the objects. */
  locate(problem: Problem): Problem
  /** Returns the text of a 1-based line of a file, which is named as in the problems. */
  getLine(file: string, line: number): string | undefined
}>

/** Returns the part of a definition that can change the caller's result, or null if no part can. */
type SelectRelevantFn = (object: KubeObject) => unknown

/**
 * Merges the objects and problems of several manifest files, and reports objects that are defined more than once.
 * `selectRelevant` extracts the parts of an object that matter to the caller. If it is given, an object is reported
 * only if its definitions differ in those parts.
 */
export function mergeManifestFiles(files: readonly ManifestFile[], selectRelevant?: SelectRelevantFn): ManifestObjects {
  const texts = new Map(files.map(({ file, text }) => [file, text]))
  const occurrences = groupDefinitionsByObjectKey(files)
  const winners = new Map([...occurrences].map(([key, group]) => [key, selectEffective(group)]))

  const locateOccurrence = ({ file, entry }: Occurrence, field: string) => ({
    file,
    ...texts.get(file)?.locateField(entry.location, field),
  })

  const conflicts = [...occurrences.values()].filter((group) => isInvalidDuplicate(group, selectRelevant))
  const duplicates = conflicts.map((group) => {
    const positions = group.map((occurrence) => locateOccurrence(occurrence, ''))
    return createDuplicateProblem(selectEffective(group).entry.ref, positions)
  })

  const ignored = new Map<string, number>()
  for (const kind of files.flatMap(({ foreign }) => foreign)) ignored.set(kind, (ignored.get(kind) ?? 0) + 1)

  return {
    entries: Array.from(winners.values(), ({ entry }) => entry),
    problems: [...collapseUnrendered(files.flatMap(({ problems }) => problems)), ...duplicates],
    ignored,
    embeddedAnnotations: files.flatMap(({ file, text, embeddedAnnotations = [] }) =>
      embeddedAnnotations.map(({ location, ...embedded }) => ({
        ...embedded,
        locate: (field: string) => ({ file, ...text.locateField(location, field) }),
      })),
    ),
    locate: (problem) => {
      const { kind, namespace, name } = problem.object
      const occurrence = winners.get(buildObjectKey(kind, namespace, name))
      if (problem.file !== undefined || !occurrence) return problem
      return { ...problem, ...locateOccurrence(occurrence, problem.field) }
    },
    getLine: (file, line) => texts.get(file)?.getLine(line),
  }
}

/** Returns valid objects that come from no file in the form of manifests. */
export function toManifestObjects(objects: readonly KubeObject[]): ManifestObjects {
  const entries = objects.map((object) => ({ key: getObjectKey(object), ref: toObjectRef(object), object }))
  return { ...mergeManifestFiles([]), entries }
}

/** Groups all definitions of objects in the manifest files by object key. */
function groupDefinitionsByObjectKey(files: readonly ManifestFile[]): ReadonlyMap<string, readonly Occurrence[]> {
  const occurrences = new Map<string, Occurrence[]>()
  for (const { file, entries } of files) {
    for (const entry of entries) {
      const others = occurrences.get(entry.key)
      if (others) others.push({ file, entry })
      else occurrences.set(entry.key, [{ file, entry }])
    }
  }

  return occurrences
}

/** Returns the definition that takes effect: the last valid one, or the last one if all are invalid. */
function selectEffective(occurrences: readonly Occurrence[]): Occurrence {
  const winner = occurrences.findLast(({ entry }) => entry.object !== null) ?? occurrences.at(-1)
  if (!winner) throw new RangeError('an object must have at least one definition')
  return winner
}

/**
 * Reports whether repeated definitions of an object are an error. Without `selectRelevant`, a Service or MetalLB object
 * must never be repeated. Any other object, such as a Namespace, may be repeated if its definitions are equal.
 */
function isInvalidDuplicate(occurrences: readonly Occurrence[], selectRelevant?: SelectRelevantFn): boolean {
  const [first, ...others] = occurrences
  if (!first || others.length === 0) return false

  const { kind } = first.entry.ref
  if (!selectRelevant && (kind === 'Service' || METALLB_KINDS.has(kind))) return true

  // Otherwise, the definitions must be equal in what matters to the caller. `object` is null for an invalid definition.
  const comparedParts = occurrences.map(({ entry: { object } }) => {
    if (!object || !selectRelevant) return object
    return selectRelevant(omitToolAnnotations(object))
  })
  const [firstPart] = comparedParts
  return comparedParts.some((part) => !isDeepStrictEqual(part, firstPart))
}

const TOOL_ANNOTATION_PATTERN = /(?:argoproj\.io|fluxcd\.io|helm\.sh|(?:kubectl|config)\.kubernetes\.io)\//

function omitToolAnnotations(object: KubeObject): KubeObject {
  const kept = Object.entries(object.metadata.annotations).filter(([key]) => !TOOL_ANNOTATION_PATTERN.test(key))
  return { ...object, metadata: { ...object.metadata, annotations: Object.fromEntries(kept) } }
}

function createDuplicateProblem(
  object: ObjectRef,
  positions: readonly (Readonly<{ file: string }> & Partial<SourcePosition>)[],
): Problem {
  const locations = positions.map(({ file, line }) => (line === undefined ? file : `${file}:${line}`))
  const name = [object.kind, object.namespace, object.name].filter((part) => part !== '').join('/')
  const message = `${name} is defined at ${locations.join(' and ')}. Only the last definition takes effect. Remove the others.`

  return {
    severity: 'error',
    object,
    field: '',
    code: 'duplicateObject',
    message,
    transient: false,
    ...positions.at(-1),
  }
}

/** The key of all problems that are listed one by one. */
const NOT_COLLAPSED = ''

/** Returns a key that is equal for `unrendered` warnings that are similar enough to be reported as one. */
function getCollapseKey({ code, file = '', object }: Problem): string {
  if (code !== 'unrendered') return NOT_COLLAPSED

  // Objects that have placeholders in their values form one group for each kind.
  if (object.kind !== '') return `values ${object.kind}`

  // Templates that could not be parsed have no kind. All files below a chart's `templates` directory form one group.
  return file.replace(/(^|[/\\])templates[/\\].*/, '$1templates')
}

/**
 * Collapses similar `unrendered` warnings into the first one plus a count, because a chart has many templates with the
 * same problem.
 */
function collapseUnrendered(problems: readonly Problem[]): readonly Problem[] {
  const groups = Map.groupBy(problems, getCollapseKey)

  const others = groups.get(NOT_COLLAPSED) ?? []
  groups.delete(NOT_COLLAPSED)

  const collapsed = [...groups.values()].flatMap(([first, ...more]) => {
    if (!first) return []
    if (more.length === 0) return first
    return {
      ...first,
      message: `${first.message} The same applies to ${formatPluralizedCount(more.length, 'other document')}.`,
    }
  })
  return [...others, ...collapsed]
}
