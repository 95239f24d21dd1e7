// SPDX-License-Identifier: Apache-2.0
/** Connects the features that write nftables rules to the nftables agent and to the speaker. */

import { createFinding } from '../../findings/finding.ts'
import { type Clock, type Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { MetricRegistry } from '../../lib/metric-registry.ts'
import type { StatusFields } from '../../model/configuration-state.ts'
import { NftablesAgentClient, type NftablesAgentClientOptions } from '../../nftables-agent/agent-client.ts'
import { registerNftablesAgentMetrics } from '../metrics.ts'
import type { ConfigurationStateReporter } from '../status/configuration-state-reporter.ts'
import { type NftablesFeature } from './feature.ts'
import { FeaturePlanHooks } from './feature-plan-hooks.ts'
import { type ShutdownContext, stopFeatures } from './shutdown.ts'

export type NftablesFeatureHostOptions = Pick<NftablesAgentClientOptions, 'socketPath' | 'tables'> &
  Pick<ShutdownContext, 'isLastAgent'> &
  Readonly<{ metrics: MetricRegistry; clock: Clock; log: Log }>

/** Interval for polling the status, which limits how often a changed count is written to the API server. */
const POLL_INTERVAL_MS = 10_000

/** Runs the features of the nftables agent. If the agent is missing, the speaker continues without it and retries. */
export class NftablesFeatureHost {
  readonly hooks: FeaturePlanHooks
  readonly #options: NftablesFeatureHostOptions
  readonly #agent: NftablesAgentClient
  readonly #features: NftablesFeature[] = []

  constructor(options: NftablesFeatureHostOptions) {
    const { metrics, clock } = options
    this.#options = options
    this.#agent = new NftablesAgentClient({ ...options, onChange: (state) => this.#onAgentChange(state) })
    this.hooks = new FeaturePlanHooks(this.#agent, clock)

    // The agent is down if it can write no table at all, or fails on a table that is not optional. An optional table
    // belongs to a feature that is on by default. If the kernel only lacks support for such a table, the agent is not
    // at fault.
    const isUnwritten = (table: (typeof options.tables)[number]) => 'reason' in this.#agent.getTableState(table)
    const getError = () => (options.tables.every(isUnwritten) ? this.#agentError : this.#findReportedError())
    registerNftablesAgentMetrics(metrics, getError)
  }

  /** Logs the agent's new state and notifies the features. Every state but `writing` and `starting` is an error. */
  #onAgentChange({ code }: NftablesAgentClient['state']): void {
    const { log } = this.#options
    if (code === 'writing') {
      log.info('the nftables agent (container "nftables-agent") has written its rules')
    } else if (code !== 'starting') {
      // The speaker and agent containers start in either order, so an error is not a warning until the speaker has
      // stopped waiting for the first rules.
      const isStartupOver = this.hooks.isOpen()
      const level = isStartupOver && this.#findReportedError() ? 'warn' : 'info'
      log[level](this.#agentError ?? '')
    }

    for (const feature of this.#features) feature.onAgentChange?.()
  }

  /** Creates a feature and passes it every plan. It must be called before the speaker starts. */
  add<Feature extends NftablesFeature>(create: (agent: NftablesAgentClient) => Feature): Feature {
    const feature = create(this.#agent)
    this.#features.push(feature)
    this.hooks.add(feature)
    feature.registerMetrics?.(this.#options.metrics)
    return feature
  }

  /**
   * Reports the status of the agent and the features now and after each poll, until the returned timer is cancelled.
   */
  report(state: Pick<ConfigurationStateReporter, 'setFindings'>): Timer {
    let timer: Timer
    const poll = (previousError: string | null) => {
      const error = this.#findReportedError()

      // An error is reported only if two polls in a row see one, so that a mere restart of the agent is not reported.
      const isPersistent = error !== null && previousError !== null
      const findings = isPersistent ? [createFinding('nftablesAgentMissing', error)] : []

      const fields: StatusFields = {}
      for (const feature of this.#features) {
        const status = feature.pollStatus()
        findings.push(...status.findings)
        Object.assign(fields, status.fields)
      }
      state.setFindings(findings, 'nftables-agent', fields)

      timer = this.#options.clock.after(POLL_INTERVAL_MS, () => poll(error))
    }

    // The first poll has no predecessor, so an error that exists now is reported at once.
    poll(this.#findReportedError())
    return { cancel: () => timer.cancel() }
  }

  /**
   * Runs `withdraw` and stops updating the rules. They stay installed for the next speaker on this node, or are removed
   * if there will be none.
   */
  stop(withdraw: () => Promise<void>): Promise<void> {
    return stopFeatures(this.#features, withdraw, { ...this.#options, agent: this.#agent })
  }

  /** Returns the agent's error unless it concerns only optional tables. */
  #findReportedError(): string | null {
    const optional = new Set(this.#features.flatMap((feature) => feature.getOptionalTable?.() ?? []))
    if (optional.size === 0) return this.#agentError

    const required = this.#options.tables.filter((table) => !optional.has(table))
    const states = required.map((table) => this.#agent.getTableState(table))
    return states.find((state) => 'reason' in state)?.reason ?? null
  }

  get #agentError(): string | null {
    return 'reason' in this.#agent.state ? this.#agent.state.reason : null
  }
}
