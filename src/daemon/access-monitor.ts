// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that a daemon has its RBAC permissions and that its informers are in sync, periodically and whenever a request
 * is denied (docs/dev/design/api-client.md#access-checks).
 */
import { isDeepStrictEqual } from 'node:util'
import { type AccessProblem, type AccessReport, buildAccessFindings } from '../findings/access-problems.ts'
import { hasKubeErrorCode, type KubeApi, KubeError, type KubeRequest } from '../kube/api.ts'
import type { ObservedInformer } from '../kube/informer-health.ts'
import {
  findMissingPermissions,
  formatRequiredPermission,
  type RequiredPermission,
} from '../kube/self-access-review.ts'
import { applyJitter } from '../lib/backoff.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { deriveAccessProblems, getProblemKey } from './derive-access-problems.ts'

export type AccessMonitorOptions = Readonly<{
  api: KubeApi
  component: AccessReport['component']
  permissions: readonly RequiredPermission[]
  /** The longest time between two reviews of the permissions (--access-check-interval). With 0, nothing is checked. */
  intervalMs: number
  clock: Clock
  log: Log
  random(): number
}>

export type AccessMonitorHooks = Readonly<{
  /** Receives the complete list of problems after each check. It is the same array as long as nothing has changed. */
  report(problems: readonly AccessProblem[]): Promise<void>
  /** Returns the number of daemons that share the request budget, or 0 if it is not known yet. */
  countDaemons(): number
  listDeletedKinds(): readonly string[]
}>

/**
 * Maximum time between two checks. A check inspects the informers, which costs no request. It includes a review of the
 * permissions only if one is due, or if the last check found a problem, so that the repair is noticed soon.
 */
const MAX_CHECK_GAP_MS = 20_000
/**
 * Minimum time between two checks, before jitter. A problem is reported only if two consecutive checks find it, because
 * an API server that has just started denies all requests for a second or two.
 */
const MIN_CHECK_GAP_MS = 5000
/**
 * Request budget for the checks of all speakers together. All speakers have the same permissions, so one of them soon
 * notices a change.
 */
const MAX_CLUSTER_REQUESTS_PER_SECOND = 10
/**
 * Maximum factor by which the time between checks grows while a daemon cannot start. Such a daemon does not know how
 * many daemons share the request budget. It therefore multiplies the time between its checks by the number of minutes
 * that it has waited. At this factor, the daemon still renews its Event in time.
 */
const MAX_STARTUP_SLOWDOWN = 6
/** A monotonic time that is always in the past. */
const DUE_NOW_MS = 0

/** Detects the access problems of one daemon. */
export class AccessMonitor {
  /** The client that the daemon must use, so that its informers and its denied requests are observed. */
  readonly api: KubeApi
  readonly #options: AccessMonitorOptions
  readonly #informers = new Set<ObservedInformer>()
  #problems: readonly AccessProblem[] = []
  /** The keys of the problems that the last check found, confirmed or not. */
  #suspected: ReadonlySet<string> = new Set()
  /** The result of the last successful review. */
  #missingPermissions: readonly RequiredPermission[] = []
  /** Aborted to request a check before the interval ends. */
  #wake = new AbortController()
  #requestCount = 0
  /** Monotonic time from which the next check includes a review. */
  #reviewDueMs = DUE_NOW_MS

  constructor(options: AccessMonitorOptions) {
    const { api } = options
    this.#options = options

    // A denied request makes the next check review the permissions. That check also starts early, unless problems are
    // already reported.
    const observeError = (thrown: unknown): never => {
      if (hasKubeErrorCode(thrown, 'forbidden')) {
        this.#reviewDueMs = DUE_NOW_MS
        if (this.#problems.length === 0) this.#wake.abort()
      }
      throw thrown
    }

    this.api = {
      request: (request) => api.request(request).catch(observeError),
      async *stream(request) {
        try {
          yield* api.stream(request)
        } catch (thrown) {
          observeError(thrown)
        }
      },
      close: () => api.close(),
      informers: {
        add: (informer) => this.#informers.add(informer),
        delete: (informer) => this.#informers.delete(informer),
        onChange: () => this.#wake.abort(),
      },
    }
  }

  /** Names the resources whose initial list is outstanding, each with the API server's error if there was one. */
  listAwaitedResources(): readonly string[] {
    const awaited = [...this.#informers].map(({ health }) => health).filter(({ isAwaited }) => isAwaited)
    const names = awaited.map(({ resource, failure }) =>
      failure ? `${resource.plural} (${failure.reason})` : resource.plural,
    )
    return [...new Set(names)]
  }

  /**
   * Runs the checks until `signal` aborts. The first one is delayed, so that it does not slow down the start.
   *
   * Two waits follow a check. The first is mandatory, and limits the request rate. The second fills up the rest of the
   * period. It is skipped while a new problem awaits confirmation, and `#wake` ends it early.
   */
  async run(hooks: AccessMonitorHooks, signal: AbortSignal): Promise<void> {
    const { clock, intervalMs, random } = this.#options
    if (intervalMs === 0) return

    signal.addEventListener('abort', () => this.#wake.abort())
    const minGapMs = Math.min(MIN_CHECK_GAP_MS, intervalMs)
    await sleep(clock, applyJitter(minGapMs, random()), this.#wake.signal)

    const startMs = clock.monotonicMs()
    let isNextCheckConfirming = false
    while (!signal.aborted) {
      this.#wake = new AbortController()
      await this.#check(hooks)
      if (signal.aborted) return
      await hooks.report(this.#problems)

      // Normally, the pause after a check is long enough to keep its requests within the request budget. That longer
      // pause is skipped before a check that confirms a new problem. The pause after the confirming check then covers
      // the requests of both checks, so it is never skipped.
      const hasUnconfirmedProblem = this.#hasUnconfirmedProblem()
      const wasConfirming: boolean = isNextCheckConfirming
      isNextCheckConfirming = hasUnconfirmedProblem && !wasConfirming
      const budgetMs = isNextCheckConfirming ? 0 : this.#chargeRequestsToBudget(hooks)
      const pauseMs = Math.max(applyJitter(minGapMs, random()), budgetMs)
      await sleep(clock, pauseMs, signal)

      const restOfPeriodMs = applyJitter(this.#computePeriodMs(hooks, startMs), random()) - pauseMs
      // The pause for the request budget may take up the whole period, which leaves no jitter. A random extra wait then
      // keeps the speakers that started together from checking at the same time.
      const spreadMs = (random() * budgetMs) / 2
      if (!hasUnconfirmedProblem) await sleep(clock, Math.max(restOfPeriodMs, spreadMs), this.#wake.signal)
    }
  }

  /**
   * Resets the request count, and returns the pause that keeps the cluster within its budget if every daemon has sent
   * as many requests. For example, 2 requests from each of 50 daemons take 10 s at 10 requests per second.
   */
  #chargeRequestsToBudget(hooks: AccessMonitorHooks): number {
    const clusterRequests = this.#requestCount * hooks.countDaemons()
    this.#requestCount = 0
    return (clusterRequests * 1000) / MAX_CLUSTER_REQUESTS_PER_SECOND
  }

  /** Returns whether the last check found a new problem. `#suspected` holds both the new and the confirmed ones. */
  #hasUnconfirmedProblem(): boolean {
    return this.#suspected.size !== this.#problems.length
  }

  /**
   * Returns the time between two checks. A daemon that cannot start does not know how many daemons share the request
   * budget, so its period grows with each minute since `startMs`.
   */
  #computePeriodMs(hooks: AccessMonitorHooks, startMs: number): number {
    const { clock, intervalMs } = this.#options
    const periodMs = Math.min(MAX_CHECK_GAP_MS, intervalMs)
    const isDaemonCountKnown = hooks.countDaemons() !== 0
    if (isDaemonCountKnown) return periodMs

    const waitedMinutes = (clock.monotonicMs() - startMs) / 60_000
    const slowdown = Math.min(Math.max(1, waitedMinutes), MAX_STARTUP_SLOWDOWN)
    return slowdown * periodMs
  }

  /**
   * Updates the problems and logs them if they have changed. A problem is only suspected when a check first finds it,
   * and is confirmed if the next check finds it too.
   */
  async #check(hooks: AccessMonitorHooks): Promise<void> {
    const missingPermissions = await this.#reviewPermissions()
    if (!missingPermissions) return // The API server does not respond.

    const informers = [...this.#informers].map(({ health }) => health)
    const found = deriveAccessProblems({ missingPermissions, informers, deletedKinds: hooks.listDeletedKinds() })
    const confirmed = found.filter((problem) => this.#suspected.has(getProblemKey(problem)))
    this.#suspected = new Set(found.map(getProblemKey))

    // Retry the informers whose failure may have been repaired. They would otherwise stay in backoff for up to 30 s.
    for (const informer of this.#informers) {
      const code = informer.health.failure?.code
      const mayBeRepaired = code === 'notFound' || (code === 'forbidden' && missingPermissions.length === 0)
      if (!mayBeRepaired) continue
      this.#requestCount++
      informer.retryNow()
    }

    if (isDeepStrictEqual(confirmed, this.#problems)) return
    this.#problems = confirmed

    const { component, log } = this.#options
    for (const { code, message } of buildAccessFindings([{ component, node: '', problems: confirmed }])) {
      log.error(message, { code })
    }
    if (confirmed.length === 0) log.info('no CRD, permission or informer problem remains')
  }

  /**
   * Reviews the permissions and returns the missing ones. If the last check found no problem and no review is due,
   * returns an empty list without a request.
   *
   * Returns null if the API server does not respond. The result of the last check then stays in effect. A new problem
   * could not be reported without the API server anyway.
   *
   * If the API server responds with an error, returns the permissions that are already reported as missing. This lets
   * the caller go on to check the informers.
   */
  async #reviewPermissions(): Promise<readonly RequiredPermission[] | null> {
    const { api, permissions, intervalMs, clock, random, log } = this.#options
    const nowMs = clock.monotonicMs()
    const isReviewDue = nowMs >= this.#reviewDueMs || this.#suspected.size > 0
    if (!isReviewDue) return []

    // The next review is due MAX_CHECK_GAP_MS before the interval ends. A due review has to wait for the next check,
    // which may be that much later. A jitter of up to 20 % spreads the reviews of daemons that started together.
    const jitterFactor = 1 - random() / 5
    this.#reviewDueMs = nowMs + (intervalMs - MAX_CHECK_GAP_MS) * jitterFactor

    const request = (review: KubeRequest) => {
      this.#requestCount++
      return api.request(review)
    }

    try {
      this.#missingPermissions = await findMissingPermissions({ request }, permissions)
      return this.#missingPermissions
    } catch (thrown) {
      if (!(thrown instanceof KubeError)) throw thrown
      this.#reviewDueMs = DUE_NOW_MS
      log.debug?.('cannot review the RBAC permissions', { error: thrown.message })

      const hasResponded = thrown.kind.status !== 0
      if (hasResponded) {
        const reported = new Set(this.#problems.map(({ subject }) => subject))
        return this.#missingPermissions.filter((permission) => reported.has(formatRequiredPermission(permission)))
      }

      // This check cannot confirm anything, so the problems that were only suspected are forgotten.
      this.#suspected = new Set(this.#problems.map(getProblemKey))
      return null
    }
  }
}
