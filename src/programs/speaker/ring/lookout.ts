// SPDX-License-Identifier: Apache-2.0
/**
 * Other speakers may be alive though this one reaches none of them. Before this speaker claims an address, it asks the
 * link whether the Node of another speaker answers for it. If so, it leaves the address to that Node, for 10 s at most,
 * as answers can be forged. The ring goes on searching for the others (ring-search.ts); when it finds them, everything
 * is planned again.
 */
import { Asker, type AskerOptions } from '../../../l2/asker.ts'
import type { Claim } from '../../../l2/claims.ts'
import { Inquiry } from '../../../l2/inquiry.ts'
import type { Responder } from '../../../l2/responder.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'

export type LookoutOptions = Readonly<{
  responder: Pick<Responder, 'set' | 'has'>
  /** Addresses of Nodes that should have a speaker, if this speaker is in a ring with none of them; otherwise empty. */
  unreached(): readonly string[]
  /** Whether a reply for this address of a Node may come from the Node itself. A router with proxy ARP answers for dead Nodes. */
  mayBeNode(ip: string, mac: string): boolean
  links(): AskerOptions['links']
  selectSource: AskerOptions['selectSource']
  openPort: AskerOptions['openPort']
  clock: Clock
  log: Log
}>

const MOST_MS = 10_000
/** Time limit for each of two answers. It is short if a node seems dead: clients wait, and live nodes answer faster. */
const PATIENCE_MS = 50
const URGENT_PATIENCE_MS = 5
/** Questions that are sent before the event loop gets its turn: some 2 ms. */
const MOST_AT_ONCE = 64

/** The search in the first 10 s of a time in which this speaker is alone. */
type Look = {
  /** Of the unreached Nodes: their IP addresses, and their MAC addresses on our links. */
  readonly nodes: ReadonlySet<string>
  readonly macs: Set<string>
  readonly inquiry: Inquiry
  readonly asker: Asker
  /** Another node seems to have died, so clients wait. */
  readonly isUrgent: boolean
  readonly untilMs: number
  isAnswered: boolean
}

export class Lookout {
  readonly #options: LookoutOptions
  /** Claims of Services, until it is known that no other node answers for them. */
  readonly #held = new Map<string, readonly Claim[]>()
  #isAlone = false
  #look: Look | null = null
  #timer: Timer | undefined
  #hasBegun = false
  #waiting: (() => void)[] = []

  constructor(options: LookoutOptions) {
    this.#options = options
  }

  /** Replaces the claims of a Service, as the responder's `set` does: now, or when no other node answers for them. */
  set(service: string, claims: readonly Claim[]): void {
    const fresh = this.#look ? claims.filter(({ ip }) => !this.#options.responder.has(ip)) : []
    if (fresh.length === 0) return this.#pass(service, claims)
    this.#held.set(service, claims)
    this.#inquire(fresh)
    this.#arm(0)
  }

  /** Call this when members were found or lost, before Services are planned for that. */
  membersChanged(): void {
    const unreached = this.#options.unreached()
    const isAlone = unreached.length > 0
    if (isAlone === this.#isAlone) return
    this.#isAlone = isAlone
    this.close()
    if (isAlone) this.#begin(unreached)
  }

  /** Resolves when no claim is held back. */
  async claimed(): Promise<void> {
    if (this.#held.size > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    this.#hasBegun = true
  }

  /** Ends the search. Claims that are held back stay so until they are set again. */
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
    // A few of the thousands of addresses of a dead speaker are enough: a live one would answer for them.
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

  /** Claims all addresses for which nobody answers. Returns whether there were any. */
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
