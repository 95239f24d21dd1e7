// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU time of one real speaker in a cluster of 1,000 nodes. Event processing is compared with a process
 * that only reads and parses the same events in the same run (thousand-reader.ts). Idle usage is compared with a
 * speaker in a cluster of three nodes.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { bundledLauncher } from './failover-run.ts'
import type { Figure } from './figure.ts'
import type { Beside, Costs } from './thousand-scene.ts'

const NAME = '1,000 nodes'

export async function bench(): Promise<readonly Figure[]> {
  const output = await runScript([join(import.meta.dirname, 'thousand-scene.ts'), await bundledLauncher()])
  const { rest, service, slice, replaced, workingSetMb, writtenMs }: Costs = JSON.parse(output)
  return [
    ratio('a Service of another node comes and goes, against a bare reader', service, 2.4),
    ratio('an EndpointSlice of a Service without a load balancer changes, against a bare reader', slice, 2),
    ratio('a second at rest, against 3 nodes', rest, 1.5),
    ratio('a speaker is replaced, against one event of a bare reader', { ...replaced, besideMs: slice.besideMs }, 170),
    ratio('a speaker is replaced, 10,000 Services against none', replaced, 2),
    { name: `${NAME}: speaker with 10,000 Services, working set`, value: workingSetMb, unit: 'MB', bound: 120 },
    { name: '3 nodes: status objects and events of 300 new Services', value: writtenMs / 1000, unit: 's', bound: 15 },
  ]
}

function ratio(name: string, { ms, besideMs }: Beside, bound: number): Figure {
  const note = `${ms.toFixed(2)} ms against ${besideMs.toFixed(2)} ms`
  return { name: `${NAME}: ${name}`, value: ms / besideMs, unit: '', bound, note }
}
