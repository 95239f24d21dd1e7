// SPDX-License-Identifier: Apache-2.0
/**
 * Computes this node's Layer 2 and BGP plans for each Service. An announced address that is no longer in any pool stays
 * announced under its previous configuration until the controller reassigns the Service, because clients must not wait
 * for a slow or unavailable controller.
 */
import type { Log } from '../../lib/log.ts'
import type { Model } from '../../model/model.ts'
import { type BgpPlan, planBgp } from '../../plan/bgp.ts'
import { type L2Plan, planL2 } from '../../plan/l2.ts'
import { planBgpDuringOutage, planL2DuringOutage } from '../../plan/link-outage.ts'
import { findTerminatingNodes } from '../../plan/terminating.ts'
import type { Site } from '../../plan/world.ts'
import type { Known } from './catalog.ts'

/** The Layer 2 and BGP plans for one Service. `bgp` is null if BGP is disabled or there are no BGP advertisements. */
export type Plans = Readonly<{ l2: L2Plan; bgp: BgpPlan | null }>

type PlannerOptions = Readonly<{ speaksBgp: boolean; log: Log }>

/**
 * Plans the announcements of Services on this node, and falls back to the previous configuration when an address leaves
 * its pool.
 */
export class Planner {
  readonly #options: PlannerOptions
  /** The configuration under which each announced Service was planned. */
  readonly #announcedBy = new Map<string, Model>()
  readonly #terminating = new Set<string>()

  constructor(options: PlannerOptions) {
    this.#options = options
  }

  /**
   * Keys of the Services with terminating endpoints. They are replanned after every memberlist change, because only
   * their routes depend on which other nodes have a BGP session.
   */
  get terminating(): ReadonlySet<string> {
    return this.#terminating
  }

  /** Returns what this node announces for the Service over Layer 2 and BGP. */
  plan(known: Known, site: Site): Plans {
    const { world } = site
    const { key } = known.service
    const plans = this.#plansIn(site, known)
    const { l2 } = plans
    const before = this.#announcedBy.get(key)
    if (before && !l2.announce && l2.reason === 'ipNotAllowed') {
      // Combine the previous pools and advertisements with the current Nodes, live speakers and drain state.
      const { nodes, peers } = world.model
      const former = this.#plansIn({ ...site, world: { ...world, model: { ...before, nodes, peers } } }, known)
      if (announces(former)) {
        this.#options.log.warn(`${l2.message}; until then it stays announced`, { service: key, code: l2.reason })
        return former
      }
    }
    if (announces(plans)) this.#announcedBy.set(key, world.model)
    else this.forget(key)
    if (findTerminatingNodes(known.service, known.endpoints, world).size > 0) this.#terminating.add(key)
    else this.#terminating.delete(key)
    return plans
  }

  /** Drops the state of a deleted Service. `key` is its `namespace/name`. */
  forget(key: string): void {
    this.#announcedBy.delete(key)
    this.#terminating.delete(key)
  }

  #plansIn(site: Site, { service, endpoints }: Known): Plans {
    const isRouted = this.#options.speaksBgp && site.world.model.bgpByPool.size > 0
    const [forL2, forBgp] = site.world.linkOutage ? [planL2DuringOutage, planBgpDuringOutage] : [planL2, planBgp]
    return { l2: forL2(service, endpoints, site), bgp: isRouted ? forBgp(service, endpoints, site) : null }
  }
}

function announces({ l2, bgp }: Plans): boolean {
  return l2.announce || bgp?.announce === true
}
