// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that runs in a sandbox. Measures new connections and packets through one node, alternately with and
 * without the forwarding rules, and prints the result as JSON.
 */

import { mustParseIp } from '../framework/builders/must-parse-ip.ts'
import { run } from '../framework/netns/run-command.ts'
import {
  buildForwardingList,
  buildNetworkWithOffload,
  PEER_TOOL,
  routeServicesToNode,
  SERVICE_IPS,
  stopForwardingFixture,
} from '../framework/nftables/conn-forwarding-fixture.ts'

/** Median connection setup and packet latencies of one run, in nanoseconds. */
export type ForwardingLatencies = Readonly<{ connect: number; packet: number }>
export type ForwardingOverheadRun = Readonly<{ withoutRules: ForwardingLatencies; withRules: ForwardingLatencies }>

const RUNS = 20
const [writer] = await buildNetworkWithOffload()
await Promise.all([routeServicesToNode(1), writer.restart()])
const extraAddresses = Array.from({ length: 2000 }, (_, number) => mustParseIp(`198.18.${number >> 8}.${number & 255}`))
const baseList = buildForwardingList(1)
const list = {
  forwards: [
    ...baseList.forwards,
    ...extraAddresses.map((address) => ({ ip: address, port: 80, targets: [mustParseIp('10.0.0.2')] })),
  ],
  rejects: [...baseList.rejects, ...extraAddresses],
}

async function measureLatencies(withRules: boolean): Promise<ForwardingLatencies> {
  await writer.sendList(list)
  if (!withRules) await writer.rules.remove()
  const [connect = 0, packet = 0] = (await run([PEER_TOOL, 'time', SERVICE_IPS[0], '1000'])).split(' ').map(Number)
  return { connect, packet }
}

const runs: ForwardingOverheadRun[] = []
while (runs.length < RUNS) {
  // Also alternate which variant runs first.
  if (runs.length % 2 === 0) {
    runs.push({ withoutRules: await measureLatencies(false), withRules: await measureLatencies(true) })
  } else runs.push({ withRules: await measureLatencies(true), withoutRules: await measureLatencies(false) })
}
process.stdout.write(JSON.stringify(runs), stopForwardingFixture)
