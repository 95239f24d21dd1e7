// SPDX-License-Identifier: Apache-2.0
import { getErrorMessage, OperationalError } from '../lib/errors.ts'
import type { NetworkErrorDetails, SocketAddress } from '../net/socket-interfaces.ts'

/** Error code and human-readable description for each socket errno. */
const ERRNO_DESCRIPTIONS: Readonly<Record<string, readonly [NetworkErrorDetails['code'], string]>> = {
  EADDRINUSE: ['addressInUse', 'address already in use'],
  EADDRNOTAVAIL: ['noAddress', 'this machine has no such address'],
  EACCES: ['system', 'permission denied; ports below 1024 require the capability NET_BIND_SERVICE'],
  ECONNREFUSED: ['refused', 'connection refused'],
  ECONNRESET: ['system', 'connection reset by peer'],
  EPIPE: ['system', 'connection reset by peer'],
  EHOSTUNREACH: ['unreachable', 'the host is not reachable'],
  EHOSTDOWN: ['unreachable', 'the host is not reachable'],
  ENETUNREACH: ['unreachable', 'no route to the destination network'],
  ENETDOWN: ['unreachable', 'the outgoing interface is down'],
  ETIMEDOUT: ['timeout', 'connection timed out'],
}

/**
 * Converts a socket error to an OperationalError. `action` completes the message "cannot …" and should name the
 * address.
 */
export function toNetworkError(thrown: unknown, action: string): OperationalError<NetworkErrorDetails> {
  const name: unknown = Reflect.get(Object(thrown), 'code')
  const known = typeof name === 'string' ? ERRNO_DESCRIPTIONS[name] : undefined
  const [code, description] = known ?? ['system', getErrorMessage(thrown)]
  return new OperationalError({ code }, `cannot ${action}: ${description}`, thrown)
}

/** Formats a socket address for messages, for example `10.0.0.1 port 7946`. */
export function formatSocketAddress({ address, port }: SocketAddress): string {
  return `${address} port ${port}`
}
