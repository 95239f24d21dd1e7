// SPDX-License-Identifier: Apache-2.0
import type { Server, Socket } from 'node:net'
import { loadNativeAddon } from './native-addon.ts'

/**
 * Returns the file descriptor of a socket or server, or null if it is closed. Node does not expose it, but stores it in
 * the same private field in all versions.
 */
export function getSocketDescriptor(socket: Socket | Server): number | null {
  const handle: unknown = Reflect.get(socket, '_handle')
  const fd: unknown = typeof handle === 'object' && handle !== null ? Reflect.get(handle, 'fd') : undefined
  return typeof fd === 'number' && fd >= 0 ? fd : null
}

/** Returns the user ID of the process at the other end of a Unix socket, or null if the kernel does not provide it. */
export function getUnixSocketPeerUid(socket: Socket): number | null {
  const fd = getSocketDescriptor(socket)
  const uid = fd === null ? -1 : loadNativeAddon().peerUser(fd)
  return uid < 0 ? null : uid
}
