// SPDX-License-Identifier: Apache-2.0
/**
 * Monitors a host's neighbor table (ARP cache) with `ip monitor neigh`.
 *
 * The entry state shows how the kernel learned a MAC address: a reply to its ARP request makes the entry REACHABLE (an
 * RFC 4861 state that Linux also uses for ARP), whereas a gratuitous ARP only makes it STALE. Replies and announcements
 * are therefore distinguishable.
 */
import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'
import type { Host } from './host.ts'
import { type Otherwise, until } from './wait.ts'

/**
 * A change in the kernel's neighbor table. `state` is the kernel's state name or DELETED, and `mac` is empty if
 * unresolved.
 */
export type Sighting = Readonly<{ ip: string; mac: string; state: string; atMs: number }>

/** Unused address that is added to the neighbor table only to verify that the monitor is running. */
const SENTINEL = { ip: '192.168.1.254', mac: '02:00:00:00:ff:ff' }

export class Neighbors {
  readonly #host: Host
  readonly #sightings: Sighting[] = []

  constructor(host: Host) {
    this.#host = host
  }

  /** Starts the monitor and resolves once it receives neighbor table events. */
  async start(): Promise<void> {
    const monitor = this.#host.spawn(['ip', 'monitor', 'neigh'], 'pipe')
    assert(monitor.stdout)
    createInterface({ input: monitor.stdout }).on('line', (line) => {
      const sighting = parseSighting(line, performance.now())
      if (sighting) this.#sightings.push(sighting)
    })
    await until(
      async () => {
        await this.#forgetQuietly(SENTINEL.ip) // The kernel reports only changes.
        await this.#host.run(['ip', 'neigh', 'add', SENTINEL.ip, 'lladdr', SENTINEL.mac, 'dev', 'eth0'])
        return this.#sightings.length > 0 ? true : undefined
      },
      () => `${this.#host.name}: 'ip monitor neigh' prints nothing, so the lab cannot see what this host learns.`,
    )
  }

  /** Returns the current position in the event log, for querying later events. */
  mark(): number {
    return this.#sightings.length
  }

  /** Waits for a gratuitous ARP for the address, received after `mark`. */
  async announced(ip: string, mark: number, otherwise: Otherwise): Promise<Sighting> {
    return await until(() => this.announcement(ip, mark), otherwise)
  }

  /** Returns the first gratuitous ARP for the address received after `mark`, if any. */
  announcement(ip: string, mark: number): Sighting | undefined {
    return this.#since(ip, mark).find(({ state }) => state === 'STALE')
  }

  /** Resolves an address by ARP. Returns the reply, or null if three requests got no reply. */
  async ask(ip: string): Promise<Sighting | null> {
    const silent = () => `${this.#host.name} asked who has ${ip}, and its kernel came to no verdict.`
    return await until(async () => {
      const mark = await this.#forget(ip)
      await this.#host.poke(ip)
      const heard = await until(() => this.#since(ip, mark).find(({ state }) => state in VERDICTS), silent)
      return VERDICTS[heard.state]?.(heard)
    }, silent)
  }

  /** Returns the MAC addresses of all hosts that claimed the address after `mark`. */
  claimants(ip: string, mark: number): Set<string> {
    const macs = this.#since(ip, mark).map(({ mac }) => mac)
    return new Set(macs.filter((mac) => mac !== ''))
  }

  /** Returns the times after `mark` at which the address was mapped to a different MAC address. */
  moves(ip: string, mark: number): number[] {
    const known = this.#sightings.filter((sighting) => sighting.ip === ip && sighting.mac !== '')
    const later = new Set(this.#sightings.slice(mark))
    const isMove = (sighting: Sighting, at: number) => later.has(sighting) && sighting.mac !== known[at - 1]?.mac
    return known.filter(isMove).map(({ atMs }) => atMs)
  }

  /**
   * Deletes the neighbor entry and returns the log position after the deletion. Events are ordered, so all later ones
   * are new. Some may already be present if another caller on this host resolves the address concurrently.
   */
  async #forget(ip: string): Promise<number> {
    const mark = this.mark()
    const existed = await this.#forgetQuietly(ip)
    if (!existed) return mark
    return await until(
      () => {
        const index = this.#sightings.findIndex(
          (sighting, at) => at >= mark && sighting.ip === ip && sighting.state === 'DELETED',
        )
        return index === -1 ? undefined : index + 1
      },
      () => `${this.#host.name}: the kernel did not report that it forgot ${ip}.`,
    )
  }

  async #forgetQuietly(ip: string): Promise<boolean> {
    return await this.#host.run(['ip', 'neigh', 'del', ip, 'dev', 'eth0']).then(
      () => true,
      () => false, // The entry did not exist.
    )
  }

  #since(ip: string, mark: number): Sighting[] {
    return this.#sightings.slice(mark).filter((sighting) => sighting.ip === ip)
  }
}

/**
 * Maps each final neighbor state to the result of an ARP lookup. STALE means that a gratuitous ARP arrived first, and
 * undefined causes a retry.
 */
const VERDICTS: Readonly<Record<string, (heard: Sighting) => Sighting | null | undefined>> = {
  REACHABLE: (heard) => heard,
  FAILED: () => null,
  STALE: () => undefined,
}

/** Parses one line of `ip monitor neigh`. Returns undefined if it is not an IPv4 neighbor event. */
export function parseSighting(line: string, atMs: number): Sighting | undefined {
  const [, deleted, ip = '', mac = '', state = ''] = LINE.exec(line) ?? []
  if (ip === '') return undefined
  return { ip, mac, state: deleted === undefined ? state : 'DELETED', atMs }
}

/** `[Deleted] ADDRESS dev DEVICE [lladdr MAC] [flags] STATE` */
const LINE = /^(Deleted )?(\d[\d.]+) dev \S+ +(?:lladdr (\S+) +)?(?:[a-z_]+ +)*([A-Z]+)\s*$/
