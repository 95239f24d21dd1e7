// SPDX-License-Identifier: Apache-2.0
/** Defines how often the status of a GlobalService is refreshed, and when readers consider it stale. */

import * as v from 'valibot'
import { type CustomResource, readServerTimeMs } from '../../../lib/kube-json.ts'
import type { GlobalServiceStatus } from '../../../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawText } from '../../../model/schema.ts'
import type { GlobalServiceSummary } from './status-response.ts'

const MAX_MISSED_HEARTBEATS = 3
export const HEARTBEAT_PERIOD_MS = 30_000
/**
 * Minimum time between heartbeats across all GlobalServices. With more than 30 of them, the period grows instead of the
 * load.
 */
export const MIN_HEARTBEAT_GAP_MS = 1000

const Status = lenientObject({ lastHeartbeatTime: RawText } satisfies EntriesOf<GlobalServiceStatus>)

/** A GlobalService whose status has not been validated. */
export type StoredGlobalService = CustomResource<unknown, unknown>

/** Returns when the status was last written, in milliseconds since the epoch, or NaN if it has no heartbeat. */
export function readHeartbeatMs(object: StoredGlobalService): number {
  return readServerTimeMs(object, 'lastHeartbeatTime', v.parse(Status, object.status).lastHeartbeatTime)
}

/**
 * Returns when a GlobalService's stored status was last written, if that was more than three heartbeat periods ago. The
 * period depends on the number of GlobalServices in the cluster.
 */
export function findStaleStatus(
  object: StoredGlobalService,
  globalServiceCount: number,
  nowMs: number,
): Pick<GlobalServiceSummary, 'staleSinceMs'> {
  const writtenMs = readHeartbeatMs(object)
  const periodMs = Math.max(HEARTBEAT_PERIOD_MS, globalServiceCount * MIN_HEARTBEAT_GAP_MS)
  return nowMs - writtenMs > MAX_MISSED_HEARTBEATS * periodMs ? { staleSinceMs: writtenMs } : {}
}
