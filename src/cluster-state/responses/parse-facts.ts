// SPDX-License-Identifier: Apache-2.0
/** Parses Events, BGPSessionStates and GlobalServices into the rows that the diagnostics show. */

import type { CoreV1Event } from '@kubernetes/client-node'
import { readLastWriteMs } from '../../diagnostics/rollout.ts'
import type {
  AddressConflictRow,
  BgpSessionStatusRow,
  GlobalServiceStatusRow,
} from '../../diagnostics/status-response.ts'
import { formatAddressConflict, parseConflictEvent } from '../../findings/address-conflict-event.ts'
import { type CustomResource, type Json, readServerTimeMs } from '../../lib/kube-json.ts'
import type { BGPSessionStateStatus, GlobalServiceSpec, GlobalServiceStatus } from '../../model/resources.generated.ts'
import { formatIp, parseIp } from '../../net/ip.ts'

/**
 * Age after which an address conflict event is considered resolved. Speakers repeat it every minute while the conflict
 * lasts.
 */
const CONFLICT_TTL_MS = 150_000

/** Parses the `AddressConflict` events of Services and returns the conflicts that were reported recently. */
export function parseAddressConflictEvents(
  events: readonly Json<CoreV1Event>[],
  nowMs: number,
): readonly AddressConflictRow[] {
  return events.flatMap((event) => {
    const lastSeen = event.lastTimestamp ?? ''
    const conflict = parseConflictEvent(event)
    const isRecent = nowMs - readServerTimeMs(event, 'lastTimestamp', lastSeen) < CONFLICT_TTL_MS
    if (!isRecent || !conflict) return []

    const name = event.involvedObject?.name ?? ''
    const namespace = event.involvedObject?.namespace ?? ''
    return {
      service: `${namespace}/${name}`,
      address: conflict.address,
      message: formatAddressConflict(conflict),
      since: event.firstTimestamp || null,
      lastSeen,
    }
  })
}

/**
 * Parses a BGPSessionState into a list of one row, which is empty if the object has no status yet. Its `bgpPeer` field
 * is the BGPPeer name, and its `peer` field identifies the router.
 */
export function parseSessionRow(object: CustomResource<object, BGPSessionStateStatus>): readonly BgpSessionStatusRow[] {
  const { node = '', bgpPeer: peer = '', vrf = '', bfdStatus: bfd = '', message = '', ...status } = object.status ?? {}
  if (node === '' || peer === '') return []

  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the CRD has no enum, and an unknown state is shown
  const state = (status.bgpStatus ?? '') as BgpSessionStatusRow['state']
  const { addressFamilies, holdTime, gracefulRestartTime, peerLocation } = status
  // The status does not record when BFD went down, so the time of its last write stands in for that.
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

/**
 * Restores an IPv6 address from its form as a label value, which has all eight groups and dashes between them. No
 * interface name is long enough to be mistaken for that form.
 */
function formatRouter(label: string): string {
  const ip = /^(?:\w{4}-){7}/.test(label) && parseIp(label.replaceAll('-', ':'))
  return ip ? formatIp(ip) : label
}

/** Parses a GlobalService into a row of the status response. */
export function parseGlobalServiceRow(
  object: CustomResource<GlobalServiceSpec, GlobalServiceStatus>,
): GlobalServiceStatusRow {
  const notReady = object.status?.conditions?.find(({ type, status }) => type === 'Ready' && status === 'False')
  return {
    ...(notReady && { notReady: { reason: notReady.reason ?? '', message: notReady.message ?? '' } }),
    service: `${object.metadata?.namespace ?? ''}/${object.metadata?.name ?? ''}`,
    address: object.spec?.address ?? '',
    traffic: object.status?.traffic ?? '',
    message: object.status?.message ?? '',
  }
}
