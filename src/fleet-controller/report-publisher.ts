// SPDX-License-Identifier: Apache-2.0
/** Publishes the leader's view of the clusters, the witness and the DNS servers in a ConfigMap, for the CLI. */
import type { KubeApiWithNamespace } from '../daemon/last-good-configmap.ts'
import { RetryErrorLogger } from '../daemon/retry-error-logger.ts'
import {
  FLEET_REPORT_CONFIG_MAP,
  FLEET_REPORT_HEARTBEAT_MS,
  type FleetReportContent,
  serializeFleetReport,
} from '../fleet/fleet-report.ts'
import { KubeError } from '../kube/api.ts'
import { CONFIG_MAPS } from '../kube/api-resources.ts'
import { applyObject } from '../kube/objects.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'

/**
 * Interval at which the report is compared with the last one written. Polling keeps the report out of the reconcile
 * path, and limits the rate at which a remote cluster can cause writes.
 */
const POLL_INTERVAL_MS = 1000
const RETRY_INTERVAL_MS = 5000

export type FleetReportPublisherOptions = KubeApiWithNamespace &
  Readonly<{
    /** Returns the current report, or null if this replica is not the leader or has not read all clusters yet. */
    buildReport(): FleetReportContent | null
    clock: Clock
    log: Log
  }>

/** Writes the report whenever it changes, and otherwise once per heartbeat period, until the signal aborts. */
export async function publishFleetReports(options: FleetReportPublisherOptions, signal: AbortSignal): Promise<void> {
  const { clock, log } = options
  const errorLog = new RetryErrorLogger(log, `the ConfigMap ${FLEET_REPORT_CONFIG_MAP} could not be written`)
  let written: string | null = null
  let writtenAtMs = 0
  for (;;) {
    await sleep(clock, POLL_INTERVAL_MS, signal)
    if (signal.aborted) return
    const content = options.buildReport()
    const report = content && serializeFleetReport(content)
    if (written === report && clock.monotonicMs() - writtenAtMs < FLEET_REPORT_HEARTBEAT_MS) continue
    // The stored report is unknown from here on: another leader may replace it, and a failed write may have taken effect.
    written = null
    if (report === null) continue
    try {
      await writeReport(options, report, signal)
      written = report
      writtenAtMs = clock.monotonicMs()
      errorLog.reset()
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      if (error.kind.code !== 'aborted') errorLog.report(error)
      await sleep(clock, RETRY_INTERVAL_MS - POLL_INTERVAL_MS, signal)
    }
  }
}

async function writeReport(
  { api, namespace, clock }: FleetReportPublisherOptions,
  report: string,
  signal: AbortSignal,
): Promise<void> {
  const data = { report, updatedAt: new Date(clock.wallMs()).toISOString() }
  await applyObject(api, CONFIG_MAPS, {
    namespace,
    name: FLEET_REPORT_CONFIG_MAP,
    fieldManager: 'metallb-fleet',
    object: { data },
    signal,
  })
}
