// SPDX-License-Identifier: Apache-2.0
/**
 * Detects manifests that are not applied to the same cluster, such as per-cluster directories, a base with its
 * overlays, or examples. Repositories do not declare this, so it is inferred from conflicts: two directories define the
 * same object or overlapping pools.
 */
import { dirname, normalize, sep } from 'node:path'
import type { FindingCode } from '../../diagnostics/catalogue.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { getObjectRefKey } from '../../lib/kube-object.ts'
import { groupDefinitionsByObjectKey, mergeManifestFiles } from '../../manifests/merge-objects.ts'
import type { ManifestFile } from '../../manifests/parse-manifest.ts'
import { isMetallbRelated } from '../../manifests/unrelated-and-template-documents.ts'
import { METALLB_KINDS } from '../../manifests/validate-against-crd.ts'
import { loadConfig } from '../../model/config/load-config.ts'

type Files = readonly ManifestFile[]

/**
 * Returns the manifest directories that appear to be alternatives to each other, such as Kustomize overlays. For each
 * Service or metallb.io object that is defined in several directories, these are the directories at which its file
 * paths diverge.
 */
export function findOverlayDirectories(files: Files): ReadonlySet<string> {
  const overlays = [...groupDefinitionsByObjectKey(files).values()].flatMap((occurrences) => {
    const kind = occurrences[0]?.entry.ref.kind ?? ''
    const directories = [...new Set(occurrences.map(({ file }) => getDirectory(file)))]
    if (directories.length < 2 || (kind !== 'Service' && !METALLB_KINDS.has(kind))) return []
    const paths = directories.map((directory) => directory.split(sep))
    return paths.map((path) => {
      const firstDifference = path.findIndex((name, depth) => paths.some((other) => other[depth] !== name))
      return path.slice(0, firstDifference < 0 ? path.length : firstDifference + 1).join(sep)
    })
  })
  return new Set(overlays)
}

/**
 * Groups manifest files by the cluster they appear to target, so that each group can be checked separately. Each
 * overlay directory forms one group, and all remaining files form another.
 */
export function groupFilesByCluster(files: Files): readonly Files[] {
  const overlays = findOverlayDirectories(files)
  return [...Map.groupBy(files, ({ file }) => findEnclosingOverlay(getDirectory(file), overlays)).values()]
}

/** Returns the nearest overlay directory that contains `directory`, or '' if there is none. */
function findEnclosingOverlay(directory: string, overlays: ReadonlySet<string>): string {
  const parent = dirname(directory)
  return overlays.has(directory) ? directory : parent === directory ? '' : findEnclosingOverlay(parent, overlays)
}

function getDirectory(file: string): string {
  return normalize(dirname(file))
}

/**
 * Codes of the `metallb check` problems that report a missing or unused object. When the manifests target several
 * clusters, the related object may be in another group of files.
 */
export const MISSING_OR_UNUSED_OBJECT_CODES: ReadonlySet<string> = new Set<FindingCode | 'memberMissing'>([
  'addressInNoPool',
  'advertisesNoPool',
  'memberMissing',
  'reachesNoPeer',
  'unadvertisedPool',
  'unknownBfdProfile',
  'unknownCommunity',
  'unknownPeer',
  'unknownPool',
  'unknownSecret',
  'unusedPeer',
])

/**
 * Downgrades `duplicateObject` to a warning if the definitions are in different files, because one of them may be an
 * example. A duplicate within one file remains an error. Duplicates that are irrelevant to MetalLB are dropped.
 */
export function downgradeCrossFileDuplicates(problems: readonly Problem[], files: Files): readonly Problem[] {
  const occurrences = groupDefinitionsByObjectKey(files)
  return problems.flatMap((problem) => {
    if (problem.code !== 'duplicateObject') return problem
    const definitions = occurrences.get(getObjectRefKey(problem.object)) ?? []
    if (!definitions.some(({ entry: { object } }) => object === null || isMetallbRelated(object))) return []
    const isInSameFile = new Set(definitions.map(({ file }) => file)).size < definitions.length
    return isInSameFile ? problem : { ...problem, severity: 'warning' }
  })
}

/**
 * Downgrades `poolOverlap` to a warning if the pools are in different directories, which may target different clusters.
 * An overlap within one directory remains an error.
 */
export function downgradeCrossDirectoryOverlaps(
  problems: readonly Problem[],
  files: Files,
  namespace: string,
): readonly Problem[] {
  const directories = Map.groupBy(files, ({ file }) => getDirectory(file))
  if (directories.size < 2 || !problems.some(isOverlap)) return problems
  const sameDirectoryOverlaps = new Set(
    [...directories.values()].flatMap((directoryFiles) => {
      const pools = mergeManifestFiles(directoryFiles).entries.flatMap(({ object }) =>
        object?.kind === 'IPAddressPool' ? object : [],
      )
      return loadConfig(pools, { namespace }).problems.filter(isOverlap).map(getProblemKey)
    }),
  )
  return problems.map((problem) => {
    return isOverlap(problem) && !sameDirectoryOverlaps.has(getProblemKey(problem))
      ? { ...problem, severity: 'warning' }
      : problem
  })
}

function isOverlap({ code }: Problem): boolean {
  return code === 'poolOverlap'
}

function getProblemKey({ object, field }: Problem): string {
  return `${object.name} ${field}`
}
