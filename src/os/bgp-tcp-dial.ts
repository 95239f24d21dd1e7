// SPDX-License-Identifier: Apache-2.0
/**
 * Opens outgoing TCP connections. For BGP peers it supports a TCP MD5 password (RFC 2385), GTSM (RFC 5082), a source
 * address and a bound device.
 */
import { Socket } from 'node:net'
import { OperationalError } from '../lib/errors.ts'
import type { BgpDialOptions } from '../net/bgp-sockets.ts'
import { ADDRESS_BITS, formatIp } from '../net/ip.ts'
import { isLinkLocal } from '../net/prefix.ts'
import { loadNativeAddon } from './native-addon.ts'
import { formatSocketAddress, toNetworkError } from './network-errors.ts'
import {
  bindToAddress,
  bindToDevice,
  encodeMd5Key,
  openTcpDescriptor,
  parseScopedAddress,
  setTcpMd5Key,
  setTtlOptions,
  type TcpError,
} from './tcp-options.ts'
import { canonicalizeSocketAddress, getSocketEndpoints, TcpStream } from './tcp-stream.ts'

/**
 * Options of an outgoing TCP connection. `ttl` is the TTL of sent packets, which is 255 unless a test simulates a
 * distant peer. Connections with TTL 255 bypass the accept rate limit of this project's listeners
 * (accept-rate-limit.ts).
 */
export type TcpDialOptions = BgpDialOptions & Readonly<{ ttl?: number }>

/**
 * Opens a TCP connection. Rejects with an OperationalError: either a network error, or `noCapability`, `noLink`,
 * `badPassword` or `noMd5`. The network error `noAddress` means that `from` is not a local address or `to` is invalid.
 *
 * A TCP MD5 password mismatch appears as a `timeout`. If a password is set, a refused connection appears as a `timeout`
 * too, because the peer's reset is not signed.
 */
export async function dialTcp(dial: TcpDialOptions): Promise<TcpStream> {
  const { to, timeoutMs } = dial
  const action = `connect to ${formatSocketAddress(to)}`
  const host = formatDialHost(dial, action)
  const socket = openSocket(dial, action)

  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      const passwordMismatch = dial.md5 === undefined ? 'a password that only the router has' : 'another password'
      const reason =
        `no answer within ${timeoutMs} ms. The cause may be a firewall, or ${passwordMismatch}. ` +
        'Open the port, and compare the passwords'
      reject(new OperationalError<TcpError>({ code: 'timeout' }, `cannot ${action}: ${reason}`))
      socket.destroy()
    }, timeoutMs)

    const fail = (error: Error) => {
      clearTimeout(timer)
      reject(toDialError(error, action))
    }

    socket.once('error', fail)
    socket.once('connect', () => {
      clearTimeout(timer)
      socket.off('error', fail)
      // A socket has no endpoints if the peer has already reset the connection.
      const endpoints = getSocketEndpoints(socket)
      if (endpoints) {
        resolve(new TcpStream(socket, { local: endpoints.local, remote: to }))
      } else {
        socket.destroy()
        reject(new OperationalError<TcpError>({ code: 'system' }, `cannot ${action}: connection reset by peer`))
      }
    })

    socket.connect({ host, port: to.port })
  })
}

/**
 * Returns the host to connect to. A link-local address must include its interface, because Node would otherwise choose
 * one. Throws an OperationalError with code `noAddress` if the interface is missing.
 */
function formatDialHost({ to, device }: TcpDialOptions, action: string): string {
  const { ip, scope } = parseScopedAddress(to.address)
  if (scope !== null || !isLinkLocal(ip)) return canonicalizeSocketAddress(to.address)
  if (device !== undefined) return `${formatIp(ip)}%${device}`
  throw new OperationalError<TcpError>(
    { code: 'noAddress' },
    `cannot ${action}: a link-local address needs an interface, as in fe80::1%eth0`,
  )
}

/** Creates an unconnected socket with all options set. Closes the descriptor before rethrowing any error. */
function openSocket(dial: TcpDialOptions, action: string): Socket {
  const { ip } = parseScopedAddress(dial.to.address)
  const fd = openTcpDescriptor(ip.family, action)

  try {
    setOptions(fd, dial, action)
    // `manualStart` is missing in Node's types. Without it, Node reads from the socket before it is connected.
    const options = { fd, manualStart: true, allowHalfOpen: true, noDelay: true }
    return new Socket(options)
  } catch (thrown) {
    loadNativeAddon().tcpClose(fd)
    throw thrown
  }
}

/**
 * Sets the socket options and binds the source address. The device is set first, because it may determine whether that
 * address is local.
 */
function setOptions(
  fd: number,
  { to, from, device, md5, ttl = 255, minTtl = 0 }: TcpDialOptions,
  action: string,
): void {
  const { ip } = parseScopedAddress(to.address)
  loadNativeAddon().tcpPrepare(fd, /* isListening */ false)
  if (device !== undefined) bindToDevice(fd, device, action)

  setTtlOptions(fd, { ttl, minTtl })
  if (md5 !== undefined) {
    const { family, bits } = ip
    setTcpMd5Key(fd, { family, first: bits, prefixBits: ADDRESS_BITS[family] }, encodeMd5Key(md5))
  }

  if (from === undefined) return
  const actionWithSource = `${action} from ${from}`
  if (parseScopedAddress(from).ip.family !== ip.family) {
    throw new OperationalError<TcpError>(
      { code: 'noAddress' },
      `cannot ${actionWithSource}: the source and destination are in different IP families`,
    )
  }
  bindToAddress(fd, { address: from, port: 0 }, actionWithSource)
}

/**
 * Converts a connect error to an OperationalError. An error about the source address becomes `unreachable`, because it
 * means that the kernel found no address from which to reach the peer. A configured source address that is wrong fails
 * earlier, when the socket is bound.
 */
function toDialError(error: Error, action: string): OperationalError<TcpError> {
  const networkError = toNetworkError(error, action)
  const isSourceAddressError = networkError.kind.code === 'noAddress' || Reflect.get(error, 'code') === 'EINVAL'
  if (!isSourceAddressError) return networkError

  return new OperationalError(
    { code: 'unreachable' },
    `cannot ${action}: this machine has no address or interface for it`,
    error,
  )
}
