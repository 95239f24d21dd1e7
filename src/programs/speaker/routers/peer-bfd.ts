// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the BFD sessions with BGP peers. The BFD fast path thread starts with the first peer that has a BFD profile
 * and keeps running.
 */
import { type BfdNeed, BfdSessions, type BfdSessionsOptions, type BfdView } from '../../../bfd/sessions.ts'
import type { BfdReflex } from '../../../lib/bfd-reflex.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'

type Hears = Pick<BfdSessionsOptions, 'onUp' | 'onDown' | 'onDoubt'>
type Opening = Omit<BfdSessionsOptions, 'reflex' | keyof Hears> & Readonly<{ openReflex(): BfdReflex }>

/** Returns the interface index of a link or VRF device, or null if there is none of that name. */
export type IndexOf = (device: string) => number | null

/** Runs the BFD sessions of the BGP peers that have a BFD profile. */
export class PeerBfd {
  readonly #options: Opening
  readonly #hears: Hears
  #sessions: BfdSessions | null = null
  #needs: readonly BfdNeed[] = []
  /**
   * Interface index of each device when its sessions were opened. A socket stays bound to that index even if the device
   * is recreated.
   */
  readonly #indexes = new Map<string, number>()
  #failed = ''
  #isQuiet = false

  constructor(options: Opening, hears: Hears) {
    this.#options = options
    this.#hears = hears
  }

  /** Sets the desired BFD sessions and closes all others. */
  configure(needs: readonly BfdNeed[], indexOf: IndexOf): void {
    this.#needs = needs
    if (needs.length > 0) this.#sessions ??= this.#opened()
    const renewed = this.#renewed(indexOf)
    if (renewed.size > 0) this.#sessions?.configure(needs.filter((need) => !renewed.has(deviceOf(need))))
    this.#sessions?.configure(needs)
  }

  /** Returns whether the peer's BFD session is Up, or null if it has none. */
  isUp(name: string): boolean | null {
    return this.#sessions?.isUp(name) ?? null
  }

  /**
   * Returns the peer's BFD configuration while its session is Up or has not yet been declared down, and null otherwise.
   */
  live(name: string): BfdNeed | null {
    return this.#isLive(name) ? (this.#needs.find((need) => need.name === name) ?? null) : null
  }

  bgpIsUp(name: string): void {
    this.#sessions?.bgpIsUp(name)
  }

  views(): Iterable<BfdView> {
    return this.#sessions?.views() ?? []
  }

  /** Returns the number of dropped BFD packets by reason. */
  drops(): Readonly<Record<string, number>> {
    return this.#sessions?.drops() ?? {}
  }

  /** Suppresses warnings about BFD sessions going down, because the speaker is closing them itself. */
  stopReporting(): void {
    this.#isQuiet = true
  }

  close(): void {
    this.#sessions?.close()
    this.#sessions = null
  }

  /**
   * Returns the devices that were recreated under the same name and have no live session on the old device. Updates the
   * stored indexes.
   */
  #renewed(indexOf: IndexOf): ReadonlySet<string> {
    const devices = new Set(this.#needs.map(deviceOf))
    for (const device of this.#indexes.keys()) if (!devices.has(device)) this.#indexes.delete(device)
    const busy = new Set(this.#needs.filter(({ name }) => this.#isLive(name)).map(deviceOf))
    const renewed = new Set<string>()
    for (const device of devices) {
      const [before, now] = [this.#indexes.get(device), indexOf(device)]
      if (now === null || now === before || (before !== undefined && busy.has(device))) continue
      if (before !== undefined) renewed.add(device)
      this.#indexes.set(device, now)
    }
    return renewed
  }

  #isLive(name: string): boolean {
    return this.isUp(name) === true || this.#sessions?.isInDoubt(name) === true
  }

  #opened(): BfdSessions | null {
    const { openReflex, clock, random, log: loud } = this.#options
    const warn: Log['warn'] = (...line) => (this.#isQuiet ? undefined : loud.warn(...line))
    try {
      return new BfdSessions({ reflex: openReflex(), clock, random, log: { ...loud, warn }, ...this.#hears })
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      if (this.#failed !== thrown.message) loud.warn(`there is no BFD: ${thrown.message}`, { event: 'bfdNotOpened' })
      this.#failed = thrown.message
      return null
    }
  }
}

/** Returns the device to which a BFD session's sockets are bound, or '' if they are unbound. */
function deviceOf({ link, device }: BfdNeed): string {
  return link ?? device ?? ''
}
