// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of memberlist.bench.ts, which runs in a sandbox. Starts three serf agents and kills one. Prints the
 * milliseconds until the first surviving agent declares it dead.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { Host } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { Program } from '../../lab/program.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'

const FIRST = '192.168.1.11'
const PATIENCE_MS = 60_000
const PROBE_MS = 1000

const directory = sandboxDirectory() ?? assert.fail('this script must run in a sandbox')
await settleIn()
const plans = [11, 12, 13].map((last) => {
  const addresses = { address: `192.168.1.${last}`, mac: `02:00:00:00:00:${last}` }
  return { name: `node-${last}`, ...addresses, ownAddresses: [], routes: [], settings: {} }
})
const [first, second, third] = await buildNetwork(plans)
assert(first && second && third)

async function agent(host: Host, name: string): Promise<Program> {
  const joining = host === first ? [] : [`-join=${FIRST}`]
  const command = ['serf', 'agent', '-profile=lan', `-node=${name}`, `-bind=${host.plan.address}:7946`, ...joining]
  const program = new Program({ name, host, command }, directory)
  await program.said(`EventMemberJoin: ${name}`, PATIENCE_MS)
  return program
}

const survivors = [await agent(first, 'first'), await agent(second, 'second')]
const victim = await agent(third, 'victim')
for (const survivor of survivors) await survivor.said('EventMemberJoin: victim', PATIENCE_MS)
await sleep(Math.random() * PROBE_MS) // A node can fail at any point between two probes.
const killedMs = monotonicMs()
victim.signal('SIGKILL')
const noticed = () => (survivors.some(({ log }) => log.includes('EventMemberFailed: victim')) ? true : undefined)
await until(noticed, () => 'no surviving agent declared the killed agent dead', PATIENCE_MS)
process.stdout.write(String(monotonicMs() - killedMs))
for (const survivor of survivors) survivor.signal('SIGKILL')
process.channel?.unref()
