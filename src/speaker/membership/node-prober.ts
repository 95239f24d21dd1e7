// SPDX-License-Identifier: Apache-2.0
/**
 * Tells a node that has lost power or is rebooting from one that has only lost its speaker. It connects to the node's
 * memberlist port, where only a running kernel can accept or refuse the connection.
 */

import { runInBackground } from '../../lib/background-task.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { SocketAddress, SocketFactory } from '../../net/socket-interfaces.ts'

/** A node with its memberlist address and port. */
export type ProbedNode = SocketAddress & Readonly<{ name: string }>

/** A node is `silent` after its probes have failed for 1 s, and `down` after 5 s. One answer makes it `running`. */
export type NodeState = 'running' | 'silent' | 'down'

export type NodeProberOptions = Readonly<{
  network: Pick<SocketFactory, 'connectStream'>
  clock: Clock
  /** Returns whether the local link is down, in which case a failed probe says nothing about the other node. */
  isLinkDown(): boolean
}>

const PROBE_TIMEOUT_MS = 500
/**
 * Interval between successful probes. A node that loses power must be reported as `silent` within 2 s, because the
 * forwarding rules give up on a connection after 5 s. If packets are lost for more than 2 s, TCP's backoff can delay
 * the next retransmission beyond those 5 s.
 */
const PROBE_INTERVAL_MS = 1000
/**
 * These probes take about as long as a router with BFD needs to drop a node. The limits are counts and not times,
 * because a time would also include a pause of this process.
 */
const SILENT_AFTER_FAILURES = 2
/** These probes take about as long as the memberlist alone needs to notice a failure. */
const DOWN_AFTER_FAILURES = 10

/**
 * `isAnswered` says whether the node has answered the latest probe. The state can be `running` without an answer: after
 * a single failure, and while the local link is down.
 */
type Listener = (state: NodeState, isAnswered: boolean) => void
type Watch = Readonly<{ listeners: Set<Listener>; stopping: AbortController }>

/** Probes each node once for all features that watch it. */
export class NodeProber {
  readonly #options: NodeProberOptions
  readonly #watches = new Map<string, Watch>()

  constructor(options: NodeProberOptions) {
    this.#options = options
  }

  /** Calls `listener` after each probe of a node, until the returned function is called. */
  watch(node: ProbedNode, listener: Listener): () => void {
    const watch = this.#watches.get(node.name) ?? this.#startWatch(node)
    watch.listeners.add(listener)

    return () => {
      const wasLast = watch.listeners.delete(listener) && watch.listeners.size === 0
      if (!wasLast) return

      watch.stopping.abort()
      this.#watches.delete(node.name)
    }
  }

  #startWatch(node: ProbedNode): Watch {
    const watch = { listeners: new Set<Listener>(), stopping: new AbortController() }
    this.#watches.set(node.name, watch)
    runInBackground('probing a node', this.#probeUntilStopped(node, watch))
    return watch
  }

  async #probeUntilStopped(node: ProbedNode, { listeners, stopping: { signal } }: Watch): Promise<void> {
    const { clock, isLinkDown } = this.#options

    let failures = 0
    while (!signal.aborted) {
      const startMs = clock.monotonicMs()
      const isAnswered = await this.#probe(node)

      // An ICMP error fails a probe immediately. It must not count faster than a probe that times out.
      if (!isAnswered) await this.#sleepUntil(startMs + PROBE_TIMEOUT_MS, signal)

      failures = isAnswered || isLinkDown() ? 0 : failures + 1
      for (const listener of listeners) listener(toNodeState(failures), isAnswered)

      if (isAnswered) await this.#sleepUntil(startMs + PROBE_INTERVAL_MS, signal)
    }
  }

  /** Reports whether the kernel of a node may still run. */
  async #probe({ address, port }: SocketAddress): Promise<boolean> {
    try {
      const stream = await this.#options.network.connectStream({ address, port }, { timeoutMs: PROBE_TIMEOUT_MS })
      stream.destroy()
      return true
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      // A local error does not indicate that the other node is down.
      return thrown.kind.code !== 'timeout' && thrown.kind.code !== 'unreachable'
    }
  }

  async #sleepUntil(timeMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const waitMs = timeMs - clock.monotonicMs()
    if (waitMs > 0) await sleep(clock, waitMs, signal)
  }
}

function toNodeState(failures: number): NodeState {
  if (failures >= DOWN_AFTER_FAILURES) return 'down'
  return failures >= SILENT_AFTER_FAILURES ? 'silent' : 'running'
}
