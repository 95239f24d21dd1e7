// SPDX-License-Identifier: Apache-2.0
/** Implements the client that CLI commands use to call a daemon's admin API over its local Unix socket. */
import { request } from 'node:http'
import type { Socket } from 'node:net'
import { Fault, reasonOf } from '../../lib/fault.ts'
import { peerUserOf } from '../../os/descriptor.ts'
import { type AnyDocumentName, documentPath } from './documents.ts'
import { isAdmitted, localPaths } from './local-socket.ts'

/**
 * Error codes of the local admin API client. `refused` means that the daemon responded with an error status; the
 * message contains the response body.
 */
export type AskFault = Readonly<{ code: 'noDaemon' | 'refused' }>

/** Identifies a daemon on this machine by its component name and the run directory that contains its socket. */
export type Daemon = Readonly<{ program: string; runDirectory: string }>
type Asked = Readonly<{ method: string; path: string }>

const TIMEOUT_MS = 5000

/**
 * Fetches an admin API endpoint from a local daemon and returns the JSON text. `query` holds the URL parameters. Any
 * user can bind a name in the abstract socket namespace, so there only a process of root or of the current user is
 * trusted. Throws an OperationalError with code `noDaemon` or `refused`.
 */
export async function askLocal(
  daemon: Daemon,
  document: AnyDocumentName,
  asked: Readonly<Record<string, string>> = {},
): Promise<string> {
  return await answerOf(daemon, { method: 'GET', path: documentPath(document, asked) })
}

/**
 * Sends an admin command to a local daemon and returns the response text. Throws an OperationalError with code
 * `noDaemon` or `refused`.
 */
export async function orderLocal(daemon: Daemon, order: Asked): Promise<string> {
  return (await answerOf(daemon, order)).trim()
}

async function answerOf(daemon: Daemon, asked: Asked): Promise<string> {
  const reasons: string[] = []
  for (const socketPath of localPaths(daemon.program, daemon.runDirectory)) {
    const answer = await ask(socketPath, asked).catch((error: unknown) => {
      reasons.push(reasonOf(error))
      return null
    })
    if (answer?.status === 200) return answer.body
    if (answer) throw new Fault<AskFault>({ code: 'refused' }, `the ${daemon.program} says: ${answer.body.trim()}`)
  }
  const message = `no ${daemon.program} answers on this machine: ${reasons.join('; ').replaceAll('\0', '@')}`
  throw new Fault<AskFault>({ code: 'noDaemon' }, message)
}

async function ask(socketPath: string, { method, path }: Asked): Promise<{ status: number; body: string }> {
  const { promise, resolve, reject } = Promise.withResolvers<{ status: number; body: string }>()
  const asking = request({ socketPath, method, path, agent: false, timeout: TIMEOUT_MS }, (response) => {
    let body = ''
    response.setEncoding('utf8').on('data', (text: string) => (body += text))
    response.on('end', () => resolve({ status: response.statusCode ?? 0, body })).on('error', reject)
  })
  // A socket file needs no check, because only the owner of the run directory can create it.
  if (socketPath.startsWith('\0')) asking.on('socket', (socket) => socket.once('connect', () => distrust(socket)))
  asking.on('timeout', () => asking.destroy(new Error(`no answer within ${TIMEOUT_MS / 1000} s`)))
  asking.on('error', reject).end()
  return await promise
}

function distrust(socket: Socket): void {
  const user = peerUserOf(socket)
  if (isAdmitted(user, process.geteuid?.() ?? 0)) return
  socket.destroy(new Error(`whoever listens there is user ${user ?? 'unknown'}, neither root nor us`))
}
