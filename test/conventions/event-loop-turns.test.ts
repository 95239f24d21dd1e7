// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that no unit test waits for a fixed number of event loop turns. Long-running work yields by real time, so it
 * takes more turns on a busy machine.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const TURN = String.raw`await (?:new Promise\(setImmediate\)|(?:setImmediate|nextTick|nextTurn|nextIteration)\(\))`
/** A loop with a fixed bound, two turns in a row, or a fixed count. A random count only varies the order of events. */
const COUNTED_TURNS = new RegExp(
  String.raw`for \(let [^;]+; \w+ < \d+; \w+\+\+\) \{?\s*${TURN}|${TURN}\s+${TURN}|waitTicks\(\d+\)`,
)
/** This test measures the turns themselves. */
const EXEMPT = 'src/os/event-loop-lag.linux.test.ts'

test('no unit test counts turns of the event loop', () => {
  const unitTests = listRepoFiles().filter((path) => /^(?:src|tools|demo)\/.*\.test\.ts$/.test(path))

  const counting = unitTests.filter((path) => path !== EXEMPT && COUNTED_TURNS.test(readRepoFile(path)))

  assert.deepEqual(counting, [], 'use flushEventLoop of test/framework/fake/clock.ts, or wait for the result')
})
