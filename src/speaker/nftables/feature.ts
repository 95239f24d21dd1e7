// SPDX-License-Identifier: Apache-2.0
/** Defines what a feature that writes nftables rules provides to the speaker. */

import type { Finding } from '../../findings/finding.ts'
import type { MetricRegistry } from '../../lib/metric-registry.ts'
import type { StatusFields } from '../../model/configuration-state.ts'
import type { AgentTable } from '../../nftables-agent/agent-protocol.ts'
import type { PlanObserver } from '../plan-hooks.ts'

/** One feature of the nftables agent. It turns the speaker's plans into entries, and depends on no other feature. */
export interface NftablesFeature extends PlanObserver {
  /** Resolves when the feature knows its first entries. Until then, the previous speaker's rules stay in effect. */
  waitUntilReady?(): Promise<void>
  /**
   * Returns the table of a feature that is on by default. The speaker does not warn if that table cannot be written,
   * and does not wait for a missing agent because of it.
   */
  getOptionalTable?(): AgentTable | null
  /** Called when the state of the agent or of one of its tables has changed. */
  onAgentChange?(): void
  /** Returns the feature's part of the speaker's ConfigurationState. It is called every 10 s. */
  pollStatus(): Readonly<{ findings: readonly Finding[]; fields?: StatusFields }>
  registerMetrics?(metrics: MetricRegistry): void
  /** Called before the speaker withdraws its announcements, if the rules are removed afterwards. */
  prepareRemoval?(): void
  /** Stops updating the entries. The rules stay in the kernel. */
  close(): void
}
