// SPDX-License-Identifier: Apache-2.0
/**
 * Entry point of `make demo`: runs the real controller and speakers in network namespaces and verifies them from a
 * client. Exits with 0 only if every step passes.
 */
import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { parseArgs } from 'node:util'
import {
  BREAKABLE_COMPONENTS,
  type BreakableComponent,
  buildDemoFixture,
  type DemoFixture,
  getRunDirectory,
  METALLB_BINARY,
} from '../test/framework/netns/demo-fixture.ts'
import { reportExitCode } from '../test/framework/netns/sandbox.ts'
import { UPLINK_ROUTER_KINDS, type UplinkRouterKind } from '../test/framework/netns/uplink-router-config.ts'
import { formatResultTable } from './result-table.ts'
import { runDemo } from './run-demo.ts'
import { createDemoLogger, runSteps } from './run-steps.ts'
import { DEMO_STEPS, ROOTLESS_DEMO_STEPS } from './scenario.ts'

const USAGE = `usage: demo [--keep] [--routers ${UPLINK_ROUTER_KINDS.join('|')}] [--break ${BREAKABLE_COMPONENTS.join('|')}]
  --keep    leave the network running at the end, until Ctrl-C
  --routers what the routers are: FRR where it is installed and can run, else BIRD
  --break   switch one component off, to see the demo fail and name it`

type Options = { keep: boolean; broken: BreakableComponent | undefined; routers: UplinkRouterKind | undefined }

function parseOptions(): Options | undefined {
  const stringOption = { type: 'string' } as const
  const { values } = parseArgs({
    options: { keep: { type: 'boolean', default: false }, routers: stringOption, break: stringOption },
  })
  const broken = BREAKABLE_COMPONENTS.find((name) => name === values.break)
  const routers = UPLINK_ROUTER_KINDS.find((name) => name === values.routers)
  return values.break === broken && values.routers === routers ? { keep: values.keep, broken, routers } : undefined
}

async function runNetnsDemo(directory: string, { keep, broken, routers }: Options): Promise<number> {
  const log = createDemoLogger()
  log('a switch, three nodes, three routers and a client, in namespaces of their own')
  log('on the nodes nftables rules made by the lab from the EndpointSlices stand in for kube-proxy')
  const hasConnectionForwarding = isRealRoot()
  const fixture = await buildDemoFixture(directory, { broken, routers, hasConnectionForwarding })
  log('controller and three speakers are ready, each a process; a speaker has CAP_NET_RAW and no other capability')
  if (!hasConnectionForwarding)
    log('left out: two downloads that outlive a move; their rules of nftables need root (sudo make demo)')
  else log('beside each speaker runs the program that keeps open connections, with CAP_NET_ADMIN')
  if (broken) log(`switched off: ${broken}`)
  const rows = await runSteps(hasConnectionForwarding ? DEMO_STEPS : ROOTLESS_DEMO_STEPS, fixture, log)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${formatResultTable(rows)}\n`)
  if (keep) await keepRunning(fixture, ok)
  if (!ok) process.stdout.write('\nWith --keep the network and the logs stay, to look around.\n')
  return ok ? 0 : 1
}

/**
 * Returns whether this process is in the initial user namespace. In any other, newer kernels reject nftables rules that
 * modify packet fields such as the TTL.
 */
function isRealRoot(): boolean {
  return /^\s*0\s+0\s+4294967295\s*$/.test(readFileSync('/proc/self/uid_map', 'utf8'))
}

/** Prints instructions for exploring the network and blocks until the sandbox is stopped. */
async function keepRunning({ directory, manifests, uplinks }: DemoFixture, ok: boolean): Promise<never> {
  reportExitCode(ok ? 0 : 1)
  const enter = `test/framework/netns/enter ${basename(directory)}`
  process.stdout.write(`
It keeps running until Ctrl-C. Edit the manifests in ${manifests}: the programs follow.
The logs are beside them. In another terminal, to look from a host (client, node-1 to -3, router-1 to -3):
  ${enter} client curl -s http://198.51.100.240/
  ${enter} router-1 ip route
  ${enter} router-1 ${uplinks[0]?.showRoutesCommand}
  ${enter} node-2 ${METALLB_BINARY} peers --run-dir ${getRunDirectory(manifests, 'node-2')}
  ${enter} node-2 nft list ruleset
`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, run: runNetnsDemo })
