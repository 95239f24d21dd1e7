// SPDX-License-Identifier: Apache-2.0
/**
 * Index of the BGP sessions between nodes and routers, built from the BGPSessionStates that speakers write. MetalLB's
 * speakers write none.
 */

import * as v from 'valibot'
import type { ObjectStore } from '../kube/reflector-store.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { BGPSessionStateStatus } from '../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawText } from '../model/schema.ts'
import type { DownBgpSession } from '../plan/not-announced-reason.ts'

const NONE = Object.freeze({})

/** The number of established and of configured sessions of one BGPPeer. */
export type BgpSessionCount = Readonly<{ up: number; configured: number }>

type Session = DownBgpSession & Readonly<{ isDown: boolean }>

export type BgpSessionIndexHooks = Readonly<{
  /** Called when a BGP session of the node goes down or comes up. */
  onChange(node: string): void
  /** Called when the session counts may have changed. */
  onCountsChanged(): void
}>

const SessionStatus = lenientObject({
  node: RawText,
  bgpPeer: RawText,
  bgpStatus: RawText,
  message: RawText,
} satisfies EntriesOf<BGPSessionStateStatus>)
const SessionState = lenientObject({ metadata: lenientObject({ name: RawText }), status: SessionStatus })

const formatKey = ({ node, peer }: DownBgpSession) => `${node} ${peer}`

/** Reflector store that tracks which BGP sessions are established, by node and BGPPeer. */
export class BgpSessionIndex implements ObjectStore {
  /** All sessions, keyed by BGPSessionState name. A node has one for each BGPPeer, or for each default gateway. */
  readonly #all = new Map<string, Session>()
  /** The sessions that are not established, keyed by BGPSessionState name. */
  readonly #down = new Map<string, DownBgpSession>()
  /** The names of the established sessions, keyed by node and BGPPeer. No entry is empty. */
  readonly #upNames = new Map<string, Set<string>>()
  readonly #hooks: BgpSessionIndexHooks

  constructor(hooks: BgpSessionIndexHooks) {
    this.#hooks = hooks
  }

  /** Returns whether the session between the node and the BGPPeer is known to be down. */
  isDown(node: string, peer: string): boolean {
    return this.listDown().some((session) => session.node === node && session.peer === peer)
  }

  /** Returns the sessions that are down, except where the node reaches another default gateway of the same BGPPeer. */
  listDown(): IteratorObject<DownBgpSession> {
    return this.#down.values().filter((session) => !this.#upNames.has(formatKey(session)))
  }

  /**
   * Returns the session counts by BGPPeer name. Sessions of unreachable nodes are treated as down regardless of their
   * last report.
   */
  countByPeer(lostNodes: ReadonlySet<string>): ReadonlyMap<string, BgpSessionCount> {
    const counts = new Map<string, BgpSessionCount>()
    for (const { node, peer, isDown } of this.#all.values()) {
      const { up, configured } = counts.get(peer) ?? { up: 0, configured: 0 }
      const isUp = !isDown && !lostNodes.has(node)
      counts.set(peer, { up: isUp ? up + 1 : up, configured: configured + 1 })
    }

    return counts
  }

  /** Reduces a BGPSessionState to its name and the fields of `SessionStatus`. Returns null if it has no name. */
  trim(object: unknown): KubeObject | null {
    const { metadata, status } = v.parse(SessionState, object)
    const { name } = metadata
    if (name === '') return null
    return { apiVersion: '', kind: '', metadata: { name, namespace: '', labels: NONE, annotations: NONE }, status }
  }

  *replace(objects: readonly KubeObject[]): Generator<null> {
    const removed = new Set(this.#all.keys()).difference(new Set(objects.map(({ metadata }) => metadata.name)))
    for (const name of removed) yield this.#set(name, null)
    for (const object of objects) yield this.apply(object)
  }

  apply(object: KubeObject): null {
    const { node, bgpPeer: peer, bgpStatus, message } = v.parse(SessionStatus, object['status'])
    const session = { node, peer, reason: message, isDown: bgpStatus !== 'Established' }
    // A newly created object has no status yet.
    return this.#set(object.metadata.name, node !== '' && peer !== '' ? session : null)
  }

  delete(object: KubeObject): null {
    return this.#set(object.metadata.name, null)
  }

  /** Does nothing, because this store does not compare resource versions: the last event wins. */
  resetVersions(): void {}

  /**
   * Records the session of a BGPSessionState, or removes it if `session` is null. The change is reported through the
   * hooks. The result is always null, which tells the reflector that there is no watch event to emit.
   */
  #set(name: string, session: Session | null): null {
    const downBefore = this.#down.get(name)
    const downNow = session?.isDown ? session : undefined

    const before = this.#all.get(name)
    if (before) {
      const names = this.#upNames.get(formatKey(before))
      names?.delete(name)
      if (names?.size === 0) this.#upNames.delete(formatKey(before))
    }
    if (session && !downNow) this.#upNames.getOrInsert(formatKey(session), new Set()).add(name)

    if (session) this.#all.set(name, session)
    else this.#all.delete(name)

    if (downNow) this.#down.set(name, downNow)
    else this.#down.delete(name)

    const sibling = this.#down.values().find(({ node }) => node === (session ?? before)?.node)
    for (const node of new Set([downBefore?.node, downNow?.node, sibling?.node])) {
      if (node !== undefined) this.#hooks.onChange(node)
    }
    this.#hooks.onCountsChanged()
    return null
  }
}
