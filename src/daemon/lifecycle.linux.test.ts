// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { test } from 'node:test'
import v8 from 'node:v8'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { ReadinessChecks } from '../server/readiness.ts'
import { runUntilStopped } from './lifecycle.ts'

test("runUntilStopped keeps V8's compilers on during a slow start, and turns them off after the warm-up", async (t) => {
  const { mock: setFlags } = t.mock.method(v8, 'setFlagsFromString', () => {})
  syncBuiltinESMExports()
  t.after(() => {
    setFlags.restore()
    syncBuiltinESMExports()
  })
  const [clock, started, stopped] = [new SimClock(), Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const running = runUntilStopped(
    { clock, warmUpMs: 5000, readiness: new ReadinessChecks(), stopped: stopped.promise },
    { start: () => started.promise, stop: async () => {} },
  )
  await clock.advance(60_000)
  started.resolve()
  await clock.advance(4000)
  assert.equal(setFlags.callCount(), 0)
  await clock.advance(2000)
  assert.equal(setFlags.calls[0]?.arguments[0], '--no-turbofan')
  stopped.resolve()
  await running
})
