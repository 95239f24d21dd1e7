// SPDX-License-Identifier: Apache-2.0
/**
 * Runs random histories of retained, reserved and moved addresses. Leaders crash with some writes outstanding, and at
 * times there is no leader. A greedy tenant takes every address that it can get, requests the addresses of other
 * Services, and binds their reservations. Services are IPv4, IPv6 or dual-stack, and some share addresses, so some
 * moves must be rejected.
 */
import assert from 'node:assert/strict'
import { Allocator, type Applicant } from '../../src/ipam/allocator.ts'
import { type AddressNote, BINDS, type Reservation } from '../../src/model/reservation.ts'
import type { Service } from '../../src/model/service.ts'
import { asks, dual, ipv6, pool, ports, requireDual, reservation, service } from './objects.ts'

const KEEP_MS = 1000
const OURS = ['shop/a', 'shop/b', 'shop/c', 'shop/d']
const GREEDY = ['greedy/a', 'greedy/b', 'greedy/c', 'greedy/d']
const STEPS = 30
const FAMILIES = [{}, {}, ipv6, dual, dual, requireDual] as const

type Leader = Readonly<{
  allocator: Allocator<Applicant>
  applicants: Map<string, Applicant>
  /** Pending API writes, by object. */
  writes: Map<string, () => void>
}>

/** Counts of how often the random histories exercised each case of interest. */
export type Tally = Record<
  'returned' | 'returnedShared' | 'returnedBoth' | 'moved' | 'movedBoth' | 'moveRefused' | 'diedInMove' | 'refused',
  number
>

/**
 * Runs the random retention histories with seeds 1 to `runs`, and returns their coverage. Throws if a retained or
 * reserved address goes to the wrong Service.
 */
export function playStaying(runs: number): Tally {
  const returns = { returned: 0, returnedShared: 0, returnedBoth: 0 }
  const tally = { ...returns, moved: 0, movedBoth: 0, moveRefused: 0, diedInMove: 0, refused: 0 }
  for (let seed = 1; seed <= runs; seed++) new History(seed, tally).play()
  return tally
}

const sharingKeyOf = ({ annotations }: Service) => annotations['metallb.io/allow-shared-ip']
const familyOf = (address: string) => (address.includes(':') ? 'ipv6' : 'ipv4')
const overlap = (some: readonly string[], others: readonly string[]) => some.some((one) => others.includes(one))

/** Returns whether two Services may share an address. Every Service in these histories has exactly one port. */
function mayShare(one: Service, other: Service): boolean {
  const key = sharingKeyOf(one)
  return key !== undefined && key === sharingKeyOf(other) && one.ports[0]?.port !== other.ports[0]?.port
}

class History {
  /** State of the simulated API server. */
  readonly #services = new Map<string, Service>()
  readonly #notes = new Map<string, AddressNote>()
  readonly #reservations = new Map<string, Reservation>()
  /** Retentions that users may rely on, by Service. This reference model is independent of the implementation. */
  readonly #kept = new Map<string, Readonly<{ addresses: readonly string[]; untilMs: number }>>()
  /** Manifest of each Service, so that a recreated Service has the same IP families, sharing key and port. */
  readonly #manifests = new Map<string, Service>()
  readonly #story: string[] = []
  readonly #tally: Tally
  /**
   * Pool size per IP family. In every fourth history the pool is too small for all Services; an exhausted pool
   * reassigns retained addresses, but never reserved ones.
   */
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
    for (const key of [...OURS, ...GREEDY]) {
      const sharing = this.#roll(OURS.includes(key) ? 2 : 4) === 0 ? asks({ 'allow-shared-ip': 'key' }) : {}
      const port = ports(`TCP/${80 + this.#roll(4)}`)
      this.#manifests.set(key, service(key, { ...this.#pick(FAMILIES), ...sharing, ...port }))
    }
    this.#lead()
    for (const key of OURS.slice(0, 3)) this.#apply(key)
    for (let step = 0; step < STEPS; step++) {
      this.#decide()
      this.#write(this.#roll(3) === 0 ? 2 : 1)
      this.#step()
    }
    if (!this.#leader) this.#lead()
    this.#decide()
    this.#write(1)
    this.#judgeEnd()
  }

  #judgeEnd(): void {
    const [services, reservations] = [[...this.#services.values()], [...this.#reservations.values()]]
    const used = [...services.map(({ key }) => this.#addressesOf(key)), ...reservations.map((one) => one.addresses)]
    const isFull = (family: string) => new Set(used.flat().filter((one) => familyOf(one) === family)).size >= this.#size
    for (const { key, annotations, clusterFamilies } of services) {
      const held = this.#addressesOf(key)
      this.#expect(this.#rivalsOf(key, held).length === 0, `an address of ${key} is assigned twice`)
      const isChoosy = BINDS in annotations || 'metallb.io/loadBalancerIPs' in annotations
      this.#expect(
        held.length > 0 || isChoosy || clusterFamilies.some(isFull),
        `${key} is pending although an address is free`,
      )
    }
    for (const one of reservations) this.#expect(this.#hasEnded(one), `the move to ${one.service} has not completed`)
  }

  /** Returns the other Services that have one of these addresses and may not share it with the Service `key`. */
  #rivalsOf(key: string, addresses: readonly string[]): readonly string[] {
    const holders = [...this.#services.keys()].filter(
      (one) => one !== key && overlap(this.#addressesOf(one), addresses),
    )
    return holders.filter((one) => !mayShare(this.#manifestOf(one), this.#manifestOf(key)))
  }

  #hasEnded({ service: to, takeFrom, addresses }: Reservation): boolean {
    if (!this.#services.has(to)) return true
    return overlap(this.#addressesOf(to), addresses) && !overlap(this.#addressesOf(takeFrom), addresses)
  }

  #step(): void {
    const [ours, greedy, what] = [this.#pick(OURS), this.#pick(GREEDY), this.#roll(16)]
    const [last, binding] = [1 + this.#roll(6), { [BINDS]: 'door' }]
    const named = this.#manifestOf(greedy).clusterFamilies.map((one) =>
      one === 'ipv4' ? `192.0.2.${last}` : `2001:db8::${last}`,
    )
    if (what < 3) this.#delete(ours)
    else if (what < 6 && !this.#services.has(ours)) this.#apply(ours, ours === 'shop/d' ? binding : {})
    else if (what < 9)
      this.#apply(greedy, this.#pick([{}, binding, asks({ loadBalancerIPs: named.join() }).annotations]))
    else if (what === 9) this.#delete(greedy)
    else if (what === 10 && !this.#reservations.has('door'))
      this.#reserve(reservation('door', '', { pool: 'p', namespaces: ['shop'] }))
    else if (what < 13) this.#move(ours, this.#pick(OURS))
    else if (what === 13) this.#nowMs += this.#roll(KEEP_MS)
    else if (this.#leader) this.#die()
    if (!this.#leader && this.#roll(2) === 0) this.#lead()
  }

  /** Moves addresses between two Services as `kubectl metallb move` does, if the cluster is idle. */
  #move(from: string, to: string): void {
    const held = this.#addressesOf(from)
    const had = held.length > 0 ? held : (this.#notes.get(from)?.addresses ?? [])
    const all = [...this.#reservations.values()]
    const isBusy = all.some((one) => one.service === to || (one.service !== '' && !this.#services.has(one.service)))
    const isAtRest = this.#leader?.writes.size === 0 && !isBusy
    const [first] = had
    if (!first || from === to || to === 'shop/d' || !this.#services.has(to) || !isAtRest) return
    if (overlap(this.#addressesOf(to), had)) return
    const known = all.find((one) => one.addresses.includes(first))
    const addresses = had.length === 1 && known ? known.addresses : had
    const before = known ?? reservation(first, '', { namespaces: ['shop'], createdMs: this.#nowMs })
    const move = { ...before, addresses, service: to, takeFrom: from }
    if (this.#mustRefuse(move)) return this.#refuse(move, known)
    // From now on, the reservation decides which Service gets these addresses.
    for (const [key, kept] of this.#kept) if (overlap(kept.addresses, addresses)) this.#kept.delete(key)
    this.#reserve(move)
    this.#decide()
    this.#write(2)
    this.#tally.moved++
    if (addresses.length > 1) this.#tally.movedBoth++
    const isHalfDone = overlap(this.#addressesOf(from), addresses) === overlap(this.#addressesOf(to), addresses)
    if (!isHalfDone || this.#roll(4) === 0) return
    this.#tally.diedInMove++
    this.#die()
  }

  #mustRefuse({ name, addresses, service: to, takeFrom }: Reservation): boolean {
    const target = this.#manifestOf(to)
    const fitting = addresses.filter((one) => target.clusterFamilies.includes(familyOf(one)))
    const isLeftBehind = this.#addressesOf(takeFrom).some((one) => addresses.includes(one) && !fitting.includes(one))
    const isKeptForOther = ({ service: key, state, addresses: kept }: AddressNote) =>
      GREEDY.includes(key) && state === 'Kept' && overlap(kept, fitting) && !mayShare(this.#manifestOf(key), target)
    return (
      isLeftBehind ||
      fitting.length < (target.ipFamilyPolicy === 'RequireDualStack' ? 2 : 1) ||
      this.#rivalsOf(to, fitting).some((key) => key !== takeFrom) ||
      this.#notes.values().some(isKeptForOther) ||
      this.#reservations.values().some((one) => one.name !== name && overlap(one.addresses, addresses))
    )
  }

  /**
   * Checks that a rejected move changes nothing, even under the next leader, until the plugin restores the reservation
   * to `before`.
   */
  #refuse(move: Reservation, before: Reservation | undefined): void {
    const held = new Map(this.#services.keys().map((key) => [key, this.#addressesOf(key)]))
    this.#reserve(move)
    this.#decide()
    this.#write(1)
    if (this.#roll(2) === 0) {
      this.#die()
      this.#lead()
      this.#decide()
      this.#write(1)
    }
    const { state } = this.#leader?.allocator.reservations.stateOf(move.name) ?? {}
    this.#expect(state === 'Refused', `the move is ${state}`)
    if (before) this.#reserve(before)
    else {
      this.#story.push(`delete reservation ${move.name}`)
      this.#reservations.delete(move.name)
      this.#leader?.allocator.reservations.set(move.name, null)
    }
    this.#decide()
    this.#write(1)
    for (const [key, had] of held) {
      const lost = had.filter((one) => !this.#addressesOf(key).includes(one))
      this.#expect(lost.length === 0, `${key} lost ${lost.join()} because of a rejected move`)
    }
    this.#tally.moveRefused++
  }

  #reserve(one: Reservation): void {
    this.#story.push(`reserve ${JSON.stringify(one)}`)
    this.#reservations.set(one.name, one)
    this.#leader?.allocator.reservations.set(one.name, one)
  }

  #apply(key: string, more: Service['annotations'] = {}): void {
    const manifest = this.#manifestOf(key)
    const given = { ...manifest, annotations: { ...manifest.annotations, ...more } }
    const { ipFamilyPolicy, clusterFamilies, annotations } = given
    this.#story.push(`apply ${key} ${JSON.stringify([ipFamilyPolicy, clusterFamilies, given.ports, annotations])}`)
    const stored = { ...given, version: String(++this.#version), ingress: this.#services.get(key)?.ingress ?? [] }
    this.#services.set(key, stored)
    const decided = this.#leader?.applicants.get(key)?.service.ingress ?? stored.ingress
    this.#leader?.applicants.set(key, { service: { ...stored, ingress: decided }, readable: true, said: null })
    this.#leader?.allocator.changed(key)
  }

  #delete(key: string): void {
    this.#story.push(`delete ${key}`)
    const addresses = this.#addressesOf(key)
    const isSettled = !this.#leader?.writes.has(key) && (this.#leader || this.#isNoted(key, addresses))
    if (addresses.length > 0 && isSettled && OURS.includes(key) && !this.#isInReservation(key, addresses))
      this.#kept.set(key, { addresses, untilMs: this.#nowMs + KEEP_MS })
    if (!this.#services.delete(key) || !this.#leader) return
    this.#leader.writes.delete(key)
    this.#leader.applicants.delete(key)
    this.#leader.allocator.gone(key)
  }

  #isInReservation(key: string, addresses: readonly string[]): boolean {
    return (
      key === 'shop/d' ||
      this.#reservations.values().some((one) => one.service === key || overlap(one.addresses, addresses))
    )
  }

  /** Crashes the leader. Retention records that it has not written yet are lost. */
  #die(): void {
    this.#story.push(`die before ${[...(this.#leader?.writes.keys() ?? [])].join()}`)
    for (const [key, { addresses }] of this.#kept)
      if (this.#leader?.writes.has(`note ${key}`) && !this.#isNoted(key, addresses)) this.#kept.delete(key)
    this.#leader = null
  }

  /**
   * Returns whether the stored retention record is the latest one for these addresses, and not left over from an
   * earlier deletion.
   */
  #isNoted(key: string, addresses: readonly string[]): boolean {
    const note = this.#notes.get(key)
    return note?.state === 'InUse' && note.addresses.join() === addresses.toSorted().join()
  }

  #lead(): void {
    this.#story.push('lead')
    const applicants = new Map<string, Applicant>()
    for (const [key, one] of this.#services) applicants.set(key, { service: one, readable: true, said: null })
    const allocator = new Allocator(applicants)
    for (const [name, one] of this.#reservations) allocator.reservations.set(name, one)
    allocator.notes.advance(this.#nowMs)
    allocator.notes.load([...this.#notes.values()])
    const last = this.#size
    const blocks = `192.0.2.1-192.0.2.${last} 2001:db8::1-2001:db8::${last.toString(16)}`
    allocator.configure({ pools: [pool('p', blocks, { keepMs: KEEP_MS })], heldPools: [] }, '')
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
      const [had = [], has = []] = [decision.service.ingress, ingress].map((all) => all.map(({ ip }) => ip))
      if (has.join() !== had.join())
        this.#judge(
          key,
          has,
          has.filter((one) => !had.includes(one)),
        )
      if (has.join() === this.#addressesOf(key).join()) writes.delete(key)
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

  /** Checks the leader's decision that the Service `has` these addresses, of which `gained` are new. */
  #judge(key: string, has: readonly string[], gained: readonly string[]): void {
    this.#story.push(`${key} gets ${has.join()}`)
    const sharesWith = (other: string) => mayShare(this.#manifestOf(key), this.#manifestOf(other))
    for (const { name, addresses, service: owner } of this.#reservations.values()) {
      if (!overlap(gained, addresses)) continue
      const user = owner || 'shop/d'
      this.#expect(key === user || (OURS.includes(key) && sharesWith(user)), `${name} is not for ${key}`)
    }
    if (this.#size < 24) return
    for (const [owner, { addresses, untilMs }] of this.#kept) {
      if (untilMs <= this.#nowMs) continue
      const isRight =
        owner === key ? addresses.every((one) => has.includes(one)) : !overlap(gained, addresses) || sharesWith(owner)
      this.#expect(isRight, `${addresses.join()} is retained for ${owner}`)
      if (owner !== key) continue
      this.#tally.returned++
      if (addresses.length > 1) this.#tally.returnedBoth++
      if (this.#services.keys().some((one) => overlap(this.#addressesOf(one), has))) this.#tally.returnedShared++
    }
    this.#kept.delete(key)
  }

  /** Executes each pending write with a probability of one in `odds`. */
  #write(odds: number): void {
    for (const [object, write] of this.#leader?.writes ?? []) {
      if (this.#roll(odds) !== 0) continue
      write()
      this.#leader?.writes.delete(object)
    }
  }

  #addressesOf(key: string): readonly string[] {
    return this.#services.get(key)?.ingress.map(({ ip }) => ip) ?? []
  }

  #manifestOf(key: string): Service {
    return this.#manifests.get(key) ?? assert.fail(key)
  }

  #expect(isSo: boolean, message: string): void {
    if (!isSo) assert.fail(`${message}:\n${this.#story.join('\n')}`)
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#roll(choices.length)] ?? assert.fail('the list of choices must not be empty')
  }

  #roll(sides: number): number {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0
    return (this.#state >>> 12) % sides
  }
}
