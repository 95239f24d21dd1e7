// SPDX-License-Identifier: Apache-2.0
/**
 * Finds the addresses for which nobody answers while the memberlist's link is down. Speakers then learn nothing about
 * each other, so each probes the addresses for which it stands by (see `L2Standby`) once a second. It keeps probing one
 * that it has taken, and releases it when another host answers.
 */
import { AddressProbe, type AddressProbeOptions } from '../../l2/address-probe.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { Link } from '../../net/links.ts'
import type { L2Standby } from '../../plan/l2.ts'
import type { PlannedService } from '../announce-decision-observer.ts'

export type StandbyProberOptions = Omit<AddressProbeOptions, 'links'> &
  Readonly<{ links(): Iterable<Link>; clock: Clock }>

/** `mac` is the host that answered the last probe. `silentLinks` is the result of `StandbyProber.get`. */
type Target = { standby: L2Standby; misses: number; mac: string | null; silentLinks: readonly string[] }
/** The result of probing one address: the links on which a probe was sent, and another host that replied. */
type ProbeResult = { links: readonly string[]; mac: string | null }

const INTERVAL_MS = 1000
/**
 * A node takes an address after `MIN_MISSES` unanswered probes, plus `MISSES_PER_RANK` for each node before it in the
 * election. That is enough to see the replies of a node that has taken it first. The maximum keeps the wait below 10 s.
 */
const MIN_MISSES = 2
const MISSES_PER_RANK = 2
const MAX_MISSES = 8
/** Probes are sent in batches, so that the replies fit into the sockets' buffers. */
const BATCH_SIZE = 64
const BATCH_INTERVAL_MS = 5

export class StandbyProber {
  readonly #options: StandbyProberOptions
  /** By Service key. */
  readonly #targets = new Map<string, Target>()
  readonly #affected: string[] = []
  readonly #listeners: (() => void)[] = []
  #isRunning = false

  constructor(options: StandbyProberOptions) {
    this.#options = options
  }

  /** Returns the links on which the address of this Service is probed if no other host answers, and otherwise none. */
  get(service: string): readonly string[] {
    return this.#targets.get(service)?.silentLinks ?? []
  }

  /** Registers a listener that is called when `takeAffectedServices` has something to return. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Returns the Services for which the result of `get` has changed since the last call. */
  takeAffectedServices(): readonly string[] {
    return this.#affected.splice(0)
  }

  onPlanned({ key, l2 }: Pick<PlannedService, 'key' | 'l2'>): void {
    const standby = l2?.standby
    const known = this.#targets.get(key)
    if (!standby) this.#targets.delete(key)
    else if (known?.standby.ip === standby.ip) known.standby = standby
    else this.#targets.set(key, { standby, misses: 0, mac: null, silentLinks: [] })
    if (standby && !this.#isRunning) runInBackground('probing for unanswered addresses', this.#run())
  }

  close(): void {
    this.#targets.clear()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    await sleep(this.#options.clock, BATCH_INTERVAL_MS) // The other Services are planned meanwhile.
    while (this.#targets.size > 0) {
      const targets = [...this.#targets]
      const results = await this.#probe(targets.map(([, target]) => target))
      for (const [key, target] of targets) {
        const { links = [], mac = null } = results.get(target.standby.ip) ?? {}
        target.mac = mac
        target.misses = mac || links.length === 0 ? 0 : target.misses + 1
        const isDue = target.misses >= Math.min(MIN_MISSES + MISSES_PER_RANK * target.standby.rank, MAX_MISSES)
        const silentLinks = (target.silentLinks.length > 0 ? mac === null : isDue) ? links : []
        if (silentLinks.join() === target.silentLinks.join()) continue
        target.silentLinks = silentLinks
        this.#affected.push(key)
      }
      if (this.#affected.length > 0) for (const listener of this.#listeners) listener()
    }
    this.#isRunning = false
  }

  /** Probes each target once. Resolves after the interval to the results by address. */
  async #probe(targets: readonly Target[]): Promise<ReadonlyMap<string, ProbeResult>> {
    const { clock } = this.#options
    const links = [...this.#options.links()].filter(({ carrier }) => carrier)
    const probers = links.map((link) => ({ link, prober: new AddressProbe({ ...this.#options, links: [link] }) }))
    const results = new Map<string, ProbeResult>()
    const collect = async (waitMs: number) => {
      await sleep(clock, Math.max(waitMs, BATCH_INTERVAL_MS))
      for (const { ip, mac } of probers.flatMap(({ prober }) => [...prober.readReplies()])) {
        const result = results.get(ip)
        if (result && !links.some((link) => link.mac === mac)) result.mac = mac
      }
    }
    const endMs = clock.monotonicMs() + INTERVAL_MS
    for (const [index, { standby, mac }] of targets.entries()) {
      const sent = probers.filter(({ prober }) => prober.sendProbe({ ip: standby.ip, to: mac }))
      results.set(standby.ip, { links: sent.map(({ link }) => link.name), mac: results.get(standby.ip)?.mac ?? null })
      if ((index + 1) % BATCH_SIZE === 0) await collect(0)
    }
    await collect(endMs - clock.monotonicMs())
    for (const { prober } of probers) prober.close()
    return results
  }
}
