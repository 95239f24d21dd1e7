// SPDX-License-Identifier: Apache-2.0
/** Follows the speaker's plans, and tells the program `connections` whom to ask and what to reject. */
import { isDeepStrictEqual } from 'node:util'
import type { ConnectionRules } from '../../../connections/client.ts'
import type { ConnectionList } from '../../../connections/codec.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { type Family, parseIp } from '../../../lib/ip.ts'
import type { Link, Links } from '../../../lib/net.ts'
import type { Model } from '../../../model/model.ts'
import { keptPorts } from '../../../model/service.ts'
import { planSearch } from '../../../plan/search.ts'
import { NodeSegment } from '../../../plan/segment.ts'
import type { Site, World } from '../../../plan/world.ts'
import type { Known } from '../catalog.ts'
import type { Plans } from '../planner.ts'
import type { Presence } from './presence.ts'
import { type SearchSurroundings, surroundingsOf } from './surroundings.ts'

export type FinderOptions = Readonly<{
  node: string
  /** False: only the rule that rejects is written. */
  finds: boolean
  rules: Pick<ConnectionRules, 'set' | 'begin' | 'written'>
  links: Pick<Links, 'list' | 'onChange'>
  /** Null: there is no member list. Then each Node counts as having the rules, until Kubernetes has lost the Node. */
  presence: Pick<Presence, 'asksOn'> | null
  /** Whether the memberlist's link is down or has just returned. Unset: never. */
  isLinkDown?: () => boolean
  clock: Clock
}>

/** A node without its rules would reset the connections that come with an address, so it waits for them. Not longer than this. */
const FIRST_RULES_MS = 2000
const NOTHING: ConnectionList = { finds: [], rejects: [] }

export class Finder {
  /** After the first `settled`, it resolves when the rules are written, or the time for that is over. */
  written: Promise<void> = Promise.resolve()
  readonly #options: FinderOptions
  readonly #listeners: (() => void)[] = []
  readonly #watchers: (() => void)[] = []
  /** By Service, the nodes that have answered for it. */
  readonly #owners = new Map<string, readonly string[]>()
  #phase: 'planning' | 'writing' | 'ready' = 'planning'
  #around: Readonly<{ nodes: Model['nodes']; links: readonly Link[]; found: SearchSurroundings }> | null = null
  #segments: Readonly<{ world: World; found: Record<Family, NodeSegment> }> | null = null

  constructor(options: FinderOptions) {
    this.#options = options
    options.links.onChange(() => this.#linksChanged())
  }

  /** The listener is called when all Services must be planned again. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** The listener is called when `nodes` or `obstacle` may have changed. */
  onSurroundings(listener: () => void): void {
    this.#watchers.push(listener)
  }

  /** The Nodes of the last plan. */
  get nodes(): Model['nodes'] | undefined {
    return this.#around?.nodes
  }

  /** Call this when `presence` has other answers. */
  changed(): void {
    this.#segments = null
    for (const listener of this.#listeners) listener()
  }

  /** The speaker announces nothing before this is true. */
  get isReady(): boolean {
    return this.#phase === 'ready'
  }

  /** Why the search stays off on this node; null if it does not, or if that is not known yet. */
  get obstacle(): string | null {
    return this.#around?.found.obstacle ?? null
  }

  /** Takes the plans of a Service. */
  planned({ service, endpoints }: Known, { l2, bgp }: Plans, { world, restsOn }: Omit<Site, 'node'>): void {
    const { node, finds, rules } = this.#options
    const rejects = bgp?.announce ? service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []) : []
    const ports = finds ? keptPorts(service.ports) : []
    if (ports.length === 0) return rules.set(service.key, { finds: [], rejects })
    const site = { world, node, restsOn, segments: this.#segmentsIn(world), answers: l2.announce }
    const { searches, owners } = planSearch(service, endpoints, {
      ...site,
      owners: this.#owners.get(service.key) ?? [],
    })
    this.#owners.set(service.key, owners)
    const all = searches.flatMap(({ ip, ask: nodes }) => {
      const ask = nodes.map(({ address }) => address)
      return ports.map(({ port }) => ({ ip, port, ask }))
    })
    rules.set(service.key, { finds: all, rejects })
  }

  /** The Service `namespace/name` is gone. */
  forget(key: string): void {
    this.#owners.delete(key)
    this.#options.rules.set(key, NOTHING)
  }

  /** Call this when all Services are planned. */
  settled(world: World): void {
    if (this.#options.finds) this.#surroundingsOf(world.model.nodes) // also without a Service, for `obstacle`
    if (this.#phase !== 'planning') return
    this.#phase = 'writing'
    this.written = this.#begin()
  }

  async #begin(): Promise<void> {
    const { rules, clock } = this.#options
    rules.begin()
    await within(clock, FIRST_RULES_MS, rules.written())
    this.#phase = 'ready'
    this.changed()
  }

  /** Each Pod that comes or goes changes the links, and nearly never what they say. */
  #linksChanged(): void {
    const before = this.#around
    if (before && !isDeepStrictEqual(before.found, this.#surroundingsOf(before.nodes))) this.changed()
  }

  #surroundingsOf(nodes: Model['nodes']): SearchSurroundings {
    // A network manager removes the addresses of a link without carrier. The rules must be in place when it returns.
    const links = this.#around && this.#options.isLinkDown?.() ? this.#around.links : this.#options.links.list()
    if (this.#around?.nodes !== nodes || this.#around.links !== links) {
      this.#around = { nodes, links, found: surroundingsOf(this.#options.node, nodes, links) }
      for (const watcher of this.#watchers) watcher()
    }
    return this.#around.found
  }

  #segmentsIn(world: World): Record<Family, NodeSegment> {
    if (this.#segments?.world === world) return this.#segments.found
    const { model, speakers, drained } = world
    const around = this.#surroundingsOf(model.nodes)
    const isLeaving = (name: string) =>
      !speakers.has(name) || drained?.has(name) || Boolean(model.nodes.get(name)?.leaving)
    const { node, presence } = this.#options
    const unlessLost = (name: string) => (model.nodes.get(name)?.isLost ? undefined : true)
    const segmentOf = (family: Family) => {
      const nodes = around[family].flatMap((one) => {
        const asksOn = one.name === node || (presence ? presence.asksOn(one.name) : unlessLost(one.name))
        return asksOn === undefined ? [] : { ...one, asksOn }
      })
      return new NodeSegment(nodes, isLeaving)
    }
    this.#segments = { world, found: { ipv4: segmentOf('ipv4'), ipv6: segmentOf('ipv6') } }
    return this.#segments.found
  }
}
