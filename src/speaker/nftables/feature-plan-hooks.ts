// SPDX-License-Identifier: Apache-2.0
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { NftablesAgentClient } from '../../nftables-agent/agent-client.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import type { PlanHooks, PlanObserver } from '../plan-hooks.ts'
import type { NftablesFeature } from './feature.ts'

type Feature = PlanObserver & Pick<NftablesFeature, 'waitUntilReady'>
type Agent = Pick<NftablesAgentClient, 'start' | 'waitUntilWritten'>

/**
 * Maximum time that the speaker delays announcing until the first rules are written. A node without rules would reset
 * the connections of an address that it takes over, or send their replies to the wrong gateway.
 */
const FIRST_RULES_TIMEOUT_MS = 2000

/**
 * Passes the speaker's plans to the features of the nftables agent. The first rules are sent once all Services are
 * planned. The speaker may start announcing when they are written or that write times out.
 */
export class FeaturePlanHooks implements PlanHooks {
  readonly #agent: Agent
  readonly #clock: Clock
  readonly #features: Feature[] = []
  readonly #replanListeners = new Listeners()
  /** Wakes `#writeFirstRules` when the next complete plan arrives. */
  #onPlanned: (() => void) | undefined
  /** Resolves when the first rules are written or the wait for them has timed out. Unset before the first plan. */
  #written: Promise<void> | undefined
  #isOpen = false
  #isReplanPending = false

  constructor(agent: Agent, clock: Clock) {
    this.#agent = agent
    this.#clock = clock
  }

  add(feature: Feature): void {
    this.#features.push(feature)
    feature.onReplanNeeded?.(() => {
      this.#isReplanPending = true
      this.#replanListeners.emit()
    })
  }

  onServicePlanned(...planned: Parameters<PlanObserver['onServicePlanned']>): void {
    for (const feature of this.#features) feature.onServicePlanned(...planned)
  }

  onServiceDeleted(key: string): void {
    for (const feature of this.#features) feature.onServiceDeleted(key)
  }

  onAllPlanned(cluster: ClusterState): void {
    this.#isReplanPending = false
    this.#onPlanned?.()
    for (const feature of this.#features) feature.onAllPlanned?.(cluster)
    this.#written ??= this.#writeFirstRules()
  }

  onReplanNeeded(listener: () => void): void {
    this.#replanListeners.add(listener)
  }

  isOpen(): boolean {
    return this.#isOpen
  }

  waitUntilOpen(): Promise<void> {
    return this.#written ?? Promise.resolve()
  }

  /** Has the agent write its first rules once all features have their entries, and then lets the speaker announce. */
  async #writeFirstRules(): Promise<void> {
    await Promise.all(this.#features.flatMap((feature) => feature.waitUntilReady?.() ?? []))

    // A feature that has just become ready may have requested a replan. Its entries are incomplete until that replan
    // has run, so wait for the next call of `onAllPlanned`.
    if (this.#isReplanPending) {
      await new Promise<void>((resolve) => {
        this.#onPlanned = resolve
      })
    }

    this.#agent.start()
    await awaitWithTimeout(this.#clock, FIRST_RULES_TIMEOUT_MS, this.#agent.waitUntilWritten())

    // The speaker has discarded its plans while the gate was closed, so it must plan again to apply them.
    this.#isOpen = true
    this.#replanListeners.emit()
  }
}
