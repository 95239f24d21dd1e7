// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of memberlist.bench.ts, which runs in a sandbox. Starts three serf agents and kills one. Prints the
 * milliseconds until the first surviving agent declares it dead.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { buildNetwork } from '../framework/netns/bridge-network.ts'
import { LoggedProcess } from '../framework/netns/logged-process.ts'
import type { NetnsHost } from '../framework/netns/netns-host.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'

const SEED_ADDRESS = '192.168.1.11'
const TIMEOUT_MS = 60_000
const PROBE_INTERVAL_MS = 1000

const directory = getSandboxDirectory() ?? assert.fail('this script must run in a sandbox')
initSandbox()
const hostConfigs = [11, 12, 13].map((lastOctet) => {
  const addresses = { address: `192.168.1.${lastOctet}`, mac: `02:00:00:00:00:${lastOctet}` }
  return { name: `node-${lastOctet}`, ...addresses, loopbackAddresses: [], routes: [], sysctls: {} }
})
const [first, second, third] = await buildNetwork(hostConfigs)
assert(first && second && third)

async function startAgent(host: NetnsHost, name: string): Promise<LoggedProcess> {
  const joinFlags = host === first ? [] : [`-join=${SEED_ADDRESS}`]
  const command = ['serf', 'agent', '-profile=lan', `-node=${name}`, `-bind=${host.config.address}:7946`, ...joinFlags]
  const program = new LoggedProcess({ name, host, command }, directory)
  await program.waitForLog(`EventMemberJoin: ${name}`, TIMEOUT_MS)
  return program
}

const survivors = [await startAgent(first, 'first'), await startAgent(second, 'second')]
const victim = await startAgent(third, 'victim')
for (const survivor of survivors) await survivor.waitForLog('EventMemberJoin: victim', TIMEOUT_MS)
await sleep(Math.random() * PROBE_INTERVAL_MS) // A node can fail at any point between two probes.
const killedMs = monotonicMs()
victim.signal('SIGKILL')
const isFailureDetected = () =>
  survivors.some(({ log }) => log.includes('EventMemberFailed: victim')) ? true : undefined
await pollUntil(isFailureDetected, () => 'no surviving agent declared the killed agent dead', TIMEOUT_MS)
process.stdout.write(String(monotonicMs() - killedMs))
for (const survivor of survivors) survivor.signal('SIGKILL')
process.channel?.unref()
