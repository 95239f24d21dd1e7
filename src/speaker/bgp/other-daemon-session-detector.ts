// SPDX-License-Identifier: Apache-2.0
/**
 * Prevents the speaker from displacing the BGP session of another daemon on this node. It checks for conflicts before
 * each connection that the speaker dials or accepts, and also polls, because the kernel does not report new
 * connections.
 */

import type { BgpDialOptions, BgpPeerConfig, BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { Job } from '../../daemon/job.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { BgpSockets, BgpStream, OtherProcessTcpConnection } from '../../net/bgp-sockets.ts'
import { parseIp } from '../../net/ip.ts'
import {
  describeBgpSessionConflict,
  findConflictingConnection,
  type SessionEndpoints,
} from './other-daemon-session-conflict.ts'
import { isEstablished } from './peer-stats.ts'
import type { BgpSessionReconcilerOptions } from './session-reconciler-options.ts'

/**
 * Poll interval while a conflict exists. During a migration from MetalLB, this bounds how long a node has no routes
 * after its FRR exits.
 */
const CONFLICT_POLL_MS = 500
/** Poll interval without conflicts. It is long because each check walks the kernel's connection table. */
const IDLE_POLL_MS = 5000
const CODE = 'bgpSessionConflict'

export type OtherDaemonBgpSessionDetectorOptions = Pick<
  BgpSessionReconcilerOptions,
  'links' | 'clock' | 'log' | 'listForeignConnections'
> &
  Readonly<{
    /** Returns the current BGP sessions. */
    peers(): Iterable<BgpPeerStatus>
    /** Called from a timer when a conflict begins or ends. */
    onChange(): void
  }>

type Target = Readonly<{ dial: BgpDialOptions; isPassive: boolean }>

/** Detects BGP sessions of other daemons on this node that would collide with the speaker's sessions. */
export class OtherDaemonBgpSessionDetector {
  readonly #options: OtherDaemonBgpSessionDetectorOptions
  /** The sessions that would be attempted if there were no conflicts, by name. */
  #targets: ReadonlyMap<string, Target> = new Map()
  /**
   * The local address that the router last connected to, by passive session. The router chooses it, not the local
   * routing table.
   */
  readonly #acceptedAddresses = new Map<string, string>()
  /** Conflict messages by session name. */
  #conflicts: ReadonlyMap<string, string> = new Map()
  /** Established sessions whose conflict has been seen in only one check so far. */
  #unconfirmed: ReadonlySet<string> = new Set()
  #failure: string | null = null
  #hasChanged = false
  readonly #job: Job

  constructor(options: OtherDaemonBgpSessionDetectorOptions) {
    this.#options = options
    this.#job = new Job({
      name: 'looking for other BGP daemons',
      run: () => this.#checkAndReport(),
      clock: options.clock,
    })
  }

  /** The message for each BGP session that conflicts with another daemon's, by session name. */
  get conflicts(): ReadonlyMap<string, string> {
    return this.#conflicts
  }

  /**
   * The reason why the last conflict check failed; null if it succeeded. Sessions are attempted without a check in the
   * meantime.
   */
  get failure(): string | null {
    return this.#failure
  }

  /** Sets the BGP sessions to check. Returns the conflict messages of the sessions that must stay down, by name. */
  configure(peerConfigs: readonly BgpPeerConfig[]): ReadonlyMap<string, string> {
    const before = this.#targets
    this.#targets = new Map(
      peerConfigs.flatMap(({ name, config, transport: { dial } }) =>
        dial ? [[name, { dial, isPassive: config.passive }]] : [],
      ),
    )
    for (const name of this.#acceptedAddresses.keys()) {
      if (!this.#targets.has(name)) this.#acceptedAddresses.delete(name)
    }
    const established = this.#listEstablished()
    const isSame = JSON.stringify([...before]) === JSON.stringify([...this.#targets])
    if (!isSame) this.#check(new Map([...established].filter(([name]) => this.#isUnchanged(name, before))))
    return new Map([...this.#conflicts].filter(([name]) => !established.has(name) || !this.#isUnchanged(name, before)))
  }

  /**
   * Wraps the sockets so that they neither dial nor accept a connection that would collide with another daemon's
   * session.
   */
  guard(sockets: BgpSockets): BgpSockets {
    return {
      dial: async (dial) => {
        const early = this.#checkDial(dial)
        if (early) throw early
        const stream = await sockets.dial(dial)
        // Check again: a dial takes seconds while the router restarts, and the other daemon may have connected first.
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
    this.#job.close()
  }

  #isUnchanged(name: string, before: ReadonlyMap<string, Target>): boolean {
    const [old, now] = [before.get(name)?.dial, this.#targets.get(name)?.dial]
    return old?.to.address === now?.to.address && old?.from === now?.from && old?.device === now?.device
  }

  #checkDial(dial: BgpDialOptions, source?: string): OperationalError<Readonly<{ code: string }>> | null {
    const endpoints = this.#findEndpoints(dial, source)
    return this.#hasConflict(endpoints, this.#check())
      ? new OperationalError({ code: CODE }, describeBgpSessionConflict(endpoints))
      : null
  }

  #mayAccept({ local, remote }: BgpStream, device: string | undefined): boolean {
    const source = local && removeScope(local.address)
    const targets = [...this.#targets].filter(
      ([, { dial }]) => dial.to.address === remote.address && dial.device === device,
    )
    for (const [name, { isPassive }] of targets) if (isPassive && source) this.#acceptedAddresses.set(name, source)
    const connections = this.#check()
    return targets.every(([name, { dial }]) => {
      const endpoints = this.#findEndpoints(dial, source)
      if (!this.#hasConflict(endpoints, connections)) return true
      // The router may connect to a different local address than the one checked for the session.
      if (!this.#conflicts.has(name) && this.#acceptedAddresses.get(name) !== source) {
        this.#warn(name, describeBgpSessionConflict(endpoints))
      }
      if (source) this.#acceptedAddresses.set(name, source)
      return false
    })
  }

  /** Updates the conflicts of all sessions. `established` maps each established session to its source address. */
  #check(established = this.#listEstablished()): readonly OtherProcessTcpConnection[] {
    const connections = this.#listConnections()
    const conflicts = new Map<string, string>()
    const unconfirmed = new Set<string>()
    for (const [name, { dial, isPassive }] of this.#targets) {
      const endpoints = this.#findEndpoints(
        dial,
        established.get(name) ?? (isPassive ? this.#acceptedAddresses.get(name) : undefined),
      )
      if (!this.#hasConflict(endpoints, connections)) continue
      // A port probe or a connection that the router rejects is gone by the next check and should not cause a warning.
      const isConfirmed = !established.has(name) || this.#conflicts.has(name) || this.#unconfirmed.has(name)
      if (isConfirmed) {
        conflicts.set(name, describeBgpSessionConflict(endpoints, { isEstablished: established.has(name) }))
      } else unconfirmed.add(name)
    }
    for (const [name, message] of conflicts) if (this.#conflicts.get(name) !== message) this.#warn(name, message)
    this.#hasChanged ||= JSON.stringify([...conflicts]) !== JSON.stringify([...this.#conflicts])
    this.#conflicts = conflicts
    this.#unconfirmed = unconfirmed
    const isUrgent = unconfirmed.size > 0 || conflicts.keys().some((name) => !established.has(name))
    if (this.#hasChanged) this.#job.triggerAfter(0)
    else if (this.#targets.size > 0) this.#job.triggerAfter(isUrgent ? CONFLICT_POLL_MS : IDLE_POLL_MS)
    return connections
  }

  /** Only the job reports changes, because other checks may run while the sessions are being configured. */
  #checkAndReport(): void {
    const hasChanged = this.#hasChanged
    this.#hasChanged = false
    this.#check()
    if (hasChanged) this.#options.onChange()
  }

  #listConnections(): readonly OtherProcessTcpConnection[] {
    const { listForeignConnections, log } = this.#options
    const remotes = [...this.#targets.values()].flatMap(({ dial }) => parseIp(removeScope(dial.to.address)) ?? [])
    try {
      const connections = listForeignConnections(remotes)
      this.#hasChanged ||= this.#failure !== null
      this.#failure = null
      return connections
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      const failure = `The speaker connects without checking for the BGP sessions of other daemons. The check failed: ${thrown.message}. Load the kernel module tcp_diag, and allow the speaker to open netlink sockets.`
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

  /**
   * Returns the endpoints of a session. `source` is the local address of an existing connection and defaults to the
   * address that a dial would use.
   */
  #findEndpoints({ to, from, device }: BgpDialOptions, source = from): SessionEndpoints {
    const [address = '', scope = null] = to.address.split('%')
    const ip = parseIp(address)
    const vrf = device ?? null
    const lookUp = () => ip && this.#options.links.lookUpRoute({ to: ip, from: null, device: scope ?? vrf })?.source
    return { source: source ?? lookUp() ?? null, address, port: to.port, scope, vrf }
  }

  #hasConflict(endpoints: SessionEndpoints, connections: readonly OtherProcessTcpConnection[]): boolean {
    return findConflictingConnection(endpoints, connections, this.#options.links.list()) !== null
  }

  #warn(session: string, message: string): void {
    const bgpPeer = getBgpPeerNameOfSession(session)
    this.#options.log.warn(`BGPPeer ${bgpPeer}: ${message}`, { event: CODE, code: CODE, bgpPeer, protocol: 'bgp' })
  }
}

function removeScope(address: string): string {
  return address.split('%', 1).join()
}
