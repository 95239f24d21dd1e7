// SPDX-License-Identifier: Apache-2.0
/**
 * Serves the admin API on a Unix socket, which local users can access without a token. The socket is a file in the run
 * directory or, if that is not writable, a name in the abstract namespace (unix(7)), which has no file permissions. In
 * both cases the kernel reports the user who connects, and only root and the daemon's user are allowed.
 */
import { unlink } from 'node:fs/promises'
import type { Server } from 'node:http'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { getErrorCode, OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { getUnixSocketPeerUid } from '../os/socket-descriptor.ts'
import { type AdminCommands, handleAdminCommand } from './admin-commands.ts'
import { createRequestListener, type RequestHandler } from './http-response.ts'
import { createHttpServer, type ListeningServer, listen } from './http-server.ts'
import type { RunDirectory } from './run-directory.ts'

export type AdminSocketServer = Readonly<{ path: string; close(): Promise<void> }>
type LocalSocketOptions = Readonly<{
  component: string
  directory: RunDirectory
  /** Returns the admin commands that allowed users may run, or null while the daemon cannot execute any. */
  adminCommands?: () => AdminCommands | null
}>

/**
 * Returns the possible addresses of a daemon's Unix socket in the order to try them: the file in the run directory,
 * then the abstract name.
 */
export function listAdminSocketPaths(component: string, runDirectory: string): readonly string[] {
  return [join(runDirectory, `${component}.sock`), `\0metallb-${component}`]
}

/**
 * Starts the admin API on the daemon's Unix socket. Returns null and logs a warning if neither the socket file nor the
 * abstract name can be bound.
 */
export async function openAdminSocket(
  { component, directory, adminCommands = () => null }: LocalSocketOptions,
  handler: RequestHandler,
  log: Log,
): Promise<AdminSocketServer | null> {
  const [file = '', abstract = ''] = listAdminSocketPaths(component, directory.path)
  const paths = directory.usable ? [file, abstract] : [abstract]
  const handleCommand = (method: string, path: string) => handleAdminCommand(adminCommands(), method, path)

  const reasons: string[] = []
  for (const path of paths) {
    const server = createHttpServer(createRequestListener('the local socket', handler, handleCommand))
    server.on('connection', (socket) => rejectUntrustedPeer(socket, log))
    try {
      const { close } = await listenOnSocketPath(server, path)
      return { path, close }
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      reasons.push(error.message)
    }
  }

  log.warn(`cannot open the local socket: ${reasons.join('; ')}`)
  return null
}

/**
 * Returns whether the uid of a Unix socket peer is root or equals `selfUser`. `user` is null if the kernel did not
 * report it, which is not trusted.
 */
export function isRootOrSameUser(user: number | null, selfUser: number): boolean {
  return user !== null && (user === 0 || user === selfUser)
}

function rejectUntrustedPeer(socket: Socket, log: Log): void {
  const user = getUnixSocketPeerUid(socket)
  if (isRootOrSameUser(user, process.geteuid?.() ?? 0)) return
  log.warn(`rejected a local connection from user ${user}: only root and the user of this process are allowed`)
  socket.destroy()
}

/** Listens on a socket file, replacing a stale one, or on an abstract name, which starts with NUL. */
async function listenOnSocketPath(server: Server, path: string): Promise<ListeningServer> {
  const isFile = !path.startsWith('\0')
  const name = `local socket ${isFile ? path : `@${path.slice(1)}`}`

  // unlink can fail if another process was faster or the directory forbids it. In that case listen reports the reason.
  if (isFile && (await isStaleSocket(path))) await unlink(path).catch(() => {})

  // bind(2) applies the umask, so the file gets mode 0600. `listen` binds before it returns. The umask is shared by the
  // whole process, so it is restored at once instead of after the wait. The `finally` covers an exception.
  const previousMask = process.umask(0o177)
  try {
    const listening = listen(server, { path }, name)
    process.umask(previousMask)
    return await listening
  } finally {
    process.umask(previousMask)
  }
}

/** Returns whether a socket file has no listener, which happens when its process was killed. */
async function isStaleSocket(path: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const socket = connect(path)
  socket.once('connect', () => resolve(false))
  socket.once('error', (error) => resolve(getErrorCode(error) === 'ECONNREFUSED'))

  const isStale = await promise
  socket.destroy()
  return isStale
}
