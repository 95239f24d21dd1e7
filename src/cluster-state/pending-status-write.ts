// SPDX-License-Identifier: Apache-2.0
/**
 * The state of a Service's status write that the API server has not accepted yet. Only the ServiceStatusWriter
 * (controller/status/service-status-writer.ts) creates these values and makes the transitions:
 *
 *     none ──write──► queued ──accepted──► none
 *                     │    ▲
 *            conflict │    │ written again, based on the newer Service
 *                     ▼    │
 *                   conflicted ──the stored status already matches──► none
 *
 * A later write replaces a queued one. The ServiceCache keeps the state with the Service, because it must recognize the
 * watch event of the write. It discards the state when the Service is recreated, when another writer assigns addresses,
 * and when leadership is lost.
 */

import type { ServiceStatusFields } from '../ipam/service-status.ts'
import type { KubeObject } from '../lib/kube-object.ts'

/** A write that is in the queue or in flight. `base` is the version of the Service from which it was built. */
export type QueuedStatusWrite = Readonly<{ phase: 'queued'; desired: ServiceStatusFields; base: KubeObject }>

/** A write that was rejected because the Service had changed. It waits for the reconcile of the newer version. */
type ConflictedStatusWrite = Readonly<{ phase: 'conflicted'; desired: ServiceStatusFields }>

export type PendingStatusWrite = QueuedStatusWrite | ConflictedStatusWrite
