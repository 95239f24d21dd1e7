// SPDX-License-Identifier: Apache-2.0
/**
 * Split-brain guard. Peer speakers may be alive although this speaker reaches none of them. While isolated, it probes
 * each address with ARP/NDP before announcing it (RFC 5227). If another speaker's Node replies, the announcement is
 * deferred, but for at most 10 s because replies can be forged. The join loop (ring-search.ts) keeps looking for peers,
 * and all Services are replanned when it finds them.
 */
import { Asker, type AskerOptions } from '../../../l2/asker.ts'
import type { Claim } from '../../../l2/claims.ts'
import { Inquiry } from '../../../l2/inquiry.ts'
import type { Responder } from '../../../l2/responder.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'

export type LookoutOptions = Readonly<{
  responder: Pick<Responder, 'set' | 'has'>
  /**
   * Returns the addresses of the Nodes that should run a speaker if this speaker reaches none of them, and otherwise an
   * empty list.
   */
  unreached(): readonly string[]
  /**
   * Returns whether a reply from `mac` for a Node's address may come from the Node itself. A router with proxy ARP also
   * replies for dead Nodes.
   */
  mayBeNode(ip: string, mac: string): boolean
  links(): AskerOptions['links']
  selectSource: AskerOptions['selectSource']
  openPort: AskerOptions['openPort']
  clock: Clock
  log: Log
}>

const MOST_MS = 10_000
/**
 * Timeout for each of the two probes per address. The urgent timeout applies when a node appears to have failed:
 * clients are waiting, and live nodes reply faster than that.
 */
const PATIENCE_MS = 50
const URGENT_PATIENCE_MS = 5
/** Maximum number of probes sent before yielding to the event loop, which takes about 2 ms. */
const MOST_AT_ONCE = 64

/** The probing state during the first 10 s of a period of isolation. */
type Look = {
  /** The IP addresses of the unreachable Nodes, and their MAC addresses on the local links. */
  readonly nodes: ReadonlySet<string>
  readonly macs: Set<string>
  readonly inquiry: Inquiry
  readonly asker: Asker
  /** Whether another node appears to have failed, so that clients are waiting. */
  readonly isUrgent: boolean
  readonly untilMs: number
  isAnswered: boolean
}

/**
 * Defers Layer 2 announcements of an isolated speaker until ARP/NDP probes show that no other cluster node owns the
 * address.
 */
export class Lookout {
  readonly #options: LookoutOptions
  /** Claims by Service key, deferred until it is known that no other node replies for their addresses. */
  readonly #held = new Map<string, readonly Claim[]>()
  #isAlone = false
  #look: Look | null = null
  #timer: Timer | undefined
  #hasBegun = false
  #waiting: (() => void)[] = []

  constructor(options: LookoutOptions) {
    this.#options = options
  }

  /**
   * Replaces a Service's claims, like the responder's `set`. While this speaker is isolated, new addresses are deferred
   * until no other node replies for them.
   */
  set(service: string, claims: readonly Claim[]): void {
    const fresh = this.#look ? claims.filter(({ ip }) => !this.#options.responder.has(ip)) : []
    if (fresh.length === 0) return this.#pass(service, claims)
    this.#held.set(service, claims)
    this.#inquire(fresh)
    this.#arm(0)
  }

  /** Starts or stops probing. Call it when members are found or lost, before Services are replanned. */
  membersChanged(): void {
    const unreached = this.#options.unreached()
    const isAlone = unreached.length > 0
    if (isAlone === this.#isAlone) return
    this.#isAlone = isAlone
    this.close()
    if (isAlone) this.#begin(unreached)
  }

  /** Resolves when no claim is deferred. */
  async claimed(): Promise<void> {
    if (this.#held.size > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    this.#hasBegun = true
  }

  /** Stops probing. Deferred claims stay deferred until they are set again. */
  close(): void {
    this.#timer?.cancel()
    this.#look?.asker.close()
    this.#look = null
  }

  #begin(unreached: readonly string[]): void {
    const { links, selectSource, openPort, clock, log } = this.#options
    const isUrgent = this.#hasBegun
    const nowMs = clock.monotonicMs()
    this.#look = {
      nodes: new Set(unreached),
      macs: new Set(),
      inquiry: new Inquiry(isUrgent ? URGENT_PATIENCE_MS : PATIENCE_MS),
      asker: new Asker({ links: links(), selectSource, openPort, log }),
      isUrgent,
      untilMs: nowMs + MOST_MS,
      isAnswered: false,
    }
    this.#inquire(unreached.map((ip) => ({ ip })))
    for (const claims of this.#held.values()) this.#inquire(claims)
    this.#arm(0)
  }

  #inquire(about: readonly Pick<Claim, 'ip'>[]): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const { ip } of about) this.#look?.inquiry.begin(ip, nowMs)
  }

  #arm(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => this.#turn())
  }

  #turn(): void {
    const look = this.#look
    if (!look) return
    const { inquiry, asker, isUrgent, untilMs } = look
    this.#hear(look)
    const nowMs = this.#options.clock.monotonicMs()
    const asked = inquiry.size
    const questions = inquiry.take(nowMs, MOST_AT_ONCE)
    for (const question of questions) asker.ask(question)
    if (nowMs >= untilMs) return this.#giveUp()
    const isFree = inquiry.size < asked && this.#passFree()
    // A sample of a dead speaker's thousands of addresses is enough, because a live speaker would have replied for
    // them.
    if (isFree && isUrgent && !look.isAnswered) {
      this.close()
      this.#passFree()
    } else if (inquiry.size === 0) this.#arm(untilMs - nowMs)
    else if (isUrgent) this.#arm(URGENT_PATIENCE_MS)
    else this.#arm(questions.length === MOST_AT_ONCE ? 0 : PATIENCE_MS)
  }

  #hear(look: Look): void {
    const { nodes, macs, inquiry, asker } = look
    for (const { ip, mac } of asker.answers()) {
      if (nodes.has(ip)) {
        if (macs.has(mac) || this.#options.mayBeNode(ip, mac)) {
          macs.add(mac)
          inquiry.end(ip)
        }
      } else if (macs.has(mac) && inquiry.answered(ip, mac) && !look.isAnswered) {
        look.isAnswered = true
        const message = `the node with MAC address ${mac} answers for ${ip}, and its speaker cannot be reached: what it answers for is left to it, for ${MOST_MS / 1000} s at most; let TCP and UDP pass between the speakers`
        this.#options.log.warn(message, { event: 'othersAnswer', ips: [ip], mac })
      }
    }
  }

  #giveUp(): void {
    this.close()
    if (this.#held.size > 0) {
      const message = 'other speakers still cannot be reached: what they answer for is announced here as well'
      this.#options.log.warn(message, { event: 'claimedAnyway' })
    }
    this.#passFree()
  }

  /** Applies the deferred claims for which no other node replies. Returns whether there were any. */
  #passFree(): boolean {
    const before = this.#held.size
    const isAsked = ({ ip }: Claim): boolean => this.#look?.inquiry.has(ip) ?? false
    for (const [service, claims] of this.#held) if (!claims.some(isAsked)) this.#pass(service, claims)
    return this.#held.size < before
  }

  #pass(service: string, claims: readonly Claim[]): void {
    this.#held.delete(service)
    this.#options.responder.set(service, claims)
    if (this.#held.size === 0) for (const resolve of this.#waiting.splice(0)) resolve()
  }
}
