// SPDX-License-Identifier: Apache-2.0
/**
 * Split-brain guard. Peer speakers may be alive although this speaker reaches none of them. To avoid a split brain, in
 * which two nodes announce one address, an isolated speaker probes each address with ARP/NDP before announcing it (RFC
 * 5227). If another speaker's Node replies, the announcement is deferred, but for at most 10 s because replies can be
 * forged. The join loop (../membership/join-loop.ts) keeps looking for peers, and the deferred Services are replanned
 * when it finds them.
 */
import { AddressProbe, type AddressProbeOptions } from '../../l2/address-probe.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import { DuplicateAddressProbeSchedule } from '../../l2/duplicate-address-probe-schedule.ts'
import type { L2Responder } from '../../l2/responder.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'

export type SplitBrainGuardOptions = Readonly<{
  responder: Pick<L2Responder, 'set' | 'has'>
  /**
   * Returns the addresses of the Nodes that should run a speaker if this speaker reaches none of them, and otherwise an
   * empty list.
   */
  listUnreachable(): readonly string[]
  /**
   * Returns whether a reply from `mac` for a Node's address may come from the Node itself. A router with proxy ARP also
   * replies for dead Nodes.
   */
  mayBeNode(ip: string, mac: string): boolean
  links(): AddressProbeOptions['links']
  selectSource: AddressProbeOptions['selectSource']
  openSocket: AddressProbeOptions['openSocket']
  clock: Clock
  log: Log
}>

const MAX_DEFERRAL_MS = 10_000
/**
 * Timeout for each of the two probes per address. The urgent timeout applies when a node appears to have failed:
 * clients are waiting, and live nodes reply faster than that.
 */
const PROBE_TIMEOUT_MS = 50
const URGENT_PROBE_TIMEOUT_MS = 5
/** Maximum number of probes sent before yielding to the event loop, which takes about 2 ms. */
const MAX_PROBES_PER_TICK = 64

/** The probing state during the first 10 s of a period of isolation. */
type ProbeSession = {
  /** The IP addresses of the unreachable Nodes, and their MAC addresses on the local links. */
  readonly nodes: ReadonlySet<string>
  readonly macs: Set<string>
  readonly schedule: DuplicateAddressProbeSchedule
  readonly prober: AddressProbe
  /** Whether another node appears to have failed, so that clients are waiting. */
  readonly isUrgent: boolean
  readonly deadlineMs: number
  hasPeerReplied: boolean
}

/**
 * Defers Layer 2 announcements of an isolated speaker until ARP/NDP probes show that no other cluster node owns the
 * address.
 */
export class SplitBrainGuard {
  readonly #options: SplitBrainGuardOptions
  /** Claims by Service key, deferred until it is known that no other node replies for their addresses. */
  readonly #deferred = new Map<string, readonly AddressClaim[]>()
  #isIsolated = false
  #session: ProbeSession | null = null
  #timer: Timer | undefined
  #hasStarted = false
  #waiters: (() => void)[] = []

  constructor(options: SplitBrainGuardOptions) {
    this.#options = options
  }

  /**
   * Replaces a Service's claims, like the responder's `set`. While this speaker is isolated, new addresses are deferred
   * until no other node replies for them.
   */
  set(service: string, claims: readonly AddressClaim[]): void {
    const newClaims = this.#session ? claims.filter(({ ip }) => !this.#options.responder.has(ip)) : []
    if (newClaims.length === 0) return this.#applyClaims(service, claims)
    this.#deferred.set(service, claims)
    this.#scheduleProbes(newClaims)
    this.#scheduleTick(0)
  }

  /** Starts or stops probing. Call it when members are found or lost, before Services are replanned. */
  onMembersChanged(): void {
    const unreachable = this.#options.listUnreachable()
    const isIsolated = unreachable.length > 0
    if (isIsolated === this.#isIsolated) return
    this.#isIsolated = isIsolated
    this.close()
    if (isIsolated) this.#startProbing(unreachable)
  }

  /**
   * Returns the Services that are still deferred although the probes have stopped. The caller must replan them, because
   * nothing else would release them: a peer that is still starting ends the isolation without changing any plan.
   */
  listServicesToReplan(): readonly string[] {
    return this.#session ? [] : [...this.#deferred.keys()]
  }

  /** Resolves when no claim is deferred. */
  async waitForClaims(): Promise<void> {
    if (this.#deferred.size > 0) await new Promise<void>((resolve) => this.#waiters.push(resolve))
    this.#hasStarted = true
  }

  /** Stops probing. Deferred claims stay deferred until they are set again. */
  close(): void {
    this.#timer?.cancel()
    this.#session?.prober.close()
    this.#session = null
  }

  #startProbing(unreachable: readonly string[]): void {
    const { links, selectSource, openSocket, clock, log } = this.#options
    const isUrgent = this.#hasStarted
    const nowMs = clock.monotonicMs()
    this.#session = {
      nodes: new Set(unreachable),
      macs: new Set(),
      schedule: new DuplicateAddressProbeSchedule(isUrgent ? URGENT_PROBE_TIMEOUT_MS : PROBE_TIMEOUT_MS),
      prober: new AddressProbe({ links: links(), selectSource, openSocket, log }),
      isUrgent,
      deadlineMs: nowMs + MAX_DEFERRAL_MS,
      hasPeerReplied: false,
    }
    this.#scheduleProbes(unreachable.map((ip) => ({ ip })))
    for (const claims of this.#deferred.values()) this.#scheduleProbes(claims)
    this.#scheduleTick(0)
  }

  #scheduleProbes(targets: readonly Pick<AddressClaim, 'ip'>[]): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const { ip } of targets) this.#session?.schedule.start(ip, nowMs)
  }

  #scheduleTick(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => this.#tick())
  }

  #tick(): void {
    const session = this.#session
    if (!session) return
    const { schedule, prober, isUrgent, deadlineMs } = session
    this.#readReplies(session)
    const nowMs = this.#options.clock.monotonicMs()
    const pendingBefore = schedule.size
    const probes = schedule.takeDue(nowMs, MAX_PROBES_PER_TICK)
    for (const probe of probes) prober.sendProbe(probe)
    if (nowMs >= deadlineMs) return this.#giveUp()
    const hasReleased = schedule.size < pendingBefore && this.#releaseUncontested()
    // A sample of a dead speaker's thousands of addresses is enough, because a live speaker would have replied for
    // them.
    if (hasReleased && isUrgent && !session.hasPeerReplied) {
      this.close()
      this.#releaseUncontested()
    } else if (schedule.size === 0) this.#scheduleTick(deadlineMs - nowMs)
    else if (isUrgent) this.#scheduleTick(URGENT_PROBE_TIMEOUT_MS)
    else this.#scheduleTick(probes.length === MAX_PROBES_PER_TICK ? 0 : PROBE_TIMEOUT_MS)
  }

  #readReplies(session: ProbeSession): void {
    const { nodes, macs, schedule, prober } = session
    for (const { ip, mac } of prober.readReplies()) {
      if (nodes.has(ip)) {
        if (macs.has(mac) || this.#options.mayBeNode(ip, mac)) {
          macs.add(mac)
          schedule.stop(ip)
        }
      } else if (macs.has(mac) && schedule.recordReply(ip, mac) && !session.hasPeerReplied) {
        session.hasPeerReplied = true
        const message = `the node with MAC address ${mac} replies for ${ip}, but its speaker is unreachable; deferring its addresses for at most ${MAX_DEFERRAL_MS / 1000} s; allow TCP and UDP traffic between the speakers`
        this.#options.log.warn(message, { event: 'unreachablePeerReplies', ips: [ip], mac })
      }
    }
  }

  #giveUp(): void {
    this.close()
    if (this.#deferred.size > 0) {
      const message = 'peer speakers are still unreachable; announcing their addresses from this node as well'
      this.#options.log.warn(message, { event: 'splitBrainGuardExpired' })
    }
    this.#releaseUncontested()
  }

  /** Applies the deferred claims for which no other node replies. Returns whether there were any. */
  #releaseUncontested(): boolean {
    const before = this.#deferred.size
    const isProbing = ({ ip }: AddressClaim): boolean => this.#session?.schedule.has(ip) ?? false
    for (const [service, claims] of this.#deferred) if (!claims.some(isProbing)) this.#applyClaims(service, claims)
    return this.#deferred.size < before
  }

  #applyClaims(service: string, claims: readonly AddressClaim[]): void {
    this.#deferred.delete(service)
    this.#options.responder.set(service, claims)
    if (this.#deferred.size === 0) for (const resolve of this.#waiters.splice(0)) resolve()
  }
}
