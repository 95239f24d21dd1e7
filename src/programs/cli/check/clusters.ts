// SPDX-License-Identifier: Apache-2.0
/**
 * A repository may contain files for several clusters, a base with its overlays, and examples. Nothing says so, but such
 * files contradict each other: two folders have the same object, or pools with the same addresses.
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

/** Returns the folders where the paths of a Service part that several folders have, or of an object of ours. */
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

/** Returns groups of files that are checked separately: those below each rival folder, and all others together. */
export function clustersIn(files: Files): readonly Files[] {
  const rivals = rivalFolders(files)
  return [...Map.groupBy(files, ({ file }) => clusterOf(folderOf(file), rivals)).values()]
}

/** The nearest of these folders; '' if none of them contains the folder. */
function clusterOf(folder: string, rivals: ReadonlySet<string>): string {
  const above = dirname(folder)
  return rivals.has(folder) ? folder : above === folder ? '' : clusterOf(above, rivals)
}

function folderOf(file: string): string {
  return normalize(dirname(file))
}

/** Codes for something that seems missing or unused. With several clusters, it may be in another group. */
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

/** An object that one file contains twice is a mistake. In two files, one of the two may be an example. */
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

/** Pools that overlap are a mistake within one folder. Two folders may be for two clusters. */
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
