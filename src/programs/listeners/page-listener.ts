// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the web UI and its admin API endpoints on 127.0.0.1. Users reach it with `kubectl port-forward`, so the RBAC
 * permission for that serves as the login, and no other Pod or host can connect. Responses are computed at most once
 * per second and shared by all clients.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { Clock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import { type HttpAnswer, plain, type Respond, requestListener } from './answer.ts'
import { CLUSTER_DOCUMENTS, type ClusterDocumentName, type Documents, documentAnswer, documentAt } from './documents.ts'
import { type Listener, listen, plainServer } from './listen.ts'
import { NO_PAGE, readPage } from './page-file.ts'

/** The port of the web UI in a cluster if --page-port is not set. */
export const PAGE_PORT = 7480
/** Time in milliseconds for which a response is cached. */
const FRESH_MS = 1000
/** Time in milliseconds for which a response is cached if it requires the API server to search Events. */
const EVENTS_FRESH_MS = 10_000
/** The HTML contains its own Content Security Policy, but framing can be forbidden only in a response header. */
const HEADERS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "frame-ancestors 'none'",
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
}

export type PageOptions = Readonly<{
  port: number
  /** Returns the admin API handlers, or null while the controller is starting. */
  documents(): Documents | null
  clock: Clock
  log: Log
}>

/**
 * Starts the web UI server on 127.0.0.1. Returns null and logs a warning if the port is in use, because address
 * allocation must not fail for the sake of the UI.
 */
export async function openPage({ port, documents, clock, log }: PageOptions): Promise<Listener | null> {
  const server = plainServer(requestListener('the page', pageAnswers(documents, clock)))
  try {
    return await listen(server, { port, host: '127.0.0.1' }, `port ${port} for the page`)
  } catch (error) {
    if (!(error instanceof Fault)) throw error
    log.warn(`the page is not served: ${error.message}; --page-port chooses another one`)
    return null
  }
}

function pageAnswers(documents: PageOptions['documents'], clock: Clock): Respond {
  const latest = new Map<string, Promise<HttpAnswer>>()
  const shared = (url: string, name: ClusterDocumentName, known: Documents): Promise<HttpAnswer> => {
    const found = latest.get(url)
    if (found) return found
    const answer = textOf(documentAnswer(known, name, url))
    latest.set(url, answer)
    clock.after(name === 'moves' ? EVENTS_FRESH_MS : FRESH_MS, () => latest.delete(url))
    return answer
  }
  return async ({ headers, url = '' }, path) => {
    const why = whyRefused(headers)
    if (why !== null) return plain(403, why)
    if (path === '/') {
      const html = readPage()
      if (html === null) return plain(503, NO_PAGE)
      return { status: 200, type: 'text/html; charset=utf-8', headers: HEADERS, pieces: [html] }
    }
    const name = documentAt(path, CLUSTER_DOCUMENTS)
    if (name === null) return plain(404, 'the page is at /')
    const known = documents()
    if (!known) return plain(503, 'this controller is still starting')
    return { ...(await shared(url, name, known)), headers: HEADERS }
  }
}

/** Buffers the body of a streamed response, so that it can be sent more than once. */
async function textOf(answering: Promise<HttpAnswer>): Promise<HttpAnswer> {
  const answer = await answering
  return { ...answer, pieces: [...answer.pieces] }
}

const OWN_HOST = /^(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?$/i
/**
 * Accepted values of the Sec-Fetch-Site header. `none` means that the user typed the URL or another application opened
 * it.
 */
const OWN_SITES: ReadonlySet<unknown> = new Set([undefined, 'same-origin', 'none'])

/**
 * Checks the Host, Origin and Sec-Fetch-Site headers of a web UI request. Returns the reason for denying it, or null if
 * it is allowed. Any web page in the same browser can send requests to localhost. The browser hides the responses from
 * that page unless its domain resolves to 127.0.0.1 (DNS rebinding), in which case `Host` contains that domain.
 * Cross-site requests are denied too, so that they cannot put load on the controller.
 */
export function whyRefused({ host = '', origin, ...others }: IncomingHttpHeaders): string | null {
  if (!OWN_HOST.test(host)) return 'this page has the address http://localhost or http://127.0.0.1, and no other name'
  const isOwn = OWN_SITES.has(others['sec-fetch-site']) && (origin === undefined || origin === `http://${host}`)
  return isOwn ? null : 'another web page sent this request; open the address by hand'
}
