// SPDX-License-Identifier: Apache-2.0
/** Reads the report of a cluster's leading fleet controller, and decides whether it is current. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { describeMissingLeader, getClusterTimeMs, readLeader } from '../../../cli/cluster/installation.ts'
import { CONFIG_MAPS } from '../../../kube/api-resources.ts'
import { getObject } from '../../../kube/objects.ts'
import type { Clock } from '../../../lib/clock.ts'
import { readServerTimeMs } from '../../../lib/kube-json.ts'
import { formatApproximateAge } from '../../../lib/time-format.ts'
import { FLEET_CONTROLLER_LEASE, FLEET_REPORT_CONFIG_MAP } from '../../../model/fleet/fleet-objects.ts'
import { FLEET_REPORT_HEARTBEAT_MS, type FleetReport, parseFleetReport } from '../policy/fleet-report.ts'
import type { FleetStatusResponse } from '../policy/status-response.ts'

/** The current report, or else why there is none. */
export type FleetReportResult = Readonly<{ report: FleetReport; problem?: never } | { report: null; problem: string }>

const MAX_REPORT_AGE_MS = 3 * FLEET_REPORT_HEARTBEAT_MS

/** Returns the report only if the current leader has written it recently. Throws KubeError. */
export async function readFleetReport(cluster: Cluster, clock: Clock): Promise<FleetReportResult> {
  const namespace = await cluster.findMetallbNamespace()
  const leader = await readLeader(cluster, clock, FLEET_CONTROLLER_LEASE)
  if (!leader?.isActive) return { report: null, problem: await describeMissingLeader(cluster, FLEET_CONTROLLER_LEASE) }

  const configMap = await getObject(cluster.api, CONFIG_MAPS, { namespace, name: FLEET_REPORT_CONFIG_MAP })
  const report = parseFleetReport(configMap?.data)
  const where = `the ConfigMap ${namespace}/${FLEET_REPORT_CONFIG_MAP}`
  if (report?.leader !== leader.identity) {
    const advice = 'if this persists, check its version and its log'
    return { report: null, problem: `the leading fleet controller has not written ${where} yet; ${advice}` }
  }

  const nowMs = getClusterTimeMs(cluster, clock)
  const writtenMs = readServerTimeMs(configMap, 'updatedAt', report.updatedAtMs)
  if (nowMs - writtenMs <= MAX_REPORT_AGE_MS) return { report }
  const age = formatApproximateAge(writtenMs, nowMs)
  return { report: null, problem: `${where} was last written ${age} ago; check the fleet controller's log` }
}

/** Queries the admin socket of the fleet controller on this host. Throws an OperationalError. */
export async function queryLocalFleetController(runDirectory: string): Promise<FleetStatusResponse> {
  const { queryDaemon } = await import('../../../cli/daemon-client.ts')
  return await queryDaemon({ component: 'fleet', runDirectory }, 'fleet')
}
