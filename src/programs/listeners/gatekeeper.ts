// SPDX-License-Identifier: Apache-2.0
/**
 * Delegates authentication and authorization of HTTPS requests to the API server, with a TokenReview for the bearer
 * token and a SubjectAccessReview for the path. Every cluster lets all its users get `/api/*` for discovery, so the
 * admin API under /api/v1/ also requires permission to get `/metrics`. Decisions are cached briefly, so that a scraper
 * causes only two occasional requests and a revoked permission soon takes effect.
 */
import { createHash } from 'node:crypto'
import type { KubeApi } from '../../kube/api.ts'
import { reviewAccess, reviewToken } from '../../kube/review.ts'
import type { Clock } from '../../lib/clock.ts'

/**
 * The result of authorizing a request. `unauthorized`: the token is missing or unknown. `forbidden`: its user lacks
 * permission. `busy`: too many reviews are in flight.
 */
export type AccessDecision = 'allowed' | 'unauthorized' | 'forbidden' | 'busy'

/**
 * Time in milliseconds for which an authorization decision is cached. A longer time means fewer API requests, but a
 * revoked token keeps working for that long.
 */
const CACHE_MS = 10_000
/**
 * Maximum number of cached authorization decisions, about 200 bytes each. Above the limit the oldest denial is evicted
 * first, because any client can cause denials.
 */
const MOST_CACHED = 256
/**
 * Maximum number of concurrent token reviews per source address. Forged tokens must neither flood the API server nor
 * lock out other clients.
 */
const MOST_AT_ONCE = 4

const METRICS = '/metrics'

type Entry = { readonly decision: Promise<AccessDecision>; readonly untilMs: number; isAllowed: boolean }

/** Authorizes bearer tokens with TokenReview and SubjectAccessReview, and caches the decisions. */
export class Gatekeeper {
  readonly #api: KubeApi
  readonly #clock: Clock
  /** Cached decisions, oldest first. The key is a digest of the token and path, so that no token is stored. */
  readonly #cache = new Map<string, Entry>()
  /** The number of in-flight reviews, by source address. */
  readonly #reviewing = new Map<string, number>()

  constructor(api: KubeApi, clock: Clock) {
    this.#api = api
    this.#clock = clock
  }

  /**
   * Decides whether the client with this Authorization header may get `path`. `source` identifies the client's address
   * (`getSourceKey`). Throws a KubeError if the API server does not respond.
   */
  async admit(authorization: string | undefined, path: string, source: string): Promise<AccessDecision> {
    const token = /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1]
    if (token === undefined) return 'unauthorized'
    const key = createHash('sha256').update(`${path}\n${token}`).digest('base64')
    const known = this.#cache.get(key)
    if (known && this.#clock.monotonicMs() < known.untilMs) return known.decision
    const underWay = this.#reviewing.get(source) ?? 0
    if (underWay >= MOST_AT_ONCE) return 'busy'
    this.#reviewing.set(source, underWay + 1)
    const untilMs = this.#clock.monotonicMs() + CACHE_MS
    const entry: Entry = { decision: this.#review(token, path), untilMs, isAllowed: false }
    this.#remember(key, entry)
    try {
      const decision = await entry.decision
      entry.isAllowed = decision === 'allowed'
      return decision
    } catch (fault) {
      if (this.#cache.get(key) === entry) this.#cache.delete(key) // Errors are not cached, so the next request retries.
      throw fault
    } finally {
      this.#ended(source)
    }
  }

  async #review(token: string, path: string): Promise<AccessDecision> {
    const user = await reviewToken(this.#api, token)
    if (!user) return 'unauthorized'
    for (const each of new Set([METRICS, path])) {
      if (!(await reviewAccess(this.#api, user, { verb: 'get', path: each }))) return 'forbidden'
    }
    return 'allowed'
  }

  #ended(source: string): void {
    const left = (this.#reviewing.get(source) ?? 0) - 1
    if (left > 0) this.#reviewing.set(source, left)
    else this.#reviewing.delete(source)
  }

  #remember(key: string, entry: Entry): void {
    this.#cache.delete(key)
    this.#cache.set(key, entry)
    if (this.#cache.size > MOST_CACHED) this.#cache.delete(this.#nextToForget() ?? key)
  }

  #nextToForget(): string | undefined {
    const nowMs = this.#clock.monotonicMs()
    for (const [key, { isAllowed, untilMs }] of this.#cache) if (!isAllowed || untilMs <= nowMs) return key
    return undefined
  }
}
