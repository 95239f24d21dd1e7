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
import type { NetnsHost } from './netns-host.ts'
import { type FailureDescriber, pollUntil } from './poll.ts'

/**
 * A change in the kernel's neighbor table. `state` is the kernel's state name or DELETED, and `mac` is empty if
 * unresolved.
 */
export type NeighborEvent = Readonly<{ ip: string; mac: string; state: string; atMs: number }>

/** Unused address that is added to the neighbor table only to verify that the monitor is running. */
const SENTINEL = { ip: '192.168.1.254', mac: '02:00:00:00:ff:ff' }

export class NeighborMonitor {
  readonly #host: NetnsHost
  readonly #events: NeighborEvent[] = []

  constructor(host: NetnsHost) {
    this.#host = host
  }

  /** Starts the monitor and resolves once it receives neighbor table events. */
  async start(): Promise<void> {
    const monitor = this.#host.spawn(['ip', 'monitor', 'neigh'], 'pipe')
    assert(monitor.stdout)
    createInterface({ input: monitor.stdout }).on('line', (line) => {
      const event = parseNeighborEvent(line, performance.now())
      if (event) this.#events.push(event)
    })

    await pollUntil(
      async () => {
        await this.#deleteEntry(SENTINEL.ip) // The kernel reports only changes.
        await this.#host.run(['ip', 'neigh', 'add', SENTINEL.ip, 'lladdr', SENTINEL.mac, 'dev', 'eth0'])
        return this.#events.length > 0 ? true : undefined
      },
      () => `${this.#host.name}: 'ip monitor neigh' produced no output; cannot monitor the host's neighbor table.`,
    )
  }

  /** Returns the current position in the event log, for querying later events. */
  mark(): number {
    return this.#events.length
  }

  /** Waits for a gratuitous ARP for the address, received after `mark`. */
  async waitForAnnouncement(ip: string, mark: number, describeFailure: FailureDescriber): Promise<NeighborEvent> {
    return await pollUntil(() => this.findAnnouncement(ip, mark), describeFailure)
  }

  /** Returns the first gratuitous ARP for the address received after `mark`, if any. */
  findAnnouncement(ip: string, mark: number): NeighborEvent | undefined {
    return this.#listEventsSince(ip, mark).find(({ state }) => state === 'STALE')
  }

  /** Resolves an address by ARP. Returns the reply, or null if three requests got no reply. */
  async resolve(ip: string): Promise<NeighborEvent | null> {
    const describeTimeout = () => `${this.#host.name}: ARP resolution of ${ip} neither succeeded nor failed.`
    return await pollUntil(async () => {
      const mark = await this.flushEntry(ip)
      await this.#host.triggerNeighborLookup(ip)

      const event = await pollUntil(
        () => this.#listEventsSince(ip, mark).find(({ state }) => state in RESULT_BY_STATE),
        describeTimeout,
      )
      return RESULT_BY_STATE[event.state]?.(event)
    }, describeTimeout)
  }

  /** Returns the MAC addresses of all hosts that claimed the address after `mark`. */
  listClaimants(ip: string, mark: number): Set<string> {
    const macs = this.#listEventsSince(ip, mark).map(({ mac }) => mac)
    return new Set(macs.filter((mac) => mac !== ''))
  }

  /** Returns the times after `mark` at which the address was mapped to a different MAC address. */
  listMacChangeTimes(ip: string, mark: number): number[] {
    const known = this.#events.filter((event) => event.ip === ip && event.mac !== '')
    const later = new Set(this.#events.slice(mark))
    const isMove = (event: NeighborEvent, at: number) => later.has(event) && event.mac !== known[at - 1]?.mac
    return known.filter(isMove).map(({ atMs }) => atMs)
  }

  /**
   * Deletes the neighbor entry and returns the log position after the deletion. Events are ordered, so all later ones
   * are new. Some may already be present if another caller on this host resolves the address concurrently.
   */
  async flushEntry(ip: string): Promise<number> {
    const mark = this.mark()
    const existed = await this.#deleteEntry(ip)
    if (!existed) return mark

    return await pollUntil(
      () => {
        const index = this.#events.findIndex((event, at) => at >= mark && event.ip === ip && event.state === 'DELETED')
        return index === -1 ? undefined : index + 1
      },
      () => `${this.#host.name}: the kernel did not report the deletion of the neighbor entry for ${ip}.`,
    )
  }

  async #deleteEntry(ip: string): Promise<boolean> {
    return await this.#host.run(['ip', 'neigh', 'del', ip, 'dev', 'eth0']).then(
      () => true,
      () => false, // The entry did not exist.
    )
  }

  #listEventsSince(ip: string, mark: number): NeighborEvent[] {
    return this.#events.slice(mark).filter((event) => event.ip === ip)
  }
}

/**
 * Maps each final neighbor state to the result of an ARP lookup. STALE means that a gratuitous ARP arrived first, and
 * undefined causes a retry.
 */
const RESULT_BY_STATE: Readonly<Record<string, (event: NeighborEvent) => NeighborEvent | null | undefined>> = {
  REACHABLE: (event) => event,
  FAILED: () => null,
  STALE: () => undefined,
}

/** Parses one line of `ip monitor neigh`. Returns undefined if it is not an IPv4 neighbor event. */
export function parseNeighborEvent(line: string, atMs: number): NeighborEvent | undefined {
  const [, deleted, ip = '', mac = '', state = ''] = LINE.exec(line) ?? []
  if (ip === '') return undefined
  return { ip, mac, state: deleted === undefined ? state : 'DELETED', atMs }
}

/** `[Deleted] ADDRESS dev DEVICE [lladdr MAC] [flags] STATE` */
const LINE = /^(Deleted )?(\d[\d.]+) dev \S+ +(?:lladdr (\S+) +)?(?:[a-z_]+ +)*([A-Z]+)\s*$/
