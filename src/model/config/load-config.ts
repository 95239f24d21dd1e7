// SPDX-License-Identifier: Apache-2.0
/**
 * Loads MetalLB's custom resources into one configuration model, and reports all problems.
 *
 * Each object is first parsed on its own (parse-*.ts), which resolves its node, namespace and pool selectors. The
 * objects are then validated against each other. Anything that cannot be parsed is omitted from those checks, so that
 * each mistake is reported once. A conflict is reported on the later object by name. The rules are MetalLB's, except
 * for those that only protect FRR: there is a single BGP engine, and it supports several ASNs and router IDs per node.
 */

import { isDeepStrictEqual } from 'node:util'
import { findTruncatedField } from '../../lib/cached-field-size-limits.ts'
import type { Problem } from '../../lib/config-problem.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { mapInSteps, runToCompletion } from '../../lib/steps.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { doRangesOverlap, type IpRange } from '../../net/prefix.ts'
import {
  type AdvertisementWithPools,
  type BgpAdvertisement,
  groupBgpAdvertisementsByPool,
  groupL2AdvertisementsByPool,
  type L2Advertisement,
} from '../advertisement/advertisement.ts'
import {
  reportAdvertisementPeerConflicts,
  reportOversizedAggregates,
} from '../advertisement/bgp-advertisement-conflicts.ts'
import { reportLocalPrefConflicts } from '../advertisement/local-pref-conflicts.ts'
import { parseBgpAdvertisement } from '../advertisement/parse-bgp-advertisement.ts'
import { parseCommunityAliases } from '../advertisement/parse-community.ts'
import { parseL2Advertisement } from '../advertisement/parse-l2-advertisement.ts'
import { LabelIndex } from '../label-index.ts'
import type { Labels } from '../label-selector.ts'
import { formatList, quoteUserString } from '../message-format.ts'
import { isNodeExcluded, type Node, parseNode } from '../node/node.ts'
import { assumeAllNodes, type NodeSelection } from '../node/node-overlap.ts'
import { parseBfdProfile } from '../peer/bfd-profile.ts'
import { parseBgpPeer } from '../peer/parse-peer.ts'
import { reportBfdConflicts, reportPeerConflicts } from '../peer/peer-conflicts.ts'
import { type Namespaces, type ParsedPool, parsePool } from '../pool/parse-pool.ts'
import type { Pool } from '../pool/pool.ts'
import { reportGatewayConflicts } from '../pool/pool-gateways.ts'
import { PoolIndex } from '../pool/pool-index.ts'
import { applyPeerReplacements, applyPoolReplacements } from './apply-replaces-annotation.ts'
import type { ConfigModel } from './config-model.ts'
import { groupObjectsByKind, type ObjectsByKind } from './group-by-kind.ts'
import { ProblemCollector, type ProblemReporter } from './problem-collector.ts'
import { type AdmissionContext, ReplacementGraph } from './replaces-annotation.ts'

/**
 * A configuration as far as it could be parsed, with its problems. If the configuration has errors, merge-last-good.ts
 * decides what takes effect.
 */
export type LoadedConfig = Readonly<{
  /** The parsed configuration. Objects with errors are omitted, or included as far as they could be parsed. */
  model: ConfigModel
  /** All advertisements sorted by name, including those that apply to no pool. */
  l2: readonly AdvertisementWithPools<L2Advertisement>[]
  bgp: readonly AdvertisementWithPools<BgpAdvertisement>[]
  problems: readonly Problem[]
}>

/**
 * Options for loading a configuration: MetalLB's namespace, and whether speakers accept incoming BGP connections
 * (`listens`, absent if unknown).
 */
export type LoadConfigOptions = Readonly<{
  namespace: string
  listens?: boolean
  admission?: AdmissionContext
  /** The pools of an earlier model. An unchanged pool keeps its identity, so that its users need not compare it. */
  previousPools?: readonly Pool[] | undefined
}>

/**
 * Parses and validates Kubernetes objects into a configuration model. `objects` may be of any kind and in any order,
 * but each object must occur once, and metallb.io objects must be valid against their schema. Problems are sorted by
 * object.
 */
export function loadConfig(objects: Iterable<KubeObject>, options: LoadConfigOptions): LoadedConfig {
  return runToCompletion(loadConfigInSteps(objects, options))
}

/** Does the work of `loadConfig`, and yields wherever it may be interrupted. */
export function* loadConfigInSteps(
  objects: Iterable<KubeObject>,
  { namespace, listens = true, admission, previousPools = [] }: LoadConfigOptions,
): Generator<void, LoadedConfig> {
  const report = new ProblemCollector(namespace)
  const index = yield* groupObjectsByKind(objects, { namespace, report })
  const parseAll = <T>(kind: string, parse: (object: KubeObject, reporter: ProblemReporter) => T) =>
    mapInSteps(index.list(kind), (object) => parse(object, report.forName(kind, object.metadata.name)))

  rejectBgpExtras(index, report)
  const nodeIndex = new LabelIndex(yield* parseAll('Node', parseNode))
  const nodes = nodeIndex.byName
  reportExcludeLabels(nodes, report)

  const namespaces = indexNamespaces(index.list('Namespace'))
  const profiles = new Map(index.list('BFDProfile').map((object) => [object.metadata.name, parseBfdProfile(object)]))
  yield

  // Where one pool replaces another (metallb.io/replaces), both list the same addresses. Advertisements are checked
  // against the pools as they are written. In `poolsInUse`, each address belongs only to the newer pool.
  const parsedPools = yield* parseAll('IPAddressPool', (object, reporter) => parsePool(object, reporter, namespaces))
  const poolReplacements = new ReplacementGraph(index.list('IPAddressPool'), report, admission)
  yield
  const { asWritten, inUse } = applyPoolReplacements(
    parsedPools.map(({ pool }) => pool),
    poolReplacements,
  )
  const poolsInUse = yield* reuseUnchangedPools(inUse, previousPools)

  // The admission webhook first validates without Nodes, and lists the Nodes only if that pass finds an error. The
  // first pass therefore assumes that any two objects share a node, so that every possible conflict counts as an error.
  const assumeAllNodesInWebhook = <T extends NodeSelection>(object: T): T =>
    admission ? assumeAllNodes(object) : object

  const findSecret = (name: string) => index.get('Secret', name)
  const peersOrNull = yield* parseAll('BGPPeer', (object, reporter) => {
    return parseBgpPeer(object, { nodes: nodeIndex, profiles, findSecret, listens }, reporter)
  })
  const parsedPeers = peersOrNull.flatMap((peer) => (peer ? assumeAllNodesInWebhook(peer) : []))
  const peerReplacements = new ReplacementGraph(index.list('BGPPeer'), report, admission)
  const peers = applyPeerReplacements(parsedPeers, peerReplacements, nodes)

  const aliases = parseCommunityAliases(index.list('Community'), report)
  const context = {
    pools: new LabelIndex(asWritten),
    nodes: nodeIndex,
    aliases,
    aliasNames: [...aliases.keys()].toSorted(),
    peers: new Map(peers.map((peer) => [peer.name, peer])),
    peerNames: new LabelIndex(index.list('BGPPeer').map(({ metadata }) => metadata)),
  }
  yield

  const l2 = yield* parseAll('L2Advertisement', (object, reporter) => parseL2Advertisement(object, context, reporter))
  const bgp = yield* parseAll('BGPAdvertisement', (object, reporter) => {
    const parsed = parseBgpAdvertisement(object, context, reporter)
    return { ...parsed, advertisement: assumeAllNodesInWebhook(parsed.advertisement) }
  })

  // Check the objects against each other.
  const poolIndex = new PoolIndex(poolsInUse)
  yield
  yield* reportOverlaps(parsedPools, poolReplacements, report)
  reportGatewayConflicts(parsedPools, poolIndex, report)
  yield* reportPeerConflicts(parsedPeers, { nodes, replacements: peerReplacements, report })
  yield* reportBfdConflicts(peers, nodes, report)
  yield* reportOversizedAggregates(bgp, report)
  yield* reportLocalPrefConflicts(bgp, nodes, report)
  yield* reportAdvertisementPeerConflicts(bgp, { peers, nodes, report })

  const l2ByPool = yield* groupL2AdvertisementsByPool(l2)
  const bgpByPool = yield* groupBgpAdvertisementsByPool(bgp)
  const model = { pools: poolsInUse, poolIndex, pendingPools: [], l2ByPool, bgpByPool, peers, nodes }
  return { model, l2, bgp, problems: report.list() }
}

function indexNamespaces(objects: readonly KubeObject[]): Namespaces {
  const { complete = [], truncated = [] } = Object.groupBy(objects, (object) =>
    getUntruncatedLabels(object) ? 'complete' : 'truncated',
  )
  return {
    index: new LabelIndex(complete.map(({ metadata }) => metadata)),
    truncated: new Set(truncated.map(({ metadata }) => metadata.name)),
  }
}

/** Returns the pools, in which each one that equals a previous pool is replaced by that pool. */
function reuseUnchangedPools(pools: readonly Pool[], previousPools: readonly Pool[]): Generator<void, Pool[]> {
  const previousByName = new Map(previousPools.map((pool) => [pool.name, pool]))
  return mapInSteps(pools, (pool) => {
    const previous = previousByName.get(pool.name)
    return previous && isDeepStrictEqual(previous, pool) ? previous : pool
  })
}

/** Returns the labels of an object, or null if they have been truncated. */
export function getUntruncatedLabels({ metadata }: KubeObject): Labels | null {
  return findTruncatedField(metadata, 'metadata.labels') ? null : metadata.labels
}

/**
 * Reports a warning on the first Node if the exclude-from-external-load-balancers label excludes all Nodes. That is the
 * most common reason why nothing is announced although there is no error.
 */
function reportExcludeLabels(nodes: ReadonlyMap<string, Node>, report: ProblemCollector): void {
  const [name] = [...nodes.keys()].toSorted()
  if (name === undefined || !nodes.values().every((node) => isNodeExcluded(node))) return

  const reporter = report.forObject({ kind: 'Node', namespace: '', name })
  const field = 'metadata.labels["node.kubernetes.io/exclude-from-external-load-balancers"]'
  const message =
    'All Nodes have this label, so no node announces any address. Remove the label from the nodes that should receive traffic, or start the speakers with --ignore-exclude-lb.'
  reporter.warning('allNodesExcluded', field, message)
}

/**
 * Reports an error for the bgpextras ConfigMap, which MetalLB appends to FRR's configuration. This implementation has
 * no FRR, and silently ignoring the ConfigMap would be worse.
 */
function rejectBgpExtras(index: ObjectsByKind, report: ProblemCollector): void {
  const extras = getNestedField(index.get('ConfigMap', 'bgpextras')?.data, 'extras')
  if (extras === undefined || extras === null || extras === '') return

  const message =
    'This ConfigMap configures FRR, which the speakers do not use. Move the settings to BGPPeers, and delete the ConfigMap.'
  report.forName('ConfigMap', 'bgpextras').error('bgpExtrasUnsupported', 'data.extras', message)
}

/** An item of a pool's spec.addresses. `order` is its position among all items, by pool name and then as listed. */
type Entry = Readonly<{ range: IpRange; text: string; pool: string; field: string; order: number }>

/** Maximum number of overlaps reported for one pool entry. The limit keeps hostile lists from taking quadratic time. */
const MAX_REPORTED_OVERLAPS = 4

/**
 * Reports pool entries that overlap an earlier entry of the same pool or of an earlier pool by name.
 *
 * The entries are visited in order of their first address. An entry can then overlap only those visited entries whose
 * range has not ended yet. Keeping just the few that end last takes O(n log n), and still detects any overlap.
 */
function* reportOverlaps(
  pools: readonly ParsedPool[],
  replacements: ReplacementGraph,
  report: ProblemCollector,
): Generator<void> {
  // A pool may overlap a pool that it replaces. `openEntries` keeps one extra entry for each replacing pool, so that
  // these permitted overlaps do not push out the entries that must be reported.
  const maxOpenEntries = MAX_REPORTED_OVERLAPS + replacements.size
  const earlierEntriesByLater = new Map<Entry, Entry[]>()
  let openEntries: readonly Entry[] = []

  for (const entry of listEntries(pools).toSorted(compareByRange)) {
    const overlapping = openEntries.filter(({ range }) => doRangesOverlap(range, entry.range))

    for (const other of overlapping) {
      if (replacements.mayOverlap(other.pool, entry.pool)) continue

      const [earlier, later] = other.order < entry.order ? [other, entry] : [entry, other]
      const earlierEntries = earlierEntriesByLater.get(later) ?? []
      earlierEntries.push(earlier)
      earlierEntriesByLater.set(later, earlierEntries)
    }

    const lastEndingFirst = [...overlapping, entry].toSorted((a, b) => (a.range.last < b.range.last ? 1 : -1))
    openEntries = lastEndingFirst.slice(0, maxOpenEntries)
    yield
  }

  const overlaps = [...earlierEntriesByLater].toSorted(([a], [b]) => a.order - b.order)
  for (const [later, earlierEntries] of overlaps) {
    const reporter = report.forName('IPAddressPool', later.pool)
    reporter.error('poolOverlap', later.field, describeOverlap(later, earlierEntries, replacements))
  }
}

/** Lists the valid address entries of all pools, numbered in order. */
function listEntries(pools: readonly ParsedPool[]): Entry[] {
  const entries: Entry[] = []
  for (const { pool, positions } of pools) {
    for (const [index, { range, text }] of pool.blocks.entries()) {
      // Invalid entries have no block, so `positions` maps the index of a block to its index in spec.addresses.
      const field = `spec.addresses[${positions[index]}]`
      entries.push({ range, text, pool: pool.name, field, order: entries.length })
    }
  }
  return entries
}

function compareByRange(a: Entry, b: Entry): number {
  if (a.range.family !== b.range.family) return a.range.family === 'ipv4' ? -1 : 1
  if (a.range.first === b.range.first) return a.order - b.order
  return a.range.first < b.range.first ? -1 : 1
}

function describeOverlap(later: Entry, earlier: readonly Entry[], replacements: ReplacementGraph): string {
  const others = earlier
    .toSorted((a, b) => a.order - b.order)
    .map(({ text, pool }) =>
      pool === later.pool ? `${quoteUserString(text)} of the same pool` : `${quoteUserString(text)} of pool ${pool}`,
    )

  const pools = [later, ...earlier].map(({ pool }) => pool)
  const remediation = new Set(pools).size === 1 ? '' : ` ${replacements.formatRemediation(pools)}`
  return `${quoteUserString(later.text)} of pool ${later.pool} overlaps ${formatList(others)}. Change the ranges so that each address is listed only once.${remediation}`
}
