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

/** The state of a running speaker, for readers. */
export type SpeakerView = Readonly<{
  node: string
  /** Number of errors in objects so far. */
  errors(): number
  configuration: Pick<Configuration, 'model' | 'problems' | 'problemsOf' | 'updates'>
  /**
   * The last decision for each Service, by its key: what is announced, or why nothing is. For BGP it has only the
   * Services that a BGPAdvertisement selects.
   */
  decisions(protocol: Protocol): Iterable<readonly [string, Words]>
  /** Nodes that count as having a live speaker. */
  members(): ReadonlySet<string>
  /** The node that answers for each address on Layer 2, as seen here; null: none. Costs an election per Service. */
  leaders(): Iterable<Leader>
  /** Whether this node, which announces the Service by BGP, is the one that reports it where not all nodes do. */
  reportsBgp(service: string): boolean
  /** Another node that certainly sends the routes of the Service to a router; null if none is known. */
  otherSender(service: string): string | null
  /** The addresses of the Service for which this node asks the link. Costs two elections. */
  duties(service: string): readonly Duty[]
  /** The sentence for the leader, if no node announces the Service and this speaker is the one to tell. */
  whySilent(service: string, links: Omit<Teller, keyof Site>): NotAnnouncedEntry | null
  counters(): ReturnType<Responder['counters']>
  conflicts: ConflictReadings
}>

/** What the speaker knows now. `world` is null before the first plan. */
type Knowledge = Readonly<{ world: World | null; footing: Footing; catalog: Catalog }>

/** The questions of the view that are answered by plans. */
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

/** The answer for the Service with this key; null if it is not known here. The Service is planned again when the answer may change. */
function ask<Answer>(key: string, question: Question<Answer>, { world, footing, catalog }: Knowledge): Answer | null {
  const known = catalog.get(key)
  return known && world ? question(known.service, known.endpoints, footing.siteOf(key, world)) : null
}

/** The question of `SpeakerView.whySilent`. */
export function silenceWith(links: Omit<Teller, keyof Site>): Question<NotAnnouncedEntry | null> {
  return (service, endpoints, site) => {
    site.restsOn?.(...groundsOfSilence(service, endpoints, site.world))
    const why = tellsOf(service.key, site) ? silenceToTell(service, endpoints, { ...site, ...links }) : null
    return why && toNotAnnouncedEntry(why, service)
  }
}
