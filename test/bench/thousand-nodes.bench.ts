// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU time of one real speaker in a cluster of 1,000 nodes. Event processing is compared with a process
 * that only reads and parses the same events in the same run (minimal-watch-client.ts). Idle usage is compared with a
 * speaker in a cluster of three nodes.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { buildTemporaryBundle } from './failover-runner.ts'
import { buildRatio, type Measurement } from './measurement.ts'
import type { CpuComparison, ThousandNodesResult } from './thousand-nodes-worker.ts'

const NAME_PREFIX = '1,000 nodes'

export async function bench(): Promise<readonly Measurement[]> {
  const output = await runScriptInSandbox([
    join(import.meta.dirname, 'thousand-nodes-worker.ts'),
    await buildTemporaryBundle(),
  ])
  const { rest, service, slice, replaced, workingSetMb, writtenMs }: ThousandNodesResult = JSON.parse(output)
  return [
    buildRatioMeasurement('a Service of another node comes and goes, against a bare reader', service, 3.2),
    buildRatioMeasurement(
      'an EndpointSlice of a Service without a load balancer changes, against a bare reader',
      slice,
      4.7,
    ),
    buildRatioMeasurement('a second at rest, against 3 nodes', rest, 1.7),
    buildRatioMeasurement(
      'a speaker is replaced, against one event of a bare reader',
      { ...replaced, baselineMs: slice.baselineMs },
      241,
    ),
    buildRatioMeasurement('a speaker is replaced, 10,000 Services against none', replaced, 2),
    {
      name: `${NAME_PREFIX}: speaker with 10,000 Services, working set`,
      value: workingSetMb,
      unit: 'MB',
      threshold: 100,
    },
    {
      name: '3 nodes: status objects and events of 300 new Services',
      value: writtenMs / 1000,
      unit: 's',
      threshold: 16.3,
      timer: 'rate limit of status writes',
    },
  ]
}

function buildRatioMeasurement(name: string, times: CpuComparison, threshold: number): Measurement {
  return buildRatio(`${NAME_PREFIX}: ${name}`, times, threshold)
}
