// SPDX-License-Identifier: Apache-2.0
/** Reads from the API server, on demand, the data that diagnostics need and the controller does not cache. */

import type { InstallationFacts } from '../../../advice/checks.ts'
import { formatConflict, parseConflictEvent } from '../../../advice/conflict-event.ts'
import type { ConflictRow, GlobalServiceRow, MoveRow, SessionRow } from '../../../advice/status-document.ts'
import { pagesOf } from '../../../kube/list.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  EVENTS,
  GLOBAL_SERVICES,
  pathOf,
  SERVICE_CIDRS,
} from '../../../kube/resource.ts'
import { Trimmer } from '../../../kube/trim.ts'
import { within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, textAt } from '../../../lib/unchecked.ts'
import type { Endpoint } from '../../../model/endpoint.ts'
import type { Service } from '../../../model/service.ts'
import { readEndpoints } from '../diagnose.ts'
import type { RunningSpeakers, SpeakerSurvey } from '../speaker-survey.ts'
import { type InstallationPlace, installationReader } from './installation.ts'
import { type PodReader, podReader } from './pod-reader.ts'

/**
 * On-demand reads of cluster state for diagnostics. Each resolves with null if the API server does not respond in time.
 */
export type ClusterReader = Readonly<{
  /** Lists the nodes with a running speaker. */
  speakers(): Promise<RunningSpeakers | null>
  /** Lists the Pod state for each node whose speaker Pod is not running. */
  stalled(): Promise<ReadonlyMap<string, string> | null>
  sessions(): Promise<readonly SessionRow[] | null>
  conflicts(): Promise<readonly ConflictRow[] | null>
  /** Lists the ConfigurationStates, in which speakers report their findings and probe results. */
  states(): Promise<readonly unknown[] | null>
  /**
   * Reads the facts about the installation, or null without Kubernetes. They are cached for up to 10 s unless `refresh`
   * is set.
   */
  installation(anew: boolean): Promise<InstallationFacts | null>
  moves(): Promise<readonly MoveRow[] | null>
  endpoints(service: Pick<Service, 'namespace' | 'name'>): Promise<readonly Endpoint[] | null>
  pods: PodReader
  /** Lists the ServiceCIDRs. Also resolves with null before Kubernetes 1.33, which does not have them. */
  serviceCidrs(): Promise<readonly KubeObject[] | null>
  /** Lists all GlobalServices, or only the one for the given Service. */
  globalServices(service?: Pick<Service, 'namespace' | 'name'>): Promise<readonly GlobalServiceRow[] | null>
}>

/** A cluster reader without data, used when running on a manifest directory. */
export const NO_CLUSTER: ClusterReader = {
  speakers: () => Promise.resolve(null),
  sessions: () => Promise.resolve(null),
  conflicts: () => Promise.resolve(null),
  states: () => Promise.resolve(null),
  stalled: () => Promise.resolve(null),
  installation: () => Promise.resolve(null),
  moves: () => Promise.resolve(null),
  endpoints: () => Promise.resolve(null),
  pods: () => Promise.resolve(new Map()),
  serviceCidrs: () => Promise.resolve(null),
  globalServices: () => Promise.resolve(null),
}

/** Timeout for each read. A user is waiting, and a partial result is more useful than a slow one. */
const PATIENCE_MS = 2000
/**
 * Age after which an address conflict event is considered resolved. Speakers repeat it every minute while the conflict
 * lasts.
 */
const LASTS_MS = 150_000

type Place = InstallationPlace & Readonly<{ speakers: Pick<SpeakerSurvey, 'running' | 'stalled'> }>

/** Creates a cluster reader that queries the given API server. */
export function clusterReader(place: Place): ClusterReader {
  const { api, namespace, clock, speakers } = place
  const asked = async <T>(work: Promise<T>): Promise<T | null> => {
    const answer = within(clock, PATIENCE_MS, work.catch(unlessFault))
    return (await answer) ?? null
  }
  const all = async (path: string, query: Readonly<Record<string, string>> = {}): Promise<readonly unknown[]> => {
    const found: unknown[] = []
    for await (const page of pagesOf(api, () => ({ method: 'GET', path, query }))) found.push(...page)
    return found
  }
  const events = (reason: string) => all(pathOf(EVENTS), { fieldSelector: `reason=${reason}` })
  return {
    speakers: () => asked(speakers.running()),
    sessions: () => asked(all(pathOf(BGP_SESSION_STATES, { namespace })).then((found) => found.flatMap(sessionIn))),
    conflicts: () => asked(events('addressConflict').then((found) => conflictsIn(found, clock.wallMs()))),
    states: () => asked(all(pathOf(CONFIGURATION_STATES, { namespace }))),
    stalled: () => asked(speakers.stalled()),
    installation: installationReader(place),
    moves: () => asked(events('nodeAssigned').then(movesIn)),
    endpoints: (service) => asked(readEndpoints(api, service)),
    pods: podReader(api, clock),
    serviceCidrs() {
      const trimmer = new Trimmer(SERVICE_CIDRS)
      return asked(all(pathOf(SERVICE_CIDRS)).then((found) => found.flatMap((one) => trimmer.trim(one) ?? [])))
    },
    globalServices(one) {
      const path = pathOf(GLOBAL_SERVICES, one && { namespace: one.namespace })
      const query = one && { fieldSelector: `metadata.name=${one.name}` }
      return asked(all(path, query).then((found) => found.map(globalServiceIn)))
    },
  }
}

/** Parses the `addressConflict` events of Services and returns the conflicts that were reported recently. */
export function conflictsIn(events: readonly unknown[], nowMs: number): readonly ConflictRow[] {
  return events.flatMap((event) => {
    const [name, namespace] = [textAt(event, 'involvedObject', 'name'), textAt(event, 'involvedObject', 'namespace')]
    const lastSeen = textAt(event, 'lastTimestamp')
    const conflict = parseConflictEvent(event)
    if (!(nowMs - Date.parse(lastSeen) < LASTS_MS) || !conflict) return []
    return [
      {
        service: `${namespace}/${name}`,
        address: conflict.address,
        message: formatConflict(conflict),
        since: textAt(event, 'firstTimestamp') || null,
        lastSeen,
      },
    ]
  })
}

const MOST_MOVES = 500

/**
 * Parses the `nodeAssigned` events with which speakers report that they start announcing a Service. Returns the latest
 * first.
 */
export function movesIn(events: readonly unknown[]): readonly MoveRow[] {
  const all = events.flatMap((event) => {
    const said = /^announcing from node "([^"]+)" with protocol "(layer2|bgp)"/.exec(textAt(event, 'message'))
    const service = `${textAt(event, 'involvedObject', 'namespace')}/${textAt(event, 'involvedObject', 'name')}`
    const at = textAt(event, 'lastTimestamp')
    const [, node = '', protocol] = said ?? []
    return said && at !== '' ? ({ at, service, node, protocol: protocol === 'bgp' ? 'bgp' : 'layer2' } as const) : []
  })
  return all.toSorted((a, b) => (a.at === b.at ? 0 : a.at < b.at ? 1 : -1)).slice(0, MOST_MOVES)
}

/**
 * Parses a BGPSessionState into a row. Its `bgpPeer` field is the BGPPeer name, and its `peer` field identifies the
 * router.
 */
function sessionIn(object: unknown): readonly SessionRow[] {
  const status = fieldAt(object, 'status')
  const [node, peer, state] = [textAt(status, 'node'), textAt(status, 'bgpPeer'), textAt(status, 'bgpStatus')]
  if (node === '' || peer === '') return []
  const [vrf, bfd, message] = [textAt(status, 'vrf'), textAt(status, 'bfdStatus'), textAt(status, 'message')]
  return [{ node, peer, router: textAt(status, 'peer'), vrf, state, bfd, message }]
}

function globalServiceIn(object: unknown): GlobalServiceRow {
  return {
    service: `${textAt(object, 'metadata', 'namespace')}/${textAt(object, 'metadata', 'name')}`,
    address: textAt(object, 'spec', 'address'),
    traffic: textAt(object, 'status', 'traffic'),
    message: textAt(object, 'status', 'message'),
  }
}

function unlessFault(thrown: unknown): null {
  if (thrown instanceof Fault) return null
  throw thrown
}
