// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the speaker from taking over the BGP session of another daemon on this node. It checks before each connection
 * that the speaker dials or accepts, and at intervals, because the kernel does not report new connections.
 */
import type { Dial, PeerSetup, PeerView } from '../../../bgp/peer-setup.ts'
import { bgpPeerOf } from '../../../bgp/rib-keys.ts'
import type { Timer } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { parseIp } from '../../../lib/ip.ts'
import type { ForeignConnection, PeerSockets, PeerStream } from '../../../lib/peer-sockets.ts'
import type { PeeringOptions } from './peering-options.ts'
import { isEstablished } from './peers-readings.ts'
import { describeConflict, findConflict, type SessionEndpoints } from './session-conflict.ts'

/** During a migration from MetalLB, this is how long a node may lack its routes after its FRR has ended. */
const CONFLICT_POLL_MS = 500
/** Each check walks the kernel's table of connections, so it is rare while nothing is found. */
const IDLE_POLL_MS = 5000
const CODE = 'bgpSessionConflict'

export type ConflictDetectorOptions = Pick<PeeringOptions, 'links' | 'clock' | 'log' | 'listForeignConnections'> &
  Readonly<{
    /** The current sessions. */
    peers(): Iterable<PeerView>
    /** Called from a timer when a conflict has begun or ended. */
    onChange(): void
  }>

type Target = Readonly<{ dial: Dial; isPassive: boolean }>

export class ConflictDetector {
  readonly #options: ConflictDetectorOptions
  /** The sessions that would be attempted if there were no conflicts, by name. */
  #targets: ReadonlyMap<string, Target> = new Map()
  /** The address at which a passive session was last dialled. The router chooses it, not our routing table. */
  readonly #dialledAt = new Map<string, string>()
  /** The message of each session that has a conflict. */
  #conflicts: ReadonlyMap<string, string> = new Map()
  /** Established sessions for which only one check has found a conflict so far. */
  #unconfirmed: ReadonlySet<string> = new Set()
  #failure: string | null = null
  #hasChanged = false
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY

  constructor(options: ConflictDetectorOptions) {
    this.#options = options
  }

  /** The message of each session that has a conflict, by the name of the session. */
  get conflicts(): ReadonlyMap<string, string> {
    return this.#conflicts
  }

  /** Why the last check was impossible; null if it worked. Sessions are attempted without a check meanwhile. */
  get failure(): string | null {
    return this.#failure
  }

  /** Sets the sessions to check, and returns the names of those that must stay down, with the message. */
  configure(setups: readonly PeerSetup[]): ReadonlyMap<string, string> {
    const before = this.#targets
    this.#targets = new Map(
      setups.flatMap(({ name, config, reach: { dial } }) =>
        dial ? [[name, { dial, isPassive: config.passive }]] : [],
      ),
    )
    for (const name of this.#dialledAt.keys()) if (!this.#targets.has(name)) this.#dialledAt.delete(name)
    const established = this.#listEstablished()
    const isSame = JSON.stringify([...before]) === JSON.stringify([...this.#targets])
    if (!isSame) this.#check(new Map([...established].filter(([name]) => this.#isUnchanged(name, before))))
    return new Map([...this.#conflicts].filter(([name]) => !established.has(name) || !this.#isUnchanged(name, before)))
  }

  /** Returns sockets that neither dial nor accept a connection that would collide with another daemon's. */
  guard(sockets: PeerSockets): PeerSockets {
    return {
      dial: async (dial) => {
        const early = this.#checkDial(dial)
        if (early) throw early
        const stream = await sockets.dial(dial)
        // A dial takes seconds while the router restarts, and the other daemon may have connected first.
        const late = this.#checkDial(dial, stream.local && removeScope(stream.local.address))
        if (!late) return stream
        stream.destroy()
        throw late
      },
      listen: (listen) =>
        sockets.listen({
          ...listen,
          onStream: (stream) => (this.#mayAccept(stream, listen.device) ? listen.onStream(stream) : stream.destroy()),
        }),
    }
  }

  close(): void {
    this.#timer?.cancel()
    this.#dueMs = Number.NEGATIVE_INFINITY
  }

  #isUnchanged(name: string, before: ReadonlyMap<string, Target>): boolean {
    const [old, now] = [before.get(name)?.dial, this.#targets.get(name)?.dial]
    return old?.to.address === now?.to.address && old?.from === now?.from && old?.device === now?.device
  }

  #checkDial(dial: Dial, source?: string): Fault<Readonly<{ code: string }>> | null {
    const ours = this.#findEndpoints(dial, source)
    return this.#hasConflict(ours, this.#check()) ? new Fault({ code: CODE }, describeConflict(ours, false)) : null
  }

  #mayAccept({ local, remote }: PeerStream, device: string | undefined): boolean {
    const source = local && removeScope(local.address)
    const targets = [...this.#targets].filter(
      ([, { dial }]) => dial.to.address === remote.address && dial.device === device,
    )
    for (const [name, { isPassive }] of targets) if (isPassive && source) this.#dialledAt.set(name, source)
    const connections = this.#check()
    return targets.every(([name, { dial }]) => {
      const ours = this.#findEndpoints(dial, source)
      if (!this.#hasConflict(ours, connections)) return true
      // The router may dial another address of ours than the one that the session is checked for.
      if (!this.#conflicts.has(name) && this.#dialledAt.get(name) !== source)
        this.#warn(name, describeConflict(ours, false))
      if (source) this.#dialledAt.set(name, source)
      return false
    })
  }

  /** Updates the conflicts of all sessions. `established`: the source address of each established session. */
  #check(established = this.#listEstablished()): readonly ForeignConnection[] {
    const connections = this.#listConnections()
    const conflicts = new Map<string, string>()
    const unconfirmed = new Set<string>()
    for (const [name, { dial, isPassive }] of this.#targets) {
      const ours = this.#findEndpoints(
        dial,
        established.get(name) ?? (isPassive ? this.#dialledAt.get(name) : undefined),
      )
      if (!this.#hasConflict(ours, connections)) continue
      // A port probe, or an attempt that the router refuses, is over by the next check and deserves no warning.
      const isConfirmed = !established.has(name) || this.#conflicts.has(name) || this.#unconfirmed.has(name)
      if (isConfirmed) conflicts.set(name, describeConflict(ours, established.has(name)))
      else unconfirmed.add(name)
    }
    for (const [name, message] of conflicts) if (this.#conflicts.get(name) !== message) this.#warn(name, message)
    this.#hasChanged ||= JSON.stringify([...conflicts]) !== JSON.stringify([...this.#conflicts])
    this.#conflicts = conflicts
    this.#unconfirmed = unconfirmed
    const isUrgent = unconfirmed.size > 0 || conflicts.keys().some((name) => !established.has(name))
    if (this.#hasChanged) this.#schedule(0)
    else if (this.#targets.size > 0) this.#schedule(isUrgent ? CONFLICT_POLL_MS : IDLE_POLL_MS)
    return connections
  }

  /** Changes are reported from the timer, because a check may run while the sessions are being configured. */
  #schedule(delayMs: number): void {
    const { clock, onChange } = this.#options
    const dueMs = clock.monotonicMs() + delayMs
    if (dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = clock.after(delayMs, () => {
      this.#dueMs = Number.POSITIVE_INFINITY
      const hasChanged = this.#hasChanged
      this.#hasChanged = false
      this.#check()
      if (hasChanged) onChange()
    })
  }

  #listConnections(): readonly ForeignConnection[] {
    const { listForeignConnections, log } = this.#options
    const remotes = [...this.#targets.values()].flatMap(({ dial }) => parseIp(removeScope(dial.to.address)) ?? [])
    try {
      const connections = listForeignConnections(remotes)
      this.#hasChanged ||= this.#failure !== null
      this.#failure = null
      return connections
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      const failure = `${thrown.message}, so the speaker connects without checking for the BGP sessions of other daemons; load the kernel module tcp_diag, and allow the speaker to open netlink sockets`
      if (failure === this.#failure) return []
      log.warn(failure, { event: 'bgpSessionsNotChecked', code: 'bgpSessionsNotChecked' })
      this.#failure = failure
      this.#hasChanged = true
      return []
    }
  }

  #listEstablished(): ReadonlyMap<string, string | undefined> {
    const views = [...this.#options.peers()].filter(isEstablished)
    return new Map(views.map(({ name, session: { local } }) => [name, local ? removeScope(local.address) : undefined]))
  }

  /** `source`: our address on an existing connection. Without it, the address that a dial would have. */
  #findEndpoints({ to, from, device }: Dial, source = from): SessionEndpoints {
    const [address = '', scope = null] = to.address.split('%')
    const ip = parseIp(address)
    const vrf = device ?? null
    const lookUp = () => ip && this.#options.links.lookUpRoute({ to: ip, from: null, device: scope ?? vrf })?.source
    return { source: source ?? lookUp() ?? null, address, port: to.port, scope, vrf }
  }

  #hasConflict(ours: SessionEndpoints, connections: readonly ForeignConnection[]): boolean {
    return findConflict(ours, connections, this.#options.links.list()) !== null
  }

  #warn(session: string, message: string): void {
    const bgpPeer = bgpPeerOf(session)
    this.#options.log.warn(`BGPPeer ${bgpPeer}: ${message}`, { event: CODE, code: CODE, bgpPeer, protocol: 'bgp' })
  }
}

function removeScope(address: string): string {
  return address.split('%', 1).join()
}
