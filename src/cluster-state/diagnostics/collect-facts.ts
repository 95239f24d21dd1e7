// SPDX-License-Identifier: Apache-2.0
/** Lists and parses the objects for the facts of a cluster, in the same way for the CLI and for a controller. */

import type { CoreV1Event } from '@kubernetes/client-node'
import { formatAddressConflict, parseConflictEvent } from '../../diagnostics/address-conflict-event.ts'
import { parseNodeAssignedEvent } from '../../diagnostics/node-assigned-event.ts'
import { findComponentWorkload, readLastWriteMs, type Workload } from '../../diagnostics/rollout.ts'
import type {
  AddressConflictRow,
  AnnouncerChangeRow,
  BgpSessionStatusRow,
  DiagnosticInput,
  GlobalServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import {
  type ApiResource,
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  EVENTS,
  GLOBAL_SERVICES,
  SERVICE_CIDRS,
} from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import type { CustomResource, Json } from '../../lib/kube-json.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import type { BGPSessionStateStatus, GlobalServiceSpec, GlobalServiceStatus } from '../../model/resources.generated.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { Inventory } from '../speaker-inventory.ts'

export type ListScope = Readonly<{ namespace?: string; fieldSelector?: string }>

/** Lists the objects of an input, or returns null if that fails. */
export type InputLister = <T>(
  input: DiagnosticInput,
  resource: ApiResource<T>,
  scope: ListScope,
) => Promise<readonly T[] | null>

/** The objects that no controller caches for the diagnostics. A field is null if its list failed. */
export type UncachedObjects = Awaited<ReturnType<typeof listUncachedObjects>>

/**
 * Age after which an address conflict event is considered resolved. Speakers repeat it every minute while the conflict
 * lasts.
 */
const CONFLICT_TTL_MS = 150_000

/** Lists those objects in parallel. `namespace` is that of the installation. */
export async function listUncachedObjects(
  list: InputLister,
  { namespace, listsGlobalServices }: Readonly<{ namespace: string; listsGlobalServices: boolean }>,
) {
  const [globalServices, serviceCidrs, configurationStates, sessionStates, conflictEvents] = await Promise.all([
    listsGlobalServices ? list('GlobalService', GLOBAL_SERVICES, {}) : [],
    listServiceCidrs(list),
    list('ConfigurationState', CONFIGURATION_STATES, { namespace }),
    list('BGPSessionState', BGP_SESSION_STATES, { namespace }),
    list('Event', EVENTS, { fieldSelector: 'reason=AddressConflict' }),
  ])
  return { globalServices, serviceCidrs, configurationStates, sessionStates, conflictEvents }
}

/** Returns the part of `ClusterFacts` that follows from listed objects. */
export function parseListedFacts(
  objects: UncachedObjects & Readonly<{ workloads: readonly Workload[] }>,
  inventory: Inventory | null,
  nowMs: number,
) {
  const { workloads, conflictEvents } = objects
  return {
    speakers: inventory?.running ?? null,
    notRunningSpeakers: inventory?.notRunning ?? null,
    rollout: inventory && {
      pods: inventory.pods,
      speakers: findComponentWorkload(workloads, 'speaker'),
      controllers: findComponentWorkload(workloads, 'controller'),
    },
    states: objects.configurationStates?.map(parseConfigurationState) ?? null,
    sessions: objects.sessionStates?.flatMap(parseSessionRow) ?? null,
    conflicts: conflictEvents && parseAddressConflictEvents(conflictEvents, nowMs),
    serviceCidrs: objects.serviceCidrs,
    globalServices: objects.globalServices?.map(parseGlobalServiceRow) ?? null,
  }
}

/** Lists the trimmed ServiceCIDRs, or returns null if that fails. */
export async function listServiceCidrs(list: InputLister): Promise<readonly KubeObject[] | null> {
  const trimmer = new ObjectTrimmer(SERVICE_CIDRS)
  return (await list('ServiceCIDR', SERVICE_CIDRS, {}))?.flatMap((one) => trimmer.trim(one) ?? []) ?? null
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
 * Lists the `nodeAssigned` events with which speakers report that they start announcing a Service, the latest first.
 * Returns null if that fails.
 */
export async function listAnnouncerChanges(list: InputLister): Promise<readonly AnnouncerChangeRow[] | null> {
  const events = await list('Event', EVENTS, { fieldSelector: 'reason=nodeAssigned' })
  if (!events) return null
  const all = events.flatMap((event) => parseNodeAssignedEvent(event) ?? [])
  return all.toSorted((a, b) => (a.at === b.at ? 0 : a.at < b.at ? 1 : -1)).slice(0, MAX_MOVES)
}

/**
 * Parses a BGPSessionState into a row. Its `bgpPeer` field is the BGPPeer name, and its `peer` field identifies the
 * router.
 */
export function parseSessionRow(object: CustomResource<object, BGPSessionStateStatus>): readonly BgpSessionStatusRow[] {
  const { node = '', bgpPeer: peer = '', vrf = '', bfdStatus: bfd = '', message = '', ...status } = object.status ?? {}
  if (node === '' || peer === '') return []
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the CRD has no enum, and an unknown state is shown
  const state = (status.bgpStatus ?? '') as BgpSessionStatusRow['state']
  const { addressFamilies, holdTime, gracefulRestartTime, peerLocation } = status
  const bfdDownMs = state === 'Established' && bfd === 'down' ? readLastWriteMs(object) : 0
  return [
    {
      node,
      peer,
      router: formatRouter(status.peer ?? ''),
      vrf,
      state,
      bfd,
      message,
      ...(addressFamilies && { addressFamilies }),
      ...(holdTime && { holdTime }),
      ...(gracefulRestartTime && { gracefulRestartTime }),
      ...(peerLocation === 'Local' && { isLocal: true }),
      ...(bfdDownMs > 0 && { bfdDownSince: new Date(bfdDownMs).toISOString() }),
    },
  ]
}

/** Restores an IPv6 address from its label form, which is in full and has dashes. No interface name is that long. */
function formatRouter(label: string): string {
  const ip = /^(?:\w{4}-){7}/.test(label) && parseIp(label.replaceAll('-', ':'))
  return ip ? formatIp(ip) : label
}

/** Parses a GlobalService into a row of the status response. */
function parseGlobalServiceRow(object: CustomResource<GlobalServiceSpec, GlobalServiceStatus>): GlobalServiceStatusRow {
  return {
    service: `${object.metadata?.namespace ?? ''}/${object.metadata?.name ?? ''}`,
    address: object.spec?.address ?? '',
    traffic: object.status?.traffic ?? '',
    message: object.status?.message ?? '',
  }
}
