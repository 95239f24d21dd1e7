// SPDX-License-Identifier: Apache-2.0
/**
 * Prevents the speaker from displacing the BGP session of another daemon on this node. It checks for conflicts before
 * each connection that the speaker dials or accepts, and also polls, because the kernel does not report new
 * connections.
 */

import { isDeepStrictEqual } from 'node:util'
import type { BgpDialOptions, BgpPeerConfig, BgpPeerStatus } from '../../bgp/peer-config.ts'
import { getBgpPeerNameOfSession } from '../../bgp/peer-rename-tracker.ts'
import { Job } from '../../daemon/job.ts'
import { OperationalError } from '../../lib/errors.ts'
import type {
  BgpListenOptions,
  BgpSockets,
  BgpStream,
  OtherProcessTcpConnection,
  BgpDialOptions as SocketDialOptions,
} from '../../net/bgp-sockets.ts'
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

/** A session that the speaker would attempt if there were no conflict. */
type Target = Readonly<{ dial: BgpDialOptions; isPassive: boolean }>

/** The source address of each established session, if it is known, by session name. */
type EstablishedSessions = ReadonlyMap<string, string | undefined>

/** The TCP connections of other processes. If they cannot be listed, there are none, and `failure` says why. */
type ConnectionListing = Readonly<{ connections: readonly OtherProcessTcpConnection[]; failure: string | null }>

/** The sessions that collide with another daemon's. */
type Conflicts = Readonly<{
  /** Conflict messages by session name. */
  confirmed: ReadonlyMap<string, string>
  /** Established sessions whose conflict has been seen in only one check so far. */
  unconfirmed: ReadonlySet<string>
}>

/** Detects BGP sessions of other daemons on this node that would collide with the speaker's sessions. */
export class OtherDaemonBgpSessionDetector {
  readonly #options: OtherDaemonBgpSessionDetectorOptions
  #targets: ReadonlyMap<string, Target> = new Map()
  /**
   * The local address that the router last connected to, by session name. The router chooses this address, so it cannot
   * be looked up in the local routing table.
   */
  readonly #acceptedAddresses = new Map<string, string>()
  #conflicts: Conflicts = { confirmed: new Map(), unconfirmed: new Set() }
  #failure: string | null = null
  /** Whether the conflicts or the failure have changed since `onChange` was last called. */
  #hasUnreportedChange = false
  readonly #job: Job

  constructor(options: OtherDaemonBgpSessionDetectorOptions) {
    this.#options = options
    this.#job = new Job({
      name: 'looking for other BGP daemons',
      run: () => this.#refreshAndReport(),
      clock: options.clock,
    })
  }

  /** The message for each BGP session that conflicts with another daemon's, by session name. */
  get conflicts(): ReadonlyMap<string, string> {
    return this.#conflicts.confirmed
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
    const previousTargets = this.#targets
    this.#targets = buildTargets(peerConfigs)
    for (const name of this.#acceptedAddresses.keys()) {
      if (!this.#targets.has(name)) this.#acceptedAddresses.delete(name)
    }

    // An established session whose endpoints have changed must connect again, so it counts as down.
    const keepsEndpoints = (name: string) => haveSameEndpoints(previousTargets.get(name), this.#targets.get(name))
    const stillEstablished = new Map([...this.#listEstablished()].filter(([name]) => keepsEndpoints(name)))

    // Listing the connections is expensive, so unchanged sessions are left to the next poll.
    if (!haveSameEntries(previousTargets, this.#targets)) this.#refresh(stillEstablished)

    // A conflict keeps a session from connecting, but does not end an established one.
    return new Map([...this.conflicts].filter(([name]) => !stillEstablished.has(name)))
  }

  /**
   * Wraps the sockets so that they neither dial nor accept a connection that would collide with another daemon's
   * session.
   */
  guard(sockets: BgpSockets): BgpSockets {
    return {
      dial: (dial) => this.#dialUnlessConflicting(sockets, dial),
      listen: (listen) =>
        sockets.listen({ ...listen, onStream: (stream) => this.#acceptUnlessConflicting(stream, listen) }),
    }
  }

  close(): void {
    this.#job.close()
  }

  /**
   * Connects to a peer. Throws OperationalError `bgpSessionConflict` if another daemon has a session with that peer.
   */
  async #dialUnlessConflicting(sockets: BgpSockets, dial: SocketDialOptions): Promise<BgpStream> {
    const expectedEndpoints = this.#findEndpoints(dial)
    const connectionsBefore = this.#refresh(this.#listEstablished())
    if (this.#hasConflict(expectedEndpoints, connectionsBefore)) throw createConflictError(expectedEndpoints)

    const stream = await sockets.dial(dial)

    // Check again: a dial takes seconds while the router restarts, and the other daemon may have connected first.
    const actualEndpoints = this.#findEndpoints(dial, getLocalAddress(stream))
    const connectionsAfter = this.#refresh(this.#listEstablished())
    if (this.#hasConflict(actualEndpoints, connectionsAfter)) {
      stream.destroy()
      throw createConflictError(actualEndpoints)
    }

    return stream
  }

  /** Passes an incoming connection to the listener, or closes it if another daemon has a session with that peer. */
  #acceptUnlessConflicting(stream: BgpStream, listen: BgpListenOptions): void {
    const localAddress = getLocalAddress(stream)
    const matchingTargets = [...this.#targets].filter(
      ([, { dial }]) => dial.to.address === stream.remote.address && dial.device === listen.device,
    )

    // A passive session has no source address of its own, so `#refresh` checks the one that the router connected to.
    for (const [name, { isPassive }] of matchingTargets) {
      if (isPassive && localAddress) this.#acceptedAddresses.set(name, localAddress)
    }

    const connections = this.#refresh(this.#listEstablished())
    for (const [name, { dial }] of matchingTargets) {
      const endpoints = this.#findEndpoints(dial, localAddress)
      if (!this.#hasConflict(endpoints, connections)) continue

      // For a session that is not passive, `#refresh` checks only the local address from which the speaker dials. A
      // conflict on another local address is therefore logged here. That address is stored so that the router's retries
      // are not logged again.
      const isLogged = this.conflicts.has(name) || this.#acceptedAddresses.get(name) === localAddress
      if (!isLogged) this.#warn(name, describeBgpSessionConflict(endpoints))
      if (localAddress) this.#acceptedAddresses.set(name, localAddress)

      stream.destroy()
      return
    }

    listen.onStream(stream)
  }

  /**
   * Refreshes the conflicts as the body of `#job`, and calls `onChange` if an earlier refresh has found a change. Any
   * refresh that finds a change schedules the job to run at once. Only the job calls `onChange`, because the other
   * refreshes may run while the sessions are being configured.
   */
  #refreshAndReport(): void {
    const hadUnreportedChange = this.#hasUnreportedChange
    this.#hasUnreportedChange = false

    this.#refresh(this.#listEstablished())
    if (hadUnreportedChange) this.#options.onChange()
  }

  /**
   * Updates the conflicts of all sessions, logs what is new, and schedules the job. Returns the TCP connections of
   * other processes that it has found.
   */
  #refresh(established: EstablishedSessions): readonly OtherProcessTcpConnection[] {
    const { connections, failure } = this.#listConnections()
    this.#recordFailure(failure)
    this.#recordConflicts(this.#findConflicts(connections, established))
    this.#scheduleJob(established)
    return connections
  }

  #recordFailure(failure: string | null): void {
    if (failure === this.#failure) return

    if (failure !== null) {
      this.#options.log.warn(failure, { event: 'bgpSessionsNotChecked', code: 'bgpSessionsNotChecked' })
    }
    this.#failure = failure
    this.#hasUnreportedChange = true
  }

  #recordConflicts(conflicts: Conflicts): void {
    const previous = this.#conflicts.confirmed
    for (const [name, message] of conflicts.confirmed) {
      if (previous.get(name) !== message) this.#warn(name, message)
    }

    if (!haveSameEntries(previous, conflicts.confirmed)) this.#hasUnreportedChange = true
    this.#conflicts = conflicts
  }

  /** Schedules the job at once if there is a change to report, and otherwise for the next poll. */
  #scheduleJob(established: EstablishedSessions): void {
    if (this.#hasUnreportedChange) {
      this.#job.triggerAfter(0)
      return
    }
    if (this.#targets.size === 0) return

    const { confirmed, unconfirmed } = this.#conflicts
    const isSessionBlocked = confirmed.keys().some((name) => !established.has(name))
    const isUrgent = isSessionBlocked || unconfirmed.size > 0
    this.#job.triggerAfter(isUrgent ? CONFLICT_POLL_MS : IDLE_POLL_MS)
  }

  #warn(session: string, message: string): void {
    const bgpPeer = getBgpPeerNameOfSession(session)
    this.#options.log.warn(`BGPPeer ${bgpPeer}: ${message}`, { event: CODE, code: CODE, bgpPeer, protocol: 'bgp' })
  }

  /** Lists the TCP connections that other processes have with the speaker's peers. */
  #listConnections(): ConnectionListing {
    const { listForeignConnections } = this.#options
    const remotes = [...this.#targets.values()].flatMap(({ dial }) => parseIp(removeScope(dial.to.address)) ?? [])

    try {
      return { connections: listForeignConnections(remotes), failure: null }
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      const failure = `The speaker connects without checking for the BGP sessions of other daemons. The check failed: ${thrown.message}. Load the kernel module tcp_diag, and allow the speaker to open netlink sockets.`
      return { connections: [], failure }
    }
  }

  #listEstablished(): EstablishedSessions {
    const views = [...this.#options.peers()].filter(isEstablished)
    return new Map(views.map(({ name, session: { local } }) => [name, local ? removeScope(local.address) : undefined]))
  }

  /** Returns the sessions that collide with one of the connections. */
  #findConflicts(connections: readonly OtherProcessTcpConnection[], established: EstablishedSessions): Conflicts {
    const confirmed = new Map<string, string>()
    const unconfirmed = new Set<string>()

    for (const [name, { dial, isPassive }] of this.#targets) {
      // The local address is that of the established connection, or else the one that the router last connected to.
      const acceptedAddress = isPassive ? this.#acceptedAddresses.get(name) : undefined
      const localAddress = established.get(name) ?? acceptedAddress
      const endpoints = this.#findEndpoints(dial, localAddress)
      if (!this.#hasConflict(endpoints, connections)) continue

      // If the session is established, a conflict counts only when two checks in a row see it. A port probe, or a
      // connection that the router rejects, is gone by the second check and should not cause a warning.
      const isSessionUp = established.has(name)
      const wasSeenBefore = this.#conflicts.confirmed.has(name) || this.#conflicts.unconfirmed.has(name)
      if (isSessionUp && !wasSeenBefore) unconfirmed.add(name)
      else confirmed.set(name, describeBgpSessionConflict(endpoints, { isEstablished: isSessionUp }))
    }

    return { confirmed, unconfirmed }
  }

  /**
   * Returns the endpoints of a session. `localAddress` is that of an existing connection. Without it, the source is the
   * address that a dial would use.
   */
  #findEndpoints({ to, from, device }: BgpDialOptions, localAddress?: string): SessionEndpoints {
    const [address = '', scope = null] = to.address.split('%')
    const vrf = device ?? null
    const source = localAddress ?? from ?? this.#lookUpSource(address, scope ?? vrf)
    return { source, address, port: to.port, scope, vrf }
  }

  /** Returns the source address of the kernel's route to `address`, or null if there is no such route. */
  #lookUpSource(address: string, device: string | null): string | null {
    const ip = parseIp(address)
    if (!ip) return null
    return this.#options.links.lookUpRoute({ to: ip, from: null, device })?.source ?? null
  }

  #hasConflict(endpoints: SessionEndpoints, connections: readonly OtherProcessTcpConnection[]): boolean {
    return findConflictingConnection(endpoints, connections, this.#options.links.list()) !== null
  }
}

/** Returns the sessions that nothing else keeps from connecting, by name. */
function buildTargets(peerConfigs: readonly BgpPeerConfig[]): ReadonlyMap<string, Target> {
  const targets = new Map<string, Target>()
  for (const { name, config, transport } of peerConfigs) {
    if (transport.dial) targets.set(name, { dial: transport.dial, isPassive: config.passive })
  }
  return targets
}

function haveSameEndpoints(a: Target | undefined, b: Target | undefined): boolean {
  return a?.dial.to.address === b?.dial.to.address && a?.dial.from === b?.dial.from && a?.dial.device === b?.dial.device
}

/** Returns whether two maps have equal entries in the same order. */
function haveSameEntries<Value>(a: ReadonlyMap<string, Value>, b: ReadonlyMap<string, Value>): boolean {
  return isDeepStrictEqual([...a], [...b])
}

function createConflictError(endpoints: SessionEndpoints): OperationalError<Readonly<{ code: string }>> {
  return new OperationalError({ code: CODE }, describeBgpSessionConflict(endpoints))
}

function getLocalAddress({ local }: BgpStream): string | undefined {
  return local && removeScope(local.address)
}

/** Removes the zone from an address such as `fe80::1%eth0`. */
function removeScope(address: string): string {
  const [unscoped = ''] = address.split('%')
  return unscoped
}
