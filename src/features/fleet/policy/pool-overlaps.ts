// SPDX-License-Identifier: Apache-2.0
/** Detects overlapping IPAddressPools in different clusters. */

import type { Problem } from '../../../lib/config-problem.ts'
import { type KubeObject, toObjectRef } from '../../../lib/kube-object.ts'
import { ProblemCollector } from '../../../model/config/problem-collector.ts'
import { MULTI_CLUSTER_POOL_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { formatList, quoteUserString } from '../../../model/message-format.ts'
import { parsePool } from '../../../model/pool/parse-pool.ts'
import type { IpRange } from '../../../net/prefix.ts'

export type ClusterPools = Readonly<{
  name: string
  /** The cluster's IPAddressPools, which have passed schema validation. */
  pools: readonly KubeObject[]
}>

type PoolRange = Readonly<{
  /** Index of the cluster in the list that is being compared. */
  cluster: number
  pool: KubeObject
  field: string
  text: string
  range: IpRange
  shared: boolean
}>

/**
 * Returns a problem for each local range that overlaps a range of another cluster. The local cluster is the last one in
 * `clusters`.
 *
 * The ranges are visited in order of their first address. A range overlaps an earlier range if the earlier range ends
 * at or after its start. Each range is therefore compared only with the furthest-reaching earlier range of each other
 * cluster. No overlap is missed, because the pools within one cluster do not overlap. Runs in O(ranges × clusters).
 */
export function findCrossClusterPoolProblems(clusters: readonly ClusterPools[]): readonly Problem[] {
  const ranges = clusters.flatMap(({ pools }, cluster) => parsePoolRanges(pools, cluster))
  const overlaps = new Map<PoolRange, PoolRange[]>()
  const furthestByGroup = new Map<string, PoolRange>()

  for (const entry of ranges.toSorted(compareByRange)) {
    for (const other of furthestByGroup.values()) {
      if (!isConflict(entry, other)) continue

      // An overlap is recorded under the range whose cluster comes later in the list.
      const [ofEarlierCluster, ofLaterCluster] = other.cluster < entry.cluster ? [other, entry] : [entry, other]
      const recorded = overlaps.get(ofLaterCluster)
      if (recorded) recorded.push(ofEarlierCluster)
      else overlaps.set(ofLaterCluster, [ofEarlierCluster])
    }

    // Shared ranges form a group of their own, because they may overlap each other.
    const group = `${entry.cluster} ${entry.range.family} ${entry.shared}`
    const furthest = furthestByGroup.get(group)
    if (!furthest || furthest.range.last < entry.range.last) furthestByGroup.set(group, entry)
  }

  const localCluster = clusters.length - 1
  return [...overlaps].flatMap(([entry, others]) =>
    entry.cluster === localCluster ? buildOverlapProblem(entry, others, clusters) : [],
  )
}

/** Returns the valid ranges of one cluster's pools. Namespace selectors and validation errors do not matter here. */
function parsePoolRanges(pools: readonly KubeObject[], cluster: number) {
  const ignoredProblems = new ProblemCollector('')
  return pools.flatMap((object): PoolRange[] => {
    const { pool, positions } = parsePool(object, ignoredProblems.forObject(toObjectRef(object)))
    const shared = object.metadata.annotations[MULTI_CLUSTER_POOL_ANNOTATION] === 'true'
    return pool.blocks.map(({ text, range }, index) => {
      return { cluster, pool: object, field: `spec.addresses[${positions[index]}]`, text, range, shared }
    })
  })
}

function isConflict(entry: PoolRange, earlier: PoolRange): boolean {
  const overlaps = earlier.range.family === entry.range.family && earlier.range.last >= entry.range.first
  const areBothShared = earlier.shared && entry.shared
  return overlaps && earlier.cluster !== entry.cluster && !areBothShared
}

function compareByRange({ range: a }: PoolRange, { range: b }: PoolRange): number {
  if (a.family !== b.family) return a.family === 'ipv4' ? -1 : 1
  if (a.first === b.first) return 0
  return a.first < b.first ? -1 : 1
}

function buildOverlapProblem(
  { pool, field, text }: PoolRange,
  others: readonly PoolRange[],
  clusters: readonly ClusterPools[],
): Problem {
  const descriptions = others.map((other) => {
    return `${quoteUserString(other.text)} of pool ${other.pool.metadata.name} in ${clusters[other.cluster]?.name}`
  })
  const message = `The range ${quoteUserString(text)} overlaps ${formatList(descriptions)}. Give each cluster its own range. If the clusters share the range on purpose, set the annotation ${MULTI_CLUSTER_POOL_ANNOTATION}: "true" on all of these pools.`
  return { severity: 'error', object: toObjectRef(pool), field, code: 'poolOverlapsCluster', message, transient: false }
}
