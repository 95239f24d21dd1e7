// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of failover-sizes.bench.ts, which runs in a sandbox. Grows a memberlist of real speakers and kills the
 * owner of all addresses at each size. Its argument is a `FailoverSizesOptions` and it prints a `FailoverSizesResult`, both as JSON.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { queryLocalDaemon } from '../../src/server/admin-socket-client.ts'
import { selectBfdMeshPeers } from '../../src/speaker/membership/bfd-mesh-peer-selection.ts'
import type { MembersResponse } from '../../src/speaker/membership/memberlist-debug.ts'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../framework/netns/arp-prober.ts'
import { FAST_DETECTOR_FLAG, FailoverFixture } from '../framework/netns/failover-fixture.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../framework/netns/sandbox.ts'
import { OWNER_NODE } from './failover-testbed.ts'

export type FailoverSizesOptions = Readonly<{ launcher: string; sizes: readonly number[]; crashes: number }>
/**
 * Milliseconds until another node replied: for each crash at each cluster size, and when the owner's BFD peers were
 * killed too.
 */
export type FailoverSizesResult = Readonly<{ crashes: readonly (readonly number[])[]; withBfdPeers: readonly number[] }>

const TIMEOUT_MS = 60_000
/** Each poll makes the speaker run an election for every address. */
const POLL_INTERVAL_MS = 100

const { launcher, sizes, crashes }: FailoverSizesOptions = JSON.parse(process.argv[2] ?? '')
const directory = getSandboxDirectory()
assert(directory, 'this script must run in a sandbox')
initSandbox()
const nodes = Array.from({ length: Math.max(...sizes) }, (_, index) => `node-${index + 1}`)
const fixture = await FailoverFixture.build({ directory, nodes, preferred: OWNER_NODE, launcher: [launcher] })
// All network namespaces share one limit of 1,024 learned neighbor entries, and 34 nodes need 1,122. Permanent entries
// are exempt.
const neighbors = nodes.map(
  (node) => `neighbor add ${fixture.host(node).config.address} lladdr ${fixture.getMac(node)} dev eth0`,
)
for (const node of nodes) await run(['ip', '-n', node, '-batch', '-'], neighbors.join('\n'))
const prober = new ArpProber(fixture.host('client'), fixture.addresses.slice(0, 1), 10_000)
await prober.waitUntilReady()
const running = new Set<string>()

/** Waits until the node's speaker sees all running speakers as announcing and its BFD mesh sessions are up. */
async function waitForFullMembership(node: string): Promise<void> {
  const bfdPeers = selectBfdMeshPeers(node, [...running])
  const isComplete = async () => {
    await sleep(POLL_INTERVAL_MS)
    const response = await queryLocalDaemon(
      { component: 'speaker', runDirectory: fixture.getRunDirectory(node) },
      'members',
    )
    const { announcing = [], members }: MembersResponse = JSON.parse(response)
    const up = [...members].filter(({ name, bfd }) => bfd === 'up' && bfdPeers.includes(name))
    return (announcing.length === running.size && up.length === bfdPeers.length) || undefined
  }
  await pollUntil(
    isComplete,
    () => `The memberlist of ${running.size} speakers is incomplete. ${fixture.speaker(node).describe()}`,
    TIMEOUT_MS,
  )
}

/**
 * Starts speakers until `size` are running, then kills `victims`. Returns the milliseconds until another node replies.
 */
async function measureFailover(victims: readonly string[], size: number): Promise<number> {
  // Start speakers sequentially, because CPU-starved speakers declare each other dead, which adds even more load.
  for (const node of nodes.slice(0, size).filter((candidate) => !running.has(candidate))) {
    await fixture.start(node, { flags: [FAST_DETECTOR_FLAG] })
    running.add(node)
  }
  for (const node of victims) await waitForFullMembership(node)
  await prober.waitForSoleOwner(fixture.getMac(OWNER_NODE))
  const startedMs = monotonicMs()
  for (const node of victims) fixture.speaker(node).signal('SIGKILL')
  for (const node of victims) running.delete(node)
  const replyTimesMs = await prober.waitForTakeoverTimes(fixture.getMac(OWNER_NODE), startedMs, TIMEOUT_MS)
  return Math.max(...replyTimesMs) - startedMs
}

const times: number[][] = []
for (const size of sizes) {
  const timesAtSize: number[] = []
  while (timesAtSize.length < crashes) timesAtSize.push(await measureFailover([OWNER_NODE], size))
  times.push(timesAtSize)
}
// In a small cluster, every speaker has a BFD session with the owner.
const victims = [OWNER_NODE, ...selectBfdMeshPeers(OWNER_NODE, nodes)]
const withBfdPeers = victims.length < nodes.length ? [await measureFailover(victims, nodes.length)] : []
await prober.stop()
await fixture.tearDown()
process.channel?.unref()
process.stdout.write(JSON.stringify({ crashes: times, withBfdPeers } satisfies FailoverSizesResult))
