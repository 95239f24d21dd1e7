// SPDX-License-Identifier: Apache-2.0
/** Implements the client that CLI commands use to call a daemon's admin API over its local Unix socket. */

import type { Socket } from 'node:net'
import { getErrorMessage, OperationalError } from '../lib/errors.ts'
import { getUnixSocketPeerUid } from '../os/socket-descriptor.ts'
import { type AdminEndpoint, buildAdminPath } from './admin-endpoints.ts'
import { isRootOrSameUser, listAdminSocketPaths } from './admin-socket-server.ts'
import { fetchText } from './http-client.ts'

/**
 * Error codes of the local admin API client. `refused` means that the daemon responded with an error status; the
 * message contains the response body.
 */
type LocalClientErrorDetails = Readonly<{ code: 'noDaemon' | 'refused' }>

/** Identifies a daemon on this machine by its component name and the run directory that contains its socket. */
export type LocalDaemonAddress = Readonly<{ component: string; runDirectory: string }>
type AdminRequest = Readonly<{ method: string; path: string }>

const TIMEOUT_MS = 10_000
const MAX_RESPONSE_BYTES = 256 * 2 ** 20

/**
 * Fetches an admin API endpoint from a local daemon and returns the JSON text. `query` holds the URL parameters. Any
 * user can bind a name in the abstract socket namespace, so such a socket is trusted only if it belongs to root or to
 * the current user. Throws an OperationalError with code `noDaemon` or `refused`.
 */
export async function queryLocalDaemon(
  daemon: LocalDaemonAddress,
  endpoint: AdminEndpoint,
  query: Readonly<Record<string, string>> = {},
): Promise<string> {
  return await requestFromDaemon(daemon, { method: 'GET', path: buildAdminPath(endpoint, query) })
}

/**
 * Sends an admin command to a local daemon and returns the response text. Throws an OperationalError with code
 * `noDaemon` or `refused`.
 */
export async function sendLocalCommand(daemon: LocalDaemonAddress, command: AdminRequest): Promise<string> {
  return (await requestFromDaemon(daemon, command)).trim()
}

/**
 * Tries each possible address of the daemon's socket, and returns the body from the first one that responds. Throws an
 * OperationalError with code `refused` if the status is not 200, or `noDaemon` if no address responds.
 */
async function requestFromDaemon(daemon: LocalDaemonAddress, adminRequest: AdminRequest): Promise<string> {
  const reasons: string[] = []
  for (const socketPath of listAdminSocketPaths(daemon.component, daemon.runDirectory)) {
    const result = await sendRequest(socketPath, adminRequest).catch((error: unknown) => {
      reasons.push(getErrorMessage(error))
      return null
    })
    if (result?.status === 200) return result.body
    if (result) {
      throw new OperationalError<LocalClientErrorDetails>(
        { code: 'refused' },
        `the ${daemon.component} responded: ${result.body.trim()}`,
      )
    }
  }

  // The name of an abstract socket starts with NUL, which is conventionally printed as @.
  const message = `cannot reach a ${daemon.component} on this machine: ${reasons.join('; ').replaceAll('\0', '@')}`
  throw new OperationalError<LocalClientErrorDetails>({ code: 'noDaemon' }, message)
}

async function sendRequest(
  socketPath: string,
  { method, path }: AdminRequest,
): Promise<{ status: number; body: string }> {
  // A socket file needs no check, because only the owner of the run directory can create it.
  const onSocket = (socket: Socket) => {
    const isAbstract = socketPath.startsWith('\0')
    if (isAbstract) socket.once('connect', () => verifyPeerUser(socket))
  }

  const { status, text } = await fetchText({
    socketPath,
    method,
    path,
    onSocket,
    timeoutMs: TIMEOUT_MS,
    maxBytes: MAX_RESPONSE_BYTES,
  })

  if (text === null) throw new Error(`its response is larger than ${MAX_RESPONSE_BYTES / 2 ** 20} MiB`)
  return { status, body: text }
}

function verifyPeerUser(socket: Socket): void {
  const user = getUnixSocketPeerUid(socket)
  if (isRootOrSameUser(user, process.geteuid?.() ?? 0)) return
  socket.destroy(new Error(`the socket belongs to user ${user ?? 'unknown'}, expected root or the current user`))
}
