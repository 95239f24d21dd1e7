// SPDX-License-Identifier: Apache-2.0
/**
 * Caches the local BGPSessionStates and BGPAdvertisements, to check that routers drop routes fast enough for `strict`.
 */
import { isDeepStrictEqual } from 'node:util'
import type { KubeObject, ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import { parseNode } from '../../../../model/node/node.ts'
import {
  type BgpAdvertisementScope,
  checkRouteWithdrawal,
  checkSessionWithdrawalTime,
  findSlowestWithdrawingSessions,
  parseBgpAdvertisementScope,
  type RouteWithdrawal,
  type RouteWithdrawalCheckInput,
  type SessionWithdrawalCheck,
} from '../../policy/route-withdrawal-check.ts'

/**
 * Caches the timers of BGP sessions and the Services and peers to which each BGPAdvertisement applies. It has no change
 * notification, because each single-active GlobalService is reconciled every two seconds anyway.
 */
export class BgpSessionTimerCache {
  /** Check results, keyed by the name of the BGPSessionState. */
  readonly #sessions = new Map<string, SessionWithdrawalCheck>()
  readonly #advertisements = new Map<string, BgpAdvertisementScope>()
  /**
   * Nodes whose sessions are not reported as a problem. The last state of a lost node stays in the API server until its
   * Pod is deleted, and is stale.
   */
  readonly #lostNodes = new Set<string>()
  /** Worst session of each BGPPeer, with and without the lost nodes, or null if it must be recomputed. */
  #worst: Record<'all' | 'live', RouteWithdrawalCheckInput['sessions']> | null = null

  /** Applies a watch event, ignoring irrelevant kinds. */
  apply({ type, object }: ObjectWatchEvent): void {
    const { name } = object.metadata
    const isDeleted = type === 'deleted'
    if (object.kind === 'BGPAdvertisement') {
      if (isDeleted) this.#advertisements.delete(name)
      else this.#advertisements.set(name, parseBgpAdvertisementScope(object))
    } else if (object.kind === 'BGPSessionState') {
      const session = isDeleted ? undefined : checkSessionWithdrawalTime(object['status'])
      if (!isDeepStrictEqual(session, this.#sessions.get(name))) this.#worst = null
      if (session) this.#sessions.set(name, session)
      else this.#sessions.delete(name)
    } else if (object.kind === 'Node') {
      const isLost = !isDeleted && parseNode(object).isUnreachable
      if (isLost !== this.#lostNodes.has(name)) this.#worst = null
      if (isLost) this.#lostNodes.add(name)
      else this.#lostNodes.delete(name)
    }
  }

  /** Returns how long routers may retain the routes of a Service, including those of lost nodes. */
  checkWithdrawal({ metadata }: KubeObject, pools: RouteWithdrawalCheckInput['pools']): RouteWithdrawal {
    this.#worst ??= {
      all: findSlowestWithdrawingSessions(this.#sessions.values()),
      live: findSlowestWithdrawingSessions(this.#sessions.values().filter(({ node }) => !this.#lostNodes.has(node))),
    }
    const advertisements = [...this.#advertisements.values()]
    const { withdrawalMs } = checkRouteWithdrawal(metadata, { advertisements, pools, sessions: this.#worst.all })
    const { problem } = checkRouteWithdrawal(metadata, { advertisements, pools, sessions: this.#worst.live })
    return { withdrawalMs, problem }
  }
}
