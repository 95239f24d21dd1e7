// SPDX-License-Identifier: Apache-2.0
/** Runs the tables of common operator mistakes on one cluster. mistakes.long.test.ts runs this file in a sandbox. */
import assert from 'node:assert/strict'
import { before, describe, test } from 'node:test'
import { type Mistake, STATUS } from './mistakes.ts'
import { Desk } from './mistakes-desk.ts'
import { IN_OBJECTS } from './mistakes-in-objects.ts'
import { ON_MACHINES } from './mistakes-on-machines.ts'

const ROUNDS = { ...IN_OBJECTS, ...ON_MACHINES }
/** Time limit from making a mistake to the command that diagnoses it. */
const NAMED_MS = 15_000

let desk: Desk
before(async () => {
  desk = await Desk.open()
})

test('the tables contain at least 30 operator mistakes', () => {
  assert.ok(Object.values(ROUNDS).flat().length >= 30)
})

for (const [name, mistakes] of Object.entries(ROUNDS)) {
  describe(name, { concurrency: true }, () => {
    for (const mistake of mistakes) {
      test(mistake.name, async () => {
        try {
          await play(mistake)
        } finally {
          await mistake.mend?.(desk)
        }
      })
    }
  })
}

async function play({ name, make, by, says, lasts = by === STATUS ? says : undefined, service, afterwards }: Mistake) {
  const answer = await make(desk)
  const madeMs = performance.now()
  if (by === undefined) assert.match(String(answer), says)
  const tookMs = by === undefined ? 0 : Math.max(0, (await desk.until(by, says)).typedMs - madeMs)
  process.stdout.write(`named after ${(tookMs / 1000).toFixed(1)} s: ${name}\n`)
  // Other mistakes are present at the same time, so the exit status alone would prove nothing.
  if (lasts) await Promise.all([STATUS, 'kubectl metallb doctor'].map((line) => desk.until(line, lasts)))
  if (lasts && service) await desk.until(`kubectl metallb explain svc ${service}`, lasts)
  await afterwards?.(desk)
  assert.ok(tookMs <= NAMED_MS, `diagnosed only after ${Math.round(tookMs)} ms`)
}
