// SPDX-License-Identifier: Apache-2.0
/** Accepts inbound BGP connections on one default socket, plus one socket for each VRF device that has peers. */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import type { PeerAccess, PeerListener, PeerSockets, PeerStream } from '../lib/peer-sockets.ts'
import type { SocketAddress } from '../lib/sockets.ts'
import { supervise } from '../lib/supervise.ts'
import type { Dial, PeerSetup } from './peer-setup.ts'

type ListenerOptions = Readonly<{
  sockets: PeerSockets
  clock: Clock
  /**
   * Called for each accepted connection. `device` is the VRF device of the listening socket, or empty for the default
   * socket.
   */
  onStream(stream: PeerStream, device: string): void
  onFault(fault: Error): void
}>

/** Interval between attempts to listen on a device, which may not exist yet. */
const RETRY_MS = 5000

/** Maximum length of a TCP MD5 password (RFC 2385) on Linux, in UTF-8 bytes. */
const MOST_PASSWORD_BYTES = 80

/** Device name of the default socket, which is not bound to a device. */
const ANY = ''

type Access = ReadonlyMap<string, PeerAccess>

/**
 * Returns the device whose listening socket accepts connections from the BGP peer. An interface that is only the zone
 * of the peer's address maps to the default socket.
 */
export function deviceOf({ to, device = ANY }: Dial): string {
  return to.address.endsWith(`%${device}`) ? ANY : device
}

/**
 * Returns the BGP peer's address as it appears on an accepted connection, with the zone appended for link-local
 * addresses.
 */
export function placeOf({ to: { address }, device }: Dial): string {
  const isBare = address.startsWith('fe80:') && !address.includes('%')
  return isBare && device !== undefined ? `${address}%${device}` : address
}

export class SpeakerListener {
  readonly #options: ListenerOptions
  #local: SocketAddress | null = null
  #wanted = new Map<string, Map<string, PeerAccess>>()
  readonly #open = new Map<string, PeerListener>()
  readonly #opening = new Set<string>()
  /** Last reported error message for each device or peer, used to suppress repeats. */
  readonly #said = new Map<string, string>()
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
    await this.#listenOn(ANY, local)
    this.#reconcile()
  }

  /**
   * Sets the peers that may connect. If several peers share an address, the highest minimum TTL and the first password
   * apply.
   */
  setPeers(setups: Iterable<PeerSetup>): void {
    const wanted = new Map<string, Map<string, PeerAccess>>()
    for (const { name, reach } of setups) {
      if (reach.dial === null || !this.#canKeep(name, reach.dial)) continue
      const [device, place] = [deviceOf(reach.dial), placeOf(reach.dial)]
      const access = wanted.get(device) ?? new Map<string, PeerAccess>()
      access.set(place, strictest(access.get(place), reach.dial))
      wanted.set(device, access)
    }
    const before = this.#wanted
    this.#wanted = wanted
    for (const [device, listener] of this.#open) {
      const access = this.#accessOf(device)
      if (!sameAccess(before.get(device) ?? new Map(), access)) this.#guarded(device, () => listener.setPeers(access))
    }
    this.#reconcile()
  }

  /**
   * Returns whether the listener enforces this peer's password and minimum TTL for its address, which may be shared
   * with another peer.
   */
  admits(dial: Dial): boolean {
    const access = this.#accessOf(deviceOf(dial)).get(placeOf(dial))
    return access !== undefined && access.md5 === dial.md5 && (access.minTtl ?? 0) >= (dial.minTtl ?? 0)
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
    if (local === null || this.#isClosed || !this.#open.has(ANY)) return
    const devices = new Set([ANY, ...this.#wanted.keys()])
    for (const [device, listener] of this.#open) {
      if (devices.has(device)) continue
      listener.close()
      this.#open.delete(device)
    }
    for (const device of devices) {
      if (!this.#open.has(device) && !this.#opening.has(device)) supervise('listening', this.#tryOn(device, local))
    }
  }

  async #tryOn(device: string, local: SocketAddress): Promise<void> {
    try {
      await this.#listenOn(device, local)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#tell(device, thrown)
      this.#retry?.cancel()
      if (!this.#isClosed) this.#retry = this.#options.clock.after(RETRY_MS, () => this.#reconcile())
    }
  }

  async #listenOn(device: string, local: SocketAddress): Promise<void> {
    const { sockets, onStream, onFault } = this.#options
    const peers = this.#accessOf(device)
    this.#opening.add(device)
    try {
      const listener = await sockets.listen({
        local,
        ...(device === ANY ? {} : { device }),
        peers,
        onStream: (stream) => onStream(stream, device),
        onFault,
      })
      if (this.#isClosed) return listener.close()
      this.#open.set(device, listener)
      const now = this.#accessOf(device)
      this.#said.delete(device)
      if (!sameAccess(peers, now)) this.#guarded(device, () => listener.setPeers(now))
    } finally {
      this.#opening.delete(device)
    }
  }

  #accessOf(device: string): Access {
    return this.#wanted.get(device) ?? new Map()
  }

  /**
   * Returns whether the peer's TCP MD5 password is usable, and reports an error if not. One unusable password would
   * make the kernel reject the whole access list, so that no peer could connect.
   */
  #canKeep(peer: string, { md5 = '' }: Dial): boolean {
    const bytes = Buffer.byteLength(md5)
    if (bytes <= MOST_PASSWORD_BYTES) return true
    if (this.#local === null) return false // When not listening, the outbound dial reports the error.
    const why = `its password has ${bytes} bytes, and TCP MD5 takes ${MOST_PASSWORD_BYTES} at most`
    this.#tell(`peer ${peer}`, new Fault({ code: 'badPassword' }, `cannot let BGPPeer ${peer} dial: ${why}`))
    return false
  }

  /**
   * Runs an access list update and reports an OperationalError instead of throwing it. The old list stays in effect on
   * failure.
   */
  #guarded(device: string, act: () => void): void {
    try {
      act()
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#tell(device, thrown)
    }
  }

  /** Reports an error unless it repeats the last one for the same subject. */
  #tell(about: string, fault: Error): void {
    if (fault.message === this.#said.get(about)) return
    this.#said.set(about, fault.message)
    this.#options.onFault(fault)
  }
}

function strictest(before: PeerAccess = {}, { md5: own, minTtl: ownTtl = 0 }: Dial): PeerAccess {
  const md5 = before.md5 ?? own
  const minTtl = Math.max(before.minTtl ?? 0, ownTtl)
  return { ...(md5 === undefined ? {} : { md5 }), ...(minTtl > 0 ? { minTtl } : {}) }
}

function sameAccess(a: Access, b: Access): boolean {
  return (
    a.size === b.size &&
    [...b].every(([place, { md5, minTtl }]) => {
      const one = a.get(place)
      return one !== undefined && one.md5 === md5 && one.minTtl === minTtl
    })
  )
}
