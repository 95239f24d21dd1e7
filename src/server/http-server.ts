// SPDX-License-Identifier: Apache-2.0
/** Creates, starts and closes HTTP servers with timeouts and connection limits. */
import { createServer, type RequestListener, type Server } from 'node:http'
import { createServer as createSecureServer, type Server as SecureServer, type ServerOptions } from 'node:https'
import type { ListenOptions, Socket } from 'node:net'
import { runInBackground } from '../lib/background-task.ts'
import { getErrorCode, getErrorMessage, OperationalError } from '../lib/errors.ts'
import { HttpConnectionLimiter } from '../lib/http-connection-limiter.ts'
import { limitAcceptRate } from '../os/accept-rate-limit.ts'

export type ListenErrorDetails = Readonly<{ code: 'badCertificate' | 'badFlag' | 'addressInUse' | 'system' }>

/**
 * Maximum number of connections per HTTP server. A metrics scraper needs only one, and excess connections must not
 * consume memory or lock out the kubelet.
 */
const MAX_CONNECTIONS = 64
/** Timeout in milliseconds for receiving the request headers. Request bodies are ignored. */
const HEADERS_TIMEOUT_MS = 5000
const IDLE_TIMEOUT_MS = 60_000

const TIMEOUT_OPTIONS = {
  headersTimeout: HEADERS_TIMEOUT_MS,
  requestTimeout: HEADERS_TIMEOUT_MS,
  connectionsCheckingInterval: HEADERS_TIMEOUT_MS,
  keepAliveTimeout: IDLE_TIMEOUT_MS,
}

/** Creates a plain HTTP server with timeouts, a connection limit and an accept rate limit. */
export function createHttpServer(listener: RequestListener): Server {
  return applyConnectionLimits(createServer(TIMEOUT_OPTIONS, listener))
}

/**
 * Creates an HTTPS server with timeouts, a connection limit and an accept rate limit. `options` holds the certificate,
 * the key and the TLS settings. Handshakes wait for `certificateSet`, for a caller that sets the certificate later.
 */
export function createHttpsServer(
  options: ServerOptions,
  listener: RequestListener,
  certificateSet?: Promise<void>,
): SecureServer {
  const server = createSecureServer({ ...TIMEOUT_OPTIONS, ...options, handshakeTimeout: HEADERS_TIMEOUT_MS }, listener)
  if (certificateSet) delayHandshakes(server, certificateSet)
  return applyConnectionLimits(server)
}

/**
 * Makes a server accept connections but start their TLS handshakes only after `until` resolves.
 *
 * Call this on a new server, before the connection limits are attached. Every `connection` listener that exists at this
 * point is delayed, and the limits must also apply to waiting clients.
 */
function delayHandshakes(server: SecureServer, until: Promise<void>): void {
  // Node's own listeners start the handshake. They are taken off the server here, and called after the wait.
  const listeners = server.listeners('connection')
  const startHandshake = async (socket: Socket) => {
    socket.on('error', () => {}) // A client may reset the connection while it waits.
    await until
    if (socket.destroyed) return
    for (const listener of listeners) listener.call(server, socket)
  }

  server.removeAllListeners('connection')
  server.on('connection', (socket: Socket) => runInBackground('starting a TLS handshake', startHandshake(socket)))
}

function applyConnectionLimits<S extends Server | SecureServer>(server: S): S {
  new HttpConnectionLimiter({ limit: MAX_CONNECTIONS, costPerConnection: 1 }).attach(server)
  limitAcceptRate(server)
  return server
}

/**
 * A server that is listening. `port` is the bound port, which the kernel chooses if 0 was requested. It is 0 for a Unix
 * socket.
 */
export type ListeningServer = Readonly<{ port: number; close(): Promise<void> }>

/**
 * Starts a server and resolves once it is listening. Throws an OperationalError with code `addressInUse` if the address
 * is in use, and `system` otherwise. `name` identifies the server in the error message.
 */
export async function listen(
  server: Server | SecureServer,
  options: ListenOptions,
  name: string,
): Promise<ListeningServer> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  server.once('listening', resolve).once('error', reject).listen(options)

  try {
    await promise
  } catch (error) {
    const isInUse = getErrorCode(error) === 'EADDRINUSE'
    const message = isInUse
      ? `${name}: another process is already listening on it`
      : `${name}: ${getErrorMessage(error)}`
    throw new OperationalError<ListenErrorDetails>({ code: isInUse ? 'addressInUse' : 'system' }, message, error)
  } finally {
    server.off('listening', resolve).off('error', reject)
  }

  const address = server.address()
  const port = typeof address === 'object' && address !== null ? address.port : 0
  return { port, close: () => closeServer(server) }
}

/** Time that a stopping server gives to the requests in progress. */
const CLOSE_GRACE_MS = 500

/** Closes idle connections at once and the others after CLOSE_GRACE_MS. Resolves when no connection is left. */
async function closeServer(server: Server | SecureServer): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  server.close(() => resolve())
  server.closeIdleConnections()

  const forceCloseTimer = setTimeout(() => server.closeAllConnections(), CLOSE_GRACE_MS)
  await promise
  clearTimeout(forceCloseTimer)
}
