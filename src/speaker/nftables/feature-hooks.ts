// SPDX-License-Identifier: Apache-2.0
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import type { NftablesAgentClient } from '../../nftables-agent/agent-client.ts'
import type { PlanHooks, PlanObserver } from '../plan-hooks.ts'
import type { NftablesFeature } from './feature.ts'

/**
 * Maximum time that the speaker delays announcing until the first rules are written. A node without rules would reset
 * the connections of an address that it takes over, or send their replies to the wrong gateway.
 */
const FIRST_RULES_TIMEOUT_MS = 2000

/**
 * Creates the hooks that attach the features of the nftables agent to the speaker. The first rules are sent once all
 * Services are planned. The speaker may start announcing when they are written or that write times out.
 */
export function createFeatureHooks(
  features: readonly (PlanObserver & Pick<NftablesFeature, 'waitUntilReady'>)[],
  agent: Pick<NftablesAgentClient, 'start' | 'waitUntilWritten'>,
  clock: Clock,
): PlanHooks {
  const replanListeners: (() => void)[] = []
  let written: Promise<void> | undefined
  let isOpen = false
  let onPlanned: (() => void) | undefined
  let isReplanPending = false
  for (const feature of features) feature.onReplanNeeded(() => (isReplanPending = true))
  const areReady = Promise.all(features.flatMap((feature) => feature.waitUntilReady?.() ?? []))
  const writeFirstRules = async () => {
    await areReady
    // A feature that has just become ready may have requested a replan, without which its entries are incomplete.
    if (isReplanPending) await new Promise<void>((resolve) => (onPlanned = resolve))
    agent.start()
    await awaitWithTimeout(clock, FIRST_RULES_TIMEOUT_MS, agent.waitUntilWritten())
    isOpen = true
    for (const listener of replanListeners) listener()
  }
  return {
    planObserver: {
      onServicePlanned(service, plans, context) {
        for (const feature of features) feature.onServicePlanned(service, plans, context)
      },
      onServiceDeleted(key) {
        for (const feature of features) feature.onServiceDeleted(key)
      },
      onAllPlanned(cluster) {
        isReplanPending = false
        onPlanned?.()
        for (const feature of features) feature.onAllPlanned(cluster)
        written ??= writeFirstRules()
      },
      onReplanNeeded(listener) {
        replanListeners.push(listener)
        for (const feature of features) feature.onReplanNeeded(listener)
      },
    },
    readinessGate: { isOpen: () => isOpen, waitUntilOpen: () => written ?? Promise.resolve() },
  }
}
