// SPDX-License-Identifier: Apache-2.0
/** Implements the GET handlers for /metrics and the admin API, with and without token authorization. */

import { getClientRateLimitKey } from '../lib/connection-limiter.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { METRICS_CONTENT_TYPE, type MetricRegistry } from '../lib/metric-registry.ts'
import {
  type AdminApiHandlers,
  ALL_ADMIN_ENDPOINTS,
  buildAdminPath,
  matchAdminEndpoint,
  serveAdminEndpoint,
} from './admin-endpoints.ts'
import type { AccessDecision, DelegatedAuthorizer } from './delegated-auth.ts'
import { buildJsonResponse, buildTextResponse, type HttpResponse, type RequestHandler } from './http-response.ts'

export type MetricsAndAdminSources = Readonly<{
  metrics: MetricRegistry
  /**
   * Returns the admin API handlers, or null while the daemon is starting. The servers listen before the daemon has any
   * state.
   */
  adminHandlers(): AdminApiHandlers | null
  /** Returns the body of /status on the plain HTTP port, or null if the daemon serves none. */
  readPublicStatus?: () => object | null
}>

const STARTING_RESPONSE = buildTextResponse(
  503,
  'the daemon is still starting: see /readyz?verbose on the health port for the reason',
)

/** Creates the handler for the plain HTTP port, which serves /metrics and any public status without authentication. */
export function createPublicMetricsHandler({ metrics, readPublicStatus }: MetricsAndAdminSources): RequestHandler {
  return (_request, path) => {
    if (path === '/metrics') return buildMetricsResponse(metrics)
    const status = path === '/status' ? readPublicStatus?.() : null
    if (status) return buildJsonResponse(status)

    if (matchAdminEndpoint(path, ALL_ADMIN_ENDPOINTS) === null) {
      return buildTextResponse(404, 'not found: this port serves only /metrics')
    }
    return buildTextResponse(
      404,
      'the admin API is served only over HTTPS (--metrics-secure=true, or --port=9120) and on the local socket',
    )
  }
}

/** Creates the handler for the local socket, which serves /metrics and the whole admin API without a token. */
export function createLocalAdminHandler({ metrics, adminHandlers }: MetricsAndAdminSources): RequestHandler {
  return ({ url = '' }, path) => {
    const name = matchAdminEndpoint(path, ALL_ADMIN_ENDPOINTS)
    if (name === null) return path === '/metrics' ? buildMetricsResponse(metrics) : buildNotFoundResponse(path)
    const handlers = adminHandlers()
    return handlers === null ? STARTING_RESPONSE : serveAdminEndpoint(handlers, name, url)
  }
}

/**
 * Creates the handler for the HTTPS port, which serves /metrics and the admin API to clients that the API server
 * authorizes. `getAuthorizer` returns null while the daemon is starting.
 */
export function createAuthorizedHandler(
  sources: MetricsAndAdminSources,
  getAuthorizer: () => DelegatedAuthorizer | null,
  log: Log,
): RequestHandler {
  const handle = createLocalAdminHandler(sources)
  return async (request, path) => {
    const authorizer = getAuthorizer()
    if (!authorizer) return STARTING_RESPONSE

    try {
      const source = getClientRateLimitKey(request.socket.remoteAddress ?? '')
      const decision = await authorizer.authorize(request.headers.authorization, path, source)
      return decision === 'allowed' ? await handle(request, path) : buildDenialResponse(decision, path)
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      log.warn(`cannot authorize a request for ${path}: ${error.message}`)
      return buildTextResponse(503, "the API server could not review the token: see the daemon's log")
    }
  }
}

function buildMetricsResponse(metrics: MetricRegistry): HttpResponse {
  return { status: 200, type: METRICS_CONTENT_TYPE, chunks: metrics.renderInBatches() }
}

function buildNotFoundResponse(path: string): HttpResponse {
  const paths = ALL_ADMIN_ENDPOINTS.map((name) => buildAdminPath(name))
  return buildTextResponse(404, `${JSON.stringify(path)} not found; available paths: /metrics, ${paths.join(', ')}`)
}

function buildDenialResponse(decision: Exclude<AccessDecision, 'allowed'>, path: string): HttpResponse {
  switch (decision) {
    case 'unauthorized':
      return buildTextResponse(401, 'Unauthorized: send a bearer token of this cluster')
    case 'forbidden':
      return buildTextResponse(
        403,
        `Forbidden: this requires RBAC permission to get the nonResourceURLs /metrics and ${path}`,
      )
    case 'busy':
      return buildTextResponse(503, 'too many tokens are being reviewed: try again')
  }
}
