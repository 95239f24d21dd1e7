// SPDX-License-Identifier: Apache-2.0
/** The control-plane speaker's connection to a simulated nftables agent, which keeps no rules. */
import type { ForwarderAgent } from '../../../src/features/control-plane/speaker/forwarder.ts'
import type { NftablesAgentState } from '../../../src/nftables-agent/agent-client.ts'

/** A `hung` agent keeps its socket open, but answers no request. */
export type AgentCondition = 'running' | 'missing' | 'hung'

export class SimControlPlaneAgent implements ForwarderAgent {
  state: NftablesAgentState = { code: 'starting' }
  /** Called when `state` may have changed. */
  onChange: () => void = () => {}
  #condition: AgentCondition = 'missing'
  /** Resolves when the agent runs again. */
  #recovery = Promise.withResolvers<void>()

  setCondition(condition: AgentCondition): void {
    if (condition === this.#condition) return
    this.#condition = condition

    if (condition === 'missing') this.state = { code: 'absent', reason: 'the nftables agent is unreachable' }
    if (condition === 'running') {
      this.state = { code: 'writing' }
      this.#recovery.resolve()
      this.#recovery = Promise.withResolvers()
    }
    this.onChange()
  }

  async waitUntilWritten(): Promise<void> {
    if (this.#condition !== 'running') await this.#recovery.promise
  }

  async countOpenConnections(): Promise<number | null> {
    if (this.#condition === 'missing') return null

    await this.waitUntilWritten()
    return 0
  }

  resetStaleConnections(): boolean {
    return this.#condition !== 'missing'
  }

  start(): void {}

  setEntries(): void {}

  close(): void {}
}
