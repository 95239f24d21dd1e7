// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the tables of common operator mistakes on one cluster. METALLB_MISTAKES=all runs all scenarios of
 * mistakes/ instead of one of each kind. The commands of each case and their output are saved in
 * build/test/mistakes/.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import { type Finding, formatRemediation } from '../../src/diagnostics/finding.ts'
import { CONFIGURATION_MISTAKES } from './mistakes/pools-and-services.ts'
import { INFRASTRUCTURE_MISTAKES } from './mistakes/infrastructure.ts'
import { applyLanPool, type MistakeRounds, type OperatorMistake, STATUS_COMMAND } from './mistakes/builders.ts'
import { BGP_ROUND } from './mistakes/bgp.ts'
import { CONFIGURATION_ROUND, WHOLE_SUBNET_ROUND } from './mistakes/configuration.ts'
import {
  FIREWALL_ROUND,
  IPV6_FIREWALL_ROUND,
  KUBE_PROXY_ROUND,
  POD_ROUTE_ROUND,
  ROUTER_OUTAGE_ROUNDS,
} from './mistakes/data-path.ts'
import { CLASS_ROUND, MISSING_CRD_ROUND, MISSING_IMAGE_ROUND, TAINT_ROUND } from './mistakes/installation.ts'
import { INTENDED_SETUPS_ROUND } from './mistakes/intended-setups.ts'
import { LAYER2_ROUND } from './mistakes/layer2.ts'
import { MAX_DIAGNOSIS_MS, runRound } from './mistakes/run-round.ts'
import { AdminShellFixture } from './mistakes/fixture.ts'
import { applyPrintedFixes } from './mistakes/printed-fixes.ts'

const RUNS_ALL_SCENARIOS = process.env['METALLB_MISTAKES'] === 'all'
/**
 * The rounds that disturb the cluster most come late. The one that restarts all Pods is not the last, because the grace
 * period of starting controllers would delay the diagnoses that follow.
 */
const SCENARIO_ROUNDS = [
  INTENDED_SETUPS_ROUND,
  CONFIGURATION_ROUND,
  FIREWALL_ROUND,
  WHOLE_SUBNET_ROUND,
  IPV6_FIREWALL_ROUND,
  LAYER2_ROUND,
  POD_ROUTE_ROUND,
  ...ROUTER_OUTAGE_ROUNDS,
  BGP_ROUND,
  TAINT_ROUND,
  CLASS_ROUND,
  MISSING_IMAGE_ROUND,
  MISSING_CRD_ROUND,
  KUBE_PROXY_ROUND,
]

let rootShell: AdminShellFixture
before(async () => {
  rootShell = await AdminShellFixture.create()
})

let lanPool: Promise<void> | undefined
/** Creates the pool that the first round leaves behind, so that any later round can also run alone. */
const ensureLanPool = () => (lanPool ??= applyLanPool(rootShell))

test('the end-to-end test of operator mistakes covers at least 30 mistakes', () => {
  assert.ok(Object.values({ ...CONFIGURATION_MISTAKES, ...INFRASTRUCTURE_MISTAKES }).flat().length >= 30)
})

defineRounds(CONFIGURATION_MISTAKES)
for (const round of SCENARIO_ROUNDS) {
  const scenarios = round.scenarios.filter(({ isRepresentative }) => RUNS_ALL_SCENARIOS || isRepresentative)
  if (scenarios.length === 0) continue
  test(round.name, async (context) => {
    await ensureLanPool()
    for (const { name, failures } of await runRound(rootShell, { ...round, scenarios })) {
      await context.test(name, () => assert.ok(failures.length === 0, failures.join('\n\n')))
    }
  })
}
defineRounds(INFRASTRUCTURE_MISTAKES)

function defineRounds(rounds: MistakeRounds): void {
  for (const [name, mistakes] of Object.entries(rounds)) {
    describe(name, { concurrency: true }, () => {
      if (name !== Object.keys(CONFIGURATION_MISTAKES)[0]) before(ensureLanPool)
      for (const mistake of mistakes) {
        test(mistake.name, async () => {
          const admin = rootShell.openShell(mistake.name)
          try {
            await runMistake(admin, mistake)
          } finally {
            await mistake.fix?.(admin)
          }
        })
      }
    })
  }
}

async function runMistake(
  admin: AdminShellFixture,
  {
    name,
    inject,
    diagnoseCommand,
    expectedOutput,
    expectedFinding = diagnoseCommand === STATUS_COMMAND ? expectedOutput : undefined,
    service,
    printsFix,
    verify,
  }: OperatorMistake,
) {
  const output = await inject(admin)
  const injectedMs = performance.now()
  if (diagnoseCommand === undefined) assert.match(String(output), expectedOutput)
  const tookMs =
    diagnoseCommand === undefined
      ? 0
      : Math.max(0, (await admin.waitForOutput(diagnoseCommand, expectedOutput)).startedMs - injectedMs)
  process.stderr.write(`named after ${(tookMs / 1000).toFixed(1)} s: ${name}\n`)
  // Other mistakes are present at the same time, so the exit status alone would prove nothing.
  if (expectedFinding) {
    await Promise.all(
      [STATUS_COMMAND, 'kubectl metallb doctor'].map((line) => admin.waitForOutput(line, expectedFinding)),
    )
  }
  if (expectedFinding && service) await admin.waitForOutput(`kubectl metallb explain svc ${service}`, expectedFinding)
  await verify?.(admin)
  if (expectedFinding) {
    const isOwnFinding = (finding: Finding) => expectedFinding.test(formatRemediation(finding))
    await applyPrintedFixes(admin, { service, printsFix, inject, isOwnFinding })
  }
  assert.ok(tookMs <= MAX_DIAGNOSIS_MS, `diagnosed only after ${Math.round(tookMs)} ms`)
}
