// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the controller for one step of `simulate`: which Service is assigned which address. As in a running
 * controller, one allocator is used for all steps. Each step passes it the current Services and reconciles all of them.
 */

import { Allocator, type Applicant } from '../../../ipam/allocator.ts'
import { ALLOCATED_FROM_POOL, withHolding } from '../../../ipam/converge.ts'
import type { Ledger, PoolCounters } from '../../../ipam/ledger.ts'
import { isUnannounceable } from '../../../ipam/promised.ts'
import type { Refusal } from '../../../ipam/refusal.ts'
import type { ServiceEvent } from '../../../ipam/review.ts'
import { type NodeNetwork, takenAddresses } from '../../../ipam/taken.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import { type KubeObject, RESERVATION } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import type { Model } from '../../../model/model.ts'
import { handles, listedPart, type Service } from '../../../model/service.ts'
import { holdingOf, standInFor } from '../../controller/holding.ts'
import { StoredPromises } from '../../controller/stored-promises.ts'
import type { Cluster } from './cluster.ts'

/**
 * The simulated allocation result for one Service. `service` carries the addresses that its status would contain after
 * the step.
 */
export type Assigned = Readonly<{
  service: Service
  handled: boolean
  /** The Service with the addresses that speakers try to announce, or null if speakers ignore it. */
  announced: Service | null
  ips: readonly string[]
  pool: string | null
  refusal: Refusal | null
  events: readonly ServiceEvent[]
}>

/** The simulated allocation results of one step, by Service key (`namespace/name`). */
export type Assignment = ReadonlyMap<string, Assigned>

type Draft = Applicant & { refusal: Refusal | null; events: readonly ServiceEvent[] }

/** A Service with its current addresses, and the manifest it was parsed from. */
type Present = { readonly object: KubeObject; service: Service }

/** Runs the controller's allocator over the steps of a simulation and keeps its state between steps. */
export class Assigner {
  readonly #classes: readonly string[]
  readonly #networks: readonly NodeNetwork[]
  /** The Services that MetalLB handles, plus placeholders for those that cannot be parsed. */
  readonly #drafts = new Map<string, Draft>()
  /** Keys of the LoadBalancer Services with another loadBalancerClass. */
  #foreign: ReadonlySet<string> = new Set()
  readonly #allocator = new Allocator(this.#drafts)
  /** The Services after the previous step. */
  #before: ReadonlyMap<string, Present> = new Map()
  readonly #namespace: string
  readonly #promises: StoredPromises
  /** The AddressReservations after the previous step. */
  #reservations: ReadonlySet<KubeObject> = new Set()
  /**
   * Simulated time. It advances to the newest retention record, so that no retained address expires during a
   * simulation.
   */
  #nowMs = 0

  /** Creates the simulator. `classes` is the value of --lb-class, and `networks` is the value of --networks. */
  constructor(classes: readonly string[], networks: readonly NodeNetwork[] = [], namespace = '') {
    this.#namespace = namespace
    this.#promises = new StoredPromises(namespace)
    this.#networks = networks
    this.#classes = classes
  }

  /** Returns the usage counters of the pools, ordered by name. The list is empty without a configuration. */
  counters(): readonly PoolCounters[] {
    return this.#allocator.ledger.counters()
  }

  /** Returns the validation and allocation problems of the AddressReservations. */
  problems(): readonly Problem[] {
    const refused = [...this.#promises.reservations].flatMap(([name, { reservation }]): Problem[] => {
      const { message = '' } = this.#allocator.reservations.stateOf(name) ?? {}
      const object = { kind: RESERVATION, namespace: this.#namespace, name }
      if (message === '' || reservation.flaw) return []
      return [{ severity: 'warning', object, field: 'spec', code: 'invalidReservation', message, transient: true }]
    })
    return [...this.#promises.problems(), ...refused]
  }

  /**
   * Runs the allocator for one step and returns the result for each Service. If `model` (the configuration) is null
   * because of `blockingError`, no address changes.
   */
  step(cluster: Cluster, { model, obstacle }: Readonly<{ model: Model | null; obstacle: string }>): Assignment {
    const there = this.#carryOver(cluster)
    this.#allocator.notes.advance(++this.#nowMs)
    this.#enter(there.values(), cluster)
    this.#promise(cluster)
    this.#allocator.avoid(takenAddresses(model, this.#networks))
    if (model) this.#allocator.configure(model, obstacle)
    for (const decision of model ? this.#allocator.work() : this.#allocator.postpone(obstacle)) {
      if (!decision) continue
      const { applicant, verdict, news } = decision
      applicant.refusal = verdict.refusal
      const events = Map.groupBy([...applicant.events, ...news], ({ reason }) => reason)
      applicant.events = [...events.values()].flatMap(([first]) => first ?? [])
    }
    for (const one of there.values()) one.service = this.#drafts.get(one.service.key)?.service ?? one.service
    this.#before = there
    const notices = Map.groupBy(
      this.#allocator.notices().filter((notice) => notice !== null),
      ({ key }) => key,
    )
    return new Map(
      [...there].map(([key, { service }]) => {
        const one = assigned(service, this.#drafts.get(key), { model, ledger: this.#allocator.ledger })
        return [key, { ...one, events: [...one.events, ...(notices.get(key) ?? []).map(({ event }) => event)] }]
      }),
    )
  }

  #promise({ objects }: Cluster): void {
    const now = new Set(Array.from(objects.values(), ({ object }) => object).filter(({ kind }) => kind === RESERVATION))
    const events = [
      ...Array.from(this.#reservations.difference(now), (object) => ({ type: 'deleted', object }) as const),
      ...Array.from(now.difference(this.#reservations), (object) => ({ type: 'applied', object }) as const),
    ]
    this.#reservations = now
    const { notes, reservations } = this.#allocator
    const changes = events.flatMap((event) => this.#promises.take(event) ?? [])
    const loaded = changes.flatMap((change) => {
      if ('service' in change) notes.forget(change.service)
      else
        reservations.set(change.reservation, this.#promises.reservations.get(change.reservation)?.reservation ?? null)
      return 'service' in change ? (this.#promises.notes.get(change.service) ?? []) : []
    })
    for (const { sinceMs } of loaded) this.#nowMs = Math.max(this.#nowMs, sinceMs)
    notes.advance(this.#nowMs)
    notes.load(loaded)
  }

  /**
   * Returns the Services of this step. They keep their addresses from the previous step unless a new manifest includes
   * a status.
   */
  #carryOver({ objects }: Cluster): ReadonlyMap<string, Present> {
    const there = new Map<string, Present>()
    for (const { object, service } of objects.values()) {
      if (!service) continue
      const before = this.#before.get(service.key)
      const isNew = before?.object !== object && (object['status'] ?? null) !== null
      const holding = before && !isNew ? heldBy(before.service) : holdingOf(object)
      there.set(service.key, { object, service: withHolding(service, holding) })
    }
    return there
  }

  /**
   * Passes the Services to the allocator. As in the controller, LoadBalancers of another class keep their addresses,
   * and Services of other types release theirs.
   */
  #enter(there: Iterable<Present>, { unreadable }: Cluster): void {
    const before = new Map(this.#drafts)
    const foreign: Service[] = []
    this.#drafts.clear()
    const enter = (service: Service, readable: boolean): void => {
      if (service.type === 'LoadBalancer' && !handles(this.#classes, service)) return void foreign.push(service)
      const said = before.get(service.key)?.said ?? null
      this.#drafts.set(service.key, { service, readable, said, refusal: null, events: [] })
      this.#allocator.touch(service.key)
    }
    for (const { service } of there) enter(service, true)
    for (const object of unreadable.values()) {
      const standIn = standInFor(object)
      if (standIn) enter(standIn, false)
    }
    for (const key of before.keys()) if (!this.#drafts.has(key)) this.#allocator.gone(key)
    const keys = new Set(foreign.map(({ key }) => key))
    for (const key of this.#foreign.difference(keys)) {
      this.#allocator.gone(key)
      this.#allocator.touch(key) // The Service may now have a class that MetalLB handles.
    }
    this.#foreign = keys
    for (const service of foreign) this.#allocator.foreign(service)
  }
}

function heldBy({ ingress, annotations }: Service): Parameters<typeof withHolding>[1] {
  return { ips: ingress.map(({ ip }) => ip), pool: annotations[ALLOCATED_FROM_POOL] ?? null }
}

function assigned(
  service: Service,
  draft: Draft | undefined,
  { model, ledger }: Readonly<{ model: Model | null; ledger: Ledger }>,
): Assigned {
  const parsed = service.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
  const isWhole = parsed.length === service.ingress.length
  return {
    service,
    handled: draft !== undefined,
    announced: draft
      ? service
      : model && listedPart(service, model.poolIndex, (address) => isUnannounceable(ledger, service.key, address)),
    ips: isWhole ? parsed.map(formatIp) : service.ingress.map(({ ip }) => ip),
    pool: (isWhole && parsed.length > 0 && model?.poolIndex.findAll(parsed)?.name) || null,
    refusal: draft?.refusal ?? null,
    events: draft?.events ?? [],
  }
}
