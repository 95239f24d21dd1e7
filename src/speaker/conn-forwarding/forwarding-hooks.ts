// SPDX-License-Identifier: Apache-2.0
import type { PlanHooks } from '../plan-hooks.ts'
import type { ForwardingRuleSync } from './rule-sync.ts'

/**
 * Creates the hooks that attach connection forwarding to the speaker. The speaker may start announcing once the first
 * forwarding rules are written or that write times out, because a node without rules resets the connections it takes
 * over.
 */
export function createForwardingHooks(ruleSync: ForwardingRuleSync): PlanHooks {
  return {
    planObserver: {
      onServicePlanned: (service, plans, context) => ruleSync.onServicePlanned(service, plans, context),
      onServiceDeleted: (key) => ruleSync.onServiceDeleted(key),
      onAllPlanned: (cluster) => ruleSync.onAllPlanned(cluster),
      onReplanNeeded: (listener) => ruleSync.onChange(listener),
    },
    readinessGate: { isOpen: () => ruleSync.isReady, waitUntilOpen: () => ruleSync.written },
  }
}
