// SPDX-License-Identifier: Apache-2.0
/**
 * Makes the operator mistakes of mistakes/ on one cluster. By default, only the representative ones of some rounds run.
 * METALLB_MISTAKES=all runs every mistake. Any other value selects the rounds and mistakes whose names contain it.
 * The commands of each mistake and their output are saved in build/test/mistakes/.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { BGP_ROUND } from './mistakes/bgp.ts'
import { applyLanPool } from './mistakes/builders.ts'
import { CONFIGURATION_ROUND, WHOLE_SUBNET_ROUND } from './mistakes/configuration.ts'
import {
  FIREWALL_ROUND,
  IPV6_FIREWALL_ROUND,
  KUBE_PROXY_ROUND,
  POD_ROUTE_ROUND,
  ROUTER_OUTAGE_ROUNDS,
} from './mistakes/data-path.ts'
import { AdminShellFixture } from './mistakes/fixture.ts'
import { DESTRUCTIVE_ROUNDS, INFRASTRUCTURE_ROUNDS } from './mistakes/infrastructure.ts'
import { CLASS_ROUND, MISSING_CRD_ROUND, MISSING_IMAGE_ROUND, TAINT_ROUND } from './mistakes/installation.ts'
import { INTENDED_SETUPS_ROUND } from './mistakes/intended-setups.ts'
import { LAYER2_ROUND } from './mistakes/layer2.ts'
import { APPLY_ROUND, BACKEND_ROUND, FIRST_POOL_ROUND, NO_ADDRESS_ROUND } from './mistakes/pools-and-services.ts'
import { runRound } from './mistakes/run-round.ts'
import type { MistakeScenario, ScenarioRound } from './mistakes/scenario.ts'

const SELECTION = process.env['METALLB_MISTAKES'] ?? ''

/**
 * The rounds of which only the representative scenarios run by default. The one that restarts all Pods is not the last,
 * because the grace period of starting controllers would delay the diagnoses that follow.
 */
const SAMPLED_ROUNDS = [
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

/** The rounds that disturb the cluster most come late. */
const ROUNDS = [
  FIRST_POOL_ROUND,
  APPLY_ROUND,
  NO_ADDRESS_ROUND,
  BACKEND_ROUND,
  ...SAMPLED_ROUNDS,
  ...INFRASTRUCTURE_ROUNDS,
  ...DESTRUCTIVE_ROUNDS,
]

function selectScenarios(round: ScenarioRound, selection: string): readonly MistakeScenario[] {
  const { name, scenarios } = round
  if (selection === '') {
    return SAMPLED_ROUNDS.includes(round) ? scenarios.filter(({ isRepresentative }) => isRepresentative) : scenarios
  }

  if (selection === 'all' || name.includes(selection)) return scenarios
  return scenarios.filter((scenario) => scenario.name.includes(selection))
}

const countScenarios = (selection: string) => ROUNDS.flatMap((round) => selectScenarios(round, selection)).length
assert.ok(countScenarios(SELECTION) > 0, `no round or mistake has METALLB_MISTAKES=${SELECTION} in its name`)

let rootShell: AdminShellFixture
before(async () => {
  rootShell = await AdminShellFixture.create()
})

let lanPool: Promise<void> | undefined
/** Creates the pool that the first round leaves behind, so that any later round can also run alone. */
const ensureLanPool = () => (lanPool ??= applyLanPool(rootShell))

test('the end-to-end test of operator mistakes covers at least 30 mistakes by default', () => {
  assert.ok(countScenarios('') >= 30)
})

for (const round of ROUNDS) {
  const scenarios = selectScenarios(round, SELECTION)
  if (scenarios.length === 0) continue

  test(round.name, async (context) => {
    if (round !== FIRST_POOL_ROUND) await ensureLanPool()

    const outcomes = await runRound(rootShell, { ...round, scenarios })

    for (const { name, failures } of outcomes) {
      await context.test(name, () => assert.ok(failures.length === 0, failures.join('\n\n')))
    }
  })
}
