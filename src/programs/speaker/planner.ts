// SPDX-License-Identifier: Apache-2.0
/**
 * Plans Services for this node, by both protocols. An announced address that is in no pool any more stays announced by its former
 * configuration until the controller moves the Service. The controller may be slow or down, and clients must not wait for it.
 */
import type { Log } from '../../lib/log.ts'
import type { Model } from '../../model/model.ts'
import { type BgpPlan, planBgp } from '../../plan/bgp.ts'
import { type L2Plan, planL2 } from '../../plan/l2.ts'
import { planBgpDuringOutage, planL2DuringOutage } from '../../plan/link-outage.ts'
import { findTerminatingNodes } from '../../plan/terminating.ts'
import type { Site } from '../../plan/world.ts'
import type { Known } from './catalog.ts'

/** `bgp` is null if nothing asks for announcements by BGP. */
export type Plans = Readonly<{ l2: L2Plan; bgp: BgpPlan | null }>

type PlannerOptions = Readonly<{ speaksBgp: boolean; log: Log }>

export class Planner {
  readonly #options: PlannerOptions
  /** The model by which each announced Service was planned. */
  readonly #announcedBy = new Map<string, Model>()
  readonly #terminating = new Set<string>()

  constructor(options: PlannerOptions) {
    this.#options = options
  }

  /**
   * The Services with terminating endpoints. Their routes depend on which other nodes have a BGP session, which changes no
   * other plan, so they are planned again after every change of the memberlist.
   */
  get terminating(): ReadonlySet<string> {
    return this.#terminating
  }

  /** What this node announces for the Service. */
  plan(known: Known, site: Site): Plans {
    const { world } = site
    const { key } = known.service
    const plans = this.#plansIn(site, known)
    const { l2 } = plans
    const before = this.#announcedBy.get(key)
    if (before && !l2.announce && l2.reason === 'ipNotAllowed') {
      // Pools and advertisements as they were; Nodes, live speakers and draining as they are now.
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

  /** The Service `namespace/name` is gone. */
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
