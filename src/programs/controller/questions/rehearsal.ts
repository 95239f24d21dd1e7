// SPDX-License-Identifier: Apache-2.0
/**
 * In-memory dry run that evaluates the effect of a change on one Service, using the controller's cached objects. It
 * runs the same configuration, allocation and planning code as the daemons and `simulate`, and writes nothing.
 */

import { type Edit, edited } from '../../../advice/edit.ts'
import { addressesOf } from '../../../ipam/address-lists.ts'
import { converge } from '../../../ipam/converge.ts'
import { Ledger } from '../../../ipam/ledger.ts'
import { displacedBy } from '../../../ipam/promised.ts'
import type { Refusal } from '../../../ipam/refusal.ts'
import { requestOf } from '../../../ipam/request.ts'
import { termsOf } from '../../../ipam/sharing.ts'
import { Slices } from '../../../kube/slices.ts'
import { parseIp } from '../../../lib/ip.ts'
import { type KubeObject, keyOfObject } from '../../../lib/object.ts'
import type { Endpoint } from '../../../model/endpoint.ts'
import type { Model } from '../../../model/model.ts'
import { ignoresExcludeLabel, isDrained, type Node } from '../../../model/node.ts'
import { parseService, type Service } from '../../../model/service.ts'
import { planBgp } from '../../../plan/bgp.ts'
import { surveyL2 } from '../../../plan/l2.ts'
import type { World } from '../../../plan/world.ts'
import { obstacleTo } from '../../daemon/held-back.ts'
import type { ControllerView } from '../controller.ts'
import type { RunningSpeakers } from '../speaker-survey.ts'

/** Input of a dry run: the Service to evaluate, the controller's caches, and data fetched from the API server. */
export type Stage = Readonly<{
  view: Pick<ControllerView, 'configuration' | 'services' | 'taken' | 'promises'>
  /** The Service to evaluate, as `namespace/name`. */
  key: string
  endpoints: readonly Endpoint[]
  /** The nodes with a running speaker, or null to assume one on every reachable node. */
  speakers: RunningSpeakers | null
}>

export type Outcome = Readonly<{
  /** The Service with the addresses that it would get. */
  service: Service
  refusal: Refusal | null
  /** A node that would announce the Service, or null if none would. */
  announcer: string | null
  model: Model
  /** The allocations of all other Services. */
  ledger: Ledger
}>

const slices = new Slices()

/** Evaluates in memory which address and announcer a Service would get after hypothetical edits. */
export class Rehearsal {
  readonly #stage: Stage
  /** Cached allocations of all Services except the evaluated one; rebuilt when the pools change. */
  #ledger: Ledger | null = null
  #pools: Model['pools'] | null = null

  constructor(stage: Stage) {
    this.#stage = stage
  }

  /**
   * Returns an allocation table for the given pools that contains the addresses of all Services except the evaluated
   * one.
   */
  async ledgerOf({ pools, heldPools }: Pick<Model, 'pools' | 'heldPools'>): Promise<Ledger> {
    if (this.#ledger && this.#pools === pools) return this.#ledger
    const { services } = this.#stage.view
    const ledger = new Ledger(pools)
    ledger.setTaken(this.#stage.view.taken())
    this.#stage.view.promises.bookIn(ledger)
    const error = obstacleTo('pools', this.#stage.view.configuration.problems)
    ledger.heldBack = heldPools.length === 0 ? null : { later: new Ledger(heldPools), error }
    for (const { service } of services.values()) {
      if (service.key !== this.#stage.key) book(ledger, service)
      if (slices.isOver) await slices.nextTurn()
    }
    for (const { service } of services.foreign.values()) ledger.reserveForeign(service.key, addressesOf(service))
    this.#ledger = ledger
    this.#pools = pools
    return ledger
  }

  /**
   * Returns the allocation and announcer that the Service would get after the edits, or null if they make the Service
   * or the pools invalid.
   */
  async try(edits: readonly Edit[]): Promise<Outcome | null> {
    const { view, key, endpoints, speakers } = this.#stage
    const changed = new Map(edits.map(edited).map((object) => [keyOfObject(object), object]))
    const service = serviceWith(view.services.get(key), changed)
    const model = modelWith(view.configuration, changed)
    if (!service || !model) return null
    const ledger = await this.ledgerOf(model)
    const { lease, refusal } = converge(ledger, service)
    ledger.release(key)
    // An address move removes the allocation of another Service, so restore it.
    const moved = view.services.get(displacedBy(requestOf(service, ledger)))
    if (moved) book(ledger, moved.service)
    const after = { ...service, ingress: (lease?.ips ?? []).map((ip) => ({ ip })) }
    const announcer = announcerOf(after, endpoints, worldOf(model, speakers))
    return { service: after, refusal, announcer, model, ledger }
  }
}

function book(ledger: Ledger, service: Service): void {
  const ips = service.ingress.flatMap(({ ip }) => parseIp(ip) ?? [])
  const [first] = ips
  const pool = first && ledger.poolAt(first)
  if (pool && ips.every((ip) => ledger.poolAt(ip) === pool))
    ledger.claim(service.key, { pool: pool.name, ips, terms: termsOf(service) })
}

function serviceWith(
  entry: ReturnType<Stage['view']['services']['get']>,
  changed: ReadonlyMap<string, KubeObject>,
): Service | null {
  if (!entry) return null
  const object = changed.get(keyOfObject(entry.object))
  if (!object) return entry.service
  const isFromFile = entry.object.metadata.resourceVersion === undefined
  const parsed = parseService(object, { fillDefaults: isFromFile })
  return parsed.ok ? { ...parsed.service, ingress: entry.service.ingress } : null
}

function modelWith(
  configuration: Stage['view']['configuration'],
  changed: ReadonlyMap<string, KubeObject>,
): Model | null {
  const others = [...changed.values()].filter(({ kind }) => kind !== 'Service')
  if (others.length === 0) return configuration.model
  return configuration.composedWith(others).model
}

/**
 * Builds the cluster state for the announcement planner. `speakers` lists the nodes with a running speaker; null
 * assumes one on every reachable node.
 */
export function worldOf(model: Model, speakers: RunningSpeakers | null): World {
  const there = model.nodes.values().filter(({ name, isLost }) => !isLost && (speakers?.has(name) ?? true))
  const drained = model.nodes.values().filter((node) => isDrained(node, drainsOf(node, speakers)))
  return {
    model,
    speakers: new Set(there.map(({ name }) => name)),
    interfaces: new Map(),
    ignoreExcludeLabel: ignoresExcludeLabel(null, model.nodes),
    treatsTerminatingAsReady: speakers?.values().some((one) => one.treatsTerminatingAsReady) ?? false,
    drained: new Set(drained.map(({ name }) => name)),
  }
}

/** Returns whether the node's speaker drains when the node is cordoned. */
export function drainsOf(
  { name }: Pick<Node, 'name'>,
  speakers: RunningSpeakers | null,
): Readonly<{ onCordon: boolean }> {
  return { onCordon: speakers?.get(name)?.drainsOnCordon ?? false }
}

function announcerOf(service: Service, endpoints: readonly Endpoint[], world: World): string | null {
  const { announcer } = surveyL2(service, endpoints, world)
  if (announcer) return announcer.node
  return world.speakers.values().find((node) => planBgp(service, endpoints, { world, node }).announce) ?? null
}
