// SPDX-License-Identifier: Apache-2.0
/**
 * Random histories of kept, reserved and moved addresses. Leaders die with some of their writes undone, and at times none leads.
 * A greedy neighbour takes what it can get, asks for the addresses of others, and binds their reservations.
 */
import assert from 'node:assert/strict'
import { Allocator, type Applicant } from '../../src/ipam/allocator.ts'
import { type AddressNote, BINDS, type Reservation } from '../../src/model/reservation.ts'
import type { Service } from '../../src/model/service.ts'
import { asks, pool, reservation, service } from './objects.ts'

const KEEP_MS = 1000
const OURS = ['shop/a', 'shop/b', 'shop/c', 'shop/d']
const GREEDY = ['greedy/a', 'greedy/b', 'greedy/c', 'greedy/d']
const STEPS = 30

type Leader = Readonly<{
  allocator: Allocator<Applicant>
  applicants: Map<string, Applicant>
  /** What is not written yet, by object. */
  writes: Map<string, () => void>
}>

/** How often the histories have met what they are about. */
export type Tally = Record<'returned' | 'moved' | 'diedInMove' | 'refused', number>

/** Plays the histories with the seeds 1 to `runs`. Throws if an address goes elsewhere. */
export function playStaying(runs: number): Tally {
  const tally = { returned: 0, moved: 0, diedInMove: 0, refused: 0 }
  for (let seed = 1; seed <= runs; seed++) new History(seed, tally).play()
  return tally
}

class History {
  /** What the API server has. */
  readonly #services = new Map<string, Service>()
  readonly #notes = new Map<string, AddressNote>()
  readonly #reservations = new Map<string, Reservation>()
  /** What users may count on, by Service: this model knows nothing of the code. */
  readonly #kept = new Map<string, Readonly<{ address: string; untilMs: number }>>()
  readonly #story: string[] = []
  readonly #tally: Tally
  /** Every fourth pool is too small for all. A full pool gives up kept addresses, but never reserved ones. */
  readonly #size: number
  #state: number
  #leader: Leader | null = null
  #nowMs = 0
  #version = 0

  constructor(seed: number, tally: Tally) {
    this.#state = Math.imul(seed, 0x9e3779b1)
    this.#tally = tally
    this.#size = seed % 4 === 0 ? 5 : 24
    this.#story.push(`seed ${seed}`)
  }

  play(): void {
    this.#lead()
    for (const key of OURS.slice(0, 3)) this.#apply(service(key))
    for (let step = 0; step < STEPS; step++) {
      this.#decide()
      this.#write(this.#roll(3) === 0 ? 2 : 1)
      this.#step()
    }
    if (!this.#leader) this.#lead()
    this.#decide()
    this.#write(1)
    const held = [...this.#services.keys()].flatMap((key) => this.#addressOf(key) ?? [])
    this.#expect(new Set(held).size === held.length, 'an address is held twice')
    for (const { service: to, addresses } of this.#reservations.values())
      if (this.#services.has(to)) this.#expect(this.#addressOf(to) === addresses[0], `the move to ${to} has not ended`)
  }

  #step(): void {
    const [ours, greedy, what] = [this.#pick(OURS), this.#pick(GREEDY), this.#roll(16)]
    const address = `192.0.2.${1 + this.#roll(6)}`
    const binding = { annotations: { [BINDS]: 'door' } }
    if (what < 3) this.#delete(ours)
    else if (what < 6 && !this.#services.has(ours)) this.#apply(service(ours, ours === 'shop/d' ? binding : {}))
    else if (what < 9) this.#apply(service(greedy, this.#pick([{}, binding, asks({ loadBalancerIPs: address })])))
    else if (what === 9) this.#delete(greedy)
    else if (what === 10 && !this.#reservations.has('door'))
      this.#reserve(reservation('door', '', { pool: 'p', namespaces: ['shop'] }))
    else if (what < 13) this.#move(ours, this.#pick(OURS))
    else if (what === 13) this.#nowMs += this.#roll(KEEP_MS)
    else if (this.#leader) this.#die()
    if (!this.#leader && this.#roll(2) === 0) this.#lead()
  }

  /** As `kubectl metallb move` does it, when the cluster is at rest. */
  #move(from: string, to: string): void {
    const address = this.#addressOf(from) ?? this.#notes.get(from)?.addresses[0]
    const all = [...this.#reservations.values()]
    const isBusy = all.some(
      (one) => one.service === to || (one.service !== '' && this.#addressOf(one.service) !== one.addresses[0]),
    )
    if (
      !address ||
      from === to ||
      to === 'shop/d' ||
      !this.#services.has(to) ||
      isBusy ||
      this.#leader?.writes.size !== 0
    )
      return
    const known = all.find(({ addresses }) => addresses.includes(address)) ?? reservation(address, address)
    this.#kept.delete(from)
    this.#reserve({ ...known, service: to, takeFrom: from })
    this.#decide()
    this.#write(2)
    this.#tally.moved++
    const isHalfDone = (this.#addressOf(from) === address) === (this.#addressOf(to) === address)
    if (!isHalfDone || this.#roll(2) === 0) return
    this.#tally.diedInMove++
    this.#die()
  }

  #reserve(one: Reservation): void {
    this.#story.push(`reserve ${JSON.stringify(one)}`)
    this.#reservations.set(one.name, one)
    this.#leader?.allocator.reservations.set(one.name, one)
  }

  #apply(given: Service): void {
    const { key } = given
    this.#story.push(`apply ${key} ${JSON.stringify(given.annotations)}`)
    const stored = { ...given, version: String(++this.#version), ingress: this.#services.get(key)?.ingress ?? [] }
    this.#services.set(key, stored)
    const decided = this.#leader?.applicants.get(key)?.service.ingress ?? stored.ingress
    this.#leader?.applicants.set(key, { service: { ...stored, ingress: decided }, readable: true, said: null })
    this.#leader?.allocator.changed(key)
  }

  #delete(key: string): void {
    this.#story.push(`delete ${key}`)
    const address = this.#addressOf(key)
    const isSettled = !this.#leader?.writes.has(key) && (this.#leader || this.#notes.get(key)?.addresses[0] === address)
    if (address && isSettled && OURS.includes(key) && !this.#isInReservation(key, address))
      this.#kept.set(key, { address, untilMs: this.#nowMs + KEEP_MS })
    if (!this.#services.delete(key) || !this.#leader) return
    this.#leader.writes.delete(key)
    this.#leader.applicants.delete(key)
    this.#leader.allocator.gone(key)
  }

  #isInReservation(key: string, address: string): boolean {
    return (
      key === 'shop/d' ||
      this.#reservations.values().some((one) => one.service === key || one.addresses.includes(address))
    )
  }

  /** A note that was never written dies with its leader. */
  #die(): void {
    this.#story.push(`die before ${[...(this.#leader?.writes.keys() ?? [])].join()}`)
    for (const key of this.#kept.keys())
      if (this.#leader?.writes.has(`note ${key}`) && !this.#isNoted(key)) this.#kept.delete(key)
    this.#leader = null
  }

  /** The stored note must be the latest of its address, and must not be that of an earlier deletion. */
  #isNoted(key: string): boolean {
    const note = this.#notes.get(key)
    return note?.state === 'InUse' && note.addresses[0] === this.#kept.get(key)?.address
  }

  #lead(): void {
    this.#story.push('lead')
    const applicants = new Map<string, Applicant>()
    for (const [key, one] of this.#services) applicants.set(key, { service: one, readable: true, said: null })
    const allocator = new Allocator(applicants)
    for (const [name, one] of this.#reservations) allocator.reservations.set(name, one)
    allocator.notes.advance(this.#nowMs)
    allocator.notes.load([...this.#notes.values()])
    allocator.configure(
      { pools: [pool('p', `192.0.2.1-192.0.2.${this.#size}`, { keepMs: KEEP_MS })], heldPools: [] },
      '',
    )
    this.#leader = { allocator, applicants, writes: new Map() }
  }

  #decide(): void {
    if (!this.#leader) return
    const { allocator, writes } = this.#leader
    allocator.notes.advance(++this.#nowMs)
    for (const decision of allocator.work()) {
      if (!decision) continue
      const { key, ingress } = decision.applicant.service
      if (/^address(Kept|Reserved)$/.test(decision.verdict.refusal?.code ?? '')) this.#tally.refused++
      if (ingress[0]?.ip !== decision.service.ingress[0]?.ip) this.#judge(key, ingress[0]?.ip)
      if (ingress[0]?.ip === this.#addressOf(key)) writes.delete(key)
      else
        writes.set(key, () =>
          this.#services.set(key, {
            ...(this.#services.get(key) ?? service(key)),
            ingress,
            version: String(++this.#version),
          }),
        )
    }
    for (const key of allocator.notes.changed) {
      const note = allocator.ledger.promises.noteOf(key)
      writes.set(`note ${key}`, () => (note ? this.#notes.set(key, note) : this.#notes.delete(key)))
    }
    for (const name of allocator.reservations.changed) {
      const [stored, { addresses = [] } = {}] = [
        this.#reservations.get(name),
        allocator.reservations.stateOf(name) ?? undefined,
      ]
      if (stored?.addresses.length === 0) writes.set(name, () => this.#reservations.set(name, { ...stored, addresses }))
    }
    allocator.notes.changed.clear()
    allocator.reservations.changed.clear()
  }

  /** The leader has decided that the Service gets this address. */
  #judge(key: string, address: string | undefined): void {
    this.#story.push(`${key} gets ${address}`)
    for (const { name, addresses, service: owner } of this.#reservations.values())
      if (address && addresses.includes(address)) this.#expect(key === (owner || 'shop/d'), `${name} is not for ${key}`)
    if (this.#size < 24) return
    for (const [owner, kept] of this.#kept) {
      if (kept.untilMs <= this.#nowMs) continue
      this.#expect((owner === key) === (kept.address === address), `${kept.address} is kept for ${owner}`)
      if (owner === key) this.#tally.returned++
    }
    this.#kept.delete(key)
  }

  /** Carries out each write with a chance of one in `odds`. */
  #write(odds: number): void {
    for (const [object, write] of this.#leader?.writes ?? []) {
      if (this.#roll(odds) !== 0) continue
      write()
      this.#leader?.writes.delete(object)
    }
  }

  #addressOf(key: string): string | undefined {
    return this.#services.get(key)?.ingress[0]?.ip
  }

  #expect(isSo: boolean, message: string): void {
    if (!isSo) assert.fail(`${message}:\n${this.#story.join('\n')}`)
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#roll(choices.length)] ?? assert.fail('there is a choice')
  }

  #roll(sides: number): number {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0
    return (this.#state >>> 12) % sides
  }
}
