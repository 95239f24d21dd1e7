// SPDX-License-Identifier: Apache-2.0
/**
 * Runs random histories of retained, reserved and moved addresses. Leaders crash with some writes outstanding, and at
 * times there is no leader. A greedy tenant takes every address that it can get, requests the addresses of other
 * Services, and binds their reservations. Services are IPv4, IPv6 or dual-stack, and some share addresses, so some
 * moves must be rejected.
 */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { Allocator, type AllocatorServiceEntry } from '../../../../src/ipam/allocator.ts'
import {
  RESERVATION_ANNOTATION,
  type Reservation,
  type RetentionRecord,
} from '../../../../src/model/pool/reservation.ts'
import type { Service } from '../../../../src/model/service/service.ts'
import { createSeededRandomInt, type RandomInt } from '../../seeded-random.ts'
import {
  buildPool,
  buildReservation,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withMetallbAnnotations,
  withPorts,
} from './parsed-objects.ts'

const RETAIN_MS = 1000
const TENANT_SERVICES = ['shop/a', 'shop/b', 'shop/c', 'shop/d']
const GREEDY_SERVICES = ['greedy/a', 'greedy/b', 'greedy/c', 'greedy/d']
/** The tenant's Service that is bound to the reservation `door`. */
const BOUND_SERVICE = 'shop/d'
const SMALL_POOL_SIZE = 5
const LARGE_POOL_SIZE = 24
const STEPS = 30
const FAMILIES = [{}, {}, IPV6_ONLY, PREFER_DUAL_STACK, PREFER_DUAL_STACK, REQUIRE_DUAL_STACK] as const

type Leader = Readonly<{
  allocator: Allocator<AllocatorServiceEntry>
  entries: Map<string, AllocatorServiceEntry>
  /** Pending API writes, by object. */
  writes: Map<string, () => void>
}>

/** Counts of how often the random histories exercised each case of interest. */
export type RetentionCoverage = Record<
  'returned' | 'returnedShared' | 'returnedBoth' | 'moved' | 'movedBoth' | 'moveRefused' | 'diedInMove' | 'refused',
  number
>

/**
 * Runs the random retention histories with seeds 1 to `runs`, and returns their coverage. Throws if a retained or
 * reserved address goes to the wrong Service.
 */
export function runRetentionHistories(runs: number): RetentionCoverage {
  const returns = { returned: 0, returnedShared: 0, returnedBoth: 0 }
  const coverage = { ...returns, moved: 0, movedBoth: 0, moveRefused: 0, diedInMove: 0, refused: 0 }
  for (let seed = 1; seed <= runs; seed++) new History(seed, coverage).run()
  return coverage
}

const getSharingKey = ({ annotations }: Service) => annotations['metallb.io/allow-shared-ip']
const getFamily = (address: string) => (address.includes(':') ? 'ipv6' : 'ipv4')
const intersects = (some: readonly string[], others: readonly string[]) => some.some((item) => others.includes(item))

/** Returns whether two Services may share an address. Every Service in these histories has exactly one port. */
function mayShare(first: Service, second: Service): boolean {
  const key = getSharingKey(first)
  return key !== undefined && key === getSharingKey(second) && first.ports[0]?.port !== second.ports[0]?.port
}

class History {
  /** State of the simulated API server. */
  readonly #services = new Map<string, Service>()
  readonly #records = new Map<string, RetentionRecord>()
  readonly #reservations = new Map<string, Reservation>()
  /** Retentions that users may rely on, by Service. This reference model is independent of the code under test. */
  readonly #retained = new Map<string, Readonly<{ addresses: readonly string[]; untilMs: number }>>()
  /** Manifest of each Service, so that a recreated Service has the same IP families, sharing key and port. */
  readonly #manifests = new Map<string, Service>()
  readonly #trace: string[] = []
  readonly #coverage: RetentionCoverage
  /**
   * Pool size per IP family. In every fourth history the pool is too small for all Services; an exhausted pool
   * reassigns retained addresses, but never reserved ones.
   */
  readonly #size: number
  readonly #randomInt: RandomInt
  #leader: Leader | null = null
  #nowMs = 0
  #version = 0

  constructor(seed: number, coverage: RetentionCoverage) {
    this.#randomInt = createSeededRandomInt(seed)
    this.#coverage = coverage
    this.#size = seed % 4 === 0 ? SMALL_POOL_SIZE : LARGE_POOL_SIZE
    this.#trace.push(`seed ${seed}`)
  }

  run(): void {
    for (const key of [...TENANT_SERVICES, ...GREEDY_SERVICES]) {
      const sharingOdds = TENANT_SERVICES.includes(key) ? 2 : 4
      const sharing = this.#randomInt(sharingOdds) === 0 ? withMetallbAnnotations({ 'allow-shared-ip': 'key' }) : {}
      const port = withPorts(`TCP/${80 + this.#randomInt(4)}`)
      this.#manifests.set(key, buildService(key, { ...this.#pick(FAMILIES), ...sharing, ...port }))
    }

    this.#startLeader()
    for (const key of TENANT_SERVICES.slice(0, 3)) this.#apply(key)

    for (let step = 0; step < STEPS; step++) {
      this.#reconcile()
      this.#flushWrites(this.#randomInt(3) === 0 ? 2 : 1)
      this.#step()
    }

    if (!this.#leader) this.#startLeader()
    this.#reconcile()
    this.#flushWrites(1)
    this.#checkFinalState()
  }

  #checkFinalState(): void {
    const services = [...this.#services.values()]
    const reservations = [...this.#reservations.values()]
    const assigned = services.flatMap(({ key }) => this.#getAddresses(key))
    const used = [...new Set([...assigned, ...reservations.flatMap(({ addresses }) => addresses)])]
    const isFull = (family: string) => used.filter((ip) => getFamily(ip) === family).length >= this.#size

    for (const { key, annotations, clusterFamilies } of services) {
      const held = this.#getAddresses(key)
      this.#expect(this.#listConflictingServices(key, held).length === 0, `an address of ${key} is assigned twice`)
      const hasExplicitRequest = RESERVATION_ANNOTATION in annotations || 'metallb.io/loadBalancerIPs' in annotations
      this.#expect(
        held.length > 0 || hasExplicitRequest || clusterFamilies.some(isFull),
        `${key} is pending although an address is free`,
      )
    }

    for (const reservation of reservations) {
      this.#expect(this.#isMoveComplete(reservation), `the move to ${reservation.service} has not completed`)
    }
  }

  /** Returns the other Services that have one of these addresses and may not share it with the Service `key`. */
  #listConflictingServices(key: string, addresses: readonly string[]): readonly string[] {
    const others = [...this.#services.keys()].filter((other) => other !== key)
    const holders = others.filter((other) => intersects(this.#getAddresses(other), addresses))
    return holders.filter((holder) => !mayShare(this.#getManifest(holder), this.#getManifest(key)))
  }

  #isMoveComplete({ service: to, takeFrom, addresses }: Reservation): boolean {
    if (!this.#services.has(to)) return true
    return intersects(this.#getAddresses(to), addresses) && !intersects(this.#getAddresses(takeFrom), addresses)
  }

  /** Performs one random action. If the chosen action is not possible, the next one in the chain is performed. */
  #step(): void {
    const tenant = this.#pick(TENANT_SERVICES)
    const greedy = this.#pick(GREEDY_SERVICES)
    const action = this.#randomInt(16)

    const host = 1 + this.#randomInt(6)
    const formatAddress = (family: string) => (family === 'ipv4' ? `192.0.2.${host}` : `2001:db8::${host}`)
    const loadBalancerIPs = this.#getManifest(greedy).clusterFamilies.map(formatAddress).join()
    const addressRequest = withMetallbAnnotations({ loadBalancerIPs }).annotations
    const binding = { [RESERVATION_ANNOTATION]: 'door' }

    if (action < 3) this.#delete(tenant)
    else if (action < 6 && !this.#services.has(tenant)) this.#apply(tenant, tenant === BOUND_SERVICE ? binding : {})
    else if (action < 9) this.#apply(greedy, this.#pick([{}, binding, addressRequest]))
    else if (action === 9) this.#delete(greedy)
    else if (action === 10 && !this.#reservations.has('door')) {
      this.#reserve(buildReservation('door', '', { pool: 'p', namespaces: ['shop'] }))
    } else if (action < 13) this.#move(tenant, this.#pick(TENANT_SERVICES))
    else if (action === 13) this.#nowMs += this.#randomInt(RETAIN_MS)
    else if (this.#leader) this.#crashLeader()

    if (!this.#leader && this.#randomInt(2) === 0) this.#startLeader()
  }

  /** Moves addresses between two Services as `kubectl metallb move` does, if the cluster is idle. */
  #move(from: string, to: string): void {
    const held = this.#getAddresses(from)
    const moved = held.length > 0 ? held : (this.#records.get(from)?.addresses ?? [])
    const [first] = moved
    const isValidTarget = to !== from && to !== BOUND_SERVICE && this.#services.has(to)
    if (!first || !isValidTarget || intersects(this.#getAddresses(to), moved)) return

    const reservations = [...this.#reservations.values()]
    const isBusy = reservations.some(
      ({ service }) => service === to || (service !== '' && !this.#services.has(service)),
    )
    const isIdle = this.#leader?.writes.size === 0 && !isBusy
    if (!isIdle) return

    const known = reservations.find((reservation) => reservation.addresses.includes(first))
    const addresses = moved.length === 1 && known ? known.addresses : moved
    const before = known ?? buildReservation(first, '', { namespaces: ['shop'], createdMs: this.#nowMs })
    const move = { ...before, addresses, service: to, takeFrom: from }
    if (this.#mustReject(move)) return this.#runRejectedMove(move, known)

    // From now on, the reservation decides which Service gets these addresses.
    for (const [key, retained] of this.#retained) {
      if (intersects(retained.addresses, addresses)) this.#retained.delete(key)
    }

    this.#reserve(move)
    this.#reconcile()
    this.#flushWrites(2)

    this.#coverage.moved++
    if (addresses.length > 1) this.#coverage.movedBoth++

    const isHalfDone = intersects(this.#getAddresses(from), addresses) === intersects(this.#getAddresses(to), addresses)
    if (!isHalfDone || this.#randomInt(4) === 0) return
    this.#coverage.diedInMove++
    this.#crashLeader()
  }

  #mustReject({ name, addresses, service: to, takeFrom }: Reservation): boolean {
    const target = this.#getManifest(to)
    const fitting = addresses.filter((ip) => target.clusterFamilies.includes(getFamily(ip)))
    const isLeftBehind = this.#getAddresses(takeFrom).some((ip) => addresses.includes(ip) && !fitting.includes(ip))
    const lacksFamily = fitting.length < (target.ipFamilyPolicy === 'RequireDualStack' ? 2 : 1)
    if (isLeftBehind || lacksFamily) return true

    const isRetainedForOther = ({ service: key, state, addresses: retained }: RetentionRecord) =>
      GREEDY_SERVICES.includes(key) &&
      state === 'Retained' &&
      intersects(retained, fitting) &&
      !mayShare(this.#getManifest(key), target)

    const isOverlapping = (other: Reservation) => other.name !== name && intersects(other.addresses, addresses)

    return (
      this.#listConflictingServices(to, fitting).some((key) => key !== takeFrom) ||
      this.#records.values().some(isRetainedForOther) ||
      this.#reservations.values().some(isOverlapping)
    )
  }

  /**
   * Checks that a rejected move changes nothing, even under the next leader, until the plugin restores the reservation
   * to `before`.
   */
  #runRejectedMove(move: Reservation, before: Reservation | undefined): void {
    const held = new Map(this.#services.keys().map((key) => [key, this.#getAddresses(key)]))

    this.#reserve(move)
    this.#reconcile()
    this.#flushWrites(1)

    if (this.#randomInt(2) === 0) {
      this.#crashLeader()
      this.#startLeader()
      this.#reconcile()
      this.#flushWrites(1)
    }

    const { state } = this.#leader?.allocator.reservations.getStatus(move.name) ?? {}
    this.#expect(state === 'Rejected', `the move is ${state}`)

    if (before) this.#reserve(before)
    else {
      this.#trace.push(`delete reservation ${move.name}`)
      this.#reservations.delete(move.name)
      this.#leader?.allocator.reservations.set(move.name, null)
    }
    this.#reconcile()
    this.#flushWrites(1)

    for (const [key, previous] of held) {
      const lost = previous.filter((ip) => !this.#getAddresses(key).includes(ip))
      this.#expect(lost.length === 0, `${key} lost ${lost.join()} because of a rejected move`)
    }
    this.#coverage.moveRefused++
  }

  #reserve(reservation: Reservation): void {
    this.#trace.push(`reserve ${JSON.stringify(reservation)}`)
    this.#reservations.set(reservation.name, reservation)
    this.#leader?.allocator.reservations.set(reservation.name, reservation)
  }

  #apply(key: string, more: Service['annotations'] = {}): void {
    const manifest = this.#getManifest(key)
    const given = { ...manifest, annotations: { ...manifest.annotations, ...more } }
    const { ipFamilyPolicy, clusterFamilies, annotations } = given
    this.#trace.push(`apply ${key} ${JSON.stringify([ipFamilyPolicy, clusterFamilies, given.ports, annotations])}`)

    this.#version++
    const stored = { ...given, version: String(this.#version), ingress: this.#services.get(key)?.ingress ?? [] }
    this.#services.set(key, stored)

    const decided = this.#leader?.entries.get(key)?.service.ingress ?? stored.ingress
    this.#leader?.entries.set(key, { service: { ...stored, ingress: decided }, readable: true, lastEvents: null })
    this.#leader?.allocator.onServiceChanged(key)
  }

  #delete(key: string): void {
    this.#trace.push(`delete ${key}`)

    const addresses = this.#getAddresses(key)
    const isSettled = !this.#leader?.writes.has(key) && (this.#leader || this.#isRecordStored(key, addresses))
    const isTenantWithAddress = addresses.length > 0 && TENANT_SERVICES.includes(key)
    if (isTenantWithAddress && isSettled && !this.#isInReservation(key, addresses)) {
      this.#retained.set(key, { addresses, untilMs: this.#nowMs + RETAIN_MS })
    }

    const existed = this.#services.delete(key)
    if (!existed || !this.#leader) return

    this.#leader.writes.delete(key)
    this.#leader.entries.delete(key)
    this.#leader.allocator.onServiceDeleted(key)
  }

  #isInReservation(key: string, addresses: readonly string[]): boolean {
    if (key === BOUND_SERVICE) return true
    return this.#reservations.values().some((other) => other.service === key || intersects(other.addresses, addresses))
  }

  /** Crashes the leader. Retention records that it has not written yet are lost. */
  #crashLeader(): void {
    this.#trace.push(`die before ${[...(this.#leader?.writes.keys() ?? [])].join()}`)
    for (const [key, { addresses }] of this.#retained) {
      if (this.#leader?.writes.has(`note ${key}`) && !this.#isRecordStored(key, addresses)) this.#retained.delete(key)
    }

    this.#leader = null
  }

  /**
   * Returns whether the stored retention record is the latest one for these addresses, and not left over from an
   * earlier deletion.
   */
  #isRecordStored(key: string, addresses: readonly string[]): boolean {
    const record = this.#records.get(key)
    return record?.state === 'InUse' && isDeepStrictEqual(record.addresses, addresses.toSorted())
  }

  #startLeader(): void {
    this.#trace.push('lead')

    const entries = new Map<string, AllocatorServiceEntry>()
    for (const [key, service] of this.#services) entries.set(key, { service, readable: true, lastEvents: null })

    const allocator = new Allocator(entries)
    for (const [name, reservation] of this.#reservations) allocator.reservations.set(name, reservation)
    allocator.retention.advance(this.#nowMs)
    allocator.retention.load([...this.#records.values()])

    const last = this.#size
    const blocks = `192.0.2.1-192.0.2.${last} 2001:db8::1-2001:db8::${last.toString(16)}`
    allocator.configure({ pools: [buildPool('p', blocks, { retainMs: RETAIN_MS })], pendingPools: [] }, '')

    this.#leader = { allocator, entries, writes: new Map() }
  }

  #reconcile(): void {
    if (!this.#leader) return

    const { allocator, writes } = this.#leader
    this.#nowMs++
    allocator.retention.advance(this.#nowMs)

    for (const decision of allocator.reconcile()) {
      if (!decision) continue
      if (/^address(Retained|Reserved)$/.test(decision.result.error?.code ?? '')) this.#coverage.refused++

      const { key, ingress } = decision.entry.service
      const previous = decision.service.ingress.map(({ ip }) => ip)
      const assigned = ingress.map(({ ip }) => ip)
      const gained = assigned.filter((ip) => !previous.includes(ip))
      if (!isDeepStrictEqual(assigned, previous)) this.#recordDecision(key, assigned, gained)

      if (isDeepStrictEqual(assigned, this.#getAddresses(key))) writes.delete(key)
      else writes.set(key, () => this.#writeStatus(key, ingress))
    }

    for (const key of allocator.retention.changed) {
      const record = allocator.table.reservations.getRecord(key)
      writes.set(`note ${key}`, () => (record ? this.#records.set(key, record) : this.#records.delete(key)))
    }

    for (const name of allocator.reservations.changed) {
      const stored = this.#reservations.get(name)
      const addresses = allocator.reservations.getStatus(name)?.addresses ?? []
      if (stored?.addresses.length === 0) writes.set(name, () => this.#reservations.set(name, { ...stored, addresses }))
    }

    allocator.retention.changed.clear()
    allocator.reservations.changed.clear()
  }

  #writeStatus(key: string, ingress: Service['ingress']): void {
    const service = this.#services.get(key) ?? buildService(key)
    this.#version++
    this.#services.set(key, { ...service, ingress, version: String(this.#version) })
  }

  /**
   * Checks the leader's decision to give a Service the `assigned` addresses, of which `gained` are new, and updates the
   * reference model.
   */
  #recordDecision(key: string, assigned: readonly string[], gained: readonly string[]): void {
    this.#trace.push(`${key} gets ${assigned.join()}`)

    const sharesWith = (other: string) => mayShare(this.#getManifest(key), this.#getManifest(other))
    for (const { name, addresses, service: owner } of this.#reservations.values()) {
      if (!intersects(gained, addresses)) continue
      const user = owner || BOUND_SERVICE
      this.#expect(key === user || (TENANT_SERVICES.includes(key) && sharesWith(user)), `${name} is not for ${key}`)
    }

    // An exhausted pool may reassign retained addresses.
    if (this.#size < LARGE_POOL_SIZE) return

    for (const [owner, { addresses, untilMs }] of this.#retained) {
      if (untilMs <= this.#nowMs) continue
      const isCorrect =
        owner === key
          ? addresses.every((ip) => assigned.includes(ip))
          : !intersects(gained, addresses) || sharesWith(owner)
      this.#expect(isCorrect, `${addresses.join()} is retained for ${owner}`)

      if (owner !== key) continue
      this.#coverage.returned++
      if (addresses.length > 1) this.#coverage.returnedBoth++
      if (this.#services.keys().some((other) => intersects(this.#getAddresses(other), assigned))) {
        this.#coverage.returnedShared++
      }
    }

    this.#retained.delete(key)
  }

  /** Executes each pending write with a probability of one in `odds`. */
  #flushWrites(odds: number): void {
    for (const [object, write] of this.#leader?.writes ?? []) {
      if (this.#randomInt(odds) !== 0) continue
      write()
      this.#leader?.writes.delete(object)
    }
  }

  #getAddresses(key: string): readonly string[] {
    return this.#services.get(key)?.ingress.map(({ ip }) => ip) ?? []
  }

  #getManifest(key: string): Service {
    return this.#manifests.get(key) ?? assert.fail(key)
  }

  #expect(condition: boolean, message: string): void {
    if (!condition) assert.fail(`${message}:\n${this.#trace.join('\n')}`)
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#randomInt(choices.length)] ?? assert.fail('the list of choices must not be empty')
  }
}
