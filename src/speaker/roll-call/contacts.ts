// SPDX-License-Identifier: Apache-2.0
/**
 * Tells the roll call where this speaker stands in the memberlist. A *contact* is a peer that is alive, whose heartbeats
 * have not stopped, and with which all Services have been planned. Any other known speaker is a *stranger*. A speaker
 * whose memberlist is out of sync has no contacts.
 */
import type { MemberView } from '../../gossip/memberlist.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { MemberlistLink } from '../membership/memberlist-link.ts'
import type { SilentLinkDetector } from '../membership/silent-link.ts'
import type { SpeakerList } from '../membership/speaker-list.ts'
import { computeWeight } from './rules.ts'

/** The release that added the roll call also raised the election version to this number. */
const FIRST_ELECTION_VERSION = 2

export type ContactTrackerOptions = Readonly<{
  node: string
  speakerList: SpeakerList
  link: Pick<MemberlistLink, 'state'>
  silentLink: Pick<SilentLinkDetector, 'isSilent' | 'onHeard'>
  rejoinHold: Readonly<{ isActive: boolean }>
}>

/** The sets contain memberlist addresses. */
export type ContactView = Readonly<{
  contacts: ReadonlySet<string>
  strangers: ReadonlySet<string>
  /** The peers that the memberlist has not declared dead. Some of them may be strangers. */
  members: ReadonlySet<string>
  weight: number
  /** Whether this node may be on the smaller side of a partition. */
  isInDoubt: boolean
  /** Whether this node has strangers, and exchanges heartbeats with none of them. */
  isApart: boolean
  /** Whether a known speaker was last seen with MetalLB's speaker or an earlier release, which never answer. */
  hasMutePeer: boolean
}>

export class ContactTracker {
  readonly #options: ContactTrackerOptions
  /** The peers that were alive and heard at the last update. */
  #reached: ReadonlySet<string> = new Set()
  /** The peers of the last complete plan. A returning node would otherwise outweigh an owner before it has yielded. */
  #plannedPeers: readonly MemberView[] = []
  #mute = new Set<string>()

  constructor(options: ContactTrackerOptions) {
    this.#options = options
  }

  /** Records that all Services are planned for the current members. Returns whether those may have changed. */
  recordPlan(): boolean {
    const before = this.#plannedPeers
    this.#plannedPeers = this.#options.speakerList.listLivePeers()
    return this.#plannedPeers !== before
  }

  /** Reads the memberlist. `stillHeard` has the strangers that keep calling, which the memberlist may have forgotten. */
  update(stillHeard: ReadonlySet<string>): ContactView {
    const { node, speakerList, link, silentLink, rejoinHold } = this.#options
    const peers = speakerList.members().filter(({ name }) => name !== node)
    const alive = peers.filter(({ state }) => state === 'alive')
    const withBfdUp = alive.filter(({ name }) => speakerList.getBfdState(name) === 'Up')

    // A late heartbeat alone ends no contact. The sessions across a partition expire up to one interval apart, though,
    // so all late peers are lost together with the first one.
    const steady = listAddresses(alive.filter((peer) => !speakerList.hasFallenSilent(peer)))
    const hasLostPeer = !this.#reached.isSubsetOf(steady.union(listAddresses(withBfdUp)))
    this.#reached = hasLostPeer ? steady : steady.union(this.#reached)

    const missing = new Set(speakerList.session.listMissing())
    const expected = missing.union(listAddresses(peers.filter(({ state }) => state !== 'left')))
    const known = expected.union(listAddresses(peers)).union(stillHeard)
    const planned = listAddresses(this.#plannedPeers.filter(({ state }) => state === 'alive'))
    const { isOutOfSync } = speakerList.session
    const contacts = isOutOfSync ? new Set<string>() : this.#reached.intersection(planned)
    const strangers = known.difference(contacts)

    this.#mute = this.#mute.intersection(known)
    for (const { address, meta } of alive) {
      const isMute = (decodeSpeakerMetadata(meta)?.electionVersion ?? 0) < FIRST_ELECTION_VERSION
      if (isMute) this.#mute.add(address)
      else this.#mute.delete(address)
    }

    // In a partial BFD mesh, a node that is cut off loses its neighbors long before it misses most of the others.
    const hasLostAllSessions =
      withBfdUp.length === 0 &&
      expected.size > this.#reached.size &&
      alive.some(({ name }) => speakerList.getBfdState(name) !== null)
    const hasLostCarrier = link.state !== 'up' && expected.size > 0
    const isInDoubt = expected.size > 2 * this.#reached.size || hasLostAllSessions || hasLostCarrier || isOutOfSync

    // A check of a peer is the first to notice a silent link, but its result is not updated after the peer's death.
    const isCheckUnanswered = speakerList.isCutOff && speakerList.listLivePeers().length > this.#reached.size
    const isCutOff = link.state !== 'up' || silentLink.isSilent || rejoinHold.isActive || isCheckUnanswered
    const isImpaired = isCutOff || speakerList.publishedMetadata?.drained === true

    const members = listAddresses(speakerList.listLivePeers())
    const weight = speakerList.session.isLeaving ? 0 : computeWeight(contacts.size, { isImpaired })
    const heard = listAddresses(peers.filter(({ name }) => speakerList.getBfdState(name) === 'Up'))
    const isApart = strangers.size > 0 && strangers.isDisjointFrom(heard)
    return { contacts, strangers, members, weight, isInDoubt, isApart, hasMutePeer: this.#mute.size > 0 }
  }
}

function listAddresses(members: readonly MemberView[]): Set<string> {
  return new Set(members.map(({ address }) => address))
}
