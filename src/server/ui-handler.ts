// SPDX-License-Identifier: Apache-2.0
/** Handles the requests of the web UI. Responses are computed at most once per second and shared by all clients. */
import type { IncomingHttpHeaders } from 'node:http'
import type { Clock } from '../lib/clock.ts'
import { matchAdminEndpoint } from './admin-endpoints.ts'
import { buildTextResponse, type HttpResponse, type RequestHandler } from './http-response.ts'
import { readUiHtml, UI_MISSING_MESSAGE } from './ui-asset.ts'

const UI_ENDPOINTS = ['status', 'explain'] as const
type UiEndpoint = (typeof UI_ENDPOINTS)[number]

/** Computes the response of an endpoint that the page uses. `url` includes the query string. */
export type ServeEndpointFn = (name: UiEndpoint, url: string) => Promise<HttpResponse>

/** Time in milliseconds for which a response is cached. */
const CACHE_TTL_MS = 1000
/** The HTML contains its own Content Security Policy, but framing can be forbidden only in a response header. */
const SECURITY_HEADERS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
}

/** Creates the handler that serves the page and its data to clients on this machine. */
export function createUiHandler(serveEndpoint: ServeEndpointFn, clock: Pick<Clock, 'after'>): RequestHandler {
  const cache = new Map<string, Promise<HttpResponse>>()
  const getCachedResponse = (name: UiEndpoint, url: string): Promise<HttpResponse> => {
    const cached = cache.get(url)
    if (cached) return cached

    const response = bufferResponse(serveEndpoint(name, url))
    cache.set(url, response)
    clock.after(CACHE_TTL_MS, () => cache.delete(url))
    return response
  }

  return async ({ headers, url = '' }, path) => {
    // The page has no data, and the CLI opens it from a local file, which a browser counts as another site.
    const denial = checkRequestOrigin(path === '/' ? { host: headers.host } : headers)
    if (denial !== null) return buildTextResponse(403, denial)

    if (path === '/') {
      const html = readUiHtml()
      if (html === null) return buildTextResponse(503, UI_MISSING_MESSAGE)
      return { status: 200, type: 'text/html; charset=utf-8', headers: SECURITY_HEADERS, chunks: [html] }
    }

    const name = matchAdminEndpoint(path, UI_ENDPOINTS)
    if (name === null) return buildTextResponse(404, 'not found: the web UI is at /')
    const response = await getCachedResponse(name, url)
    return { ...response, headers: SECURITY_HEADERS }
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
 * Cross-site requests are denied too, so that they cannot put load on the cluster.
 */
export function checkRequestOrigin({ host = '', origin, ...others }: IncomingHttpHeaders): string | null {
  if (!LOCALHOST_PATTERN.test(host)) {
    return 'invalid Host header: open the web UI at http://localhost or http://127.0.0.1'
  }

  const isSameOrigin =
    ALLOWED_FETCH_SITES.has(others['sec-fetch-site']) && (origin === undefined || origin === `http://${host}`)
  return isSameOrigin ? null : 'cross-origin requests are not allowed; enter the URL in the browser directly'
}
