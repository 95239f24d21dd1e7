// SPDX-License-Identifier: Apache-2.0
/**
 * Caches the local cluster's GlobalServices, and only those Services and EndpointSlices that belong to them. The others
 * may number in the thousands and are dropped on arrival, so the Service of a new GlobalService is fetched explicitly.
 */
import { isDeepStrictEqual } from 'node:util'
import type { GlobalService } from '../../fleet/global-service.ts'
import { ownMember, servingEndpoints } from '../../fleet/own-member.ts'
import { networksAround, networksOf, type OwnNetwork } from '../../fleet/own-networks.ts'
import type { MemberProblem, OwnMember } from '../../fleet/problems.ts'
import type { KubeApi } from '../../kube/api.ts'
import { ENDPOINT_SLICES, pathOf, type Resource, SERVICES } from '../../kube/resource.ts'
import { Trimmer } from '../../kube/trim.ts'
import type { Clock } from '../../lib/clock.ts'
import { formatIp, type Ip } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import { type KubeObject, keyOfObject, type ObjectEvent } from '../../lib/object.ts'
import { remember } from '../../lib/remember.ts'
import { listAt } from '../../lib/unchecked.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import { type Endpoint, parseEndpointSlice } from '../../model/endpoint.ts'
import { isMember } from '../../model/fleet.ts'
import { parseNode } from '../../model/node.ts'
import { SessionCache } from './strict/session-cache.ts'

export type OwnClusterOptions = Readonly<{
  api: KubeApi
  clock: Clock
  log: Log
  /** Called when the inputs of the GlobalService `namespace/name` change, or with null if all may be affected. */
  onChange(service: string | null): void
}>

/** Maximum number of remote addresses for which the lookup of protected networks is cached. */
const MOST_COMPARED = 10_000

/**
 * Cache of the local cluster's GlobalServices with their Services and endpoints, and of its nodes, pools and BGP
 * sessions.
 */
export class OwnCluster {
  /** GlobalServices, keyed by `namespace/name`. */
  readonly globalServices = new Map<string, KubeObject>()
  readonly pools = new Map<string, KubeObject>()
  /**
   * New GlobalServices whose Service has not been fetched yet. Evaluating them now would wrongly treat the Service as
   * missing.
   */
  readonly unread = new Set<string>()
  readonly #options: OwnClusterOptions
  readonly #services = new Map<string, KubeObject>()
  /** Endpoints, keyed by Service and then by EndpointSlice. */
  readonly #endpoints = new Map<string, Map<string, readonly Endpoint[]>>()
  readonly #nodes = new Map<string, Ip>()
  /** Local networks, keyed by the object that defines them. */
  readonly #networks = new Map<string, readonly OwnNetwork[]>()
  /** Cache of the protected networks that contain each address. The lookup is expensive with thousands of Nodes. */
  readonly #around = new Map<string, readonly OwnNetwork[]>()
  readonly #sessions = new SessionCache()
  readonly #queue: WorkQueue
  /** Keys of the objects that changed during a fetch, keyed by the GlobalService whose Service is being fetched. */
  readonly #asked = new Map<string, Set<string>>()

  constructor(options: OwnClusterOptions) {
    const { clock, log } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'reading the Service of a GlobalService',
      workers: 4,
      work: (key) => this.#ask(key),
      onFault: (service, { message }) => log.debug?.('a Service could not be read', { service, error: message }),
      clock,
      random: Math.random,
    })
  }

  /**
   * Returns the Service `namespace/name` if it backs a GlobalService or still has the annotations of a deleted one, and
   * null otherwise.
   */
  service(key: string): KubeObject | null {
    return this.#services.get(key) ?? null
  }

  /** Keys of the Services that still have fleet annotations although their GlobalService was deleted. */
  get orphans(): readonly string[] {
    return [...this.#services.keys()].filter((key) => !this.globalServices.has(key))
  }

  /** Returns the local and forbidden networks that contain an IP address. */
  around(ip: Ip): readonly OwnNetwork[] {
    const key = formatIp(ip)
    const value = this.#around.get(key) ?? networksAround(ip, [...this.#networks.values()].flat())
    remember(this.#around, { key, value, most: MOST_COMPARED })
    return value
  }

  /** Returns the summary of a GlobalService's local Service and the number of its endpoints that can serve. */
  member(
    key: string,
    global: Pick<GlobalService, 'address' | 'healthCheck' | 'isStrict'>,
  ): Readonly<{ member: OwnMember | null; endpoints: number }> {
    const endpoints = [...(this.#endpoints.get(key)?.values() ?? [])].flat()
    const scene = { service: this.service(key), endpoints, nodes: this.#nodes, global }
    return { member: ownMember(scene), endpoints: servingEndpoints(endpoints) }
  }

  /**
   * Returns why routers may retain the routes of the strict Service `namespace/name` for too long, or null if they do
   * not or the Service is missing.
   */
  findWithdrawalProblem(key: string): MemberProblem | null {
    const service = this.service(key)
    return service && this.#sessions.findProblem(service, this.pools)
  }

  /** Applies a batch of watch events to the cache. `isInitial` is true for the initial list. */
  take(events: readonly ObjectEvent[], isInitial: boolean): void {
    // GlobalServices come first, because they determine which other objects are cached.
    for (const event of events) if (event.object.kind === 'GlobalService') this.#takeGlobal(event, isInitial)
    for (const event of events) this.#takeOther(event)
    for (const event of events) this.#sessions.apply(event)
  }

  close(): void {
    this.#queue.close()
  }

  #takeGlobal({ type, object }: ObjectEvent, isInitial: boolean): void {
    const key = nameOf(object)
    if (type === 'applied') {
      const isNew = !this.globalServices.has(key)
      this.globalServices.set(key, object)
      if (isNew && !isInitial) {
        this.unread.add(key)
        this.#queue.add(key)
      }
    } else {
      this.globalServices.delete(key)
      this.#endpoints.delete(key)
      if (!isMember(this.#services.get(key)?.metadata)) this.#services.delete(key)
    }
    this.#options.onChange(key)
  }

  #takeOther({ type, object }: ObjectEvent): void {
    const isGone = type === 'deleted'
    for (const touched of this.#asked.values()) touched.add(keyOfObject(object))
    if (NETWORKED.has(object.kind)) this.#takeNetworks(object, isGone)
    switch (object.kind) {
      case 'Service':
        return this.#takeService(object, isGone)
      case 'EndpointSlice':
        return this.#takeSlice(object, isGone)
      case 'Node':
        return this.#takeNode(object, isGone)
      case 'IPAddressPool':
        if (isGone) this.pools.delete(object.metadata.name)
        else this.pools.set(object.metadata.name, object)
        return this.#options.onChange(null)
    }
  }

  #takeNetworks(object: KubeObject, isGone: boolean): void {
    const key = keyOfObject(object)
    const networks = isGone ? [] : networksOf(object)
    if (isDeepStrictEqual(this.#networks.get(key) ?? [], networks)) return
    this.#networks.set(key, networks)
    this.#around.clear()
    this.#options.onChange(null)
  }

  #takeService(object: KubeObject, isGone: boolean): void {
    const key = nameOf(object)
    const isWanted = !isGone && (isMember(object.metadata) || this.globalServices.has(key))
    if (isWanted) this.#services.set(key, object)
    if (isWanted || this.#services.delete(key)) this.#options.onChange(key)
  }

  #takeSlice(object: KubeObject, isGone: boolean): void {
    const key = nameOf(object)
    const read = isGone ? null : parseEndpointSlice(object)
    // The delete event of an EndpointSlice may contain only its name.
    const [before] = this.#endpoints.entries().find(([, slices]) => slices.has(key)) ?? []
    if (before !== undefined && before !== read?.service) {
      this.#endpoints.get(before)?.delete(key)
      this.#options.onChange(before)
    }
    if (!read || !this.globalServices.has(read.service)) return
    const slices = this.#endpoints.get(read.service) ?? new Map<string, readonly Endpoint[]>()
    this.#endpoints.set(read.service, slices.set(key, read.endpoints))
    this.#options.onChange(read.service)
  }

  #takeNode(object: KubeObject, isGone: boolean): void {
    const { name, addresses, isLost } = parseNode(object)
    const address = isGone || isLost ? undefined : addresses[0]
    const before = this.#nodes.get(name)
    if (before?.family === address?.family && before?.bits === address?.bits) return
    if (address) this.#nodes.set(name, address)
    else this.#nodes.delete(name)
    this.#options.onChange(null)
  }

  /**
   * Fetches the Service and EndpointSlices of a new GlobalService. Watch events that arrive during the fetch take
   * precedence.
   */
  async #ask(key: string): Promise<void> {
    const [namespace = '', name = ''] = key.split('/')
    const touched = new Set<string>()
    this.#asked.set(key, touched)
    try {
      const found = await Promise.all([
        this.#list(SERVICES, namespace, { fieldSelector: `metadata.name=${name}` }),
        this.#list(ENDPOINT_SLICES, namespace, { labelSelector: `kubernetes.io/service-name=${name}` }),
      ])
      for (const object of found.flat()) {
        if (!touched.has(keyOfObject(object))) this.#takeOther({ type: 'applied', object })
      }
      this.unread.delete(key)
      this.#options.onChange(key)
    } finally {
      this.#asked.delete(key)
    }
  }

  async #list(
    resource: Resource,
    namespace: string,
    query: Readonly<Record<string, string>>,
  ): Promise<readonly KubeObject[]> {
    const trimmer = new Trimmer(resource)
    const answer = await this.#options.api.request({ method: 'GET', path: pathOf(resource, { namespace }), query })
    return listAt(answer, 'items').flatMap((object) => trimmer.trim(object) ?? [])
  }
}

/** Kinds whose objects define the networks of the local cluster. */
const NETWORKED: ReadonlySet<string> = new Set(['Node', 'ServiceCIDR', 'IPAddressPool'])

function nameOf({ metadata }: KubeObject): string {
  return `${metadata.namespace}/${metadata.name}`
}
