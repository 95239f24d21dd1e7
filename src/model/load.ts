// SPDX-License-Identifier: Apache-2.0
/**
 * Loads MetalLB's custom resources into one configuration model, and reports all problems.
 *
 * Each object is first parsed on its own (parse-*.ts), which resolves its node, namespace and pool selectors. The
 * objects are then validated against each other. Anything that cannot be parsed is omitted from those checks, so that
 * each mistake is reported once. A conflict is reported on the later object by name. The rules are MetalLB's, except
 * for those that only protect FRR: there is a single BGP engine, and it supports several ASNs and router IDs per node.
 */

import type { KubeObject } from '../lib/object.ts'
import { findTruncated } from '../lib/object-limits.ts'
import { overlap, type Range } from '../lib/prefix.ts'
import type { Problem } from '../lib/problem.ts'
import { fieldAt } from '../lib/unchecked.ts'
import {
  type AttachedAdvertisement,
  attachBgp,
  attachL2,
  type BgpAdvertisement,
  type L2Advertisement,
} from './advertisement.ts'
import { parseBfdProfile } from './bfd-profile.ts'
import { handOverPeers, handOverPools } from './hand-over.ts'
import { type Inventory, takeInventory } from './inventory.ts'
import { reportLocalPrefs } from './local-pref.ts'
import type { Model } from './model.ts'
import { excludesEverybody, type Node, parseNode } from './node.ts'
import { parseBgpAdvertisement } from './parse-bgp-advertisement.ts'
import { parseAliases } from './parse-community.ts'
import { parseL2Advertisement } from './parse-l2-advertisement.ts'
import { parsePeer } from './parse-peer.ts'
import { type ParsedPool, parsePool } from './parse-pool.ts'
import { reportBfdConflicts, reportPeerConflicts } from './peer-conflicts.ts'
import { PoolIndex } from './pool-index.ts'
import { type Admission, Replacements } from './replaces.ts'
import { Report, type Reporter } from './report.ts'
import { reportAggregation, reportRouteConflicts } from './route-conflicts.ts'
import { list, quote } from './wording.ts'

/**
 * A configuration as far as it could be parsed, with its problems. compose.ts decides what takes effect if it has
 * errors.
 */
export type DraftModel = Readonly<{
  /** The parsed configuration. Objects with errors are omitted, or included as far as they could be parsed. */
  model: Model
  /** All advertisements sorted by name, including those that apply to no pool. */
  l2: readonly AttachedAdvertisement<L2Advertisement>[]
  bgp: readonly AttachedAdvertisement<BgpAdvertisement>[]
  problems: readonly Problem[]
}>

/**
 * Options for loading a configuration: MetalLB's namespace, and whether speakers accept incoming BGP connections
 * (`listens`, absent if unknown).
 */
export type Scope = Readonly<{ namespace: string; listens?: boolean; admission?: Admission }>

/**
 * Parses and validates Kubernetes objects into a configuration model. `objects` may be of any kind and in any order,
 * but each object must occur once, and metallb.io objects must be valid against their schema. Problems are sorted by
 * object.
 */
export function draftModel(objects: Iterable<KubeObject>, { namespace, listens = true, admission }: Scope): DraftModel {
  const report = new Report(namespace)
  const inventory = takeInventory(objects, { namespace, report })
  const read = <T>(kind: string, parse: (object: KubeObject, reporter: Reporter) => T): readonly T[] =>
    inventory.of(kind).map((object) => parse(object, report.about(kind, object.metadata.name)))

  refuseBgpExtras(inventory, report)
  const nodes = new Map(inventory.of('Node').map((object) => [object.metadata.name, parseNode(object)]))
  reportExcludeLabels(nodes, report)
  const namespaces = new Map(
    inventory
      .of('Namespace')
      .map(({ metadata }) => [metadata.name, findTruncated(metadata, 'metadata.labels') ? null : metadata.labels]),
  )
  const profiles = new Map(inventory.of('BFDProfile').map((object) => [object.metadata.name, parseBfdProfile(object)]))
  const parsedPools = read('IPAddressPool', (object, reporter) => parsePool(object, namespaces, reporter))
  const newPools = new Replacements(inventory.of('IPAddressPool'), report, admission)
  const { whole: pools, inUse } = handOverPools(
    parsedPools.map(({ pool }) => pool),
    newPools,
  )
  const findSecret = (name: string) => inventory.named('Secret', name)
  const parsedPeers = read('BGPPeer', (object, reporter) => {
    return parsePeer(object, { nodes, profiles, findSecret, listens }, reporter)
  }).filter((peer) => peer !== null)
  const newPeers = new Replacements(inventory.of('BGPPeer'), report, admission)
  const peers = handOverPeers(parsedPeers, newPeers, nodes)
  const aliases = parseAliases(inventory.of('Community'), report)
  const peerNames = new Set(inventory.of('BGPPeer').map(({ metadata }) => metadata.name))
  const l2 = read('L2Advertisement', (object, reporter) => parseL2Advertisement(object, { pools, nodes }, reporter))
  const bgp = read('BGPAdvertisement', (object, reporter) => {
    return parseBgpAdvertisement(object, { pools, nodes, aliases, peers, peerNames }, reporter)
  })

  reportOverlaps(parsedPools, newPools, report)
  reportPeerConflicts(parsedPeers, { nodes, replacements: newPeers, report })
  reportBfdConflicts(peers, nodes, report)
  reportAggregation(bgp, report)
  reportLocalPrefs(bgp, nodes, report)
  reportRouteConflicts(bgp, { peers, nodes, report })

  const [l2ByPool, bgpByPool] = [attachL2(l2), attachBgp(bgp)]
  const poolIndex = new PoolIndex(inUse)
  const model = { pools: inUse, poolIndex, heldPools: [], l2ByPool, bgpByPool, peers, nodes }
  return { model, l2, bgp, problems: report.problems() }
}

/**
 * Warns on the first Node if all Nodes have the exclude label, which is the most common reason why nothing is announced
 * although there is no error.
 */
function reportExcludeLabels(nodes: ReadonlyMap<string, Node>, report: Report): void {
  const [name] = [...nodes.keys()].toSorted()
  if (name === undefined || !nodes.values().every(({ excluded }) => excluded)) return
  const reporter = report.on({ kind: 'Node', namespace: '', name })
  const field = 'metadata.labels["node.kubernetes.io/exclude-from-external-load-balancers"]'
  if (excludesEverybody(nodes)) {
    const message =
      'all Nodes are of the control plane and carry this label, so it is passed over; with --ignore-exclude-lb=false it counts'
    reporter.warning('excludeLabelIgnored', field, message)
  } else {
    const message =
      'all Nodes carry this label, so none announces anything; remove it where traffic shall come in, or start the speakers with --ignore-exclude-lb'
    reporter.warning('allNodesExcluded', field, message)
  }
}

/**
 * Reports an error for the bgpextras ConfigMap, which MetalLB appends to FRR's configuration. This implementation has
 * no FRR, and silently ignoring the ConfigMap would be worse.
 */
function refuseBgpExtras(inventory: Inventory, report: Report): void {
  const extras = fieldAt(inventory.named('ConfigMap', 'bgpextras')?.data, 'extras')
  if (extras === undefined || extras === null || extras === '') return
  const message =
    'bgpextras is configuration for FRR, which this speaker does not use; say it in BGPPeers and delete the ConfigMap'
  report.about('ConfigMap', 'bgpextras').error('bgpExtrasUnsupported', 'data.extras', message)
}

type Entry = Readonly<{ range: Range; text: string; pool: string; field: string; order: number }>

/** Maximum number of overlaps reported for one pool entry. The limit keeps hostile lists from taking quadratic time. */
const MOST_NAMED = 4

/**
 * Reports pool entries that overlap an earlier entry of the same pool or of an earlier pool by name. A sweep in order
 * of first address compares each entry only with the entries that extend furthest, which finds every overlapping entry
 * in O(n log n). Pools may overlap if one replaces the other, so each replacing pool adds one entry to compare.
 */
function reportOverlaps(pools: readonly ParsedPool[], replacements: Replacements, report: Report): void {
  const overlaps = new Map<Entry, Entry[]>()
  let reaching: readonly Entry[] = []
  for (const entry of entriesOf(pools).toSorted(byRange)) {
    for (const other of reaching) {
      if (other.range.family !== entry.range.family || other.range.last < entry.range.first) continue
      if (replacements.permits(other.pool, entry.pool)) continue
      const [earlier, later] = other.order < entry.order ? [other, entry] : [entry, other]
      const found = overlaps.get(later)
      if (found) found.push(earlier)
      else overlaps.set(later, [earlier])
    }
    reaching = [...reaching.filter(({ range }) => overlap(range, entry.range)), entry]
      .toSorted((a, b) => (a.range.last < b.range.last ? 1 : -1))
      .slice(0, MOST_NAMED + replacements.size)
  }
  for (const [later, earlier] of [...overlaps].toSorted(([a], [b]) => a.order - b.order)) {
    report.about('IPAddressPool', later.pool).error('poolOverlap', later.field, describe(later, earlier, replacements))
  }
}

function entriesOf(pools: readonly ParsedPool[]): Entry[] {
  let order = 0
  return pools.flatMap(({ pool, positions }) =>
    pool.blocks.map(({ range, text }, index) => {
      return { range, text, pool: pool.name, field: `spec.addresses[${positions[index]}]`, order: order++ }
    }),
  )
}

function byRange(a: Entry, b: Entry): number {
  if (a.range.family !== b.range.family) return a.range.family === 'ipv4' ? -1 : 1
  if (a.range.first === b.range.first) return a.order - b.order
  return a.range.first < b.range.first ? -1 : 1
}

function describe(later: Entry, earlier: readonly Entry[], replacements: Replacements): string {
  const others = earlier
    .toSorted((a, b) => a.order - b.order)
    .map(({ text, pool }) =>
      pool === later.pool ? `${quote(text)} of the same pool` : `${quote(text)} of pool ${pool}`,
    )
  const pools = [later, ...earlier].map(({ pool }) => pool)
  const advice = new Set(pools).size === 1 ? '' : `; ${replacements.advice(pools)}`
  return `${quote(later.text)} of pool ${later.pool} overlaps ${list(others)}; every address may be in one pool only once${advice}`
}
