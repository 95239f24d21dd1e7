// SPDX-License-Identifier: Apache-2.0
/** Tests `helm upgrade` over a running release of MetalLB's chart, and the revert to MetalLB, under client traffic. */
import '../framework/netns/enter-sandbox.ts'
import { afterEach, before, test } from 'node:test'
import { createMigrationFixture, type MigrationFixture } from './take-over-fixture.ts'
import { assertRevert, assertTakeOver, installMetallb, type PreservedState, printDebugInfo } from './take-over-steps.ts'

const VERSION = '0.16.1'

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

test(`reverting to MetalLB ${VERSION} loses requests only while a path changes`, async (context) => {
  await assertRevert(context, { fixture, initialState, version: VERSION })
})
