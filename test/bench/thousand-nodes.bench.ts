// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU time of one real speaker in a cluster of 1,000 nodes. Event processing is compared with a process
 * that only reads and parses the same events in the same run (minimal-watch-client.ts). Idle usage is compared with a
 * speaker in a cluster of three nodes. It runs once on Layer 2 and once with BGP.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { buildTemporaryBundle } from './failover-runner.ts'
import { buildRatio, type Measurement } from './measurement.ts'
import type { Protocol, ThousandNodesResult } from './thousand-nodes-worker.ts'

/** The bounds that differ between the protocols. `service` and `replacement` are ratios. */
const BOUNDS = {
  'Layer 2': { service: 3.6, replacement: 450, workingSetMb: 110 },
  BGP: { service: 4.3, replacement: 390, workingSetMb: 125 },
} as const satisfies Record<Protocol, object>

export async function bench(): Promise<readonly Measurement[]> {
  const launcher = await buildTemporaryBundle()
  const layer2 = await measure(launcher, 'Layer 2')
  const bgp = await measure(launcher, 'BGP')
  return [...layer2, ...bgp]
}

async function measure(launcher: string, protocol: Protocol): Promise<readonly Measurement[]> {
  const output = await runScriptInSandbox([join(import.meta.dirname, 'thousand-nodes-worker.ts'), launcher, protocol])
  const { rest, service, slice, replaced, replacedMean, workingSetMb, writtenMs }: ThousandNodesResult =
    JSON.parse(output)

  const prefix = `1,000 nodes, ${protocol}`
  const bounds = BOUNDS[protocol]
  const measurements: Measurement[] = [
    buildRatio(`${prefix}: a Service comes and goes, against a bare reader`, service, bounds.service),
    buildRatio(
      `${prefix}: an EndpointSlice of a Service without a load balancer changes, against a bare reader`,
      slice,
      2.3,
    ),
    buildRatio(`${prefix}: a second at rest, against 3 nodes`, rest, 2),
    buildRatio(
      `${prefix}: a speaker is replaced, against one event of a bare reader`,
      { ...replaced, baselineMs: slice.baselineMs },
      bounds.replacement,
    ),
    buildRatio(`${prefix}: a speaker is replaced, 10,000 Services against none`, replaced, 1.4),
    buildRatio(`${prefix}: the same on average, with the update of all probe targets`, replacedMean, 3),
    {
      name: `${prefix}: speaker with 10,000 Services, working set`,
      value: workingSetMb,
      unit: 'MB',
      threshold: bounds.workingSetMb,
    },
  ]

  if (writtenMs !== null) {
    measurements.push({
      name: '3 nodes: status objects and events of 300 new Services',
      value: writtenMs / 1000,
      unit: 's',
      threshold: 16.3,
      timer: 'rate limit of status writes',
    })
  }
  return measurements
}
