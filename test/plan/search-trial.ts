// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates open connections to one Service through 30 random node and Pod events, without real packets. Nodes learn of
 * each event one at a time, and every connection sends several packets in between. Each node uses the real planner
 * functions.
 */
import { planBgp } from '../../src/plan/bgp.ts'
import { electL2 } from '../../src/plan/l2.ts'
import { type ForwardingHistory, planSearch } from '../../src/plan/search.ts'
import { NodeSegment } from '../../src/plan/segment.ts'
import { randomOf } from '../fuzz/mutations.ts'
import { bgpAd, l2Ad, node, peer, service, world } from './sample-world.ts'

/**
 * Parameters of a connection forwarding simulation. `nodesWithoutAgent` nodes do not run the forwarding agent. `routed`
 * selects BGP, with a router that hashes flows as Linux does (RFC 2992).
 */
export type SearchTrial = Readonly<{
  nodes: number
  pods: number
  policy: 'Cluster' | 'Local'
  routed: boolean
  bare: number
  seeds: number
}>

/**
 * Packet counts of a connection forwarding simulation. `elsewhere` counts packets that arrived at a node that does not
 * hold the connection.
 */
export type SearchTally = { asked: number; elsewhere: number; lost: number }

type Trouble = 'drained' | 'speakerDead' | 'off'
type Machine = {
  name: string
  isBare: boolean
  trouble: Trouble | null
  hasStarted: boolean
  history: ForwardingHistory
  ask: string[]
}
type Pod = { on: Machine; isEnding: boolean }
type Connection = Readonly<{ flow: number; holder: Machine; pod: Pod }>

const EVENTS = 30
const CONNECTIONS = 200
/** Fraction of the connections that clients close and reopen between two events. */
const TURNOVER = 0.1
const MOST_TROUBLED = 2

const namesOf = (some: readonly Machine[]) => new Set(some.map(({ name }) => name))

export function trySearch(trial: SearchTrial): SearchTally {
  const tally = { asked: 0, elsewhere: 0, lost: 0 }
  for (let seed = 1; seed <= trial.seeds; seed++) new Run(trial, seed, tally).play()
  return tally
}

class Run {
  readonly #trial: SearchTrial
  readonly #tally: SearchTally
  readonly #random: () => number
  readonly #service
  readonly #machines: ReadonlyMap<string, Machine>
  #pods: Pod[]
  #connections: Connection[] = []
  /** Nodes to which the clients or the router send traffic. */
  #entries: Machine[] = []

  constructor(trial: SearchTrial, seed: number, tally: SearchTally) {
    this.#trial = trial
    this.#tally = tally
    this.#random = randomOf(seed)
    this.#service = service({ ips: [`10.0.${seed >> 8}.${seed & 255}`], externalTrafficPolicy: trial.policy })
    const machines = Array.from({ length: trial.nodes }, (_, at): Machine => {
      return {
        name: `node-${at}`,
        isBare: at < trial.bare,
        trouble: null,
        hasStarted: false,
        history: { owners: [] },
        ask: [],
      }
    })
    this.#machines = new Map(machines.map((machine) => [machine.name, machine]))
    this.#pods = Array.from({ length: trial.pods }, () => ({ on: this.#pick(machines), isEnding: false }))
  }

  play(): void {
    for (let event = 0; event <= EVENTS; event++) {
      this.#spread()
      this.#ask({ isSettled: true })
      this.#connections = this.#connections.filter(() => this.#random() > TURNOVER)
      this.#fill()
      if (this.#random() < 0.5) this.#changeNode()
      else this.#changePod()
      this.#pods = this.#pods.filter(({ on }) => on.trouble !== 'off')
      if (this.#pods.every(({ isEnding }) => isEnding)) this.#addPod()
    }
  }

  /** Fails or recovers a random node. Half of the failures hit a node that receives traffic. */
  #changeNode(): void {
    const all = [...this.#machines.values()]
    const troubled = all.filter(({ trouble }) => trouble !== null)
    if (this.#random() * MOST_TROUBLED < troubled.length) {
      this.#pick(troubled).trouble = null
      return
    }
    const machine = this.#pick(this.#random() < 0.5 && this.#entries.length > 0 ? this.#entries : all)
    machine.trouble = this.#pick(['drained', 'speakerDead', 'off'] as const)
    if (machine.trouble !== 'drained') Object.assign(machine, { hasStarted: false, history: { owners: [] } })
    if (machine.trouble !== 'off') return
    machine.ask = []
    this.#connections = this.#connections.filter(({ holder }) => holder !== machine)
  }

  /** Advances a rolling update by one step: adds a Pod, marks one as terminating, or removes it. */
  #changePod(): void {
    const ending = this.#pods.find(({ isEnding }) => isEnding)
    if (ending) this.#pods = this.#pods.filter((pod) => pod !== ending)
    else if (this.#pods.length > this.#trial.pods) this.#pick(this.#pods).isEnding = true
    else this.#addPod()
  }

  #addPod(): void {
    this.#pods.push({ on: this.#pick([...this.#machines.values()].filter(({ trouble }) => !trouble)), isEnding: false })
  }

  /** Lets the nodes observe the current state in random order. Traffic shifts as each node reacts. */
  #spread(): void {
    const { world: now, endpoints, segment } = this.#present()
    const { owner } = electL2(this.#service, endpoints, now)
    const running = [...this.#machines.values()].filter(({ name }) => now.speakers.has(name))
    // A starting speaker installs its rules before the other nodes learn of it.
    const timed = running.map((one) => ({ one, at: one.hasStarted ? this.#random() : 0 }))
    const shuffled = timed.toSorted((a, b) => a.at - b.at)
    if (this.#trial.routed) this.#entries = this.#entries.filter((one) => running.includes(one))
    for (const { one } of shuffled) {
      const site = { world: now, node: one.name }
      one.hasStarted = true
      const segments = { ipv4: segment, ipv6: segment }
      const plan = planSearch(this.#service, endpoints, {
        ...site,
        segments,
        ...one.history,
        answers: one.name === owner,
      })
      one.history = { owners: plan.owners, announcers: plan.announcers }
      one.ask = one.isBare ? [] : (plan.searches[0]?.ask.map(({ name }) => name) ?? [])
      if (one.name === owner) this.#entries = [one]
      if (this.#trial.routed) {
        const { announce } = planBgp(this.#service, endpoints, site)
        this.#entries = running.filter((each) => (each === one ? announce : this.#entries.includes(each)))
      }
      if (one.name === owner || this.#random() * running.length < 2) this.#ask({ isSettled: false })
    }
  }

  #present() {
    const all = [...this.#machines.values()]
    const names = [...this.#machines.keys()]
    const who = (...troubles: readonly (Trouble | null)[]) => all.filter(({ trouble }) => troubles.includes(trouble))
    const ads = this.#trial.routed ? { bgp: [bgpAd(names)], peers: [peer('router', names)] } : { l2: [l2Ad(names)] }
    const ring = { speakers: namesOf(who(null, 'drained')), drained: namesOf(who('drained')) }
    const alive = who(null, 'drained', 'speakerDead').map(({ name, isBare }, at) => {
      return { name, address: { family: 'ipv4', bits: BigInt(at) } as const, asksOn: !isBare }
    })
    return {
      world: world({ nodes: names.map((name) => node(name)), ...ads }, ring),
      endpoints: this.#pods.map(({ on, isEnding }) => ({ nodeName: on.name, canServe: !isEnding, addresses: 1 })),
      segment: new NodeSegment(alive, (name) => this.#machines.get(name)?.trouble !== null),
    }
  }

  #entryOf(flow: number): Machine | undefined {
    return this.#entries[Math.floor(flow * this.#entries.length)]
  }

  #fill(): void {
    for (let count = this.#connections.length; count < CONNECTIONS; count++) {
      const flow = this.#random()
      const holder = this.#entryOf(flow)
      const pods = this.#pods.filter(
        ({ on, isEnding }) => !isEnding && (this.#trial.policy === 'Cluster' || on === holder),
      )
      if (holder && holder.trouble !== 'off' && pods.length > 0)
        this.#connections.push({ flow, holder, pod: this.#pick(pods) })
    }
  }

  /**
   * Sends one packet per connection. A packet to a powered-off node is retransmitted, so it is not lost until the nodes
   * have converged.
   */
  #ask({ isSettled }: Readonly<{ isSettled: boolean }>): void {
    const living = new Set(this.#pods)
    this.#connections = this.#connections.filter(({ flow, holder, pod }) => {
      const entry = this.#entryOf(flow)
      if (!living.has(pod)) return false
      // A node without the agent breaks every unknown connection that it receives, regardless of what other nodes do.
      if (entry?.isBare && entry !== holder) return false
      if (!entry || entry.trouble === 'off') return true
      let at = entry
      for (let pass = 0; pass < 3 && at !== holder; pass++) at = this.#machines.get(at.ask[pass] ?? '') ?? at
      const isLost = at !== holder && (isSettled || at.trouble !== 'off')
      this.#tally.asked++
      if (entry !== holder) this.#tally.elsewhere++
      if (isLost) this.#tally.lost++
      return !isLost
    })
  }

  #pick<One>(some: readonly One[]): One {
    const one = some[Math.floor(this.#random() * some.length)]
    if (one === undefined) throw new RangeError('cannot pick from an empty list')
    return one
  }
}
