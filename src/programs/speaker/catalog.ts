// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import { AddressLists } from '../../ipam/address-lists.ts'
import { ReservationCache } from '../../ipam/reservation-cache.ts'
import { formatIp, parseIp } from '../../lib/ip.ts'
import { type KubeObject, type ObjectEvent, RESERVATION } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { isApprovalList } from '../../model/approved-addresses.ts'
import { type Endpoint, parseEndpointSlice } from '../../model/endpoint.ts'
import { PoolIndex } from '../../model/pool-index.ts'
import { type AnnouncedService, handles, listedPart, parseService } from '../../model/service.ts'
import { MixedGates } from '../../plan/gate.ts'
import { ApprovalCache } from './approval-cache.ts'
import type { ReadinessDelay } from './readiness-delay.ts'

/** `uid` is that of the Service, '' if a file has it. */
export type Known = Readonly<{ service: AnnouncedService; uid: string; endpoints: readonly Endpoint[] }>

export type CatalogOptions = Readonly<{
  /** --lb-class; empty if it is not given. */
  classes: readonly string[]
  /** The namespace whose AddressReservations or approvals count. */
  namespace?: string
  /** Whether Services of other classes need the controller's approval, as in a cluster. Otherwise AddressReservations decide. */
  needsApprovals?: boolean
}>

/** `serving`: its distinct endpoints. */
type Slice = Readonly<{ name: string; serving: readonly Endpoint[] }>

/** Only the controller needs the defaults that an API server would add to a file. */
const AS_IT_IS = { fillDefaults: false }
/** A node has few addresses, but they may change. At this size the cache of `hasAddress` is cleared. */
const MAX_TRACKED_ADDRESSES = 256
const NO_SLICES: readonly Slice[] = []

/**
 * Our Services and those of the classes that pools list, with the endpoints of all their EndpointSlices. `apply` says
 * which Services an event affects.
 */
export class Catalog {
  readonly mixedGates = new MixedGates()
  #pools = new PoolIndex([])
  /** Only the addresses in pools that list classes: those of our Services, and those of the others. */
  readonly #ours = new AddressLists()
  readonly #others = new AddressLists()
  readonly #reservations = new ReservationCache((address) => {
    const ip = parseIp(address)
    return Boolean(ip && this.#pools.find(ip)?.announceClasses.length)
  })
  readonly #approvals: ApprovalCache | null
  readonly #namespace: string | undefined
  readonly #classes: readonly string[]
  /** Also those of other classes that have an address: a pool may list their class later. */
  readonly #services = new Map<string, Readonly<{ service: AnnouncedService; uid: string }>>()
  readonly #problems = new Map<string, readonly Problem[]>()
  readonly #table = new ServingTable()
  /** Service key → its slices; a Service seldom has more than one. */
  readonly #slices = new Map<string, readonly Slice[]>()
  /** `namespace/name` of a slice → key of its Service. */
  readonly #serviceOf = new Map<string, string>()
  /** For each address that was passed to `hasAddress`, the keys of the Services that have it. */
  readonly #tracked = new Map<string, Set<string>>()
  readonly #delay: ReadinessDelay | undefined

  constructor({ classes, namespace, needsApprovals }: CatalogOptions, delay?: ReadinessDelay) {
    this.#approvals = needsApprovals ? new ApprovalCache() : null
    this.#namespace = namespace
    this.#delay = delay
    this.#classes = classes
  }

  /** Sets the pools in use. Afterwards, plan all `keys` again. */
  setPools(pools: PoolIndex): void {
    this.#pools = pools
    this.#reservations.reindex()
    for (const key of this.#services.keys()) this.#index(key)
    this.#indexHealthChecks([...this.#services.keys()])
  }

  /** Returns the keys (`namespace/name`) of the Services that must be planned again after this event. */
  apply({ type, object }: ObjectEvent): readonly string[] {
    const present = type === 'applied'
    if (object.kind === 'Service') return this.#indexHealthChecks(this.#takeService(object, present))
    if (object.kind === 'EndpointSlice') return this.#takeSlice(object, present)
    if (object.metadata.namespace !== this.#namespace) return []
    const cache = object.kind === RESERVATION ? this.#reservations : isApprovalList(object) ? this.#approvals : null
    return this.#indexHealthChecks(cache?.apply({ type, object }).flatMap((address) => this.#others.all(address)) ?? [])
  }

  get(key: string): Known | undefined {
    const found = this.#services.get(key)
    const service = this.#findAnnounceable(key)
    if (!found || !service) return undefined
    const endpoints = this.#listEndpoints(key)
    return { service, uid: found.uid, endpoints: this.#delay?.apply(key, endpoints) ?? endpoints }
  }

  /** Returns the Service with only the addresses that may be announced for it; undefined if it is of another class and has none. */
  #findAnnounceable(key: string): AnnouncedService | undefined {
    const service = this.#services.get(key)?.service
    if (!service || handles(this.#classes, service)) return service
    const isOurs = (address: string) =>
      this.#ours.first(address, key) !== undefined || !(this.#approvals ?? this.#reservations).permits(key, address)
    return listedPart(service, this.#pools, isOurs) ?? undefined
  }

  /**
   * Updates `mixedGates` for these Services, and returns them together with those whose health check is affected. Only addresses
   * that may be announced are indexed. Otherwise a status that a tenant writes could disable another tenant's health check.
   */
  #indexHealthChecks(keys: readonly string[]): readonly string[] {
    return [...keys, ...keys.flatMap((key) => this.mixedGates.set(key, this.#findAnnounceable(key)))]
  }

  #listEndpoints(key: string): readonly Endpoint[] {
    const slices = this.#slices.get(key) ?? NO_SLICES
    const [first, second] = slices
    return first && !second ? first.serving : slices.flatMap(({ serving }) => serving)
  }

  keys(): Iterable<string> {
    return this.#services.keys()
  }

  /**
   * Whether a Service of any class has this IPv4 address in `status.loadBalancer.ingress`. Only the first call for an address
   * visits all Services. An index of all addresses would cost memory for each Service, and callers need only the node's own.
   */
  hasAddress(address: string): boolean {
    let keys = this.#tracked.get(address)
    if (!keys) {
      if (this.#tracked.size >= MAX_TRACKED_ADDRESSES) this.#tracked.clear()
      keys = new Set(this.#services.keys().filter((key) => this.#hasIngress(key, address)))
      this.#tracked.set(address, keys)
    }
    return keys.size > 0
  }

  #hasIngress(key: string, address: string): boolean {
    return this.#services.get(key)?.service.ingress.some(({ ip }) => ip === address) ?? false
  }

  /** Problems of unreadable Services. Their last readable version stays announced. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  #takeService(object: KubeObject, present: boolean): readonly string[] {
    const key = `${object.metadata.namespace}/${object.metadata.name}`
    this.#problems.delete(key)
    const parsed = present ? parseService(object, AS_IT_IS) : null
    if (parsed?.ok === false) this.#problems.set(key, parsed.problems)
    else if (parsed && (handles(this.#classes, parsed.service) || parsed.service.ingress.length > 0)) {
      this.#services.set(key, { service: parsed.service, uid: object.metadata.uid ?? '' })
    } else this.#services.delete(key)
    for (const [address, keys] of this.#tracked) {
      if (this.#hasIngress(key, address)) keys.add(key)
      else keys.delete(key)
    }
    return [key, ...this.#index(key)]
  }

  /** Returns the Services of other classes with an address that this Service has taken or left. */
  #index(key: string): readonly string[] {
    const service = this.#services.get(key)?.service
    const listed = (service?.ingress ?? []).flatMap(({ ip: text }) => {
      const ip = parseIp(text)
      return ip && this.#pools.find(ip)?.announceClasses.length ? formatIp(ip) : []
    })
    const isOurs = service !== undefined && handles(this.#classes, service)
    this.#others.set(key, isOurs ? [] : listed)
    const { added, removed } = this.#ours.set(key, isOurs ? listed : [])
    return [...added, ...removed].flatMap((address) => this.#others.all(address))
  }

  /** Keeps the slices of all Services, since any Service may become ours. */
  #takeSlice(object: KubeObject, present: boolean): readonly string[] {
    const name = `${object.metadata.namespace}/${object.metadata.name}`
    const parsed = present ? parseEndpointSlice(object) : null
    const serving = this.#table.reduce(parsed?.endpoints ?? [])
    const before = this.#serviceOf.get(name)
    if (before !== undefined && before === parsed?.service) {
      const known = this.#slices.get(before)?.find((slice) => slice.name === name)
      if (isDeepStrictEqual(known?.serving, serving)) return []
    }
    const isLocal = parsed && this.#services.get(parsed.service)?.service.externalTrafficPolicy === 'Local'
    const previous = isLocal ? this.#listEndpoints(parsed.service) : null
    if (before !== undefined) this.#drop(before, name)
    if (parsed) {
      this.#serviceOf.set(name, parsed.service)
      this.#slices.set(parsed.service, [...(this.#slices.get(parsed.service) ?? NO_SLICES), { name, serving }])
      if (previous) this.#delay?.update(parsed.service, previous, this.#listEndpoints(parsed.service))
    }
    const touched = new Set([before, parsed?.service].filter((key) => key !== undefined))
    return [...touched].filter((key) => this.#services.has(key))
  }

  #drop(service: string, name: string): void {
    this.#serviceOf.delete(name)
    const left = (this.#slices.get(service) ?? NO_SLICES).filter((slice) => slice.name !== name)
    if (left.length === 0) this.#slices.delete(service)
    else this.#slices.set(service, left)
  }
}

type Shared = Readonly<{ endpoint: Endpoint; alone: readonly Endpoint[] }>

/** Node names change with autoscaling. At this size the table is cleared, which costs a few copies. */
const MOST_SHARED = 8192

/**
 * Keeps only those fields of endpoints that decide announcements, in one copy for all slices. Every speaker knows every
 * slice of the cluster, since a Service may become a LoadBalancer at any time, and most slices say "ready on that
 * node".
 */
class ServingTable {
  readonly #shared = new Map<string, Shared>()

  /** Returns the distinct endpoints; their number of addresses becomes 0 or 1. */
  reduce(endpoints: readonly Endpoint[]): readonly Endpoint[] {
    const distinct = [...new Set(endpoints.map((endpoint) => this.#share(endpoint)))]
    const [first, second] = distinct
    return first && !second ? first.alone : distinct.map(({ endpoint }) => endpoint)
  }

  #share({ nodeName, canServe, isTerminating, addresses }: Endpoint): Shared {
    const key = `${canServe ? 's' : '-'}${isTerminating ? 't' : '-'}${addresses > 0 ? 'a' : '-'}${nodeName === null ? '' : `/${nodeName}`}`
    const known = this.#shared.get(key)
    if (known) return known
    if (this.#shared.size >= MOST_SHARED) this.#shared.clear()
    const endpoint = { nodeName, canServe, addresses: Math.min(addresses, 1), ...(isTerminating && { isTerminating }) }
    const shared = { endpoint, alone: [endpoint] }
    this.#shared.set(key, shared)
    return shared
  }
}
