// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks members that were declared dead but may only be partitioned from this node. Gossip stops contacting dead
 * members after a while and then forgets them. The BFD mesh keeps sessions to them, so that a partition heals as soon
 * as packets pass again. Both sides select the same pairs: the members that would be mesh peers if all were alive.
 */

import type { MeshPeer } from '../../bfd/mesh-sessions.ts'
import type { MemberView } from '../../gossip/memberlist.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import { selectBfdMeshPeers } from './bfd-mesh-peer-selection.ts'

/** A lost member's memberlist address, its BFD endpoint, and the time at which it was declared dead. */
type LostMember = SocketAddress & Readonly<{ meshPeer: MeshPeer; sinceMs: number }>

/** Maximum number of lost members to track: half of a 2,000-member cluster. Any more must be forged. */
const MAX_LOST_MEMBERS = 1024

/** The live members, by name. */
type LiveMembers = ReadonlyMap<string, Readonly<{ address: string }>>

/** Remembers dead members, so that BFD sessions to them can detect when a partition heals. */
export class PossiblyPartitionedMemberTracker {
  readonly #members = new Map<string, LostMember>()

  /**
   * Tracks a member if it is dead, and forgets it in any other state. `meshPeer` is null if the member does not run
   * BFD.
   */
  update({ name, address, port, state, sinceMs }: MemberView, meshPeer: MeshPeer | null): void {
    if (state !== 'dead' || !meshPeer) {
      this.#members.delete(name)
      return
    }

    const value = { address, port, meshPeer, sinceMs }
    setEvictingOldest(this.#members, { key: name, value, maxSize: MAX_LOST_MEMBERS })
  }

  /** Returns the memberlist address of a lost member, or undefined if the member is not lost. */
  get(name: string): SocketAddress | undefined {
    return this.#members.get(name)
  }

  /**
   * Forgets each lost member whose address now belongs to a live member, or to a member that was lost later. A crashed
   * machine is often replaced under another name.
   */
  forgetReplaced(live: LiveMembers): void {
    if (this.#members.size === 0) return

    const usedAddresses = new Set(Array.from(live.values(), ({ address }) => address))
    const newestFirst = [...this.#members].toSorted(([, a], [, b]) => b.sinceMs - a.sinceMs)
    for (const [name, { address }] of newestFirst) {
      if (usedAddresses.has(address)) this.#members.delete(name)
      usedAddresses.add(address)
    }
  }

  /** Returns the lost members with which `self` should keep a BFD session in addition to the live ones. */
  listMeshPeers(self: string, live: LiveMembers): MeshPeer[] {
    if (this.#members.size === 0) return []

    const names = selectBfdMeshPeers(self, [...live.keys(), ...this.#members.keys()])
    return names.flatMap((name) => this.#members.get(name)?.meshPeer ?? [])
  }

  /** Forgets the lost members whose address is not among the discovered speaker addresses. */
  retainAddresses(peers: readonly SocketAddress[]): void {
    const known = new Set(peers.map(({ address }) => address))
    for (const [name, { address }] of this.#members) {
      if (!known.has(address)) this.#members.delete(name)
    }
  }
}

/** Returns a member's BFD endpoint and instance ID from its metadata, or null if it does not run BFD. */
export function toBfdMeshPeer({ name, address, meta }: MemberView): MeshPeer | null {
  const { bfdPort: port = 0, instanceId = '' } = decodeSpeakerMetadata(meta) ?? {}
  return port > 0 ? { name, address, port, instanceId } : null
}
