// SPDX-License-Identifier: Apache-2.0
/**
 * Merges the current BGP configuration with the last known good one while objects have errors. An error makes the BGP
 * configuration stale only on the nodes that the invalid object selects. Each node uses the newest snapshot of the BGP
 * objects that has no error for that node.
 *
 * An older snapshot is evaluated against the current pools and Nodes. That can cause an error: the snapshot's prefixes
 * may be wider than a new pool, or two peers may conflict on a relabeled Node. The snapshot is then evaluated against
 * the pools and Nodes with which it was valid.
 */
import type { KubeObject } from '../../lib/kube-object.ts'
import { mapInSteps } from '../../lib/steps.ts'
import type { BgpAdvertisement } from '../advertisement/advertisement.ts'
import { LabelIndex } from '../label-index.ts'
import type { Node } from '../node/node.ts'
import { findInvalidObjects, getNodesMatchingObjectSelectors, type StaleConfigPart } from './config-error-scope.ts'
import type { ConfigModel } from './config-model.ts'
import { type LoadConfigOptions, loadConfigInSteps } from './load-config.ts'

/** Snapshot of the Kubernetes objects that determine the BGP configuration. */
export type BgpConfigSnapshot = Readonly<{
  objects: readonly KubeObject[]
  /** Objects that cannot be parsed, with the fields that are known. */
  unparsable: readonly KubeObject[]
  /** The pools, Nodes and Namespaces at the time of the snapshot. */
  clusterObjects: readonly KubeObject[]
  /** Objects of a saved snapshot that could not be restored, such as a BGPPeer whose password is gone. */
  lost?: readonly KubeObject[]
}>

/** Earlier snapshots of the BGP configuration. Each node uses the newest one that has no error for it. */
export type BgpConfigHistory = Readonly<{
  /** Snapshots that have errors but are valid for at least one node, newest first. */
  partiallyValid: readonly BgpConfigSnapshot[]
  /** The last snapshot without any error, or null if there was none. */
  lastValid: BgpConfigSnapshot | null
}>

/**
 * Maximum number of partially valid snapshots to keep. Several are needed, because successive errors may affect
 * different nodes. The limit is low, because every change evaluates all snapshots again.
 */
const MAX_PARTIAL_SNAPSHOTS = 3

/**
 * BGP configuration in effect on each node, with the nodes on which it is stale and the snapshots for the next merge.
 */
export type MergedBgpConfig = Readonly<{
  config: BgpConfig
  staleParts: readonly StaleConfigPart[]
  history: BgpConfigHistory
}>
type BgpConfig = Pick<ConfigModel, 'peers' | 'bgpByPool'>
type NodeNames = ReadonlySet<string>

/**
 * Returns the BGP configuration in effect, taking for each node the newest snapshot that has no error for it. `current`
 * holds the current objects and `nodes` the current Nodes.
 */
export function* mergeLastGoodBgp(
  current: BgpConfigSnapshot,
  { partiallyValid, lastValid }: BgpConfigHistory,
  { nodes, scope: options }: Readonly<{ nodes: ReadonlyMap<string, Node>; scope: LoadConfigOptions }>,
): Generator<void, MergedBgpConfig> {
  const latest = yield* evaluateSnapshot(current, current.clusterObjects, options)
  if (latest.isValid) {
    return { config: latest.config, staleParts: [], history: { partiallyValid: [], lastValid: current } }
  }

  const allNodes: NodeNames = new Set(nodes.keys())
  const configs = [yield* restrictToNodes(latest.config, latest.errorFreeNodes)]
  const staleNodes = allNodes.difference(latest.errorFreeNodes)

  // Go back through the history until each stale node has a configuration.
  const olderSnapshots = lastValid ? [...partiallyValid, lastValid] : partiallyValid
  const snapshotsInUse: BgpConfigSnapshot[] = []
  let nodesWithoutConfig = staleNodes
  for (const snapshot of olderSnapshots) {
    const countBefore = nodesWithoutConfig.size

    // Try the snapshot with the current pools and Nodes first, and then with those of its own time.
    for (const clusterObjects of [current.clusterObjects, snapshot.clusterObjects]) {
      if (nodesWithoutConfig.size === 0) break

      const { config, errorFreeNodes } = yield* evaluateSnapshot(snapshot, clusterObjects, options)
      configs.push(yield* restrictToNodes(config, nodesWithoutConfig.intersection(errorFreeNodes)))
      nodesWithoutConfig = nodesWithoutConfig.difference(errorFreeNodes)
    }

    // A partially valid snapshot stays in the history only while some node uses it. `lastValid` always stays.
    const isInUse = nodesWithoutConfig.size < countBefore
    if (isInUse && snapshot !== lastValid) snapshotsInUse.push(snapshot)
  }

  return {
    config: mergeConfigs(configs),
    staleParts: [
      ...buildStaleParts(staleNodes.difference(nodesWithoutConfig), allNodes, { hasFallback: true }),
      ...buildStaleParts(nodesWithoutConfig, allNodes, { hasFallback: false }),
    ],
    history: { partiallyValid: [current, ...snapshotsInUse].slice(0, MAX_PARTIAL_SNAPSHOTS), lastValid },
  }
}

function buildStaleParts(
  nodes: NodeNames,
  all: NodeNames,
  { hasFallback }: Pick<StaleConfigPart, 'hasFallback'>,
): StaleConfigPart[] {
  if (nodes.size === 0) return []
  return [{ part: 'bgp', nodes: nodes.size === all.size ? null : [...nodes], hasFallback }]
}

type SnapshotEvaluation = Readonly<{ config: BgpConfig; errorFreeNodes: NodeNames; isValid: boolean }>

/**
 * Loads the BGP objects of a snapshot together with the pools, Nodes and Namespaces in `clusterObjects`. A node is free
 * of errors if no invalid object selects it.
 */
function* evaluateSnapshot(
  { objects, unparsable }: BgpConfigSnapshot,
  clusterObjects: readonly KubeObject[],
  options: LoadConfigOptions,
): Generator<void, SnapshotEvaluation> {
  const { model, problems } = yield* loadConfigInSteps([...clusterObjects, ...objects], options)
  const { peers, bgpByPool, nodes } = model

  const invalidObjects = [...unparsable, ...findInvalidObjects(problems, objects)]
  const nodeIndex = new LabelIndex(nodes.values())
  const nodeSets = yield* mapInSteps(invalidObjects, (object) => getNodesMatchingObjectSelectors(object, nodeIndex))
  const affectedNodes = [...new Set(nodeSets)].flatMap((names) => [...names])
  const errorFreeNodes = new Set(nodes.keys()).difference(new Set(affectedNodes))
  return { config: { peers, bgpByPool }, errorFreeNodes, isValid: invalidObjects.length === 0 }
}

function* restrictToNodes({ peers, bgpByPool }: BgpConfig, nodes: NodeNames): Generator<void, BgpConfig> {
  // Objects with equal selectors share one set of nodes, and go on sharing it.
  const intersections = new Map<NodeNames, NodeNames>()
  const restrict = <T extends Readonly<{ nodes: NodeNames }>>(item: T): readonly T[] => {
    const remaining = intersections.getOrInsertComputed(item.nodes, () => item.nodes.intersection(nodes))
    return remaining.size > 0 ? [{ ...item, nodes: remaining }] : []
  }

  const entries = yield* mapInSteps(bgpByPool, ([pool, ads]) => [pool, ads.flatMap(restrict)] as const)
  return { peers: peers.flatMap(restrict), bgpByPool: new Map(entries) }
}

/**
 * Merges BGP configurations for disjoint sets of nodes. A peer or advertisement name may therefore occur more than
 * once.
 */
function mergeConfigs(configs: readonly BgpConfig[]): BgpConfig {
  const bgpByPool = new Map<string, readonly BgpAdvertisement[]>()

  for (const config of configs) {
    for (const [pool, advertisements] of config.bgpByPool) {
      const merged = bgpByPool.get(pool) ?? []
      bgpByPool.set(pool, [...merged, ...advertisements])
    }
  }

  const peers = configs.flatMap((config) => config.peers).toSorted((a, b) => (a.name < b.name ? -1 : 1))
  return { peers, bgpByPool }
}
