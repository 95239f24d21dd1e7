// SPDX-License-Identifier: Apache-2.0
/** Authenticates and rate-limits the requests of the live API, before a daemon's own handler sees them. */
import type { IncomingMessage } from 'node:http'
import type { Clock } from '../lib/clock.ts'
import { getClientRateLimitKey } from '../lib/connection-limiter.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { countBucketTokens, type RateLimit, type TokenBucket } from '../lib/token-bucket.ts'
import type { DelegatedAuthorizer } from './delegated-auth.ts'
import { buildTextResponse, type HttpResponse, type RequestHandler } from './http-response.ts'
import { LIVE_SERVICE_ACCOUNT, TOKEN_HEADER } from './live-protocol.ts'

/** A daemon's part of the live API. */
export type LiveApi = Readonly<{
  /** The namespace of the installation, and thus of the ServiceAccount whose tokens are accepted. */
  namespace: string
  audience: string
  /** Handles an authenticated request. May throw an OperationalError, which results in status 503. */
  handle: RequestHandler
}>

export type LiveHandlerOptions = Readonly<{
  /** Both return null while the daemon is starting. */
  getLiveApi(): LiveApi | null
  getAuthorizer(): Pick<DelegatedAuthorizer, 'authenticate'> | null
  clock: Clock
  log: Log
}>

/** Limits authenticated requests only, so that other clients cannot exhaust the limit. */
const RATE_LIMIT: RateLimit = { burst: 40, refillMs: 200 }
const MAX_CONCURRENT_REQUESTS = 8

/** Creates the handler for the paths below LIVE_PATH_PREFIX. */
export function createLiveHandler({ getLiveApi, getAuthorizer, clock, log }: LiveHandlerOptions): RequestHandler {
  let bucket: TokenBucket | undefined
  let inFlight = 0

  const handleWithinLimits = async (handle: () => ReturnType<RequestHandler>): Promise<HttpResponse> => {
    const atMs = clock.monotonicMs()
    const tokens = countBucketTokens(bucket, RATE_LIMIT, atMs)
    if (tokens < 1 || inFlight >= MAX_CONCURRENT_REQUESTS) {
      return buildTextResponse(429, 'too many live API requests: try again')
    }

    bucket = { tokens: tokens - 1, atMs }
    inFlight++
    try {
      return await handle()
    } finally {
      inFlight--
    }
  }

  return async (request, path) => {
    const live = getLiveApi()
    const authorizer = getAuthorizer()
    if (!live || !authorizer) return buildTextResponse(503, 'the live API is not available: the daemon may be starting')

    const { namespace, audience } = live
    const username = `system:serviceaccount:${namespace}:${LIVE_SERVICE_ACCOUNT}`
    const source = getClientRateLimitKey(request.socket.remoteAddress ?? '')

    try {
      const decision = await authorizer.authenticate(getHeader(request, TOKEN_HEADER), { username, audience }, source)
      if (decision === 'allowed') return await handleWithinLimits(() => live.handle(request, path))
      if (decision === 'busy') return buildTextResponse(429, 'too many tokens are being reviewed: try again')
      // The status is never 403, so that the CLI can distinguish this from a Forbidden error of the service proxy.
      return buildTextResponse(401, `expected a token of ${username} with audience ${audience} in ${TOKEN_HEADER}`)
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      log.warn('a live API request failed', { error: error.message })
      return buildTextResponse(503, "the request failed: see the daemon's log")
    }
  }
}

/** Returns the value of a request header, or '' if it is missing. `name` must be in lower case. */
export function getHeader({ headers }: Pick<IncomingMessage, 'headers'>, name: string): string {
  const value = headers[name]
  return typeof value === 'string' ? value : ''
}
