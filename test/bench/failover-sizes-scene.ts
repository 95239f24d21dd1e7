// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process of failover-sizes.bench.ts, which runs in a sandbox. Grows a memberlist of real speakers and kills the
 * owner of all addresses at each size. Its argument is a `SizesPlan` and it prints a `SizesOutcome`, both as JSON.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../lab/command.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { FailoverScene } from '../../lab/failover-scene.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { askLocal } from '../../src/programs/listeners/ask-local.ts'
import type { MembersDocument } from '../../src/programs/speaker/ring/memberlist-debug.ts'
import { watchPeers } from '../../src/programs/speaker/ring/watch-peers.ts'
import { Prober } from '../lab/failover-prober.ts'
import { OWNER } from './failover-stage.ts'

export type SizesPlan = Readonly<{ launcher: string; sizes: readonly number[]; crashes: number }>
/**
 * Milliseconds until another node replied: for each crash at each cluster size, and when the owner's BFD peers were
 * killed too.
 */
export type SizesOutcome = Readonly<{ crashes: readonly (readonly number[])[]; withWatchers: readonly number[] }>

const PATIENCE_MS = 60_000
/** Each poll makes the speaker run an election for every address. */
const LOOK_MS = 100

const { launcher, sizes, crashes }: SizesPlan = JSON.parse(process.argv[2] ?? '')
const directory = sandboxDirectory()
assert(directory, 'this script must run in a sandbox')
await settleIn()
const nodes = Array.from({ length: Math.max(...sizes) }, (_, at) => `node-${at + 1}`)
const scene = await FailoverScene.build({ directory, nodes, preferred: OWNER, launcher: [launcher] })
// All network namespaces share one limit of 1,024 learned neighbor entries, and 34 nodes need 1,122. Permanent entries
// are exempt.
const neighbours = nodes.map(
  (node) => `neighbour add ${scene.host(node).plan.address} lladdr ${scene.macOf(node)} dev eth0`,
)
for (const node of nodes) await run(['ip', '-n', node, '-batch', '-'], neighbours.join('\n'))
const prober = new Prober(scene.host('client'), scene.addresses.slice(0, 1), 10_000)
await prober.ready()
const running = new Set<string>()

/** Waits until the node's speaker sees all running speakers as announcing and its BFD mesh sessions are up. */
async function whole(node: string): Promise<void> {
  const watched = watchPeers(node, [...running])
  const isWhole = async () => {
    await sleep(LOOK_MS)
    const answer = await askLocal({ program: 'speaker', runDirectory: scene.runDirectoryOf(node) }, 'members')
    const { announcing = [], members }: MembersDocument = JSON.parse(answer)
    const up = [...members].filter(({ name, watch }) => watch === 'up' && watched.includes(name))
    return (announcing.length === running.size && up.length === watched.length) || undefined
  }
  await until(
    isWhole,
    () => `The memberlist of ${running.size} speakers is incomplete. ${scene.speaker(node).describe()}`,
    PATIENCE_MS,
  )
}

/**
 * Starts speakers until `size` are running, then kills `victims`. Returns the milliseconds until another node replies.
 */
async function kill(victims: readonly string[], size: number): Promise<number> {
  // Start speakers sequentially, because CPU-starved speakers declare each other dead, which adds even more load.
  for (const node of nodes.slice(0, size).filter((one) => !running.has(one))) {
    await scene.start(node)
    running.add(node)
  }
  for (const node of victims) await whole(node)
  await prober.settled(scene.macOf(OWNER))
  const startedMs = monotonicMs()
  for (const node of victims) scene.speaker(node).signal('SIGKILL')
  for (const node of victims) running.delete(node)
  const answeredMs = await prober.takeOvers(scene.macOf(OWNER), startedMs, PATIENCE_MS)
  return Math.max(...answeredMs) - startedMs
}

const times: number[][] = []
for (const size of sizes) {
  const ofSize: number[] = []
  while (ofSize.length < crashes) ofSize.push(await kill([OWNER], size))
  times.push(ofSize)
}
// In a small cluster, every speaker has a BFD session with the owner.
const victims = [OWNER, ...watchPeers(OWNER, nodes)]
const withWatchers = victims.length < nodes.length ? [await kill(victims, nodes.length)] : []
await prober.stop()
await scene.dismantle()
process.channel?.unref()
process.stdout.write(JSON.stringify({ crashes: times, withWatchers } satisfies SizesOutcome))
