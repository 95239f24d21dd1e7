// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the web UI and its admin API endpoints on 127.0.0.1. Users reach it with `kubectl port-forward`, so the RBAC
 * permission for that serves as the login, and no other Pod or host can connect. Responses are computed at most once
 * per second and shared by all clients.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import {
  type AdminApiHandlers,
  CLUSTER_ADMIN_ENDPOINTS,
  type ClusterAdminEndpoint,
  matchAdminEndpoint,
  serveAdminEndpoint,
} from './admin-endpoints.ts'
import { buildTextResponse, createRequestListener, type HttpResponse, type RequestHandler } from './http-response.ts'
import { createHttpServer, type ListeningServer, listen } from './http-server.ts'
import { readUiHtml, UI_MISSING_MESSAGE } from './ui-asset.ts'

/** The port of the web UI in a cluster if --ui-port is not set. */
export const DEFAULT_UI_PORT = 7480
/** Time in milliseconds for which the web UI's server caches an admin API response. */
const CACHE_TTL_MS = 1000
/**
 * Time in milliseconds for which the web UI's server caches a response that requires the API server to search Events.
 */
const EVENTS_CACHE_TTL_MS = 10_000
/**
 * HTTP security headers of the web UI. The HTML contains its own Content Security Policy, but framing can be forbidden
 * only in a response header.
 */
const SECURITY_HEADERS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
}

export type UiServerOptions = Readonly<{
  port: number
  /** Returns the admin API handlers, or null while the controller is starting. */
  adminHandlers(): AdminApiHandlers | null
  clock: Clock
  log: Log
}>

/**
 * Starts the web UI server on 127.0.0.1. Returns null and logs a warning if the port is in use, because address
 * allocation must not fail for the sake of the UI.
 */
export async function startUiServer({
  port,
  adminHandlers,
  clock,
  log,
}: UiServerOptions): Promise<ListeningServer | null> {
  const server = createHttpServer(createRequestListener('the web UI server', createUiHandler(adminHandlers, clock)))
  try {
    return await listen(server, { port, host: '127.0.0.1' }, `port ${port} for the web UI`)
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    log.warn(`the web UI is disabled: ${error.message}; choose another port with --ui-port`)
    return null
  }
}

function createUiHandler(adminHandlers: UiServerOptions['adminHandlers'], clock: Clock): RequestHandler {
  const cache = new Map<string, Promise<HttpResponse>>()
  const getCachedResponse = (
    url: string,
    name: ClusterAdminEndpoint,
    handlers: AdminApiHandlers,
  ): Promise<HttpResponse> => {
    const cached = cache.get(url)
    if (cached) return cached
    const response = bufferResponse(serveAdminEndpoint(handlers, name, url))
    cache.set(url, response)
    clock.after(name === 'moves' ? EVENTS_CACHE_TTL_MS : CACHE_TTL_MS, () => cache.delete(url))
    return response
  }
  return async ({ headers, url = '' }, path) => {
    const denial = checkRequestOrigin(headers)
    if (denial !== null) return buildTextResponse(403, denial)
    if (path === '/') {
      const html = readUiHtml()
      if (html === null) return buildTextResponse(503, UI_MISSING_MESSAGE)
      return { status: 200, type: 'text/html; charset=utf-8', headers: SECURITY_HEADERS, chunks: [html] }
    }
    const name = matchAdminEndpoint(path, CLUSTER_ADMIN_ENDPOINTS)
    if (name === null) return buildTextResponse(404, 'not found: the web UI is at /')
    const handlers = adminHandlers()
    if (!handlers) return buildTextResponse(503, 'this controller is still starting')
    return { ...(await getCachedResponse(url, name, handlers)), headers: SECURITY_HEADERS }
  }
}

/** Buffers the body of a streamed response, so that it can be sent more than once. */
async function bufferResponse(pending: Promise<HttpResponse>): Promise<HttpResponse> {
  const response = await pending
  return { ...response, chunks: [...response.chunks] }
}

const LOCALHOST_PATTERN = /^(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?$/i
/**
 * Accepted values of the Sec-Fetch-Site header. `none` means that the user typed the URL or another application opened
 * it.
 */
const ALLOWED_FETCH_SITES: ReadonlySet<unknown> = new Set([undefined, 'same-origin', 'none'])

/**
 * Checks the Host, Origin and Sec-Fetch-Site headers of a web UI request. Returns the reason for denying it, or null if
 * it is allowed. Any web page in the same browser can send requests to localhost. The browser hides the responses from
 * that page unless its domain resolves to 127.0.0.1 (DNS rebinding), in which case `Host` contains that domain.
 * Cross-site requests are denied too, so that they cannot put load on the controller.
 */
export function checkRequestOrigin({ host = '', origin, ...others }: IncomingHttpHeaders): string | null {
  if (!LOCALHOST_PATTERN.test(host))
    return 'invalid Host header: open the web UI at http://localhost or http://127.0.0.1'
  const isSameOrigin =
    ALLOWED_FETCH_SITES.has(others['sec-fetch-site']) && (origin === undefined || origin === `http://${host}`)
  return isSameOrigin ? null : 'cross-origin requests are not allowed; enter the URL in the browser directly'
}
