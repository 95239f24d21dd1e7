// SPDX-License-Identifier: Apache-2.0

import { type NotAnnouncedEntry, toNotAnnouncedEntry } from '../../advice/silence-report.ts'
import type { Responder } from '../../l2/responder.ts'
import { type Duty, dutiesOf } from '../../plan/asker.ts'
import { electL2 } from '../../plan/l2.ts'
import { otherSender, reportsBgp } from '../../plan/reporter.ts'
import { groundsOfSilence, silenceToTell, type Teller, tellsOf } from '../../plan/unannounced.ts'
import type { Site, World } from '../../plan/world.ts'
import type { Configuration } from '../daemon/configuration.ts'
import type { Catalog } from './catalog.ts'
import type { Protocol, Words } from './decisions.ts'
import type { Footing } from './footing.ts'
import type { ConflictReadings } from './layer2/conflicts.ts'

type Leader = Readonly<{ ip: string; service: string; leader: string | null }>

/** A read-only view of a running speaker's state, used by the metrics, the admin API and the status reporters. */
export type SpeakerView = Readonly<{
  node: string
  /** Returns the number of errors found in Kubernetes objects so far. */
  errors(): number
  configuration: Pick<Configuration, 'model' | 'problems' | 'problemsOf' | 'updates'>
  /**
   * Returns the latest decision per Service key: the announced addresses, or the reason for not announcing. For BGP it
   * covers only the Services that a BGPAdvertisement selects.
   */
  decisions(protocol: Protocol): Iterable<readonly [string, Words]>
  /** Returns the nodes that are considered to have a live speaker. */
  members(): ReadonlySet<string>
  /**
   * Returns the Layer 2 leader of each address as seen from this node, or null for an address without one. It runs one
   * election per Service.
   */
  leaders(): Iterable<Leader>
  /**
   * Returns whether this node, which announces the Service over BGP, is the one that writes its status when not all
   * nodes do.
   */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to advertise the Service's routes to a BGP peer, or null if there is none. */
  otherSender(service: string): string | null
  /** Returns the Service's addresses that this node probes with ARP/NDP. It runs two elections. */
  duties(service: string): readonly Duty[]
  /**
   * Returns the entry for the leading controller that explains why no node announces the Service. Returns null if the
   * Service is announced or another speaker reports it.
   */
  whySilent(service: string, links: Omit<Teller, keyof Site>): NotAnnouncedEntry | null
  counters(): ReturnType<Responder['counters']>
  conflicts: ConflictReadings
}>

/** The speaker state on which plan queries run. `cluster` is null before the first plan. */
type Knowledge = Readonly<{ world: World | null; footing: Footing; catalog: Catalog }>

/** Creates the `SpeakerSnapshot` methods that query the planner about the current speaker state. */
export function questionsTo(
  now: () => Knowledge,
): Pick<SpeakerView, 'members' | 'leaders' | 'reportsBgp' | 'otherSender' | 'duties' | 'whySilent'> {
  return {
    members: () => now().world?.speakers ?? new Set(),
    leaders: () => leadersIn(now()),
    reportsBgp: (key) => ask(key, reportsBgp, now()) ?? false,
    otherSender: (key) => ask(key, otherSender, now()),
    duties: (key) => ask(key, dutiesOf, now()) ?? [],
    whySilent: (key, links) => ask(key, silenceWith(links), now()),
  }
}

function* leadersIn({ world, catalog }: Knowledge): Generator<Leader> {
  for (const key of world ? catalog.keys() : []) {
    const known = catalog.get(key)
    if (!world || !known) continue
    const { owner } = electL2(known.service, known.endpoints, world)
    for (const { ip } of known.service.ingress) yield { ip, service: key, leader: owner }
  }
}

type Question<Answer> = (...of: Parameters<typeof reportsBgp>) => Answer

/**
 * Runs a plan query for the Service with this key, or returns null if the Service is unknown. The query's dependencies
 * are recorded, so the Service is replanned when the result may change.
 */
function ask<Answer>(key: string, question: Question<Answer>, { world, footing, catalog }: Knowledge): Answer | null {
  const known = catalog.get(key)
  return known && world ? question(known.service, known.endpoints, footing.siteOf(key, world)) : null
}

/** Creates the plan query that finds why no node announces a Service, given the interfaces of this node. */
export function silenceWith(links: Omit<Teller, keyof Site>): Question<NotAnnouncedEntry | null> {
  return (service, endpoints, site) => {
    site.restsOn?.(...groundsOfSilence(service, endpoints, site.world))
    const why = tellsOf(service.key, site) ? silenceToTell(service, endpoints, { ...site, ...links }) : null
    return why && toNotAnnouncedEntry(why, service)
  }
}
