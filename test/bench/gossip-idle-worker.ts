// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of gossip-idle.bench.ts, which runs in a sandbox. Starts one speaker with one Service, and 49 more
 * memberlist members on another host. Prints the speaker's idle resource usage as JSON.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { buildNetwork } from '../framework/netns/bridge-network.ts'
import { generateServiceAddresses, renderFailoverManifests } from '../framework/netns/failover-manifests.ts'
import { LoggedProcess } from '../framework/netns/logged-process.ts'
import type { HostConfig } from '../framework/netns/netns-host.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { readSchedulerCpuMs } from './cpu-time.ts'

export type GossipIdleUsage = Readonly<{ coreShare: number; sentBitsPerSecond: number; receivedBitsPerSecond: number }>

const MEMBERS = 50
/** After this time the join broadcasts have reached all members. */
const WARM_UP_MS = 10_000
const MEASURED_MS = 20_000
const [, , LAUNCHER = ''] = process.argv

const buildHostConfig = (name: string, lastOctet: number, ownAddresses: readonly string[]): HostConfig => {
  const mac = `02:00:00:00:00:${lastOctet.toString(16).padStart(2, '0')}`
  return { name, address: `192.168.1.${lastOctet}`, mac, loopbackAddresses: ownAddresses, routes: [], sysctls: {} }
}

type UsageSample = Readonly<{ atMs: number; cpuMs: number; sent: number; received: number }>

/** Returns the CPU time of all threads of the process and the bytes transferred on eth0. */
function sampleUsage(pid: number): UsageSample {
  const line = /^ *eth0: *(.*)$/m.exec(readFileSync(`/proc/${pid}/net/dev`, 'utf8'))?.[1] ?? ''
  const [received = Number.NaN, , , , , , , , sent = Number.NaN] = line.split(/ +/).map(Number)
  return { atMs: monotonicMs(), cpuMs: readSchedulerCpuMs(pid), sent, received }
}

function computeRates(before: UsageSample, after: UsageSample): GossipIdleUsage {
  const seconds = (after.atMs - before.atMs) / 1000
  return {
    coreShare: (after.cpuMs - before.cpuMs) / 1000 / seconds,
    sentBitsPerSecond: (8 * (after.sent - before.sent)) / seconds,
    receivedBitsPerSecond: (8 * (after.received - before.received)) / seconds,
  }
}

const directory = getSandboxDirectory()
assert(directory, 'this script must run in a sandbox')
initSandbox()
const nodes = Array.from({ length: MEMBERS }, (_, index) => {
  return { name: `node-${index + 1}`, address: `192.168.1.${11 + index}` }
})
const [speakerNode, ...others] = nodes
assert(speakerNode)
const memberAddresses = others.map(({ address }) => address)
const [speakerHost, membersHost] = await buildNetwork([
  buildHostConfig(speakerNode.name, 11, []),
  buildHostConfig('members', 200, memberAddresses),
])
assert(speakerHost && membersHost)
const manifests = join(directory, 'manifests')
mkdirSync(manifests)
writeFileSync(
  join(manifests, 'objects.json'),
  renderFailoverManifests({ nodes, addresses: generateServiceAddresses(1) }),
)
const flags = ['--manifests', manifests, '--node-name', speakerNode.name, '--run-dir', join(directory, 'run')]
const command = [LAUNCHER, 'speaker', ...flags, '--ml-bindaddr', speakerNode.address]
const speaker = new LoggedProcess({ name: 'speaker', host: speakerHost, command }, directory)
await speaker.waitForLog('"msg":"ready"')
const script = [process.execPath, join(import.meta.dirname, 'gossip-members-worker.ts'), JSON.stringify(nodes)]
const members = new LoggedProcess({ name: 'members', host: membersHost, command: script }, directory)
await members.waitForLog('complete', 60_000)
await sleep(WARM_UP_MS)
const before = sampleUsage(speaker.pid)
await sleep(MEASURED_MS)
process.stdout.write(JSON.stringify(computeRates(before, sampleUsage(speaker.pid))))
speaker.signal('SIGKILL')
members.signal('SIGKILL')
process.channel?.unref()
