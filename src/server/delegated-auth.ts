// SPDX-License-Identifier: Apache-2.0
/**
 * Delegates authentication and authorization of HTTPS requests to the API server, with a TokenReview for the bearer
 * token and a SubjectAccessReview for the path. Every cluster lets all its users get `/api/*` for discovery, so the
 * admin API under /api/v1/ also requires permission to get `/metrics`. Decisions are cached briefly, so that a scraper
 * causes only two occasional requests and a revoked permission soon takes effect.
 */
import { createHash } from 'node:crypto'
import type { KubeApi } from '../kube/api.ts'
import { reviewAccess, reviewToken } from '../kube/auth-review.ts'
import type { Clock } from '../lib/clock.ts'

/**
 * The result of authorizing a request. `unauthorized`: the token is missing or unknown. `forbidden`: its user lacks
 * permission. `busy`: too many reviews are in flight.
 */
export type AccessDecision = 'allowed' | 'unauthorized' | 'forbidden' | 'busy'

/**
 * Time in milliseconds for which an authorization decision is cached. A longer time means fewer API requests, but a
 * revoked token keeps working for that long.
 */
const CACHE_TTL_MS = 10_000
/**
 * Maximum number of cached authorization decisions, about 200 bytes each. Above the limit the oldest denial is evicted
 * first, because any client can cause denials.
 */
const MAX_CACHE_ENTRIES = 256
/**
 * Maximum number of concurrent token reviews per source address. Forged tokens must neither flood the API server nor
 * lock out other clients.
 */
const MAX_CONCURRENT_REVIEWS = 4

const METRICS_PATH = '/metrics'

type CacheEntry = { readonly decision: Promise<AccessDecision>; readonly expiresAtMs: number; isAllowed: boolean }

/** Authorizes bearer tokens with TokenReview and SubjectAccessReview, and caches the decisions. */
export class DelegatedAuthorizer {
  readonly #api: KubeApi
  readonly #clock: Clock
  /** Cached decisions, oldest first. The key is a digest of the token and path, so that no token is stored. */
  readonly #cache = new Map<string, CacheEntry>()
  /** The number of in-flight reviews, by source address. */
  readonly #inFlightReviews = new Map<string, number>()

  constructor(api: KubeApi, clock: Clock) {
    this.#api = api
    this.#clock = clock
  }

  /**
   * Decides whether the client with this Authorization header may get `path`. `source` identifies the client's address
   * (`getClientRateLimitKey`). Throws a KubeError if the API server does not respond.
   */
  async authorize(authorization: string | undefined, path: string, source: string): Promise<AccessDecision> {
    const token = /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1]
    if (token === undefined) return 'unauthorized'
    return await this.#decide(`${path}\n${token}`, source, () => this.#review(token, path))
  }

  /**
   * Decides whether a token belongs to the expected user and is bound to the expected audience. Throws a KubeError if
   * the API server does not respond.
   */
  async authenticate(
    token: string,
    { username, audience }: Readonly<{ username: string; audience: string }>,
    source: string,
  ): Promise<AccessDecision> {
    if (token === '') return 'unauthorized'
    return await this.#decide(`${username}\n${audience}\n${token}`, source, async () => {
      const user = await reviewToken(this.#api, token, audience)
      if (!user) return 'unauthorized'
      return user.username === username ? 'allowed' : 'forbidden'
    })
  }

  /** Returns the cached decision for `subject`, or else calls `review` within the concurrency limit. */
  async #decide(subject: string, source: string, review: () => Promise<AccessDecision>): Promise<AccessDecision> {
    const key = createHash('sha256').update(subject).digest('base64')
    const cached = this.#cache.get(key)
    if (cached && this.#clock.monotonicMs() < cached.expiresAtMs) return cached.decision

    const inFlight = this.#inFlightReviews.get(source) ?? 0
    if (inFlight >= MAX_CONCURRENT_REVIEWS) return 'busy'
    this.#inFlightReviews.set(source, inFlight + 1)

    // The promise is cached at once, so that concurrent requests share one review. `isAllowed` is used only to choose
    // an entry to evict: denials are evicted first.
    const expiresAtMs = this.#clock.monotonicMs() + CACHE_TTL_MS
    const entry: CacheEntry = { decision: review(), expiresAtMs, isAllowed: false }
    this.#addToCache(key, entry)

    try {
      const decision = await entry.decision
      entry.isAllowed = decision === 'allowed'
      return decision
    } catch (error) {
      if (this.#cache.get(key) === entry) this.#cache.delete(key) // Errors are not cached, so the next request retries.
      throw error
    } finally {
      this.#releaseReviewSlot(source)
    }
  }

  /** Authenticates the token, and checks that its user may get both /metrics and `path`. */
  async #review(token: string, path: string): Promise<AccessDecision> {
    const user = await reviewToken(this.#api, token)
    if (!user) return 'unauthorized'

    for (const requiredPath of new Set([METRICS_PATH, path])) {
      const isAllowed = await reviewAccess(this.#api, user, { verb: 'get', path: requiredPath })
      if (!isAllowed) return 'forbidden'
    }
    return 'allowed'
  }

  #releaseReviewSlot(source: string): void {
    const remaining = (this.#inFlightReviews.get(source) ?? 0) - 1
    if (remaining > 0) this.#inFlightReviews.set(source, remaining)
    else this.#inFlightReviews.delete(source)
  }

  #addToCache(key: string, entry: CacheEntry): void {
    this.#cache.delete(key)
    this.#cache.set(key, entry)
    if (this.#cache.size > MAX_CACHE_ENTRIES) this.#cache.delete(this.#findEvictionCandidate() ?? key)
  }

  #findEvictionCandidate(): string | undefined {
    const nowMs = this.#clock.monotonicMs()
    for (const [key, { isAllowed, expiresAtMs }] of this.#cache) {
      if (!isAllowed || expiresAtMs <= nowMs) return key
    }
    return undefined
  }
}
