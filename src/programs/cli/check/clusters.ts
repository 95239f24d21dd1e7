// SPDX-License-Identifier: Apache-2.0
/**
 * Detects manifests that are not applied to the same cluster, such as per-cluster directories, a base with its
 * overlays, or examples. Repositories do not declare this, so it is inferred from conflicts: two directories define the
 * same object or overlapping pools.
 */
import { dirname, normalize } from 'node:path'
import type { WarningCode } from '../../../advice/warnings/subject.ts'
import { keyOfRef } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { isMeantForUs } from '../../../manifests/mixed.ts'
import { gather, occurrencesOf } from '../../../manifests/objects.ts'
import type { ManifestFile } from '../../../manifests/read.ts'
import { METALLB_KINDS } from '../../../manifests/schema.ts'
import type { ModelCode } from '../../../model/codes.ts'
import { draftModel } from '../../../model/load.ts'

type Files = readonly ManifestFile[]

/**
 * Returns the directories that appear to be alternatives to each other. For each Service or metallb.io object defined
 * in several directories, these are the directories at which the paths diverge.
 */
export function rivalFolders(files: Files): ReadonlySet<string> {
  const rivals = [...occurrencesOf(files).values()].flatMap((occurrences) => {
    const kind = occurrences[0]?.entry.ref.kind ?? ''
    const folders = [...new Set(occurrences.map(({ file }) => folderOf(file)))]
    if (folders.length < 2 || (kind !== 'Service' && !METALLB_KINDS.has(kind))) return []
    const paths = folders.map((folder) => folder.split('/'))
    return paths.map((path) => {
      const parting = path.findIndex((name, depth) => paths.some((other) => other[depth] !== name))
      return path.slice(0, parting < 0 ? path.length : parting + 1).join('/')
    })
  })
  return new Set(rivals)
}

/**
 * Groups manifest files by the cluster they appear to target, so that each group can be checked separately. Each
 * overlay directory forms one group, and all remaining files form another.
 */
export function clustersIn(files: Files): readonly Files[] {
  const rivals = rivalFolders(files)
  return [...Map.groupBy(files, ({ file }) => clusterOf(folderOf(file), rivals)).values()]
}

/** Returns the nearest overlay directory that contains `directory`, or '' if there is none. */
function clusterOf(folder: string, rivals: ReadonlySet<string>): string {
  const above = dirname(folder)
  return rivals.has(folder) ? folder : above === folder ? '' : clusterOf(above, rivals)
}

function folderOf(file: string): string {
  return normalize(dirname(file))
}

/**
 * Problem codes that report a missing or unused object. When the manifests target several clusters, the related object
 * may be in another group of files.
 */
export const PERHAPS_ELSEWHERE: ReadonlySet<string> = new Set<WarningCode | ModelCode>([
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
export function withDuplicatesJudged(problems: readonly Problem[], files: Files): readonly Problem[] {
  const occurrences = occurrencesOf(files)
  return problems.flatMap((problem) => {
    if (problem.code !== 'duplicateObject') return problem
    const same = occurrences.get(keyOfRef(problem.object)) ?? []
    if (!same.some(({ entry: { object } }) => object === null || isMeantForUs(object))) return []
    const isMistake = new Set(same.map(({ file }) => file)).size < same.length
    return isMistake ? problem : { ...problem, severity: 'warning' }
  })
}

/**
 * Downgrades `poolOverlap` to a warning if the pools are in different directories, which may target different clusters.
 * An overlap within one directory remains an error.
 */
export function withOverlapsJudged(problems: readonly Problem[], files: Files, namespace: string): readonly Problem[] {
  const folders = Map.groupBy(files, ({ file }) => folderOf(file))
  if (folders.size < 2 || !problems.some(isOverlap)) return problems
  const mistakes = new Set(
    [...folders.values()].flatMap((own) => {
      const pools = gather(own).entries.flatMap(({ object }) => (object?.kind === 'IPAddressPool' ? object : []))
      return draftModel(pools, { namespace }).problems.filter(isOverlap).map(placeOf)
    }),
  )
  return problems.map((problem) => {
    return isOverlap(problem) && !mistakes.has(placeOf(problem)) ? { ...problem, severity: 'warning' } : problem
  })
}

function isOverlap({ code }: Problem): boolean {
  return code === 'poolOverlap'
}

function placeOf({ object, field }: Problem): string {
  return `${object.name} ${field}`
}
