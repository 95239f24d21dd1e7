// SPDX-License-Identifier: Apache-2.0
/**
 * TCP socket options that Node does not support: MD5 signature keys (RFC 2385), TTL limits (RFC 5082), and binding to a
 * device. Each function sets an option on a descriptor and throws an OperationalError if the kernel rejects it.
 * `action` completes the message "cannot …".
 */
import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { OperationalError } from '../lib/errors.ts'
import { type Ip, type IpFamily, parseIp } from '../net/ip.ts'
import { encodeIpToBytes, mapToIpv6 } from '../net/ip-bytes.ts'
import type { Cidr } from '../net/prefix.ts'
import type { NetworkErrorDetails, SocketAddress } from '../net/socket-interfaces.ts'
import { createSystemError, type OsError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'
import { toNetworkError } from './network-errors.ts'

/**
 * Error codes of TCP operations. `badPassword`: the password is not a valid TCP MD5 key. `noMd5`: the kernel does not
 * support TCP MD5. `tooManyKeys`: the socket has no memory for another key.
 */
export type TcpError = NetworkErrorDetails | OsError | Readonly<{ code: 'badPassword' | 'noMd5' | 'tooManyKeys' }>

export type TtlSettings = Readonly<{
  /** TTL of sent packets; a peer with GTSM requires 255 (RFC 5082 §3). */
  ttl: number
  /** Minimum TTL of received packets, below which the kernel drops them. 0 disables the check. */
  minTtl: number
}>

const MAX_MD5_KEY_BYTES = 80
const { EAFNOSUPPORT, EINVAL, ENOBUFS, ENOMEM, ENOPROTOOPT, EOPNOTSUPP } = constants.errno
const ADDRESS_ERRORS = new Set(['EADDRINUSE', 'EADDRNOTAVAIL', 'EACCES'])

/**
 * Opens an unbound TCP socket and returns its descriptor. The caller must close it with `tcpClose` unless Node takes
 * ownership.
 */
export function openTcpDescriptor(family: IpFamily, action: string): number {
  const fd = loadNativeAddon().tcpOpen(family === 'ipv6' ? 6 : 4)
  if (fd < 0) throw createSystemError(fd, action)
  return fd
}

/** Returns whether the kernel has IPv6 sockets. It has none if it was booted with `ipv6.disable=1`. */
export function isIpv6Supported(): boolean {
  const addon = loadNativeAddon()
  const result = addon.tcpOpen(6)
  if (result >= 0) addon.tcpClose(result)
  return result !== -EAFNOSUPPORT
}

/**
 * Encodes a password as a TCP MD5 key. Throws an OperationalError with code `badPassword` if it is empty or longer than
 * 80 bytes.
 */
export function encodeMd5Key(password: string): Uint8Array {
  const key = new TextEncoder().encode(password)
  if (key.length > 0 && key.length <= MAX_MD5_KEY_BYTES) return key

  const reason =
    key.length === 0 ? 'it is empty' : `it has ${key.length} bytes, and TCP MD5 allows at most ${MAX_MD5_KEY_BYTES}`
  throw new OperationalError<TcpError>({ code: 'badPassword' }, `the password cannot be used: ${reason}`)
}

/**
 * Sets the TCP MD5 key with which segments to and from hosts in a prefix are signed and verified. A null key removes
 * the prefix's key.
 */
export function setTcpMd5Key(fd: number, { family, first, prefixBits }: Cidr, key: Uint8Array | null): void {
  const result = loadNativeAddon().tcpSetKey(
    fd,
    encodeIpToBytes(mapToIpv6({ family, bits: first })),
    prefixBits,
    key ?? new Uint8Array(0),
  )
  if (result < 0) throw createMd5KeyError(result)
}

function createMd5KeyError(result: number): OperationalError<TcpError> {
  const action = 'use a TCP MD5 password'
  if (result === -ENOPROTOOPT || result === -EOPNOTSUPP) {
    return new OperationalError({ code: 'noMd5' }, `cannot ${action}: the kernel is built without CONFIG_TCP_MD5SIG`)
  }
  if (result === -ENOMEM || result === -ENOBUFS) {
    const reason = 'the socket has no memory for more keys; raise the sysctl net.core.optmem_max'
    return new OperationalError({ code: 'tooManyKeys' }, `cannot ${action}: ${reason}`)
  }
  return createSystemError(result, action)
}

export function setTtlOptions(fd: number, { ttl, minTtl }: TtlSettings): void {
  const result = loadNativeAddon().tcpSetHops(fd, ttl, minTtl)
  if (result < 0) throw createSystemError(result, `set the TTL to ${ttl} and the minimum TTL to ${minTtl}`)
}

/** Binds the socket to an interface, or to the interfaces of a VRF. */
export function bindToDevice(fd: number, name: string, action: string): void {
  const result = loadNativeAddon().tcpSetDevice(fd, new TextEncoder().encode(name))
  if (result < 0) throw createSystemError(result, `${action} on interface ${name}`)
}

/**
 * Binds the socket to a local address. Throws an OperationalError with code `noAddress`, `addressInUse`, `noLink` or
 * `system`.
 */
export function bindToAddress(fd: number, { address, port }: SocketAddress, action: string): void {
  const { ip, scope } = parseScopedAddress(address)
  const result = loadNativeAddon().tcpBind(
    fd,
    encodeIpToBytes(mapToIpv6(ip)),
    port,
    new TextEncoder().encode(scope ?? ''),
  )
  if (result >= 0) return

  // The kernel returns EINVAL for a link-local address without an interface.
  if (result === -EINVAL && scope === null) {
    throw new OperationalError<TcpError>(
      { code: 'noAddress' },
      `cannot ${action}: the link-local address ${address} needs an interface, as in fe80::1%eth0`,
    )
  }

  const code = getSystemErrorName(result)
  if (!ADDRESS_ERRORS.has(code)) throw createSystemError(result, action)
  throw toNetworkError(Object.assign(new Error(code), { code }), action)
}

/**
 * Splits an address such as `fe80::1%eth0` into the IP address and its zone. Throws an OperationalError with code
 * `noAddress` if it is not an IP address.
 */
export function parseScopedAddress(address: string): { ip: Ip; scope: string | null } {
  const percent = address.indexOf('%')
  const ip = parseIp(percent < 0 ? address : address.slice(0, percent))
  if (!ip) throw new OperationalError<TcpError>({ code: 'noAddress' }, `'${address}' is not an IP address`)
  return { ip, scope: percent < 0 ? null : address.slice(percent + 1) }
}
