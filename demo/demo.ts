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
import { FAST_DETECTOR_FLAG } from '../test/framework/netns/failover-fixture.ts'
import { reportExitCode } from '../test/framework/netns/sandbox.ts'
import { UPLINK_ROUTER_KINDS, type UplinkRouterKind } from '../test/framework/netns/uplink-router-config.ts'
import { formatResultTable, type StepResult } from './result-table.ts'
import { runDemo } from './run-demo.ts'
import { createDemoLogger, runSteps } from './run-steps.ts'
import { DEMO_STEPS, ROOTLESS_DEMO_STEPS } from './scenario.ts'

const USAGE = `usage: demo [--keep] [--routers ${UPLINK_ROUTER_KINDS.join('|')}] [--break ${BREAKABLE_COMPONENTS.join('|')}]
  --keep    keep the network running after the demo, until Ctrl-C
  --routers router implementation (default: FRR if it is installed and usable, otherwise BIRD)
  --break   disable one component, to show how the demo reports the failure`

type Options = { keep: boolean; broken: BreakableComponent | undefined; routers: UplinkRouterKind | undefined }

function parseOptions(): Options | undefined {
  const stringOption = { type: 'string' } as const
  const { values } = parseArgs({
    options: { keep: { type: 'boolean', default: false }, routers: stringOption, break: stringOption },
  })

  const broken = BREAKABLE_COMPONENTS.find((name) => name === values.break)
  const routers = UPLINK_ROUTER_KINDS.find((name) => name === values.routers)
  const isValid = values.break === broken && values.routers === routers
  return isValid ? { keep: values.keep, broken, routers } : undefined
}

async function runNetnsDemo(directory: string, { keep, broken, routers }: Options): Promise<number> {
  const log = createDemoLogger()
  log('creating a switch, three nodes, three routers and a client in separate network namespaces')
  log('kube-proxy is emulated on each node by nftables rules generated from the EndpointSlices')

  const hasConnectionForwarding = isRealRoot()
  const speakerFlags = hasConnectionForwarding ? [] : [FAST_DETECTOR_FLAG]
  const fixture = await buildDemoFixture(directory, {
    broken,
    routers,
    hasConnectionForwarding,
    hasPing: true,
    speakerFlags,
  })

  log('the controller and three speakers are ready, each in a separate process; speakers have only CAP_NET_RAW')
  log('each node also runs the nftables agent, with CAP_NET_ADMIN')
  if (!hasConnectionForwarding) {
    log('skipping load balancing and connection forwarding: their nftables rules require root (sudo make demo)')
  }
  if (broken) log(`disabled: ${broken}`)

  const rows = await runSteps(hasConnectionForwarding ? DEMO_STEPS : ROOTLESS_DEMO_STEPS, fixture, log)
  const ok = rows.every(({ outcome }) => outcome === 'ok')
  process.stdout.write(`\n${formatResultTable(rows)}\n\n${formatVerdict(rows)}\n`)

  if (keep) await keepRunning(fixture, ok)
  const purpose = ok ? 'explore this network yourself' : 'keep the network and logs for troubleshooting'
  process.stdout.write(`To ${purpose}, run: make demo DEMO=--keep\n`)
  return ok ? 0 : 1
}

function formatVerdict(rows: readonly StepResult[]): string {
  const failed = rows.find(({ outcome }) => outcome === 'FAILED')
  return failed
    ? `The demo failed at the step "${failed.name}".`
    : `All ${rows.length} steps passed. Those marked opt-in show features that are off by default.`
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
  process.stdout.write(`\nThe demo keeps running until Ctrl-C. Edit the manifests in ${manifests}; changes are applied automatically.
The logs are in the parent directory. To run a command on a host (client, node-1 to -3, router-1 to -3), use another terminal:
  ${enter} client curl -s http://198.51.100.240/
  ${enter} client ping 198.51.100.240
  ${enter} router-1 ip route
  ${enter} router-1 ${uplinks[0]?.showRoutesCommand}
  ${enter} node-2 ${METALLB_BINARY} peers --run-dir ${getRunDirectory(manifests, 'node-2')}
  ${enter} node-2 nft list ruleset\n`)
  return await new Promise<never>(() => {})
}

await runDemo({ script: import.meta.filename, usage: USAGE, parseOptions, run: runNetnsDemo })
