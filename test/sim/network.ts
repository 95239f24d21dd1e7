// SPDX-License-Identifier: Apache-2.0
/**
 * In-memory network for many hosts, driven by a fake clock. It simulates datagram loss, delay and reordering, TCP
 * retransmission, partitions, host crashes and suspended processes. It is deterministic for a given seed and sequence
 * of calls.
 */
import assert from 'node:assert/strict'
import type { Clock } from '../../src/lib/clock.ts'
import type { Network } from '../../src/lib/sockets.ts'
import { Host, type Traffic, type WireDatagram } from './network-host.ts'
import { ANY, type DelayMs, Paths } from './network-paths.ts'

export class SimNetwork {
  readonly #clock: Clock
  readonly #paths: Paths
  readonly #closed = new Set<string>()
  readonly #hosts = new Map<string, Host>()
  readonly #ids = new Map<string, number>()
  /** Packet tap that sees every datagram that is not lost. Returning true drops the datagram. */
  onDatagram: (datagram: WireDatagram) => boolean = () => false

  constructor(clock: Clock, { seed = 1 }: Readonly<{ seed?: number }> = {}) {
    this.#clock = clock
    this.#paths = new Paths(seed)
  }

  /**
   * Adds a host with the given addresses, which must be in canonical form. Reusing the addresses of a killed host
   * simulates a reboot and keeps its loss, delay and partition settings.
   */
  host(address: string | readonly string[]): Network {
    const addresses = typeof address === 'string' ? [address] : address
    for (const one of addresses) {
      assert.ok(this.#hosts.get(one)?.isDead ?? true, `${one} is the address of a host that is still alive`)
    }
    const id = addresses.map((one) => this.#ids.get(one)).find((known) => known !== undefined) ?? this.#ids.size + 1
    const host = new Host(id, addresses, {
      clock: this.#clock,
      hostAt: (at) => this.#hosts.get(at),
      delayMs: (from, to) => this.#paths.fate(from, to),
      isCut: (from, to) => this.#paths.isCut(from, to),
      isClosed: (from, to) => this.#closed.size > 0 && this.#closed.has(`${from} ${to.address} ${to.port}`),
      overheard: (datagram) => this.onDatagram(datagram),
    })
    for (const one of addresses) {
      this.#hosts.set(one, host)
      this.#ids.set(one, id)
    }
    return host
  }

  /** Sets the probability of packet loss in one direction between two hosts. `*` matches all hosts. */
  setLoss(from: string, to: string, probability: number): void {
    this.#paths.setLoss(this.#idOf(from), this.#idOf(to), probability)
  }

  /** Sets the packet delay in one direction. With a range, each packet gets a random delay, which reorders packets. */
  setDelayMs(from: string, to: string, delayMs: number | DelayMs): void {
    const range: DelayMs = typeof delayMs === 'number' ? [delayMs, delayMs] : delayMs
    this.#paths.setDelay(this.#idOf(from), this.#idOf(to), range)
  }

  /** Drops all traffic between two groups of hosts in both directions, including packets in flight. */
  partition(these: readonly string[], those: readonly string[]): void {
    this.#paths.cut(
      these.map((address) => this.#idOf(address)),
      those.map((address) => this.#idOf(address)),
    )
  }

  /** Drops datagrams and new connections to a port between two hosts, in both directions, as a firewall would. */
  closePort(one: string, other: string, port: number): void {
    this.#closed.add(`${one} ${other} ${port}`).add(`${other} ${one} ${port}`)
  }

  /** Delivers a datagram with a spoofed source address. */
  forge(datagram: WireDatagram): void {
    this.#hosts.get(datagram.to.address)?.receiveDatagram(datagram)
  }

  /** Removes all partitions and port blocks. Loss and delay settings are kept. */
  heal(): void {
    this.#paths.heal()
    this.#closed.clear()
  }

  /**
   * Simulates a power failure: the host stops sending and receiving without notifying its peers. The test must stop its
   * timers.
   */
  kill(address: string): void {
    this.#at(address).kill()
  }

  /**
   * Simulates SIGSTOP. The process receives nothing: up to 256 datagrams are queued and the rest are lost, while the
   * kernel still accepts connections and their data. Anything that the process sends is lost, and the test must stop
   * its timers. Threads that serve the UDP ports in `activePorts` keep running.
   */
  suspend(address: string, awake: readonly number[] = []): void {
    this.#at(address).suspend(awake)
  }

  /** Simulates SIGCONT: delivers everything that was queued, in order. */
  resume(address: string): void {
    this.#at(address).resume()
  }

  /** Returns a host's datagram and payload byte counts: sent (including lost ones) and received. */
  statistics(address: string): Readonly<Traffic & { received: Readonly<Traffic> }> {
    const { sent, received } = this.#at(address)
    return { ...sent, received: { ...received } }
  }

  #at(address: string): Host {
    const host = this.#hosts.get(address)
    assert.ok(host, `no host has the address ${address}`)
    return host
  }

  #idOf(address: string): number {
    return address === '*' ? ANY : this.#at(address).id
  }
}
