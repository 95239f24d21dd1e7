// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules the probes that check whether another host uses an address before this node claims it, as RFC 5227 §2.1.1
 * requires. The address is free after two unanswered probes. A host that replied is probed again by unicast, to detect
 * when it releases the address. The next probe is then broadcast, because another host may have taken over.
 */

/** An ARP or NDP probe to send for `ip`. `to` is the MAC address for a unicast probe, or null to probe all hosts. */
export type Question = Readonly<{ ip: string; to: string | null }>

type Asked = { unanswered: number; dueMs: number; by: string | null; isHeld: boolean }

const QUESTIONS = 2
/**
 * Interval between probes for an address that is in use. The other members of the holder's memberlist take over within
 * 0.5 s.
 */
const HELD_MS = 500

export class Inquiry {
  readonly #patienceMs: number
  readonly #asked = new Map<string, Asked>()

  /** Creates a schedule that waits the given number of milliseconds for the reply to each probe. */
  constructor(patienceMs: number) {
    this.#patienceMs = patienceMs
  }

  get size(): number {
    return this.#asked.size
  }

  /** Returns whether the address is still being probed, so that another host may be using it. */
  has(ip: string): boolean {
    return this.#asked.has(ip)
  }

  begin(ip: string, nowMs: number): void {
    if (!this.#asked.has(ip)) this.#asked.set(ip, { unanswered: 0, dueMs: nowMs, by: null, isHeld: false })
  }

  end(ip: string): void {
    this.#asked.delete(ip)
  }

  /** Records that the host with the given MAC address replied for an address. Returns true for the first reply. */
  answered(ip: string, by: string): boolean {
    const asked = this.#asked.get(ip)
    if (!asked) return false
    const isNews = !asked.isHeld
    asked.by = by
    asked.isHeld = true
    return isNews
  }

  /** Returns up to `limit` probes that are due, and removes the addresses that have proved to be free. */
  take(nowMs: number, limit: number): Question[] {
    const questions: Question[] = []
    for (const [ip, asked] of this.#asked) {
      if (questions.length === limit) break
      if (asked.dueMs > nowMs) continue
      const to = asked.by
      if (to === null && asked.unanswered === QUESTIONS) {
        this.#asked.delete(ip)
        continue
      }
      asked.unanswered = to === null ? asked.unanswered + 1 : 1
      asked.by = null
      asked.dueMs = nowMs + (asked.isHeld ? HELD_MS : this.#patienceMs)
      questions.push({ ip, to })
    }
    return questions
  }
}
