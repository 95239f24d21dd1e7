// SPDX-License-Identifier: Apache-2.0
import { sleep } from '../../../src/lib/clock.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import { NodeProber } from '../../../src/speaker/membership/node-prober.ts'
import { SimClock } from './clock.ts'

/**
 * The result of a TCP probe. `linkDown` means that probes time out while the local link is down, and `paused` that one
 * does because this process is paused for 6 s.
 */
export type ProbeResult = 'refused' | 'timeout' | 'unreachable' | 'linkDown' | 'paused'

const PAUSE_MS = 6000

/** Runs a real NodeProber in simulated time. All of its probes have the result that the test has set last. */
export class SimProbedNetwork {
  readonly clock = new SimClock()
  readonly prober = new NodeProber({
    network: { connectStream: ({ address }, { timeoutMs }) => this.#connect(address, timeoutMs) },
    clock: this.clock,
    isLinkDown: () => this.#result === 'linkDown',
  })
  /** The addresses whose probes have a result of their own. */
  readonly resultsByAddress = new Map<string, ProbeResult>()
  probeCount = 0
  #result: ProbeResult = 'refused'

  /** Lets time pass, and gives the probes that start meanwhile this result. */
  async advance(result: ProbeResult, durationMs: number): Promise<void> {
    this.#result = result
    await this.clock.advance(durationMs)
  }

  async #connect(address: string, timeoutMs: number): Promise<never> {
    this.probeCount++
    // A probe that a test has just caused gets the result of the next `advance`.
    await sleep(this.clock, 0)

    const result = this.resultsByAddress.get(address) ?? this.#result
    const code = result === 'linkDown' || result === 'paused' ? 'timeout' : result
    if (code === 'timeout') await sleep(this.clock, result === 'paused' ? PAUSE_MS : timeoutMs)
    throw new OperationalError({ code }, code)
  }
}
