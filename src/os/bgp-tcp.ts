// SPDX-License-Identifier: Apache-2.0
/**
 * Opens outgoing TCP connections. For BGP peers it supports a TCP MD5 password (RFC 2385), GTSM (RFC 5082), a source
 * address and a bound device.
 */
import { Socket } from 'node:net'
import { Fault } from '../lib/fault.ts'
import { formatIp, WIDTH } from '../lib/ip.ts'
import type { PeerDial } from '../lib/peer-sockets.ts'
import { isLinkLocal } from '../lib/prefix.ts'
import { loadNative } from './native.ts'
import { networkFault, placeOf } from './network-fault.ts'
import { bindTo, keyOf, openDescriptor, parseScoped, setDevice, setHops, setKey, type TcpFault } from './tcp-options.ts'
import { canonical, endsOf, TcpStream } from './tcp-stream.ts'

/**
 * Options of an outgoing TCP connection. `ttl` is the TTL of sent packets, which is 255 unless a test simulates a
 * distant peer. Connections with TTL 255 bypass the accept rate limit of this project's listeners
 * (accept-rate-limit.ts).
 */
export type TcpDial = PeerDial & Readonly<{ ttl?: number }>

/**
 * Opens a TCP connection. Rejects with an OperationalError: either a network error, where `noAddress` means that `from`
 * is not a local address or `to` is invalid, or `noCapability`, `noLink`, `badPassword` or `noMd5`. A password mismatch
 * appears as a `timeout`. With a password, so does a refused connection, because the peer's reset is not signed.
 */
export async function openTcp(dial: TcpDial): Promise<TcpStream> {
  const { to, timeoutMs } = dial
  const action = `connect to ${placeOf(to)}`
  const host = hostOf(dial, action)
  const socket = openSocket(dial, action)
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      const password = dial.md5 === undefined ? 'a password that only the router has' : 'another password'
      const words = `no answer within ${timeoutMs} ms; the cause may be a firewall, or ${password}; open the port, and compare the passwords`
      reject(new Fault<TcpFault>({ code: 'timeout' }, `cannot ${action}: ${words}`))
      socket.destroy()
    }, timeoutMs)
    const fail = (error: Error) => {
      clearTimeout(timer)
      reject(dialFault(error, action))
    }
    socket.once('error', fail)
    socket.once('connect', () => {
      clearTimeout(timer)
      socket.off('error', fail)
      const ends = endsOf(socket)
      if (ends) resolve(new TcpStream(socket, { local: ends.local, remote: to }))
      else {
        socket.destroy()
        reject(new Fault<TcpFault>({ code: 'system' }, `cannot ${action}: the other side broke the connection`))
      }
    })
    socket.connect({ host, port: to.port })
  })
}

/**
 * Returns the host to connect to. A link-local address must include its interface, because Node would otherwise choose
 * one. Throws an OperationalError with code `noAddress` if it is missing.
 */
function hostOf({ to, device }: TcpDial, action: string): string {
  const { ip, scope } = parseScoped(to.address)
  if (scope !== null || !isLinkLocal(ip)) return canonical(to.address)
  if (device !== undefined) return `${formatIp(ip)}%${device}`
  throw new Fault<TcpFault>({ code: 'noAddress' }, `cannot ${action}: it needs its interface, as in fe80::1%eth0`)
}

/** Creates an unconnected socket with all options set. Closes the descriptor before rethrowing any error. */
function openSocket(dial: TcpDial, action: string): Socket {
  const { ip } = parseScoped(dial.to.address)
  const fd = openDescriptor(ip.family, action)
  try {
    setOptions(fd, dial, action)
    // `manualStart` is missing in Node's types. Without it, Node reads from the socket before it is connected.
    const options = { fd, manualStart: true, allowHalfOpen: true, noDelay: true }
    return new Socket(options)
  } catch (thrown) {
    loadNative().tcpClose(fd)
    throw thrown
  }
}

/**
 * Sets the socket options and binds the source address. The device is set first, because it may determine whether that
 * address is local.
 */
function setOptions(fd: number, { to, from, device, md5, ttl = 255, minTtl = 0 }: TcpDial, action: string): void {
  const { ip } = parseScoped(to.address)
  loadNative().tcpPrepare(fd, false)
  if (device !== undefined) setDevice(fd, device, action)
  setHops(fd, { ttl, minTtl })
  if (md5 !== undefined) {
    const { family, bits } = ip
    setKey(fd, { family, first: bits, prefixBits: WIDTH[family] }, keyOf(md5))
  }
  if (from === undefined) return
  const own = `${action} from ${from}`
  if (parseScoped(from).ip.family !== ip.family)
    throw new Fault<TcpFault>({ code: 'noAddress' }, `cannot ${own}: one is IPv4, the other IPv6`)
  bindTo(fd, { address: from, port: 0 }, own)
}

/**
 * Converts a connect error to an OperationalError. Without `from`, the kernel selects the source address, and failing
 * to find one means that the peer is unreachable.
 */
function dialFault(error: Error, action: string): Fault<TcpFault> {
  const fault = networkFault(error, action)
  const isMissing = fault.kind.code === 'noAddress' || Reflect.get(error, 'code') === 'EINVAL'
  if (!isMissing) return fault
  return new Fault({ code: 'unreachable' }, `cannot ${action}: this machine has no address or interface for it`, error)
}
