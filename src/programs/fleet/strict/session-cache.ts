// SPDX-License-Identifier: Apache-2.0
/** Caches what the BGPSessionStates and BGPAdvertisements of our own cluster say about the precondition of `strict`. */
import { isDeepStrictEqual } from 'node:util'
import type { MemberProblem } from '../../../fleet/problems.ts'
import {
  type AdvertisementScope,
  checkSession,
  findWithdrawalProblem,
  findWorstSessions,
  parseAdvertisementScope,
  type SessionCheck,
  type WithdrawalInputs,
} from '../../../fleet/withdrawal.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { parseNode } from '../../../model/node.ts'

/** It notifies nobody of changes, because each strict GlobalService is reconciled every two seconds anyway. */
export class SessionCache {
  /** By the name of the object. */
  readonly #sessions = new Map<string, SessionCheck>()
  readonly #advertisements = new Map<string, AdvertisementScope>()
  /** The last state of a lost node stays in the API server until its Pod is deleted, and says nothing about the present. */
  readonly #lostNodes = new Set<string>()
  /** By BGPPeer; null: it must be computed again. */
  #worst: WithdrawalInputs['sessions'] | null = null

  /** Takes an event of any kind. */
  apply({ type, object }: ObjectEvent): void {
    const { name } = object.metadata
    const isGone = type === 'deleted'
    if (object.kind === 'BGPAdvertisement') {
      if (isGone) this.#advertisements.delete(name)
      else this.#advertisements.set(name, parseAdvertisementScope(object))
    } else if (object.kind === 'BGPSessionState') {
      const session = isGone ? undefined : checkSession(object['status'])
      if (!isDeepStrictEqual(session, this.#sessions.get(name))) this.#worst = null
      if (session) this.#sessions.set(name, session)
      else this.#sessions.delete(name)
    } else if (object.kind === 'Node') {
      const isLost = !isGone && parseNode(object).isLost
      if (isLost !== this.#lostNodes.has(name)) this.#worst = null
      if (isLost) this.#lostNodes.add(name)
      else this.#lostNodes.delete(name)
    }
  }

  /** Returns why routers may keep the routes of this Service for too long; null: they are known not to. */
  findProblem(service: KubeObject, pools: WithdrawalInputs['pools']): MemberProblem | null {
    this.#worst ??= findWorstSessions(this.#sessions.values().filter(({ node }) => !this.#lostNodes.has(node)))
    const advertisements = [...this.#advertisements.values()]
    return findWithdrawalProblem(service.metadata, { advertisements, pools, sessions: this.#worst })
  }
}
