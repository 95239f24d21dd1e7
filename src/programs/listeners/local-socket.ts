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
import { Fault, reasonOf } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import { peerUserOf } from '../../os/descriptor.ts'
import { type Respond, requestListener } from './answer.ts'
import { type Listener, listen, plainServer } from './listen.ts'
import { type Orders, obey } from './orders.ts'
import type { RunDirectory } from './run-directory.ts'

export type LocalSocket = Readonly<{ path: string; close(): Promise<void> }>
type Place = Readonly<{
  program: string
  directory: RunDirectory
  /** Returns the admin commands that allowed users may run, or null while the daemon cannot execute any. */
  orders?: () => Orders | null
}>

/**
 * Returns the possible addresses of a daemon's Unix socket in the order to try them: the file in the run directory,
 * then the abstract name.
 */
export function localPaths(program: string, runDirectory: string): readonly string[] {
  return [join(runDirectory, `${program}.sock`), `\0metallb-${program}`]
}

/**
 * Starts the admin API on the daemon's Unix socket. Returns null and logs a warning if neither the socket file nor the
 * abstract name can be bound.
 */
export async function openLocalSocket(
  { program, directory, orders = () => null }: Place,
  respond: Respond,
  log: Log,
): Promise<LocalSocket | null> {
  const [file = '', abstract = ''] = localPaths(program, directory.path)
  const reasons: string[] = []
  for (const path of directory.usable ? [file, abstract] : [abstract]) {
    const server = plainServer(requestListener('the local socket', respond, (...order) => obey(orders(), ...order)))
    server.on('connection', (socket) => admit(socket, log))
    try {
      const { close } = await listenAt(server, path)
      return { path, close }
    } catch (error) {
      if (!(error instanceof Fault)) throw error
      reasons.push(error.message)
    }
  }
  log.warn(`there is no local socket: ${reasons.join('; ')}`)
  return null
}

/**
 * Returns whether the uid of a Unix socket peer is root or equals `selfUser`. `user` is null if the kernel did not
 * report it, which is not trusted.
 */
export function isAdmitted(user: number | null, own: number): boolean {
  return user !== null && (user === 0 || user === own)
}

function admit(socket: Socket, log: Log): void {
  const user = peerUserOf(socket)
  if (isAdmitted(user, process.geteuid?.() ?? 0)) return
  log.warn(`refused a local connection of user ${user}: only root and the user of this process are admitted`)
  socket.destroy()
}

async function listenAt(server: Server, path: string): Promise<Listener> {
  const isFile = !path.startsWith('\0')
  const name = `local socket ${isFile ? path : `@${path.slice(1)}`}`
  // unlink can fail if another process was faster or the directory forbids it. In that case listen reports the reason.
  if (isFile && (await isLeftOver(path))) await unlink(path).catch(() => {})
  const mask = process.umask(0o177) // bind(2) applies the umask, so the file gets mode 0600.
  try {
    const listening = listen(server, { path }, name)
    process.umask(mask)
    return await listening
  } finally {
    process.umask(mask)
  }
}

/** Returns whether a socket file has no listener, which happens when its process was killed. */
async function isLeftOver(path: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const socket = connect(path)
  socket.once('connect', () => resolve(false))
  socket.once('error', (error) => resolve(reasonOf(error).includes('ECONNREFUSED')))
  const leftOver = await promise
  socket.destroy()
  return leftOver
}
