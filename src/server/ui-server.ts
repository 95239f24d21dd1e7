// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the web UI from the controller, on 127.0.0.1 only, so that no other Pod or host can connect. This is for
 * directory mode and `kubectl port-forward`; `kubectl metallb ui` uses the live API instead.
 */
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { type AdminApiHandlers, serveAdminEndpoint } from './admin-endpoints.ts'
import { buildTextResponse, createRequestListener } from './http-response.ts'
import { createHttpServer, type ListeningServer, listen } from './http-server.ts'
import { createUiHandler, type ServeEndpointFn } from './ui-handler.ts'

/** The port of the web UI in a cluster if --ui-port is not set. */
export const DEFAULT_UI_PORT = 7480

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
  const serveEndpoint: ServeEndpointFn = async (name, url) => {
    const handlers = adminHandlers()
    return handlers
      ? await serveAdminEndpoint(handlers, name, url)
      : buildTextResponse(503, 'this controller is still starting')
  }
  const server = createHttpServer(createRequestListener('the web UI server', createUiHandler(serveEndpoint, clock)))
  try {
    return await listen(server, { port, host: '127.0.0.1' }, `port ${port} for the web UI`)
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    log.warn(`the web UI is disabled: ${error.message}; choose another port with --ui-port`)
    return null
  }
}
