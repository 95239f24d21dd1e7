// SPDX-License-Identifier: Apache-2.0
/**
 * TCP listener for BGP peers. The kernel drops connections with a wrong or missing TCP MD5 signature before they reach
 * this process. Two gaps remain: connections accepted while the keys were changing, and per-peer TTL limits, which the
 * kernel supports only for the whole socket. Both are checked for each new connection, using the SYN packet that the
 * kernel saved.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { Fault } from '../lib/fault.ts'
import { type Family, WIDTH } from '../lib/ip.ts'
import type { PeerAccess, PeerListen, PeerListener } from '../lib/peer-sockets.ts'
import { formatCidr } from '../lib/prefix.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { type Keys, keysOf, type PeerRule, type PeerRules, readPeers, ruleFor } from './bgp-tcp-peers.ts'
import { descriptorOf } from './descriptor.ts'
import { loadNative } from './native.ts'
import { listening } from './network.ts'
import { networkFault, placeOf } from './network-fault.ts'
import { holdBackRushes } from './rush.ts'
import { bindTo, type Hops, openDescriptor, parseScoped, setDevice, setHops, setKey } from './tcp-options.ts'
import { type Ends, endsOf, TcpStream } from './tcp-stream.ts'

/**
 * Options of a BGP listener. `peers` may also contain prefixes, of which the most specific applies. `ttl` is the TTL of
 * sent packets, which is 255 unless a test simulates a distant peer. `minTtl` applies to all peers: the kernel drops
 * packets with a lower TTL (GTSM, RFC 5082).
 */
export type TcpListen = PeerListen & Readonly<{ ttl?: number; minTtl?: number }>

/** Maximum number of connections waiting to be accepted. A peer whose connection is dropped retries. */
const BACKLOG = 128
const MOST_SYN_BYTES = 128

/**
 * Opens a TCP listener for BGP peers. Rejects with an OperationalError with code `addressInUse`, `noAddress`,
 * `noCapability`, `noLink`, `badPassword`, `noMd5`, `tooManyKeys` or `system`.
 */
export async function listenTcp(listen: TcpListen): Promise<TcpListener> {
  const action = `listen on TCP ${placeOf(listen.local)}`
  const { ip } = parseScoped(listen.local.address)
  const rules = readPeers(listen.peers)
  const fd = openDescriptor(ip.family, action)
  const server = createServer({ allowHalfOpen: true, noDelay: true })
  holdBackRushes(server)
  const listener = new TcpListener({ fd, server, listen })
  try {
    loadNative().tcpPrepare(fd, true)
    if (listen.device !== undefined) setDevice(fd, listen.device, action)
    setHops(fd, hopsOf(listen))
    listener.setRules(rules)
    bindTo(fd, listen.local, action)
  } catch (thrown) {
    loadNative().tcpClose(fd)
    throw thrown
  }
  // From here on, the server owns the descriptor, even after an error.
  await listening(server, { fd, backlog: BACKLOG }, action)
  server.on('error', (error) => listen.onFault(networkFault(error, `accept on TCP ${placeOf(listen.local)}`)))
  return listener
}

function hopsOf({ ttl = 255, minTtl = 0 }: TcpListen): Hops {
  return { ttl, minTtl }
}

/** A listening TCP socket that enforces the MD5 password and TTL limit of each BGP peer. */
export class TcpListener implements PeerListener {
  readonly #fd: number
  readonly #server: Server
  readonly #listen: TcpListen
  #rules: PeerRules = new Map()
  /** The TCP MD5 keys that are installed in the kernel. */
  readonly #keys: Keys = new Map()
  #isClosed = false

  constructor({ fd, server, listen }: Readonly<{ fd: number; server: Server; listen: TcpListen }>) {
    this.#fd = fd
    this.#server = server
    this.#listen = listen
    server.on('connection', (socket) => this.#onConnection(socket))
  }

  /** Returns the bound address, with the actual port if port 0 was requested. */
  get local(): SocketAddress {
    const { address, port } = this.#listen.local
    const bound = this.#server.address()
    return { address, port: bound === null || typeof bound === 'string' ? port : bound.port }
  }

  /**
   * Sets the peer rules for new connections; existing connections are unaffected. Throws an OperationalError with code
   * `noAddress` or `badPassword` without changing anything. After `tooManyKeys`, connections from the peers whose keys
   * did not fit are reset until a later call succeeds.
   */
  setPeers(peers: ReadonlyMap<string, PeerAccess>): void {
    this.setRules(readPeers(peers))
  }

  setRules(rules: PeerRules): void {
    if (this.#isClosed) return // The descriptor number may have been reused by another socket.
    this.#rules = rules
    const has = this.#keys
    const wanted = keysOf(rules, familiesHeard(this.#listen.local))
    // Remove old keys first to free socket memory for new ones. Connections that arrive meanwhile are checked when they
    // are accepted.
    for (const [name, { cidr }] of has) {
      if (wanted.has(name)) continue
      setKey(this.#fd, cidr, null)
      has.delete(name)
    }
    for (const [name, entry] of wanted) {
      const old = has.get(name)
      if (old && Buffer.compare(old.key, entry.key) === 0) continue
      setKey(this.#fd, entry.cidr, entry.key)
      has.set(name, entry)
    }
  }

  /** Stops accepting connections. Existing connections stay open. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#server.close()
  }

  #onConnection(socket: Socket): void {
    const ends = endsOf(socket)
    if (ends && this.#admits(socket, ends)) this.#listen.onStream(new TcpStream(socket, ends))
    else {
      socket.on('error', () => undefined) // Errors on a rejected connection are irrelevant.
      socket.resetAndDestroy()
    }
  }

  #admits(socket: Socket, { remote }: Ends): boolean {
    const rule = ruleFor(this.#rules, remote.address)
    const fd = descriptorOf(socket)
    if (!rule || fd === null) return false
    try {
      return this.#apply(rule, fd, remote)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#listen.onFault(thrown)
      return false
    }
  }

  /**
   * Applies a peer's rule to an accepted connection. Returns false if the connection violates the rule and must be
   * reset.
   */
  #apply({ cidr, key, minTtl }: PeerRule, fd: number, remote: SocketAddress): boolean {
    const syn = synOf(fd)
    const hops = hopsOf(this.#listen)
    if (minTtl > hops.minTtl) {
      if (syn === null || syn.ttl < minTtl) return false
      setHops(fd, { ttl: hops.ttl, minTtl })
    }
    if (key === null) return true
    // The kernel saves the SYN except during a SYN flood. Even then, it verifies the keys that are installed.
    if (syn === null ? !this.#keys.has(formatCidr(cidr)) : !syn.isSigned) return false
    const { family, bits } = parseScoped(remote.address).ip
    setKey(fd, { family, first: bits, prefixBits: WIDTH[family] }, key)
    return true
  }
}

function synOf(fd: number): Syn | null {
  const bytes = new Uint8Array(MOST_SYN_BYTES)
  const length = loadNative().tcpSyn(fd, bytes)
  return length > 0 ? readSyn(bytes.subarray(0, length)) : null
}

/** Returns the IP families that a listener accepts. A socket bound to `::` accepts both. */
function familiesHeard({ address }: SocketAddress): readonly Family[] {
  const { ip } = parseScoped(address)
  return ip.family === 'ipv6' && ip.bits === 0n ? ['ipv4', 'ipv6'] : [ip.family]
}

/** Security-relevant properties of the SYN packet that opened a TCP connection. */
export type Syn = Readonly<{
  /** TTL or hop limit on arrival. */
  ttl: number
  /**
   * Whether the packet had a TCP MD5 signature (RFC 2385). The kernel verified it against the key installed at that
   * time.
   */
  isSigned: boolean
}>

const TCP = 6
const OPTION_END = 0
const OPTION_PADDING = 1
const OPTION_MD5 = 19

/**
 * Parses the IP and TCP headers of a saved SYN packet. Returns null for anything else, including IPv6 with extension
 * headers.
 */
export function readSyn(bytes: Uint8Array): Syn | null {
  const version = (bytes[0] ?? 0) >> 4
  if (version !== 4 && version !== 6) return null
  const ipBytes = version === 4 ? ((bytes[0] ?? 0) & 15) * 4 : 40
  const ttl = bytes[version === 4 ? 8 : 7]
  if (ttl === undefined || ipBytes < 20 || bytes[version === 4 ? 9 : 6] !== TCP) return null
  const tcp = bytes.subarray(ipBytes)
  const tcpBytes = ((tcp[12] ?? 0) >> 4) * 4
  if (tcpBytes < 20 || tcp.length < tcpBytes) return null
  return { ttl, isSigned: hasSignature(tcp.subarray(20, tcpBytes)) }
}

function hasSignature(options: Uint8Array): boolean {
  for (let at = 0; at < options.length; ) {
    const kind = options[at]
    if (kind === OPTION_END) return false
    if (kind === OPTION_PADDING) at++
    else {
      const length = options[at + 1] ?? 0
      if (length < 2) return false
      if (kind === OPTION_MD5) return length === 18
      at += length
    }
  }
  return false
}
