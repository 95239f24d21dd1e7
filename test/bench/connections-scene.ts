// SPDX-License-Identifier: Apache-2.0
/**
 * Worker process that runs in a sandbox. Measures new connections and packets through one node, alternately with and
 * without the forwarding rules, and prints the result as JSON.
 */
import { run } from '../../lab/command.ts'
import { ADDRESSES, buildScene, ip, leave, listOf, moveTo, PEER } from '../lab/connections-scene.ts'

/** Median connection setup and packet latencies of one run, in nanoseconds. */
export type RulesTimes = Readonly<{ connect: number; packet: number }>
export type RulesRun = Readonly<{ bare: RulesTimes; ruled: RulesTimes }>

const RUNS = 20
const [writer] = await buildScene()
await Promise.all([moveTo(1), writer.restart()])
const others = Array.from({ length: 2000 }, (_, number) => ip(`198.18.${number >> 8}.${number & 255}`))
const own = listOf(1)
const list = {
  finds: [...own.finds, ...others.map((address) => ({ ip: address, port: 80, ask: [ip('10.0.0.2')] }))],
  rejects: [...own.rejects, ...others],
}

async function time(withRules: boolean): Promise<RulesTimes> {
  await writer.tell(list)
  if (!withRules) await writer.rules.remove()
  const [connect = 0, packet = 0] = (await run([PEER, 'time', ADDRESSES[0], '1000'])).split(' ').map(Number)
  return { connect, packet }
}

const runs: RulesRun[] = []
while (runs.length < RUNS) {
  // Also alternate which variant runs first.
  if (runs.length % 2 === 0) runs.push({ bare: await time(false), ruled: await time(true) })
  else runs.push({ ruled: await time(true), bare: await time(false) })
}
process.stdout.write(JSON.stringify(runs), leave)
