// SPDX-License-Identifier: Apache-2.0
/** Implements the GET handlers for /metrics and the admin API, with and without token authorization. */
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import { METRICS_TYPE, type Metrics } from '../../lib/metrics.ts'
import { sourceOf } from '../../lib/room.ts'
import { type HttpAnswer, plain, type Respond } from './answer.ts'
import { ALL_DOCUMENTS, type Documents, documentAnswer, documentAt, documentPath } from './documents.ts'
import type { AccessDecision, Gatekeeper } from './gatekeeper.ts'

export type Readable = Readonly<{
  metrics: Metrics
  /**
   * Returns the admin API handlers, or null while the daemon is starting. The servers listen before the daemon has any
   * state.
   */
  documents(): Documents | null
}>

const STARTING = plain(503, 'this is still starting: /readyz?verbose on the health port says what it waits for')

/** Creates the handler for the plain HTTP port, which serves only /metrics and requires no authentication. */
export function openly({ metrics }: Readable): Respond {
  return (_request, path) => {
    if (path === '/metrics') return metricsAnswer(metrics)
    if (documentAt(path, ALL_DOCUMENTS) === null) return plain(404, 'there is /metrics here')
    return plain(404, 'documents are served by HTTPS (--metrics-secure=true, or --port=9120) and on the local socket')
  }
}

/** Creates the handler for the local socket, which serves /metrics and the whole admin API without a token. */
export function locally({ metrics, documents }: Readable): Respond {
  return ({ url = '' }, path) => {
    const name = documentAt(path, ALL_DOCUMENTS)
    if (name === null) return path === '/metrics' ? metricsAnswer(metrics) : nothingAt(path)
    const known = documents()
    return known === null ? STARTING : documentAnswer(known, name, url)
  }
}

/**
 * Creates the handler for the HTTPS port, which serves /metrics and the admin API to clients that the API server
 * authorizes. `getAuthorizer` returns null while the daemon is starting.
 */
export function guarded(readable: Readable, gatekeeperOf: () => Gatekeeper | null, log: Log): Respond {
  const answer = locally(readable)
  return async (request, path) => {
    const gatekeeper = gatekeeperOf()
    if (!gatekeeper) return STARTING
    try {
      const source = sourceOf(request.socket.remoteAddress ?? '')
      const decision = await gatekeeper.admit(request.headers.authorization, path, source)
      return decision === 'allowed' ? await answer(request, path) : refusal(decision, path)
    } catch (error) {
      if (!(error instanceof Fault)) throw error
      log.warn(`cannot tell who may read ${path}: ${error.message}`)
      return plain(503, 'the API server does not say who you are: see the log')
    }
  }
}

function metricsAnswer(metrics: Metrics): HttpAnswer {
  return { status: 200, type: METRICS_TYPE, pieces: metrics.lines() }
}

function nothingAt(path: string): HttpAnswer {
  const documents = ALL_DOCUMENTS.map((name) => documentPath(name))
  return plain(404, `there is nothing at ${JSON.stringify(path)}; there are /metrics, ${documents.join(', ')}`)
}

function refusal(decision: Exclude<AccessDecision, 'allowed'>, path: string): HttpAnswer {
  switch (decision) {
    case 'unauthorized':
      return plain(401, 'Unauthorized: send a bearer token of this cluster')
    case 'forbidden':
      return plain(403, `Forbidden: this needs the right to get the nonResourceURLs /metrics and ${path}`)
    case 'busy':
      return plain(503, 'too many tokens are being reviewed: try again')
  }
}
