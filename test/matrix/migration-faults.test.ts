// SPDX-License-Identifier: Apache-2.0
/** Runs one row of the table in test/framework/take-over/migration-faults.ts on a new cluster. MIGRATION_ROW is its index. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { afterEach, before, test } from 'node:test'
import {
  assertMigrationSurvives,
  FRR_K8S_VERSION,
  MIGRATION_FAULT_ROWS,
} from '../framework/take-over/migration-faults.ts'
import { createMigrationFixture, type MigrationFixture, runHelm } from '../framework/take-over/take-over-fixture.ts'
import { CHART, HELM, installMetallb, printDebugInfo } from '../framework/take-over/take-over-steps.ts'

const row = MIGRATION_FAULT_ROWS[Number(process.env['MIGRATION_ROW'] ?? 0)]
assert(row, `MIGRATION_ROW must be less than ${MIGRATION_FAULT_ROWS.length}`)

let fixture: MigrationFixture
before(async () => {
  fixture = await createMigrationFixture()
  const installOurChart = () => runHelm(fixture, HELM, 'install', 'metallb', CHART, '--wait')
  await installMetallb(fixture, FRR_K8S_VERSION, row.startsMigrated ? installOurChart : undefined)
})
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await printDebugInfo(fixture)
})

test(row.title, async () => {
  await assertMigrationSurvives(fixture, row)
})
