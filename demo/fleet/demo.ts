// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make fleet-demo`: three clusters share one address, and a client verifies which one serves it. Exits
 * with 0 only if every step passes.
 */
import { basename } from 'node:path'
import { parseArgs } from 'node:util'
import { buildFleetFixture, type FleetFixture } from '../../test/framework/fleet/fleet-fixture.ts'
import { reportExitCode } from '../../test/framework/netns/sandbox.ts'
import { UPLINK_ROUTER_KINDS, type UplinkRouterKind } from '../../test/framework/netns/uplink-router-config.ts'
import { formatResultTable } from '../result-table.ts'
import { runDemo } from '../run-demo.ts'
import { createDemoLogger, runSteps } from '../run-steps.ts'
import { FLEET_DEMO_STEPS } from './scenario.ts'

const USAGE = `usage: demo/fleet/demo.ts [--keep] [--routers ${UPLINK_ROUTER_KINDS.join('|')}] [--tolerance N]
  --keep      leave the clusters running at the end, until Ctrl-C
  --routers   what the routers are: FRR where it is installed and can run, else BIRD
  --tolerance accept times of up to N times their bound, for a busy machine`

type Options = Readonly<{ keep: boolean; routers: UplinkRouterKind | undefined; tolerance: number }>

function parseOptions(): Options | undefined {
  const stringOption = { type: 'string' } as const
  const options = { keep: { type: 'boolean', default: false }, routers: stringOption, tolerance: stringOption } as const
  const { keep, routers, tolerance: text = '1' } = parseArgs({ options }).values

  const kind = UPLINK_ROUTER_KINDS.find((name) => name === routers)
  const tolerance = Number(text)
  return routers === kind && tolerance >= 1 ? { keep, routers: kind, tolerance } : undefined
}

async function runFleetDemo(directory: string, { keep, routers, tolerance }: Options): Promise<number> {
  const log = createDemoLogger()
  log('creating three clusters with two nodes each, two routers and a client in separate network namespaces')
  const fixture = await buildFleetFixture(directory, routers)
  log('each cluster has a ready API server, controller and two speakers')
  for (const uplink of fixture.routers) log(`${uplink.name}: ${await uplink.readVersion()}, AS ${uplink.config.asn}`)

  const rows = await runSteps(FLEET_DEMO_STEPS, { ...fixture, tolerance }, log)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${formatResultTable(rows)}\n`)

  if (keep) await keepRunning(fixture, ok)
  if (!ok) process.stdout.write('\nRun with --keep to keep the clusters and logs for troubleshooting.\n')
  return ok ? 0 : 1
}

/** Prints instructions for exploring the clusters and blocks until the sandbox is stopped. */
async function keepRunning({ directory, kubectl }: FleetFixture, ok: boolean): Promise<never> {
  reportExitCode(ok ? 0 : 1)

  const enter = `test/framework/netns/enter ${basename(directory)}`
  const exampleCommands = ['metallb fleet status', 'metallb fleet drain a --context a --dry-run']
  process.stdout.write(`\nThe demo keeps running until Ctrl-C. The logs are in ${directory}. To explore, run in another terminal:
  ${enter} client curl -s http://203.0.113.10/
${exampleCommands.map((args) => `  ${enter} client ${kubectl} ${args}`).join('\n')}
This kubectl has the contexts a, b and c.\n`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, run: runFleetDemo })
