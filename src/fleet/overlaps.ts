// SPDX-License-Identifier: Apache-2.0
/** Detects overlapping IPAddressPools in different clusters. */
import { type KubeObject, refOf } from '../lib/object.ts'
import type { Range } from '../lib/prefix.ts'
import type { Problem } from '../lib/problem.ts'
import { SHARED } from '../model/fleet.ts'
import { parsePool } from '../model/parse-pool.ts'
import { Report } from '../model/report.ts'
import { list, quote } from '../model/wording.ts'

export type ClusterPools = Readonly<{
  /** Display name of the cluster: a path, a kubeconfig context, or a cluster name. */
  name: string
  /** The cluster's IPAddressPools, which have passed schema validation. */
  pools: readonly KubeObject[]
}>
/** A problem with an IPAddressPool of one cluster. `cluster` is an index into the input list. */
export type FleetProblem = Readonly<{ cluster: number; problem: Problem }>

type Entry = Readonly<{ cluster: number; pool: KubeObject; field: string; text: string; range: Range; shared: boolean }>

/**
 * Returns the validation errors of individual pools, and a problem for each range that overlaps a range of an earlier
 * cluster.
 *
 * It sweeps the ranges by first address and compares each with the furthest-reaching range of every other cluster.
 * Pools within one cluster do not overlap, so no overlap is missed. Runs in O(ranges × clusters).
 */
export function fleetProblems(clusters: readonly ClusterPools[]): readonly FleetProblem[] {
  const read = clusters.map(({ pools }, cluster) => entriesOf(pools, cluster))
  const overlaps = new Map<Entry, Entry[]>()
  const furthest = new Map<string, Entry>()
  for (const entry of read.flatMap(({ entries }) => entries).toSorted(byRange)) {
    for (const other of furthest.values()) {
      if (!isConflict(entry, other)) continue
      const [earlier, later] = other.cluster < entry.cluster ? [other, entry] : [entry, other]
      const found = overlaps.get(later)
      if (found) found.push(earlier)
      else overlaps.set(later, [earlier])
    }
    const key = `${entry.cluster} ${entry.range.family} ${entry.shared}`
    const known = furthest.get(key)
    if (!known || known.range.last < entry.range.last) furthest.set(key, entry)
  }
  const found = [...overlaps].map(([entry, others]) => {
    return { cluster: entry.cluster, problem: problemOf(entry, others, clusters) }
  })
  return [...read.flatMap(({ flaws }) => flaws), ...found]
}

function entriesOf(pools: readonly KubeObject[], cluster: number) {
  const report = new Report('')
  const entries = pools.flatMap((object): Entry[] => {
    const { pool, positions } = parsePool(object, new Map(), report.on(refOf(object)))
    const shared = object.metadata.annotations[SHARED] === 'true'
    return pool.blocks.map(({ text, range }, index) => {
      return { cluster, pool: object, field: `spec.addresses[${positions[index]}]`, text, range, shared }
    })
  })
  const errors = report.problems().filter(({ severity }) => severity === 'error')
  return { entries, flaws: errors.map((problem) => ({ cluster, problem })) }
}

function isConflict(entry: Entry, earlier: Entry): boolean {
  const isApart = earlier.range.family !== entry.range.family || earlier.range.last < entry.range.first
  return !isApart && earlier.cluster !== entry.cluster && !(earlier.shared && entry.shared)
}

function byRange({ range: a }: Entry, { range: b }: Entry): number {
  if (a.family !== b.family) return a.family === 'ipv4' ? -1 : 1
  return a.first === b.first ? 0 : a.first < b.first ? -1 : 1
}

function problemOf({ pool, field, text }: Entry, others: readonly Entry[], clusters: readonly ClusterPools[]): Problem {
  const named = others.map((other) => {
    return `${quote(other.text)} of pool ${other.pool.metadata.name} in ${clusters[other.cluster]?.name}`
  })
  const message = `${quote(text)} overlaps ${list(named)}; give each cluster its own range, or if they share it on purpose, set the annotation ${SHARED}: "true" on all of these pools`
  return { severity: 'error', object: refOf(pool), field, code: 'poolOverlapsCluster', message, transient: false }
}
