// SPDX-License-Identifier: Apache-2.0
import type { CliFeature } from '../../cli/feature.ts'
import { DATA_PATH_PROBE_FLAGS } from './flags.ts'

export const DATA_PATH_PROBE_CLI: CliFeature = {
  daemonFlags: DATA_PATH_PROBE_FLAGS,
  async probeServices(cluster, view, service) {
    const { probeClusterDataPaths, describeOnDemandProbes } = await import('./cli/probe.ts')
    const onDemandProbes = await probeClusterDataPaths(cluster, view, service)
    return { onDemandProbes, remark: describeOnDemandProbes(onDemandProbes) }
  },
}
