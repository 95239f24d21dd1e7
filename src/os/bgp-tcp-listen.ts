// SPDX-License-Identifier: Apache-2.0
/**
 * TCP listener for BGP peers. The kernel drops connections with a wrong or missing TCP MD5 signature before they reach
 * this process. Two gaps remain: connections accepted while the keys were changing, and per-peer TTL limits, which the
 * kernel supports only for the whole socket. Both are checked for each new connection, using the SYN packet that the
 * kernel saved.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { OperationalError } from '../lib/errors.ts'
import type { BgpListenOptions, BgpListenSocket, BgpPeerSecurity } from '../net/bgp-sockets.ts'
import { ADDRESS_BITS, type IpFamily } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import { limitAcceptRate } from './accept-rate-limit.ts'
import {
  collectMd5Keys,
  findPeerAccessRule,
  type PeerAccessRule,
  type PeerAccessRules,
  parsePeerAccessRules,
  type TcpMd5Keys,
} from './bgp-peer-access-rules.ts'
import { startListening } from './memberlist-sockets.ts'
import { loadNativeAddon } from './native-addon.ts'
import { formatSocketAddress, toNetworkError } from './network-errors.ts'
import { getSocketDescriptor } from './socket-descriptor.ts'
import {
  bindToAddress,
  bindToDevice,
  isIpv6Supported,
  openTcpDescriptor,
  parseScopedAddress,
  setTcpMd5Key,
  setTtlOptions,
  type TtlSettings,
} from './tcp-options.ts'
import { getSocketEndpoints, type SocketEndpoints, TcpStream } from './tcp-stream.ts'

/**
 * Options of a BGP listener. `peers` may also contain prefixes, of which the most specific applies. `ttl` is the TTL of
 * sent packets, which is 255 unless a test simulates a distant peer. `minTtl` applies to all peers: the kernel drops
 * packets with a lower TTL (GTSM, RFC 5082).
 */
export type BgpTcpListenOptions = BgpListenOptions & Readonly<{ ttl?: number; minTtl?: number }>

/** Maximum number of connections waiting to be accepted. A peer whose connection is dropped retries. */
const BACKLOG = 128
const MAX_SYN_BYTES = 128

/**
 * Opens a TCP listener for BGP peers. Rejects with an OperationalError with code `addressInUse`, `noAddress`,
 * `noCapability`, `noLink`, `badPassword`, `noMd5`, `tooManyKeys` or `system`.
 */
export async function listenForBgpPeers(options: BgpTcpListenOptions): Promise<BgpTcpListener> {
  if (options.local.address === '::' && !isIpv6Supported()) {
    return await listenForBgpPeers({ ...options, local: { ...options.local, address: '0.0.0.0' } })
  }

  const action = `listen on TCP ${formatSocketAddress(options.local)}`
  const { ip } = parseScopedAddress(options.local.address)
  const rules = parsePeerAccessRules(options.peers)

  const fd = openTcpDescriptor(ip.family, action)
  const server = createServer({ allowHalfOpen: true, noDelay: true })
  limitAcceptRate(server)
  const listener = new BgpTcpListener({ fd, server, options })

  try {
    loadNativeAddon().tcpPrepare(fd, /* isListening */ true)
    if (options.device !== undefined) bindToDevice(fd, options.device, action)
    setTtlOptions(fd, getTtlSettings(options))
    listener.setRules(rules)
    bindToAddress(fd, options.local, action)
  } catch (thrown) {
    loadNativeAddon().tcpClose(fd)
    throw thrown
  }

  // From here on, the server owns the descriptor, even after an error.
  await startListening(server, { fd, backlog: BACKLOG }, action)
  server.on('error', (error) =>
    options.onError(toNetworkError(error, `accept on TCP ${formatSocketAddress(options.local)}`)),
  )
  return listener
}

function getTtlSettings({ ttl = 255, minTtl = 0 }: BgpTcpListenOptions): TtlSettings {
  return { ttl, minTtl }
}

/** A listening TCP socket that enforces the MD5 password and TTL limit of each BGP peer. */
export class BgpTcpListener implements BgpListenSocket {
  readonly #fd: number
  readonly #server: Server
  readonly #options: BgpTcpListenOptions
  #rules: PeerAccessRules = new Map()
  /** The TCP MD5 keys that are installed in the kernel. */
  readonly #keys: TcpMd5Keys = new Map()
  #isClosed = false

  constructor({ fd, server, options }: Readonly<{ fd: number; server: Server; options: BgpTcpListenOptions }>) {
    this.#fd = fd
    this.#server = server
    this.#options = options
    server.on('connection', (socket) => this.#onConnection(socket))
  }

  /** Returns the bound address, with the actual port if port 0 was requested. */
  get local(): SocketAddress {
    const { address, port } = this.#options.local
    const bound = this.#server.address()
    return { address, port: bound === null || typeof bound === 'string' ? port : bound.port }
  }

  /**
   * Sets the peer rules for new connections; existing connections are unaffected. Throws an OperationalError with code
   * `noAddress` or `badPassword` without changing anything. After `tooManyKeys`, connections from the peers whose keys
   * did not fit are reset until a later call succeeds.
   */
  setPeers(peers: ReadonlyMap<string, BgpPeerSecurity>): void {
    this.setRules(parsePeerAccessRules(peers))
  }

  setRules(rules: PeerAccessRules): void {
    if (this.#isClosed) return // The descriptor number may have been reused by another socket.
    this.#rules = rules

    const installed = this.#keys
    const desired = collectMd5Keys(rules, getListeningFamilies(this.#options.local))

    // Remove old keys first to free socket memory for new ones. Connections that arrive meanwhile are checked when they
    // are accepted.
    for (const [name, { cidr }] of installed) {
      if (desired.has(name)) continue
      setTcpMd5Key(this.#fd, cidr, null)
      installed.delete(name)
    }

    for (const [name, entry] of desired) {
      const old = installed.get(name)
      if (old && Buffer.compare(old.key, entry.key) === 0) continue
      setTcpMd5Key(this.#fd, entry.cidr, entry.key)
      installed.set(name, entry)
    }
  }

  /** Stops accepting connections. Existing connections stay open. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#server.close()
  }

  #onConnection(socket: Socket): void {
    const endpoints = getSocketEndpoints(socket)
    if (endpoints && this.#tryAdmit(socket, endpoints)) {
      this.#options.onStream(new TcpStream(socket, endpoints))
    } else {
      socket.on('error', () => undefined) // Errors on a rejected connection are irrelevant.
      socket.resetAndDestroy()
    }
  }

  /** Applies the peer's access rule to an accepted connection. Returns false if the connection must be reset. */
  #tryAdmit(socket: Socket, { remote }: SocketEndpoints): boolean {
    const rule = findPeerAccessRule(this.#rules, remote.address)
    const fd = getSocketDescriptor(socket)
    if (!rule || fd === null) return false

    try {
      return this.#applyRule(rule, fd, remote)
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      this.#options.onError(thrown)
      return false
    }
  }

  /**
   * Applies a peer's rule to an accepted connection. Returns false if the connection violates the rule and must be
   * reset.
   */
  #applyRule({ cidr, key, minTtl }: PeerAccessRule, fd: number, remote: SocketAddress): boolean {
    const syn = readSavedSyn(fd)

    // The kernel has enforced only the listener's minimum TTL. If this peer has a stricter one, it is checked on the
    // SYN here, and set on the connection for all later segments.
    const listenerTtl = getTtlSettings(this.#options)
    if (minTtl > listenerTtl.minTtl) {
      if (syn === null || syn.ttl < minTtl) return false
      setTtlOptions(fd, { ttl: listenerTtl.ttl, minTtl })
    }

    const needsPassword = key !== null
    if (!needsPassword) return true

    // During a SYN flood, the kernel does not save the SYN. If the peer's key is installed, the kernel has still
    // verified the signature.
    const isAuthenticated = syn === null ? this.#keys.has(formatCidr(cidr)) : syn.isSigned
    if (!isAuthenticated) return false

    // The SYN may have been verified with a key that has been replaced since. Later segments must match the current
    // key.
    const { family, bits } = parseScopedAddress(remote.address).ip
    setTcpMd5Key(fd, { family, first: bits, prefixBits: ADDRESS_BITS[family] }, key)
    return true
  }
}

function readSavedSyn(fd: number): TcpSynSecurityInfo | null {
  const bytes = new Uint8Array(MAX_SYN_BYTES)
  const length = loadNativeAddon().tcpSyn(fd, bytes)
  return length > 0 ? parseSavedTcpSyn(bytes.subarray(0, length)) : null
}

/** Returns the IP families that a listener accepts. A socket bound to `::` accepts both. */
function getListeningFamilies({ address }: SocketAddress): readonly IpFamily[] {
  const { ip } = parseScopedAddress(address)
  return ip.family === 'ipv6' && ip.bits === 0n ? ['ipv4', 'ipv6'] : [ip.family]
}

/** Security-relevant properties of the SYN packet that opened a TCP connection. */
export type TcpSynSecurityInfo = Readonly<{
  /** TTL or hop limit on arrival. */
  ttl: number
  /**
   * Whether the packet had a TCP MD5 signature (RFC 2385). The kernel verified it against the key installed at that
   * time.
   */
  isSigned: boolean
}>

const IP_HEADERS = { 4: { minBytes: 20, ttlAt: 8, protocolAt: 9 }, 6: { minBytes: 40, ttlAt: 7, protocolAt: 6 } }
const TCP_HEADER = { minBytes: 20, lengthAt: 12 }
/** The unit in which IPv4 and TCP headers state their length. */
const WORD_BYTES = 4
const TCP = 6
const OPTION_END = 0
const OPTION_PADDING = 1
const OPTION_MD5 = 19
const OPTION_MD5_BYTES = 18

/**
 * Parses the IP and TCP headers of a saved SYN packet. Returns null for anything else, including IPv6 with extension
 * headers.
 */
export function parseSavedTcpSyn(bytes: Uint8Array): TcpSynSecurityInfo | null {
  // The upper four bits of the first byte are the IP version. In IPv4, the lower four are the header length in words.
  const firstByte = bytes[0] ?? 0
  const version = firstByte >> 4
  if (version !== 4 && version !== 6) return null

  const { minBytes, ttlAt, protocolAt } = IP_HEADERS[version]
  const ipHeaderBytes = version === 4 ? (firstByte & 0x0f) * WORD_BYTES : minBytes
  const ttl = bytes[ttlAt]
  if (ttl === undefined || ipHeaderBytes < minBytes || bytes[protocolAt] !== TCP) return null

  // TCP's data offset, in the upper four bits of its byte, is the header length in words, including the options.
  const tcp = bytes.subarray(ipHeaderBytes)
  const dataOffset = (tcp[TCP_HEADER.lengthAt] ?? 0) >> 4
  const tcpHeaderBytes = dataOffset * WORD_BYTES
  if (tcpHeaderBytes < TCP_HEADER.minBytes || tcp.length < tcpHeaderBytes) return null

  const tcpOptions = tcp.subarray(TCP_HEADER.minBytes, tcpHeaderBytes)
  return { ttl, isSigned: hasSignature(tcpOptions) }
}

/** Reports whether the options of a TCP header include an MD5 signature option of the correct length. */
function hasSignature(options: Uint8Array): boolean {
  let at = 0
  while (at < options.length) {
    const kind = options[at]
    if (kind === OPTION_END) return false
    if (kind === OPTION_PADDING) {
      at++
      continue
    }

    // The length includes the kind byte and the length byte.
    const length = options[at + 1] ?? 0
    if (length < 2) return false
    if (kind === OPTION_MD5) return length === OPTION_MD5_BYTES
    at += length
  }
  return false
}
