// SPDX-License-Identifier: Apache-2.0
/**
 * The measuring process of failover-sizes.bench.ts, in a sandbox. A ring of real speakers grows, and at each size the
 * owner of all addresses is killed. Its argument is a SizesPlan in JSON; prints SizesOutcome as JSON.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../lab/command.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { FailoverScene } from '../../lab/failover-scene.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { watchPeers } from '../../src/programs/speaker/ring/watch-peers.ts'
import { Prober } from '../lab/failover-prober.ts'
import { OWNER } from './failover-stage.ts'

export type SizesPlan = Readonly<{ launcher: string; sizes: readonly number[]; crashes: number }>
/** Milliseconds until another node answered: of each crash at each size, and when the watchers died, too. */
export type SizesOutcome = Readonly<{ crashes: readonly (readonly number[])[]; withWatchersMs: number }>

/** Speakers that start together. More would take the processors from those that run. */
const AT_ONCE = 4
/** The watches of a speaker that has started are up by then. */
const QUIET_MS = 1500

const { launcher, sizes, crashes }: SizesPlan = JSON.parse(process.argv[2] ?? '')
const directory = sandboxDirectory()
assert(directory, 'this is run in a sandbox')
await settleIn()
const nodes = Array.from({ length: Math.max(...sizes) }, (_, at) => `node-${at + 1}`)
const scene = await FailoverScene.build({ directory, nodes, preferred: OWNER, launcher: [launcher] })
// All namespaces share one table of 1,024 learnt neighbours, and 34 nodes need 1,122. Permanent ones do not count.
const neighbours = nodes.map(
  (node) => `neighbour add ${scene.host(node).plan.address} lladdr ${scene.macOf(node)} dev eth0`,
)
for (const node of nodes) await run(['ip', '-n', node, '-batch', '-'], neighbours.join('\n'))
const prober = new Prober(scene.host('client'), scene.addresses.slice(0, 1), 10_000)
await prober.ready()
const running = new Set<string>()

/** Fills the ring up to this size, and kills these speakers. Returns the time until another one answers. */
async function kill(victims: readonly string[], size: number): Promise<number> {
  const missing = nodes.slice(0, size).filter((node) => !running.has(node))
  while (missing.length > 0) await Promise.all(missing.splice(0, AT_ONCE).map((node) => scene.start(node)))
  for (const node of nodes.slice(0, size)) running.add(node)
  await sleep(QUIET_MS)
  await prober.settled(scene.macOf(OWNER))
  const startedMs = monotonicMs()
  for (const node of victims) scene.speaker(node).signal('SIGKILL')
  for (const node of victims) running.delete(node)
  const answeredMs = await prober.takeOvers(scene.macOf(OWNER), startedMs, 60_000)
  return Math.max(...answeredMs) - startedMs
}

const times: number[][] = []
for (const size of sizes) {
  const ofSize: number[] = []
  while (ofSize.length < crashes) ofSize.push(await kill([OWNER], size))
  times.push(ofSize)
}
const withWatchersMs = await kill([OWNER, ...watchPeers(OWNER, nodes)], nodes.length)
await prober.stop()
await scene.dismantle()
process.channel?.unref()
process.stdout.write(JSON.stringify({ crashes: times, withWatchersMs } satisfies SizesOutcome))
