// SPDX-License-Identifier: Apache-2.0
/** Defines what the planner knows about the speakers, and how it plans for an assumed state of them. */

import type { NestedNetwork } from '../node-subnet-index.ts'
import type { ForwardingMetadata } from './forwarding-metadata.ts'
import { ELECTION_VERSION, type VisibleMetadata } from './node-meta.ts'

type PublishedFields = Omit<VisibleMetadata, 'missingInterfaces' | 'forwarding' | 'networks'>

/** What the planner knows about one speaker. A field that is absent does not restrict the node. */
export type KnownMetadata = {
  readonly [Name in keyof PublishedFields]?: PublishedFields[Name] | undefined
} & Readonly<{
  missingInterfaces?: Pick<ReadonlySet<string>, 'has'> | undefined
  forwarding?: Pick<ForwardingMetadata, 'isAgentMissing'> | undefined
  /**
   * Marks MetalLB's speaker, which publishes nothing. It expects a drained node to keep answering on Layer 2, so it
   * would not take over from it. Without a memberlist, every speaker is treated like that.
   */
  isUpstream?: boolean
}>

/** The metadata by the name of the node. A speaker that is still starting has no entry, unless it is the local one. */
export type MetadataByNode = ReadonlyMap<string, KnownMetadata>

/** All speakers must elect the same node, so a rule of the election applies only while every member has it. */
export type ElectionRules = Readonly<{
  /** The lowest `electionVersion` of any member. That of MetalLB's speaker is 0. */
  version: number
  /** Whether ready endpoints rank above terminating ones that still serve (--prefer-ready-endpoints). */
  prefersReady: boolean
  /** Whether a returning node waits before it takes its addresses back (--l2-failback). */
  delaysFailback: boolean
  /** The nested networks that any member knows of. Absent if there are none. */
  nestedNetworks?: readonly NestedNetwork[]
}>

/** The rules among speakers of this release that run with the default flags. */
export const DEFAULT_ELECTION_RULES: ElectionRules = {
  version: ELECTION_VERSION,
  prefersReady: true,
  delaysFailback: false,
}

/**
 * Reports whether MetalLB's speaker is in the memberlist. Its Layer 2 election ignores carrier state, subnets,
 * readiness, gateways and the out-of-service taint, so the metallb-ts speakers then ignore them too.
 */
export function hasUpstreamSpeaker({ rules }: Readonly<{ rules: ElectionRules }>): boolean {
  return rules.version === 0
}

/** Reports whether a speaker can probe addresses with ARP/NDP on behalf of other nodes. */
export function canSendProbes(known: KnownMetadata | undefined): boolean {
  return !known?.l2Disabled && !known?.isUpstream
}

type MetadataSummary = Readonly<{
  hasDrainedNode: boolean
  /** Whether any speaker has `isUpstream`. */
  hasSpeakerWithoutDrain: boolean
  /** Whether any speaker is known to have a BGP session, or to need none. */
  hasBgpSession: boolean
  /** The ends of all boot delays, in ascending order. */
  bootDelayEndsMs: readonly number[]
}>

const summaryCache = new WeakMap<MetadataByNode, MetadataSummary>()

/** Returns facts about all speakers together. They are cached, because each Service needs them. */
export function summarizeMetadata(metadata: MetadataByNode): MetadataSummary {
  return summaryCache.getOrInsertComputed(metadata, computeSummary)
}

function computeSummary(metadata: MetadataByNode): MetadataSummary {
  const all = [...metadata.values()]
  const endsMs = all.map(({ bootDelayEndMs }) => bootDelayEndMs ?? 0).filter((endMs) => endMs > 0)

  return {
    hasDrainedNode: all.some(({ drained }) => drained),
    hasSpeakerWithoutDrain: all.some(({ isUpstream }) => isUpstream),
    hasBgpSession: all.some(({ noBgpSession, isUpstream }) => !noBgpSession && !isUpstream),
    bootDelayEndsMs: endsMs.toSorted((a, b) => a - b),
  }
}

/** Returns a copy of the metadata in which the given nodes have the given fields. */
export function assumeMetadata(
  metadata: MetadataByNode,
  changes: Iterable<readonly [string, KnownMetadata]>,
): MetadataByNode {
  const assumed = new Map(metadata)
  for (const [node, fields] of changes) assumed.set(node, { ...assumed.get(node), ...fields })
  return assumed
}

/** Returns a function that gives all nodes the same fields. It caches its results, so each Service may call it. */
export function createAssumption(fields: KnownMetadata): (metadata: MetadataByNode) => MetadataByNode {
  const cache = new WeakMap<MetadataByNode, MetadataByNode>()

  return (metadata) =>
    cache.getOrInsertComputed(metadata, () =>
      assumeMetadata(
        metadata,
        metadata.keys().map((node) => [node, fields]),
      ),
    )
}

/** Returns the metadata of a node that has exactly these interfaces. */
export function describeInterfaces(present: ReadonlySet<string>): KnownMetadata {
  return { missingInterfaces: { has: (name) => !present.has(name) } }
}
