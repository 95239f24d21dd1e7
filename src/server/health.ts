// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the kubelet's probes: /healthz (the event loop is running) and /readyz (all readiness conditions of the daemon
 * are met).
 */
import { buildTextResponse, createRequestListener, type HttpResponse } from './http-response.ts'
import { createHttpServer, type ListeningServer } from './http-server.ts'
import type { ReadinessChecks } from './readiness.ts'
import { type BindPortFn, bindPortOnce } from './retrying-port-binder.ts'

/**
 * Starts the server for /healthz and /readyz on `host`, or on all interfaces if `host` is undefined. Throws an
 * OperationalError with code `addressInUse` if the port is in use.
 */
export async function startHealthServer(
  readiness: ReadinessChecks,
  { port, host }: Readonly<{ port: number; host: string | undefined }>,
  bind: BindPortFn = bindPortOnce,
): Promise<ListeningServer> {
  const server = createHttpServer(
    createRequestListener('the health server', ({ url = '' }, path) =>
      buildHealthResponse(readiness, path, url.includes('?verbose')),
    ),
  )
  return await bind(server, { port, host, flag: 'health-probe-port' })
}

function buildHealthResponse(readiness: ReadinessChecks, path: string, verbose: boolean): HttpResponse {
  if (path === '/healthz') return buildTextResponse(200, 'ok')
  if (path !== '/readyz') return buildTextResponse(404, 'not found: this port serves /healthz and /readyz')

  const status = readiness.ready ? 200 : 503
  if (readiness.ready && !verbose) return buildTextResponse(status, 'ok')
  return buildTextResponse(status, `${readiness.describe()}readyz check ${readiness.ready ? 'passed' : 'failed'}`)
}
