// SPDX-License-Identifier: Apache-2.0
/** The decisions of the roll call. docs/dev/design/failover.md#the-roll-call has the terms and the reasons. */
import type { Caller } from './caller-table.ts'

const MIN_INTERVAL_MS = 250
/** Larger clusters call less often, so that all speakers together send at most 100 regular rounds a second. */
const INTERVAL_PER_SPEAKER_MS = 10
/** The slow interval must fit into the 16 bits of `askMs`. */
const MAX_INTERVAL_MS = 8000

export type RollCallTimers = Readonly<{
  intervalMs: number
  /** The interval of a speaker that has asked for a while, and has heard no stranger. */
  slowIntervalMs: number
  /** How long a listed address counts. This outlasts three lost frames in a row. */
  listingMs: number
  /** How long a caller is remembered, and its question is answered. */
  callerMs: number
}>

/** Returns the timers for a cluster with this many speakers. */
export function computeTimers(speakerCount: number): RollCallTimers {
  const intervalMs = Math.min(Math.max(MIN_INTERVAL_MS, speakerCount * INTERVAL_PER_SPEAKER_MS), MAX_INTERVAL_MS)
  return { intervalMs, slowIntervalMs: 8 * intervalMs, listingMs: 5.5 * intervalMs, callerMs: 24 * intervalMs }
}

/** Returns the weight of a speaker. A larger group weighs more. Of two equal ones, that which is not impaired does. */
export function computeWeight(contactCount: number, { isImpaired }: Readonly<{ isImpaired: boolean }>): number {
  return 2 * contactCount + (isImpaired ? 1 : 2)
}

export type LocalSpeaker = Readonly<{
  address: string
  weight: number
  /** Whether it has just gained a contact. The two sides of a healing partition overlap, so weights mean little. */
  isMerging: boolean
  /** Returns whether this node already answers for an address on the link with this name. */
  answersFor(ip: string, link: string): boolean
}>

/**
 * Returns the addresses that this node must leave to the given strangers, each with the names of the links. The heavier
 * speaker gets an address, but takes none while it is merging. Between equals, the one that has it keeps it. If both
 * have it, the lower address wins.
 */
export function listYieldedAddresses(local: LocalSpeaker, strangers: readonly Caller[]): Map<string, Set<string>> {
  const yielded = new Map<string, Set<string>>()

  for (const stranger of strangers) {
    for (const [ip, listing] of stranger.listed) {
      // A listing does not gain weight with its sender. That may have yielded the address since, and nobody would answer.
      const weight = Math.min(stranger.weight, listing.weight)
      const mayTake = weight === 0 || (local.weight > weight && !local.isMerging)
      if (mayTake) continue

      const mayKeep = local.weight > weight || (local.weight === weight && local.address < stranger.sender)
      if (mayKeep && local.answersFor(ip, stranger.link)) continue

      yielded.getOrInsertComputed(ip, () => new Set()).add(stranger.link)
    }
  }
  return yielded
}

/** Returns whether the callers on one link are whole groups, so that none of them has a contact that goes unheard. */
export function areWholeGroups(callers: readonly Caller[]): boolean {
  const speakerCount = new Set(callers.map(({ sender }) => sender)).size

  return speakerCount > 0 && callers.every(({ weight }) => weight > 0 && Math.ceil(weight / 2) <= speakerCount)
}
