// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import { ReadinessChecks } from '../server/readiness.ts'
import { waitForUsableFiles } from './wait-for-files.ts'

const buildFileError = (message: string) => new OperationalError({ code: 'badExcludeFile' }, message)

/**
 * Starts `waitForUsableFiles` with a reader that throws or returns the next of `results` on each attempt, every 2 s.
 */
function createFixture(results: readonly unknown[], stopped = new Promise<void>(() => {})) {
  const clock = new SimClock()
  const readiness = new ReadinessChecks()
  const lines: string[] = []
  const reasons: string[] = []
  const log = createLog('info', (line) => lines.push(String(JSON.parse(line).msg)))
  const remaining = [...results]
  const read = async () => {
    const next = remaining.length > 1 ? remaining.shift() : remaining[0]
    if (next instanceof Error) throw next
    return next
  }
  const result = waitForUsableFiles(read, {
    clock,
    log,
    readiness,
    stopped,
    onNotReady: (reason) => reasons.push(reason),
  })
  return { clock, readiness, lines, reasons, result }
}

test('waitForUsableFiles logs each error once and reports not ready until the file is fixed', async () => {
  const [first, second] = [buildFileError('a is bad'), buildFileError('b is bad')]
  const { clock, readiness, lines, reasons, result } = createFixture([first, first, first, second, 'content'])
  await clock.advance(5000)
  assert.equal(readiness.describe(), '[-]files a is bad\n')
  await clock.advance(5000)
  assert.equal(await result, 'content')
  assert.equal(readiness.ready, true)
  const suffix = '; startup is blocked until this is fixed'
  assert.deepEqual(lines, [`a is bad${suffix}`, `b is bad${suffix}`, 'the files can be used now'])
  assert.deepEqual(reasons, ['a is bad', 'b is bad'])
})

test('waitForUsableFiles logs nothing if the files are usable immediately', async () => {
  const { lines, result } = createFixture(['content'])
  assert.equal(await result, 'content')
  assert.deepEqual(lines, [])
})

test('waitForUsableFiles returns null if the daemon is stopped while waiting', async () => {
  const { clock, result } = createFixture([buildFileError('a is bad')], Promise.resolve())
  await clock.advance(0)
  assert.equal(await result, null)
})

test('waitForUsableFiles rethrows an error that is caused by a flag instead of a file', async () => {
  await assert.rejects(
    createFixture([new OperationalError({ code: 'badMemberlistConfig' }, 'a flag')]).result,
    /a flag/,
  )
})
