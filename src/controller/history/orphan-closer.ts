// SPDX-License-Identifier: Apache-2.0
import type { AffectedService, Incident, IncidentHistory } from '../../findings/incident-history.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { isNodeDrained } from '../../model/node/node.ts'
import { isOpen } from './bound-history.ts'

/** The time in which another speaker takes an incident over, and Kubernetes marks a dead node as unreachable. */
const MIN_ORPHAN_AGE_MS = 60_000

/** What the controller itself knows about the cluster. */
export type RecoveryView = Readonly<{
  nodes: ConfigModel['nodes']
  /** The `witness` of each incident that a live speaker follows. */
  followed: ReadonlySet<string>
  hasLiveSpeaker(node: string): boolean
  isOutageOver(service: string): boolean
}>

/** Ends the *orphans*: the open incidents whose witness has stopped, and so will not report their end. */
export class OrphanCloser {
  /** The time from which each incident has been an orphan, by its ID. */
  #orphanedMs = new Map<string, number>()

  /** Returns the history in which the orphans end as far as they are over, or `history` itself if none is. */
  close(history: IncidentHistory, view: RecoveryView, nowMs: number): IncidentHistory {
    const orphans = history.incidents.filter(
      (incident) => isOpen(incident) && !view.followed.has(incident.witness ?? ''),
    )
    this.#orphanedMs = new Map(orphans.map(({ id }) => [id, this.#orphanedMs.get(id) ?? nowMs]))

    const incidents = history.incidents.map((incident) => {
      const ageMs = nowMs - (this.#orphanedMs.get(incident.id) ?? nowMs)
      return ageMs >= MIN_ORPHAN_AGE_MS ? closeOrphan(incident, view, nowMs) : incident
    })
    const hasChanged = incidents.some((incident, index) => incident !== history.incidents[index])
    return hasChanged ? { ...history, incidents } : history
  }
}

function closeOrphan(incident: Incident, view: RecoveryView, nowMs: number): Incident {
  const isBack = ({ name, isDown }: AffectedService) => isDown && view.isOutageOver(name)

  let closed = incident
  if (incident.services.some(isBack)) {
    closed = {
      ...closed,
      services: closed.services.map((service) => (isBack(service) ? markAsBack(service) : service)),
    }
  }

  const hasEnded = closed.end === undefined && isCauseOver(closed, view)
  return hasEnded ? { ...closed, end: new Date(nowMs).toISOString(), isEndEstimated: true } : closed
}

function markAsBack(service: AffectedService): AffectedService {
  const { isDown: _, ...others } = service
  return others
}

function isCauseOver({ cause, node = '', services }: Incident, { nodes, hasLiveSpeaker }: RecoveryView): boolean {
  const state = nodes.get(node)
  if (cause === 'speakerDied' || cause === 'speakerStopped') return !state || hasLiveSpeaker(node)
  if (cause === 'drained') return !state || !isNodeDrained(state, { onCordon: true })
  return !services.some(({ isDown }) => isDown)
}
