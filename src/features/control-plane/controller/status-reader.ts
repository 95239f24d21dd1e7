// SPDX-License-Identifier: Apache-2.0
/** Collects the statuses of the control-plane speakers for the controller's report and its diagnostics. */
import { isDeepStrictEqual } from 'node:util'
import type { ControlPlaneVip } from '../../../controller/control-plane-index.ts'
import type { ControlPlaneReaderOptions } from '../../../controller/feature.ts'
import type { ControlPlanePod } from '../../../model/node/control-plane-pod.ts'
import { fetchControlPlaneStatus } from '../cluster-state/fetch-status.ts'
import type { ControlPlaneReport } from '../report.ts'
import type { ControlPlaneObservation } from '../summary.ts'

/** The CLI waits 2 s for a fresh report. */
const FETCH_TIMEOUT_MS = 1500
const DEFAULT_MAX_AGE_MS = 1000
/** The share of the report's ConfigMap that all statuses together may take. */
const MAX_TOTAL_STATUS_BYTES = 150_000

/**
 * Returns a function that reads the statuses, or reuses the statuses that were read within the last `maxAgeMs`. The
 * function returns the same array as long as nothing changes. Without a VIP, no request is sent.
 */
export function createControlPlaneReader(
  options: ControlPlaneReaderOptions,
): (maxAgeMs?: number) => Promise<readonly ControlPlaneReport[]> {
  let lastReports: readonly ControlPlaneReport[] = []
  // The cache holds a promise, so that callers share a read that is still in progress.
  let cached = { vips: [] as readonly ControlPlaneVip[], atMs: 0, reports: Promise.resolve(lastReports) }

  const read = async (vips: readonly ControlPlaneVip[]) => {
    const podCount = vips.flatMap(({ pods }) => pods).length
    const maxBytesPerPod = MAX_TOTAL_STATUS_BYTES / podCount
    const reports = await Promise.all(
      vips.map(async ({ pods, ...vip }) => ({
        ...vip,
        observations: await Promise.all(pods.map((pod) => observePod(pod, maxBytesPerPod))),
        arePodsHidden: pods.length === 0 && options.watchesStaticPods === false,
      })),
    )

    if (!isDeepStrictEqual(reports, lastReports)) lastReports = reports
    return lastReports
  }

  return (maxAgeMs = DEFAULT_MAX_AGE_MS) => {
    const vips = options.listVips()
    const atMs = options.clock.monotonicMs()
    const isStale = vips !== cached.vips || atMs - cached.atMs >= maxAgeMs
    if (isStale) cached = { vips, atMs, reports: read(vips) }
    return cached.reports
  }
}

async function observePod(
  { node, hostIp: host, statusPort: port }: ControlPlanePod,
  maxBytes: number,
): Promise<ControlPlaneObservation> {
  if (!host) return { endpoint: '', node, error: 'its Pod has not started' }
  if (port === 0) return { endpoint: '', node, error: 'its flag --port disables /status' }

  const observation = await fetchControlPlaneStatus({ host, port, node }, FETCH_TIMEOUT_MS)
  if (Buffer.byteLength(JSON.stringify(observation)) <= maxBytes) return observation
  return { endpoint: observation.endpoint, node, error: 'its status is too large for the report' }
}
