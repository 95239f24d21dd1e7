// SPDX-License-Identifier: Apache-2.0
/** BFD with routers. The thread for it starts when the first peer asks for BFD, and stays. */
import { type BfdNeed, BfdSessions, type BfdSessionsOptions, type BfdView } from '../../../bfd/sessions.ts'
import type { BfdReflex } from '../../../lib/bfd-reflex.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'

type Hears = Pick<BfdSessionsOptions, 'onUp' | 'onDown' | 'onDoubt'>
type Opening = Omit<BfdSessionsOptions, 'reflex' | keyof Hears> & Readonly<{ openReflex(): BfdReflex }>

/** The index of a link or VRF device; null if there is none of that name. */
export type IndexOf = (device: string) => number | null

export class PeerBfd {
  readonly #options: Opening
  readonly #hears: Hears
  #sessions: BfdSessions | null = null
  #needs: readonly BfdNeed[] = []
  /** Index of each device when its sessions were opened: a socket stays bound to the device with that index. */
  readonly #indexes = new Map<string, number>()
  #failed = ''
  #isQuiet = false

  constructor(options: Opening, hears: Hears) {
    this.#options = options
    this.#hears = hears
  }

  /** Sets the BFD sessions; all others end. */
  configure(needs: readonly BfdNeed[], indexOf: IndexOf): void {
    this.#needs = needs
    if (needs.length > 0) this.#sessions ??= this.#opened()
    const renewed = this.#renewed(indexOf)
    if (renewed.size > 0) this.#sessions?.configure(needs.filter((need) => !renewed.has(deviceOf(need))))
    this.#sessions?.configure(needs)
  }

  /** Null if the peer has no session. */
  isUp(name: string): boolean | null {
    return this.#sessions?.isUp(name) ?? null
  }

  /** The need of the peer while its session is Up, or not yet taken for down. */
  live(name: string): BfdNeed | null {
    return this.#isLive(name) ? (this.#needs.find((need) => need.name === name) ?? null) : null
  }

  bgpIsUp(name: string): void {
    this.#sessions?.bgpIsUp(name)
  }

  views(): Iterable<BfdView> {
    return this.#sessions?.views() ?? []
  }

  /** Ignored packets, by reason. */
  drops(): Readonly<Record<string, number>> {
    return this.#sessions?.drops() ?? {}
  }

  /** From now on, does not warn about peers that go: this speaker ends the sessions itself. */
  stopReporting(): void {
    this.#isQuiet = true
  }

  close(): void {
    this.#sessions?.close()
    this.#sessions = null
  }

  /**
   * Devices that were created again under the same name, and have no live session on the old one. Updates the known
   * indexes.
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

/** The device that its sockets are bound to; '' for none. */
function deviceOf({ link, device }: BfdNeed): string {
  return link ?? device ?? ''
}
