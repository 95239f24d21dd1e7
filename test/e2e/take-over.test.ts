// SPDX-License-Identifier: Apache-2.0
/** Tests `helm upgrade` over a running release of MetalLB's chart under client traffic, and a revert to MetalLB. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { afterEach, before, test } from 'node:test'
import {
  assertMigrationSurvives,
  MIGRATION_FAULT_ROWS,
  FRR_K8S_VERSION as VERSION,
} from '../framework/take-over/migration-faults.ts'
import { createMigrationFixture, type MigrationFixture } from '../framework/take-over/take-over-fixture.ts'
import {
  assertTakeOver,
  installMetallb,
  type PreservedState,
  printDebugInfo,
} from '../framework/take-over/take-over-steps.ts'

let fixture: MigrationFixture
let initialState: PreservedState
before(async () => {
  fixture = await createMigrationFixture()
  initialState = await installMetallb(fixture, VERSION)
})
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await printDebugInfo(fixture)
})

test(`helm upgrade from MetalLB ${VERSION} loses requests only while a path changes`, async (context) => {
  await assertTakeOver(context, { fixture, initialState, version: VERSION })
})

const [row] = MIGRATION_FAULT_ROWS
assert(row?.startsMigrated)
test(row.title, async () => {
  await assertMigrationSurvives(fixture, row)
})
