// SPDX-License-Identifier: Apache-2.0
/**
 * Round-based model of a fleet. Each cluster probes, reports and decides in every round, and the model shows where
 * clients arrive by address, DNS and balancer.
 */
import { decide, type FleetDecision, type FleetScene } from '../../src/fleet/decide.ts'
import type { ClusterReport } from '../../src/fleet/report.ts'
import { seenNow, unseen } from '../../src/fleet/sighting.ts'
import { targetsOf } from '../../src/fleet/targets.ts'
import { parseIp } from '../../src/lib/ip.ts'
import type { FleetRoute } from '../../src/model/fleet.ts'

export type ModelMember = {
  isUp: boolean
  endpoints: number
  isDrained: boolean
  isLost: boolean
  /**
   * Whether the cluster's API server is unavailable. Other clusters cannot read it and its routes stay unchanged, but
   * its fleet controller still updates its DNS server.
   */
  isFrozen: boolean
  /** How far the cluster's clock is ahead of the others, in milliseconds. */
  aheadMs: number
}

export type FleetOptions = Pick<FleetScene, 'service'> &
  Readonly<{
    names: readonly string[]
    hasWitness?: boolean
    /** Returns the age, in rounds, of a report that a cluster reads. */
    delay?: () => number
  }>

/** Time between two decisions of a cluster. */
const ROUND_MS = 200
/** Number of past rounds whose reports can still be read. */
const MOST_ROUNDS = 15
const IPS = [parseIp('192.0.2.1')].flatMap((ip) => ip ?? [])

export class FleetModel {
  readonly members: ReadonlyMap<string, ModelMember>
  /** Pairs such as `ab` of clusters that cannot reach each other. `a*` means that a cannot reach the witness. */
  readonly cuts = new Set<string>()
  readonly decisions = new Map<string, FleetDecision>()
  /** Route that each cluster's speakers announce. */
  readonly #routes = new Map<string, FleetRoute>()
  /** Reports written by all clusters, most recent round first. */
  #written: ReadonlyMap<string, ClusterReport>[] = []
  nowMs = 0
  readonly #options: FleetOptions

  constructor(options: FleetOptions) {
    this.#options = options
    const member = { isUp: true, endpoints: 1, isDrained: false, isLost: false, isFrozen: false, aheadMs: 0 }
    this.members = new Map(options.names.map((name) => [name, { ...member }]))
  }

  /** Runs rounds until the routes stop changing. Throws if they do not converge. */
  settle(): void {
    let unchanged = 0
    for (let round = 0; round < 40; round++) {
      const before = this.#announced()
      this.round()
      unchanged = before === this.#announced() ? unchanged + 1 : 0
      if (unchanged > 3) return
    }
    throw new Error(`the clusters did not converge: ${this.#announced()}`)
  }

  /** Runs one round, in which all clusters decide simultaneously based on the others' recent reports. */
  round(afterMs = ROUND_MS): void {
    this.nowMs += afterMs
    const living = this.#living()
    const readable = living.filter((name) => !this.members.get(name)?.isFrozen)
    this.#written = [new Map(readable.map((name) => [name, this.#reportOf(name)])), ...this.#written].slice(
      0,
      MOST_ROUNDS,
    )
    for (const name of living) this.#decide(name, readable)
  }

  #decide(self: string, readable: readonly string[]): void {
    const { names, hasWitness = false, service, delay = () => 0 } = this.#options
    const heard = readable.flatMap((name) => {
      const report = this.#written[Math.min(delay(), this.#written.length - 1)]?.get(name)
      return report && name !== self && this.#reaches(self, name) ? [[name, report] as const] : []
    })
    const reports = new Map([...heard, [self, this.#reportOf(self)] as const])
    const last = this.decisions.get(self)
    const before = last ? { ...last, route: this.#routes.get(self) ?? last.route } : null
    const nowMs = this.nowMs + (this.members.get(self)?.aheadMs ?? 0)
    const decision = decide({ self, members: names, reports, hasWitness, service, before, nowMs })
    this.decisions.set(self, decision)
    if (!this.members.get(self)?.isFrozen) this.#routes.set(self, decision.route)
  }

  /**
   * Makes a cluster's API server available again. Its fleet controller regains leadership and starts from the existing
   * routes.
   */
  thaw(name: string): void {
    const member = this.members.get(name)
    if (!member?.isFrozen) return
    member.isFrozen = false
    if (!member.isLost) this.restore(name)
  }

  /** Restarts a cluster's fleet controller, or the whole cluster, with its previous routes. */
  restore(name: string): void {
    const member = this.members.get(name)
    const route = this.#routes.get(name)
    if (member) member.isLost = false
    const before = this.decisions.get(name)
    if (before && route) {
      const { choices } = before
      this.decisions.set(name, { route, choices, fineSinceMs: new Map(), isRestored: true })
    }
  }

  /**
   * Clusters that receive traffic for the anycast address: the announcing ones with the lowest rank. Empty if none
   * announces.
   */
  get serving(): string {
    const ranks = this.#living().flatMap((name) => {
      const route = this.#routes.get(name)
      return route?.announces && this.members.get(name)?.endpoints !== 0 ? { name, rank: route.rank ?? 0 } : []
    })
    const best = Math.min(...ranks.map(({ rank }) => rank))
    return ranks.flatMap(({ name, rank }) => (rank === best ? name : [])).join('')
  }

  /** For each cluster, where its DNS server and balancer send clients, and whether it knows of any serving cluster. */
  get targets(): ReadonlyMap<string, Readonly<{ to: string; isKnown: boolean }>> {
    const { names, service } = this.#options
    const addresses = new Map(names.map((name) => [name, IPS]))
    const living = this.#living().map((name) => {
      const choices = this.decisions.get(name)?.choices ?? []
      const targets = targetsOf({ service: { ...service, weights: new Map() }, choices, addresses })
      const to = targets.flatMap(({ cluster, isServing }) => (isServing ? cluster : [])).join('')
      return [name, { to, isKnown: choices.some(({ flaw }) => flaw === null || flaw === 'drained') }] as const
    })
    return new Map(living)
  }

  /** Clusters that can serve clients successfully. */
  get fine(): string {
    return this.#living()
      .filter((name) => this.#answers(name))
      .join('')
  }

  /**
   * Whether a failing cluster keeps its routes and no other cluster can override them. This happens if the healthy
   * clusters are partitioned from it or cannot change their routes either, or if it holds the first rank after taking
   * over from another failing cluster.
   */
  get isBeyondHelp(): boolean {
    const fine = this.fine.split('')
    return this.#living().some((name) => {
      const isStuck = this.members.get(name)?.isFrozen === true && !this.#answers(name)
      const route = this.#routes.get(name)
      const isFirst = route?.announces === true && route.rank === 0
      return (
        isStuck &&
        (isFirst || fine.every((other) => this.members.get(other)?.isFrozen === true || !this.#reaches(name, other)))
      )
    })
  }

  #living(): string[] {
    return [...this.members].flatMap(([name, { isLost }]) => (isLost ? [] : name))
  }

  #answers(name: string): boolean {
    const { isUp = false, endpoints = 0, isLost = true } = this.members.get(name) ?? {}
    return isUp && endpoints > 0 && !isLost
  }

  #reaches(a: string, b: string): boolean {
    return !this.cuts.has(a + b) && !this.cuts.has(b + a)
  }

  #reportOf(cluster: string): ClusterReport {
    const { names, hasWitness = false } = this.#options
    const { endpoints = 0, isDrained = false } = this.members.get(cluster) ?? {}
    const route = this.#routes.get(cluster)
    const seen = names.map((name) => {
      const isReached = name === cluster || (this.#reaches(cluster, name) && this.members.get(name)?.isLost === false)
      const health = this.#answers(name) && isReached ? ('up' as const) : ('down' as const)
      const probed = { ...unseen(0), health, isSilent: !isReached }
      return [
        name,
        seenNow({ isOwn: name === cluster, probed, report: undefined, before: undefined, nowMs: 0 }),
      ] as const
    })
    const seesOthers = this.#living().some((name) => name !== cluster && this.#reaches(cluster, name))
    const isConnected = seesOthers || (hasWitness && !this.cuts.has(`${cluster}*`))
    const rank = route && !route.announces ? null : (route?.rank ?? 0)
    return { cluster, endpoints, isDrained, rank, isConnected, sightings: new Map(seen) }
  }

  #announced(): string {
    return [...this.decisions].map(([name, { route }]) => `${name}${JSON.stringify(route)}`).join(' ')
  }
}
