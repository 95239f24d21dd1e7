// SPDX-License-Identifier: Apache-2.0
/**
 * The Services that this controller handles, as the source reports them, and the pending write of each. Every replica
 * keeps them; only the leader decides on them (term.ts). LoadBalancers of other classes are kept apart: their addresses
 * count, but their status is never written.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Applicant } from '../../ipam/allocator.ts'
import { withHolding } from '../../ipam/converge.ts'
import type { KubeObject, ObjectEvent } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { handles, parseService, type Service } from '../../model/service.ts'
import type { Configuration } from '../daemon/configuration.ts'
import { type Condition, type Holding, holdingOf, standInFor } from './holding.ts'
import type { RunningCluster } from './webhooks/losses.ts'

/** An entry that is not `readable` is a stand-in (`standInFor`), and nothing is written for it. */
export type ServiceEntry = Applicant & {
  object: KubeObject
  /** What the API server reports. */
  held: Holding
  /** The pending write. Decisions already treat it as true. */
  writing: Holding | null
  /** The object that `writing` is based on; null if it was outdated and a newer one is expected. */
  base: KubeObject | null
  /** The pending write before `writing`; the API server may still report it. */
  before: Holding | null
  /** New content of the condition metallb.io/Announced; null if it stays as it is. */
  announced: Condition | null
  /** The addresses that the API server reports are ours: our last write was accepted. */
  isWritten: boolean
}

/** A LoadBalancer of a class that is not ours. */
export type ForeignEntry = Readonly<{ service: Service; uid: string | undefined }>

/**
 * Effect of an event on a Service; `key` is namespace/name. `same`: it only repeats what we wrote. `gone`: it is no
 * longer ours. `foreign`: one of another class has changed or is deleted.
 * `isCorrected`: somebody else has replaced the addresses that we wrote.
 */
export type ServiceChange = Readonly<{ key: string; type: 'changed' | 'same' | 'gone' | 'foreign'; isCorrected?: true }>

export class Services {
  readonly #classes: readonly string[]
  readonly #fillDefaults: boolean
  readonly #entries = new Map<string, ServiceEntry>()
  readonly #foreign = new Map<string, ForeignEntry>()
  readonly #problems = new Map<string, readonly Problem[]>()

  constructor({ classes, fillDefaults }: { classes: readonly string[]; fillDefaults: boolean }) {
    this.#classes = classes
    this.#fillDefaults = fillDefaults
  }

  get size(): number {
    return this.#entries.size
  }

  get(key: string): ServiceEntry | undefined {
    return this.#entries.get(key)
  }

  keys(): Iterable<string> {
    return this.#entries.keys()
  }

  values(): Iterable<ServiceEntry> {
    return this.#entries.values()
  }

  /** The LoadBalancers of other classes, by key. */
  get foreign(): ReadonlyMap<string, ForeignEntry> {
    return this.#foreign
  }

  /** Problems of Services that cannot be read. */
  problems(): readonly Problem[] {
    return [...this.#problems.values()].flat()
  }

  /** Takes an event; returns null if it changes nothing that is kept here. */
  take({ type, object }: ObjectEvent): ServiceChange | null {
    if (object.kind !== 'Service') return null
    const key = `${object.metadata.namespace}/${object.metadata.name}`
    if (type === 'deleted') return this.#forget(key)
    const parsed = parseService(object, { fillDefaults: this.#fillDefaults })
    if (!parsed.ok) return this.#takeUnreadable(object, key, parsed.problems)
    this.#problems.delete(key)
    const isOurs = parsed.service.type !== 'LoadBalancer' || handles(this.#classes, parsed.service)
    return isOurs ? this.#remember(object, parsed.service, true) : this.#keepForeign(object, parsed.service)
  }

  /** Forgets pending writes, when this controller no longer leads. What the API server reports counts again. */
  dropWrites(): void {
    for (const entry of this.#entries.values()) {
      Object.assign(entry, { writing: null, base: null, before: null, said: null, announced: null, isWritten: false })
      entry.service = withHolding(entry.service, entry.held)
    }
  }

  /** The last valid version stays in use; without one, a stand-in has the addresses that the Service holds. */
  #takeUnreadable(object: KubeObject, key: string, problems: readonly Problem[]): ServiceChange | null {
    const known = this.#entries.get(key)
    const service = known?.readable ? null : standInFor(object)
    const change = service ? this.#keepStandIn(object, service) : known?.readable ? null : this.#forget(key)
    this.#problems.set(key, problems)
    return change
  }

  #keepStandIn(object: KubeObject, service: Service): ServiceChange {
    return handles(this.#classes, service) ? this.#remember(object, service, false) : this.#keepForeign(object, service)
  }

  #keepForeign({ metadata: { uid } }: KubeObject, service: Service): ServiceChange {
    const { key } = service
    this.#foreign.set(key, { service, uid })
    return { key, type: this.#entries.delete(key) ? 'gone' : 'foreign' }
  }

  #remember(object: KubeObject, service: Service, readable: boolean): ServiceChange {
    const { key } = service
    const known = this.#sameObject(key, object)
    const held = holdingOf(object)
    const isCorrected = known !== undefined && service.type === 'LoadBalancer' && isReplaced(known, held)
    const writing = known && isOverruled(known, held) ? null : (known?.writing ?? null)
    const entry: ServiceEntry = {
      object,
      service: withHolding(service, writing ?? held),
      held,
      writing,
      base: known?.base ?? null,
      before: known?.before ?? null,
      readable,
      said: known?.said ?? null,
      announced: known?.announced ?? null,
      isWritten: known?.isWritten === true && !isCorrected,
    }
    this.#entries.set(key, entry)
    this.#foreign.delete(key)
    return { key, type: known && isEcho(known, entry) ? 'same' : 'changed', ...(isCorrected && { isCorrected }) }
  }

  /** Returns the known entry; none if the object is a new one of that name, whose predecessor was deleted. */
  #sameObject(key: string, { metadata }: KubeObject): ServiceEntry | undefined {
    const known = this.#entries.get(key)
    return known?.object.metadata.uid === metadata.uid ? known : undefined
  }

  #forget(key: string): ServiceChange | null {
    this.#problems.delete(key)
    if (this.#foreign.delete(key)) return { key, type: 'foreign' }
    return this.#entries.delete(key) ? { key, type: 'gone' } : null
  }
}

type Known = Readonly<{
  services: Pick<Services, 'values'>
  configuration: Pick<Configuration, 'objects' | 'namespace'>
}>

/** The configuration, and our Services with their addresses. */
export function runningIn({ services, configuration: { objects, namespace } }: Known): RunningCluster {
  return { objects, namespace, services: Array.from(services.values(), ({ service }) => service) }
}

/** Whether the object only repeats what was known or pending: the echo of our own write. */
function isEcho(before: ServiceEntry, now: ServiceEntry): boolean {
  const { version } = before.service
  const isAwaited = before.writing !== null && before.base === null // any event ends the wait for a newer object
  return (
    !isAwaited &&
    before.readable === now.readable &&
    isDeepStrictEqual(now.held, before.writing ?? before.held) &&
    isDeepStrictEqual({ ...now.service, version }, before.service)
  )
}

/**
 * Whether another writer, such as a paused leader, gave the Service addresses while our write is pending. Clients may
 * have seen those addresses but not ours, so the next decision starts from them.
 */
function isOverruled(entry: ServiceEntry, now: Holding): boolean {
  return entry.object.metadata.resourceVersion !== undefined && now.ips.length > 0 && !isExpected(entry, now)
}

/** Whether another writer has put other addresses, or none, in the place of those that we wrote or are writing. */
function isReplaced(entry: ServiceEntry, now: Holding): boolean {
  if (entry.isWritten && now.isMixed) return true
  return (entry.isWritten || entry.writing !== null) && !isExpected(entry, now)
}

function isExpected({ held, writing, before }: ServiceEntry, now: Holding): boolean {
  return [held, writing, before].some((known) => known !== null && known.ips.join() === now.ips.join())
}
