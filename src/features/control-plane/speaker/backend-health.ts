// SPDX-License-Identifier: Apache-2.0
/** Derives the state of an API server from the results of its probes, and ranks the API servers. It performs no I/O. */
import { BACKEND_STATES, type BackendState } from '../../../model/node/control-plane.ts'
import { isBackendReady } from '../summary.ts'

/**
 * The health endpoints of kube-apiserver. `live` excludes the etcd check, because an etcd outage affects the other API
 * servers just as much. `readyButForShutdown` distinguishes a server that shuts down gracefully from one that has
 * failed.
 */
export const PROBE_PATHS = {
  ready: '/readyz',
  live: '/livez?exclude=etcd',
  readyButForShutdown: '/readyz?exclude=shutdown',
} as const
export type ProbeKind = keyof typeof PROBE_PATHS

/**
 * - `passed`: status 200.
 * - `unauthorized`: status 401 or 403, which k3s and RKE2 send to every request without valid credentials.
 * - `failed`: any other status.
 * - `refused`: the node refused or closed a new connection.
 * - `unreachable`: there is no route or no neighbor for the node.
 */
export type ProbeOutcome = 'passed' | 'unauthorized' | 'failed' | 'refused' | 'unreachable'

/** The readiness and liveness probes take turns at this interval, so each runs twice per second. */
export const PROBE_TICK_MS = 250
/** Each of these three timeouts allows for the interval between two probes, plus one or two seconds for the answer. */
const UNRESPONSIVE_AFTER_MS = PROBE_TICK_MS + 1000
const READINESS_EXPIRES_AFTER_MS = 2 * PROBE_TICK_MS + 1000
const RESET_UNRESPONSIVE_AFTER_MS = PROBE_TICK_MS + 2000
/** A server that has lost its etcd member keeps its watches open, but sends no more events on them. */
const RESET_NOT_READY_AFTER_MS = 10_000
/** A starting server answers several seconds before it is ready, and a 401 does not show the difference. */
const ASSUME_READY_AFTER_MS = 30_000

/**
 * Tracks the health of one API server. Time advances only through `tick`, so a pause of this process is not mistaken
 * for silence of the server.
 */
export class BackendHealth {
  /** The last outcome of each probe, or null if there is none yet. */
  readonly #outcomes: Record<ProbeKind, ProbeOutcome | null> = { ready: null, live: null, readyButForShutdown: null }
  /** The time since the server's node last answered any probe, even by refusing it. */
  #silentMs = 0
  /** The time since the last outcome of the readiness probe. */
  #readinessAgeMs = 0
  /** For how long the server has answered without being ready. */
  #notReadyMs = 0
  /**
   * For how long /readyz has answered with 401 or 403 since the server last failed. At ASSUME_READY_AFTER_MS, the
   * server becomes `AssumedReady`. The value starts at that threshold, because only a server that was seen to fail has
   * to wait.
   */
  #unauthorizedMs = ASSUME_READY_AFTER_MS

  /** Records the outcome of one probe. */
  record(kind: ProbeKind, outcome: ProbeOutcome): void {
    this.#outcomes[kind] = outcome
    if (outcome !== 'unreachable') this.#silentMs = 0
    if (kind === 'ready') this.#readinessAgeMs = 0

    // A failure to connect concerns the whole server, whichever probe has noticed it.
    if (outcome === 'refused' || outcome === 'unreachable') {
      this.#outcomes.ready = outcome
      this.#outcomes.live = outcome
    }

    // A server that refuses connections has exited, so it must wait again before it is assumed to be ready. An
    // unreachable server may still be running, and `tick` restarts its wait only if the silence lasts.
    if (outcome === 'refused') this.#unauthorizedMs = 0
  }

  /** Advances the time by PROBE_TICK_MS. */
  tick(): void {
    this.#silentMs += PROBE_TICK_MS
    this.#readinessAgeMs += PROBE_TICK_MS

    this.#advanceUnauthorizedTime()
    this.#advanceNotReadyTime()
  }

  /**
   * A server that rejects the probes with 401 or 403 cannot tell whether it is ready. It is assumed to be ready once it
   * has answered like that for ASSUME_READY_AFTER_MS without a failure or a possible restart.
   */
  #advanceUnauthorizedTime(): void {
    const { ready } = this.#outcomes
    const hasReadinessExpired = this.#readinessAgeMs >= READINESS_EXPIRES_AFTER_MS
    const mayHaveRestarted = hasReadinessExpired || this.#silentMs >= RESET_UNRESPONSIVE_AFTER_MS
    if (mayHaveRestarted || ready === 'failed') {
      this.#unauthorizedMs = 0
      return
    }

    if (ready === 'unauthorized') this.#unauthorizedMs += PROBE_TICK_MS
    // A server that has passed /readyz skips the wait for `AssumedReady`. If the token then expires and all probes are
    // rejected, this server still ranks above a server that was not ready.
    if (ready === 'passed') this.#unauthorizedMs = ASSUME_READY_AFTER_MS
  }

  /**
   * Counts the time for which the server answers but is known not to be ready. A probe that is rejected with 401 or 403
   * says nothing about readiness, so it resets the count. A reset also discards the outcome of the shutdown probe.
   */
  #advanceNotReadyTime(): void {
    const isProbeRejected = this.#outcomes.ready === 'unauthorized'
    const isNotReady = !isProbeRejected && (this.state === 'Alive' || this.state === 'Failing')
    if (isNotReady) {
      this.#notReadyMs += PROBE_TICK_MS
    } else {
      this.#notReadyMs = 0
      this.#outcomes.readyButForShutdown = null
    }
  }

  /** The state according to the readiness probe. If that probe has not passed, the liveness probe refines the state. */
  get state(): BackendState {
    if (this.#silentMs >= UNRESPONSIVE_AFTER_MS) return 'Unresponsive'

    const { live } = this.#outcomes
    const hasReadinessExpired = this.#readinessAgeMs >= READINESS_EXPIRES_AFTER_MS
    const ready = hasReadinessExpired ? 'failed' : this.#outcomes.ready

    const isFirstProbePending = ready === null
    if (isFirstProbePending) return 'Unknown'
    if (ready === 'passed') return 'Ready'
    if (ready === 'unauthorized') return this.#unauthorizedMs >= ASSUME_READY_AFTER_MS ? 'AssumedReady' : 'Alive'

    if (live === 'passed' || live === 'unauthorized') return 'Alive'
    if (ready === 'failed' || live === 'failed') return 'Failing'
    return ready === 'refused' ? 'Down' : 'Unresponsive'
  }

  /** Whether the `readyButForShutdown` probe should run, because a reset depends on its result. */
  get needsShutdownProbe(): boolean {
    return this.#notReadyMs >= RESET_NOT_READY_AFTER_MS / 2
  }

  /**
   * Returns whether the existing connections to this server should be reset. `replacement` is the state of the server
   * that gets the new connections. A server that has exited or is shutting down needs no reset, because it closes its
   * connections itself.
   */
  shouldResetConnections(replacement: BackendState): boolean {
    if (this.#silentMs >= RESET_UNRESPONSIVE_AFTER_MS) return getRank(replacement) <= getRank('Alive')
    const isShuttingDown = this.#outcomes.readyButForShutdown === 'passed'
    const isReplacementReady = getRank(replacement) <= getRank('AssumedReady')
    return this.#notReadyMs >= RESET_NOT_READY_AFTER_MS && !isShuttingDown && isReplacementReady
  }
}

/** Returns 0 for the best state. All states in which a server cannot serve a request have the same rank. */
function getRank(state: BackendState): number {
  return Math.min(BACKEND_STATES.indexOf(state), BACKEND_STATES.indexOf('Down'))
}

/** Returns whether an API server in this state answers requests. */
export function isAnswering(state: BackendState): boolean {
  return getRank(state) < getRank('Down')
}

/**
 * Returns whether this node sees a majority of the nodes. `states` has an entry for each node, including this one, and
 * `livePeers` has the addresses of the other members. A member whose API server is silent does not count, because the
 * memberlist of an isolated node needs many seconds to declare the others dead.
 */
export function hasMajority(states: ReadonlyMap<string, BackendState>, livePeers: readonly string[]): boolean {
  const responsivePeers = livePeers.filter((address) => states.get(address) !== 'Unresponsive')
  const visibleNodeCount = responsivePeers.length + 1 // This node counts too.
  return visibleNodeCount > states.size / 2
}

/** Returns whether this node sees no majority of the nodes, and reaches no ready API server. */
export function isCutOff(states: ReadonlyMap<string, BackendState>, livePeers: readonly string[]): boolean {
  return !hasMajority(states, livePeers) && !states.values().some(isBackendReady)
}

/**
 * Returns the addresses of the API servers, best first. Among servers in the same state, this node's own comes first,
 * and then the `current` one. The others follow in a ring that starts after this node's address, so that the nodes
 * spread their load: of the addresses A to D, node B prefers C, then D, then A.
 */
export function rankBackends(
  states: ReadonlyMap<string, BackendState>,
  { local, current }: Readonly<{ local: string; current: string }>,
): string[] {
  // A lower number is better.
  const getPreference = (address: string) => {
    if (address === local) return 0
    if (address === current) return 1
    return address > local ? 2 : 3
  }

  return [...states]
    .toSorted(
      ([a, stateOfA], [b, stateOfB]) =>
        getRank(stateOfA) - getRank(stateOfB) || getPreference(a) - getPreference(b) || (a < b ? -1 : 1),
    )
    .map(([address]) => address)
}
