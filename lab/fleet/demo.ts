// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make fleet-demo`: three clusters share one address, and a client verifies which one serves it. Exits
 * with 0 only if every step passes.
 */
import { basename } from 'node:path'
import { parseArgs } from 'node:util'
import { play, teller } from '../play.ts'
import { runDemo } from '../run-demo.ts'
import { reportOutcome } from '../sandbox.ts'
import { table } from '../table.ts'
import { UPLINK_KINDS, type UplinkKind } from '../uplink-plans.ts'
import { buildFleet, type FleetScene } from './scene.ts'
import { FLEET_STORY } from './story.ts'

const USAGE = `usage: lab/fleet/demo.ts [--keep] [--routers ${UPLINK_KINDS.join('|')}] [--tolerance N]
  --keep      leave the clusters running at the end, until Ctrl-C
  --routers   what the routers are: FRR where it is installed and can run, else BIRD
  --tolerance accept times of up to N times their bound, for a busy machine`

type Options = Readonly<{ keep: boolean; routers: UplinkKind | undefined; tolerance: number }>

function readOptions(): Options | undefined {
  const word = { type: 'string' } as const
  const options = { keep: { type: 'boolean', default: false }, routers: word, tolerance: word } as const
  const { keep, routers, tolerance: text = '1' } = parseArgs({ options }).values
  const kind = UPLINK_KINDS.find((name) => name === routers)
  const tolerance = Number(text)
  return routers === kind && tolerance >= 1 ? { keep, routers: kind, tolerance } : undefined
}

async function perform(directory: string, { keep, routers, tolerance }: Options): Promise<number> {
  const tell = teller()
  tell('three clusters with two nodes each, two routers, and a client behind them, in namespaces of their own')
  const scene = await buildFleet(directory, routers)
  tell('in each cluster an API server, our controller and two speakers are ready')
  for (const uplink of scene.routers) tell(`${uplink.name}: ${await uplink.version()}, AS ${uplink.plan.asn}`)
  const rows = await play(FLEET_STORY, { ...scene, tolerance }, tell)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${table(rows)}\n`)
  if (keep) await stay(scene, ok)
  if (!ok) process.stdout.write('\nWith --keep the clusters and the logs stay, to look around.\n')
  return ok ? 0 : 1
}

/** Prints instructions for exploring the clusters and blocks until the sandbox is stopped. */
async function stay({ directory, kubectl }: FleetScene, ok: boolean): Promise<never> {
  reportOutcome(ok ? 0 : 1)
  const enter = `lab/enter ${basename(directory)}`
  const questions = ['metallb fleet status', 'metallb fleet switch --to b --dry-run']
  process.stdout.write(`
It keeps running until Ctrl-C. The logs are in ${directory}. In another terminal, to look around:
  ${enter} client curl -s http://203.0.113.10/
${questions.map((words) => `  ${enter} client ${kubectl} ${words}`).join('\n')}
This kubectl has the contexts a, b and c.
`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, readOptions, perform })
