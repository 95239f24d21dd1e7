// SPDX-License-Identifier: Apache-2.0
/** Runs the tables of common operator mistakes on one cluster. mistakes.long.test.ts runs this file in a sandbox. */
import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import { CONFIGURATION_MISTAKES } from './configuration-mistakes.ts'
import { INFRASTRUCTURE_MISTAKES } from './infrastructure-mistakes.ts'
import { type OperatorMistake, STATUS_COMMAND } from './mistake-builders.ts'
import { AdminShellFixture } from './mistakes-fixture.ts'

const ROUNDS = { ...CONFIGURATION_MISTAKES, ...INFRASTRUCTURE_MISTAKES }
/** Time limit from making a mistake to the command that diagnoses it. */
const MAX_DIAGNOSIS_MS = 15_000

let admin: AdminShellFixture
before(async () => {
  admin = await AdminShellFixture.create()
})

test('the end-to-end test of operator mistakes covers at least 30 mistakes', () => {
  assert.ok(Object.values(ROUNDS).flat().length >= 30)
})

for (const [name, mistakes] of Object.entries(ROUNDS)) {
  describe(name, { concurrency: true }, () => {
    for (const mistake of mistakes) {
      test(mistake.name, async () => {
        try {
          await runMistake(mistake)
        } finally {
          await mistake.fix?.(admin)
        }
      })
    }
  })
}

async function runMistake({
  name,
  inject,
  diagnoseCommand,
  expectedOutput,
  expectedFinding = diagnoseCommand === STATUS_COMMAND ? expectedOutput : undefined,
  service,
  verify,
}: OperatorMistake) {
  const output = await inject(admin)
  const injectedMs = performance.now()
  if (diagnoseCommand === undefined) assert.match(String(output), expectedOutput)
  const tookMs =
    diagnoseCommand === undefined
      ? 0
      : Math.max(0, (await admin.waitForOutput(diagnoseCommand, expectedOutput)).startedMs - injectedMs)
  process.stdout.write(`named after ${(tookMs / 1000).toFixed(1)} s: ${name}\n`)
  // Other mistakes are present at the same time, so the exit status alone would prove nothing.
  if (expectedFinding)
    await Promise.all(
      [STATUS_COMMAND, 'kubectl metallb doctor'].map((line) => admin.waitForOutput(line, expectedFinding)),
    )
  if (expectedFinding && service) await admin.waitForOutput(`kubectl metallb explain svc ${service}`, expectedFinding)
  await verify?.(admin)
  assert.ok(tookMs <= MAX_DIAGNOSIS_MS, `diagnosed only after ${Math.round(tookMs)} ms`)
}
