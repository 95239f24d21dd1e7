// SPDX-License-Identifier: Apache-2.0
/** Prepares the cluster for the flows of open-flows.ts. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { listContainerPids } from '../../framework/connections/random-disruptions.ts'
import { type ClientOptions, MARGIN_MS } from './client.ts'
import { type BenchCluster, HTTP2_PORT } from './cluster.ts'
import { POWER_OFF_MS } from './faults.ts'

/** By then, the new flows avoid the dead node. */
const NODE_OFF_MS = 20_000
/** By then, the node has its routes and a new Pod. */
const NODE_BACK_MS = POWER_OFF_MS + 25_000

/** Returns the client's settings for open flows if the event is the power loss, and starts an HTTP/2 server in each Pod. */
export async function prepareOpenFlows(
  { nodes, victim }: BenchCluster,
  event: string,
): Promise<Pick<ClientOptions, 'openFlows'>> {
  if (event !== 'power-loss') return {}

  // The servers exit before the victim boots. Its server would otherwise keep the former Pod's network namespace alive.
  for (const node of nodes) {
    const pid = listContainerPids(node, 'echo')[0] ?? assert.fail(`no echo Pod runs on ${node.name}`)
    const script = [join(import.meta.dirname, 'http2-server.ts'), node.name, String(HTTP2_PORT), String(POWER_OFF_MS)]
    const server = spawn('nsenter', [`--net=/proc/${pid}/ns/net`, process.execPath, ...script], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    await once(server, 'message', { signal: AbortSignal.timeout(MARGIN_MS) })
  }

  const idleMs = { nodeOff: MARGIN_MS + NODE_OFF_MS, nodeBack: MARGIN_MS + NODE_BACK_MS }
  return { openFlows: { node: victim.name, idleMs } }
}
