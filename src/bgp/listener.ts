// SPDX-License-Identifier: Apache-2.0
/** Accepts inbound BGP connections on one default socket, plus one socket for each VRF device that has peers. */

import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { BgpListenSocket, BgpPeerSecurity, BgpSockets, BgpStream } from '../net/bgp-sockets.ts'
import type { SocketAddress } from '../net/socket-interfaces.ts'
import type { BgpDialOptions, BgpPeerConfig } from './peer-config.ts'

type ListenerOptions = Readonly<{
  sockets: BgpSockets
  clock: Clock
  /**
   * Called for each accepted connection. `device` is the VRF device of the listening socket, or empty for the default
   * socket.
   */
  onStream(stream: BgpStream, device: string): void
  onError(error: Error): void
}>

/** Interval between attempts to listen on a device, which might not exist yet. */
const RETRY_MS = 5000

/** Maximum length of a TCP MD5 password (RFC 2385) on Linux, in UTF-8 bytes. */
const MAX_PASSWORD_BYTES = 80

/** Device name of the default socket, which is not bound to a device. */
const DEFAULT_DEVICE = ''

/** The peers that may connect to one socket: the TCP MD5 password and minimum TTL for each peer address. */
type AccessList = ReadonlyMap<string, BgpPeerSecurity>

/**
 * Returns the device whose listening socket accepts connections from the BGP peer. An interface that is only the zone
 * of the peer's address maps to the default socket.
 */
export function getListenDevice({ to, device = DEFAULT_DEVICE }: BgpDialOptions): string {
  return to.address.endsWith(`%${device}`) ? DEFAULT_DEVICE : device
}

/**
 * Returns the BGP peer's address as it appears on an accepted connection, with the zone appended for link-local
 * addresses.
 */
export function getScopedPeerAddress({ to: { address }, device }: BgpDialOptions): string {
  const needsZone = address.startsWith('fe80:') && !address.includes('%')
  return needsZone && device !== undefined ? `${address}%${device}` : address
}

export class BgpListener {
  readonly #options: ListenerOptions
  /** Address and port to listen on, or null until `listen` is called. */
  #local: SocketAddress | null = null
  /** Desired access list of each device's socket, keyed by device name. */
  #desired = new Map<string, Map<string, BgpPeerSecurity>>()
  readonly #open = new Map<string, BgpListenSocket>()
  readonly #opening = new Set<string>()
  /** Last reported error message for each device or peer, used to suppress repeats. */
  readonly #lastErrors = new Map<string, string>()
  #retry: Timer | null = null
  #isClosed = false

  constructor(options: ListenerOptions) {
    this.#options = options
  }

  /**
   * Starts listening for BGP connections. Rejects with an OperationalError if the default socket cannot be opened.
   * Device sockets are retried in the background.
   */
  async listen(local: SocketAddress): Promise<void> {
    this.#local = local
    await this.#openSocket(DEFAULT_DEVICE, local)
    this.#reconcile()
  }

  /**
   * Sets the peers that may connect, and opens or closes sockets to match. Skips peers that cannot be dialed or whose
   * password is unusable.
   *
   * Each device has its own socket, with an access list that maps peer addresses to a password and a minimum TTL. If
   * several peers share an address, the highest minimum TTL and the first password apply.
   */
  setPeers(peers: Iterable<BgpPeerConfig>): void {
    const desired = new Map<string, Map<string, BgpPeerSecurity>>()
    for (const { name, transport } of peers) {
      if (transport.dial === null || !this.#validatePassword(name, transport.dial)) continue

      const device = getListenDevice(transport.dial)
      const peerAddress = getScopedPeerAddress(transport.dial)
      const accessList = desired.get(device) ?? new Map<string, BgpPeerSecurity>()
      const security = mergePeerAccess(accessList.get(peerAddress), transport.dial)
      accessList.set(peerAddress, security)
      desired.set(device, accessList)
    }

    const previous = this.#desired
    this.#desired = desired

    for (const [device, listener] of this.#open) {
      const oldAccessList: AccessList = previous.get(device) ?? new Map()
      const newAccessList = this.#getAccessList(device)
      if (!areAccessListsEqual(oldAccessList, newAccessList)) {
        this.#runReportingErrors(device, () => listener.setPeers(newAccessList))
      }
    }

    this.#reconcile()
  }

  /**
   * Returns whether the listener enforces this peer's password and minimum TTL for its address, which may be shared
   * with another peer.
   */
  enforcesAccess(dial: BgpDialOptions): boolean {
    const access = this.#getAccessList(getListenDevice(dial)).get(getScopedPeerAddress(dial))
    return access !== undefined && access.md5 === dial.md5 && (access.minTtl ?? 0) >= (dial.minTtl ?? 0)
  }

  /** Replaces the socket of a device, if it has one. If the device does not exist, listening is retried later. */
  reopen(device: string): void {
    const listener = this.#open.get(device)
    if (listener === undefined) return

    listener.close()
    this.#open.delete(device)
    this.#reconcile()
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    for (const listener of this.#open.values()) listener.close()
    this.#open.clear()
  }

  /** Opens missing listening sockets and closes those that are no longer needed. */
  #reconcile(): void {
    const local = this.#local
    const hasStartedListening = local !== null && this.#open.has(DEFAULT_DEVICE)
    if (!hasStartedListening || this.#isClosed) return

    const devices = new Set([DEFAULT_DEVICE, ...this.#desired.keys()])
    for (const [device, listener] of this.#open) {
      if (devices.has(device)) continue
      listener.close()
      this.#open.delete(device)
    }

    for (const device of devices) {
      if (!this.#open.has(device) && !this.#opening.has(device)) {
        runInBackground('listening', this.#tryListen(device, local))
      }
    }
  }

  async #tryListen(device: string, local: SocketAddress): Promise<void> {
    try {
      await this.#openSocket(device, local)
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      this.#reportOnce(device, error)
      this.#retry?.cancel()
      if (!this.#isClosed) this.#retry = this.#options.clock.after(RETRY_MS, () => this.#reconcile())
    }
  }

  async #openSocket(device: string, local: SocketAddress): Promise<void> {
    const { sockets, onStream, onError } = this.#options
    const peers = this.#getAccessList(device)

    this.#opening.add(device)
    try {
      const listener = await sockets.listen({
        local,
        ...(device === DEFAULT_DEVICE ? {} : { device }),
        peers,
        onStream: (stream) => onStream(stream, device),
        onError,
      })
      if (this.#isClosed) {
        listener.close()
        return
      }

      this.#open.set(device, listener)
      this.#lastErrors.delete(device)

      // The peers may have changed while the socket was being opened.
      const current = this.#getAccessList(device)
      if (!areAccessListsEqual(peers, current)) this.#runReportingErrors(device, () => listener.setPeers(current))
    } finally {
      this.#opening.delete(device)
    }
  }

  #getAccessList(device: string): AccessList {
    return this.#desired.get(device) ?? new Map()
  }

  /**
   * Returns whether the peer's TCP MD5 password is usable, and reports an error if not. One unusable password would
   * make the kernel reject the whole access list, so that no peer could connect.
   */
  #validatePassword(peer: string, { md5 = '' }: BgpDialOptions): boolean {
    const bytes = Buffer.byteLength(md5)
    if (bytes <= MAX_PASSWORD_BYTES) return true
    if (this.#local === null) return false // When not listening, the outbound dial reports the error.

    const reason = `its password is ${bytes} bytes long, but TCP MD5 allows at most ${MAX_PASSWORD_BYTES}`
    this.#reportOnce(
      `peer ${peer}`,
      new OperationalError({ code: 'badPassword' }, `cannot accept connections from BGPPeer ${peer}: ${reason}`),
    )
    return false
  }

  /**
   * Runs an access list update and reports an OperationalError instead of throwing it. The old list stays in effect on
   * failure.
   */
  #runReportingErrors(device: string, action: () => void): void {
    try {
      action()
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      this.#reportOnce(device, error)
    }
  }

  /** Reports an error unless it repeats the last one for the same subject. */
  #reportOnce(subject: string, error: Error): void {
    if (error.message === this.#lastErrors.get(subject)) return
    this.#lastErrors.set(subject, error.message)
    this.#options.onError(error)
  }
}

function mergePeerAccess(
  before: BgpPeerSecurity = {},
  { md5: peerMd5, minTtl: peerMinTtl = 0 }: BgpDialOptions,
): BgpPeerSecurity {
  const md5 = before.md5 ?? peerMd5
  const minTtl = Math.max(before.minTtl ?? 0, peerMinTtl)
  return { ...(md5 === undefined ? {} : { md5 }), ...(minTtl > 0 ? { minTtl } : {}) }
}

function areAccessListsEqual(a: AccessList, b: AccessList): boolean {
  if (a.size !== b.size) return false

  return [...b].every(([address, { md5, minTtl }]) => {
    const security = a.get(address)
    return security !== undefined && security.md5 === md5 && security.minTtl === minTtl
  })
}
