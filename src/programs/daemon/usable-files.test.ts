// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { Fault } from '../../lib/fault.ts'
import { createLog } from '../../lib/log.ts'
import { Readiness } from '../listeners/readiness.ts'
import { whenUsable } from './usable-files.ts'

const badFile = (message: string) => new Fault({ code: 'badExcludeFile' }, message)

/**
 * Starts `waitForUsableFiles` with a reader that throws or returns the next of `results` on each attempt, every 2 s.
 */
function rig(readings: readonly unknown[], stopped = new Promise<void>(() => {})) {
  const clock = new SimClock()
  const readiness = new Readiness()
  const lines: string[] = []
  const lacks: string[] = []
  const log = createLog('info', (line) => lines.push(String(JSON.parse(line).msg)))
  const left = [...readings]
  const read = async () => {
    const next = left.length > 1 ? left.shift() : left[0]
    if (next instanceof Error) throw next
    return next
  }
  const result = whenUsable(read, { clock, log, readiness, stopped, onLack: (why) => lacks.push(why) })
  return { clock, readiness, lines, lacks, result }
}

test('waitForUsableFiles logs each error once and reports not ready until the file is fixed', async () => {
  const [first, second] = [badFile('a is bad'), badFile('b is bad')]
  const { clock, readiness, lines, lacks, result } = rig([first, first, first, second, 'content'])
  await clock.advance(5000)
  assert.equal(readiness.describe(), '[-]files a is bad\n')
  await clock.advance(5000)
  assert.equal(await result, 'content')
  assert.equal(readiness.ready, true)
  const suffix = '; nothing is done until this is repaired'
  assert.deepEqual(lines, [`a is bad${suffix}`, `b is bad${suffix}`, 'the files can be used now'])
  assert.deepEqual(lacks, ['a is bad', 'b is bad'])
})

test('waitForUsableFiles logs nothing if the files are usable immediately', async () => {
  const { lines, result } = rig(['content'])
  assert.equal(await result, 'content')
  assert.deepEqual(lines, [])
})

test('waitForUsableFiles returns null if the daemon is stopped while waiting', async () => {
  const { clock, result } = rig([badFile('a is bad')], Promise.resolve())
  await clock.advance(0)
  assert.equal(await result, null)
})

test('waitForUsableFiles rethrows an error that is caused by a flag instead of a file', async () => {
  await assert.rejects(rig([new Fault({ code: 'badRingConfig' }, 'a flag')]).result, /a flag/)
})
