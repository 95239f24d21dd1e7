// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the kubelet's probes: /healthz (the event loop is running) and /readyz (all readiness conditions of the daemon
 * are met).
 */
import { type HttpAnswer, plain, requestListener } from './answer.ts'
import { type Listener, plainServer } from './listen.ts'
import type { Readiness } from './readiness.ts'
import { type Bind, bindOnce } from './retrying-binder.ts'

/**
 * Starts the server for /healthz and /readyz on `host`, or on all interfaces if `host` is undefined. Throws an
 * OperationalError with code `taken` if the port is in use.
 */
export async function openHealth(
  readiness: Readiness,
  { port, host }: Readonly<{ port: number; host: string | undefined }>,
  bind: Bind = bindOnce,
): Promise<Listener> {
  const server = plainServer(
    requestListener('the health listener', ({ url = '' }, path) =>
      answerFor(readiness, path, url.includes('?verbose')),
    ),
  )
  return await bind(server, { port, host, flag: 'health-probe-port' })
}

function answerFor(readiness: Readiness, path: string, verbose: boolean): HttpAnswer {
  if (path === '/healthz') return plain(200, 'ok')
  if (path !== '/readyz') return plain(404, 'there are /healthz and /readyz here')
  const status = readiness.ready ? 200 : 503
  if (readiness.ready && !verbose) return plain(status, 'ok')
  return plain(status, `${readiness.describe()}readyz check ${readiness.ready ? 'passed' : 'failed'}`)
}
