// SPDX-License-Identifier: Apache-2.0
/** Reads from the API server, on demand, the data that diagnostics need and the controller does not cache. */

import type { CoreV1Event, V1NetworkPolicy } from '@kubernetes/client-node'
import { formatAddressConflict, parseConflictEvent } from '../../diagnostics/address-conflict-event.ts'
import type { ServiceBackends } from '../../diagnostics/backend-checks.ts'
import type { InstallationState } from '../../diagnostics/checks/check.ts'
import { type RolloutState, readLastWriteMs } from '../../diagnostics/rollout.ts'
import type {
  AddressConflictRow,
  AnnouncerChangeRow,
  BgpSessionStatusRow,
  GlobalServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import type { KubeApi } from '../../kube/api.ts'
import {
  type ApiResource,
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  EVENTS,
  GLOBAL_SERVICES,
  SERVICE_CIDRS,
} from '../../kube/api-resources.ts'
import { iterateListPages, type RequestOptions } from '../../kube/objects.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { awaitWithTimeout, type Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { CustomResource, Json } from '../../lib/kube-json.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import type { Endpoint } from '../../model/endpoint-slice.ts'
import type { BGPSessionStateStatus, GlobalServiceSpec, GlobalServiceStatus } from '../../model/resources.generated.ts'
import type { Service } from '../../model/service.ts'
import { fetchServiceEndpoints } from '../service-endpoints.ts'
import type { RunningSpeakers, SpeakerInventory } from '../speaker-inventory.ts'

/**
 * Checks the Pods of Services that have a selector, and returns the results that arrive in time, keyed by
 * `namespace/name`.
 */
export type BackendPodProber = (services: readonly KubeObject[]) => Promise<ReadonlyMap<string, ServiceBackends>>

/**
 * On-demand reads of cluster state for diagnostics. Each resolves with null if the API server does not respond in time.
 */
export type ClusterReader = Readonly<{
  /** Lists the nodes with a running speaker. */
  speakers(): Promise<RunningSpeakers | null>
  /** Lists the Pod state for each node whose speaker Pod is not running. */
  notRunningSpeakers(): Promise<ReadonlyMap<string, string> | null>
  /** Reads the Pods of the speakers and controllers and, if permitted, their workloads. */
  rollout(): Promise<RolloutState | null>
  sessions(): Promise<readonly BgpSessionStatusRow[] | null>
  conflicts(): Promise<readonly AddressConflictRow[] | null>
  /** Lists the ConfigurationStates, in which speakers report their findings and probe results. */
  states(): Promise<readonly CustomResource<object, object>[] | null>
  /**
   * Reads the facts about the installation, or null without Kubernetes. They are cached for up to 10 s unless `refresh`
   * is set.
   */
  installation(refresh: boolean): Promise<InstallationState | null>
  moves(): Promise<readonly AnnouncerChangeRow[] | null>
  endpoints(service: Pick<Service, 'namespace' | 'name'>): Promise<readonly Endpoint[] | null>
  pods: BackendPodProber
  /** Lists the ServiceCIDRs. Also resolves with null before Kubernetes 1.33, which does not have them. */
  serviceCidrs(): Promise<readonly KubeObject[] | null>
  /** Lists the NetworkPolicies of a namespace. Only the CLI has the permission; the controller resolves with null. */
  networkPolicies(namespace: string): Promise<readonly Json<V1NetworkPolicy>[] | null>
  /** Lists all GlobalServices, or only the one for the given Service. */
  globalServices(service?: Pick<Service, 'namespace' | 'name'>): Promise<readonly GlobalServiceStatusRow[] | null>
}>

/** A diagnostics reader that returns no cluster state, used when the controller runs on a manifest directory. */
export const NOOP_CLUSTER_READER: ClusterReader = {
  speakers: () => Promise.resolve(null),
  sessions: () => Promise.resolve(null),
  conflicts: () => Promise.resolve(null),
  states: () => Promise.resolve(null),
  notRunningSpeakers: () => Promise.resolve(null),
  rollout: () => Promise.resolve(null),
  installation: () => Promise.resolve(null),
  moves: () => Promise.resolve(null),
  endpoints: () => Promise.resolve(null),
  pods: () => Promise.resolve(new Map()),
  serviceCidrs: () => Promise.resolve(null),
  networkPolicies: () => Promise.resolve(null),
  globalServices: () => Promise.resolve(null),
}

/** Timeout for each read. A user is waiting, and a partial result is more useful than a slow one. */
const READ_TIMEOUT_MS = 2000
/**
 * Age after which an address conflict event is considered resolved. Speakers repeat it every minute while the conflict
 * lasts.
 */
const CONFLICT_TTL_MS = 150_000

type ClusterReaderDeps = Pick<ClusterReader, 'installation' | 'pods'> &
  Readonly<{
    api: KubeApi
    namespace: string
    clock: Clock
    speakers: Pick<SpeakerInventory, 'listRunning' | 'listNotRunning' | 'listComponentPods'>
  }>

/** Creates the reader through which diagnostics query the given API server on demand. */
export function createClusterReader(deps: ClusterReaderDeps): ClusterReader {
  const { api, namespace, clock, speakers } = deps
  const asked = async <T>(work: Promise<T>): Promise<T | null> => {
    const result = awaitWithTimeout(clock, READ_TIMEOUT_MS, work.catch(ignoreOperationalError))
    return (await result) ?? null
  }
  const listAll = async <T>(resource: ApiResource<T>, options: RequestOptions = {}) => {
    const found: T[] = []
    for await (const page of iterateListPages(api, resource, () => options)) found.push(...page)
    return found
  }
  const listEvents = (reason: string) => listAll(EVENTS, { query: { fieldSelector: `reason=${reason}` } })
  return {
    speakers: () => asked(speakers.listRunning()),
    sessions: () => asked(listAll(BGP_SESSION_STATES, { namespace }).then((found) => found.flatMap(parseSessionRow))),
    conflicts: () =>
      asked(listEvents('AddressConflict').then((found) => parseAddressConflictEvents(found, clock.wallMs()))),
    states: () => asked(listAll(CONFIGURATION_STATES, { namespace })),
    notRunningSpeakers: () => asked(speakers.listNotRunning()),
    rollout: () => asked(speakers.listComponentPods().then((pods) => ({ pods }))),
    installation: deps.installation,
    moves: () => asked(listEvents('nodeAssigned').then(parseNodeAssignedEvents)),
    endpoints: (service) => asked(fetchServiceEndpoints(api, service)),
    pods: deps.pods,
    networkPolicies: () => Promise.resolve(null),
    serviceCidrs() {
      const trimmer = new ObjectTrimmer(SERVICE_CIDRS)
      return asked(listAll(SERVICE_CIDRS).then((found) => found.flatMap((one) => trimmer.trim(one) ?? [])))
    },
    globalServices(one) {
      const options = one && { namespace: one.namespace, query: { fieldSelector: `metadata.name=${one.name}` } }
      return asked(listAll(GLOBAL_SERVICES, options).then((found) => found.map(parseGlobalServiceRow)))
    },
  }
}

/** Parses the `AddressConflict` events of Services and returns the conflicts that were reported recently. */
export function parseAddressConflictEvents(
  events: readonly Json<CoreV1Event>[],
  nowMs: number,
): readonly AddressConflictRow[] {
  return events.flatMap((event) => {
    const [name, namespace] = [event.involvedObject?.name ?? '', event.involvedObject?.namespace ?? '']
    const lastSeen = event.lastTimestamp ?? ''
    const conflict = parseConflictEvent(event)
    if (!(nowMs - Date.parse(lastSeen) < CONFLICT_TTL_MS) || !conflict) return []
    return [
      {
        service: `${namespace}/${name}`,
        address: conflict.address,
        message: formatAddressConflict(conflict),
        since: event.firstTimestamp || null,
        lastSeen,
      },
    ]
  })
}

const MAX_MOVES = 500

/**
 * Parses the `nodeAssigned` events with which speakers report that they start announcing a Service. Returns the latest
 * first.
 */
export function parseNodeAssignedEvents(events: readonly Json<CoreV1Event>[]): readonly AnnouncerChangeRow[] {
  const all = events.flatMap((event) => {
    const match = /^announcing from node "([^"]+)" with protocol "(layer2|bgp)"/.exec(event.message ?? '')
    const service = `${event.involvedObject?.namespace ?? ''}/${event.involvedObject?.name ?? ''}`
    const at = event.lastTimestamp ?? ''
    const [, node = '', protocol] = match ?? []
    return match && at !== '' ? ({ at, service, node, protocol: protocol === 'bgp' ? 'bgp' : 'layer2' } as const) : []
  })
  return all.toSorted((a, b) => (a.at === b.at ? 0 : a.at < b.at ? 1 : -1)).slice(0, MAX_MOVES)
}

/**
 * Parses a BGPSessionState into a row. Its `bgpPeer` field is the BGPPeer name, and its `peer` field identifies the
 * router.
 */
export function parseSessionRow(object: CustomResource<object, BGPSessionStateStatus>): readonly BgpSessionStatusRow[] {
  const status = object.status
  const [node, peer, state] = [status?.node ?? '', status?.bgpPeer ?? '', status?.bgpStatus ?? '']
  if (node === '' || peer === '') return []
  const [vrf, bfd, message] = [status?.vrf ?? '', status?.bfdStatus ?? '', status?.message ?? '']
  const bfdDownMs = state === 'Established' && bfd === 'down' ? readLastWriteMs(object) : 0
  const row = { node, peer, router: status?.peer ?? '', vrf, state, bfd, message }
  return [{ ...row, ...(bfdDownMs > 0 && { bfdDownSince: new Date(bfdDownMs).toISOString() }) }]
}

/** Parses a GlobalService into a row of the status response. */
export function parseGlobalServiceRow(
  object: CustomResource<GlobalServiceSpec, GlobalServiceStatus>,
): GlobalServiceStatusRow {
  return {
    service: `${object.metadata?.namespace ?? ''}/${object.metadata?.name ?? ''}`,
    address: object.spec?.address ?? '',
    traffic: object.status?.traffic ?? '',
    message: object.status?.message ?? '',
  }
}

function ignoreOperationalError(error: unknown): null {
  if (error instanceof OperationalError) return null
  throw error
}
