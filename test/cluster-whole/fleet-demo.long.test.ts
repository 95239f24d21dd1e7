// SPDX-License-Identifier: Apache-2.0
/** `make fleet-demo` as a user runs it: it passes with the figures that it asserts, and nothing of it stays. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FLEET_STORY } from '../../lab/fleet/story.ts'
import { DemoRun, eventually, outcomesOf } from '../lab/demo-run.ts'

const ROOT = join(import.meta.dirname, '../..')
const DEMO = 'lab/fleet/demo.ts'
/** In each cluster: etcd, API server and what they start with. */
const SOME_PROCESSES = 6
/** Three clusters on two cores: a busy machine is not a slow program. `make test-demos` and `make fleet-demo` have the bounds themselves. */
const TOLERANCE = 2

/** Types the command in another terminal until it succeeds: the clusters still recover from the last steps. */
async function prints(command: string, expected: RegExp): Promise<void> {
  let said = ''
  const succeeds = () => {
    const { status, stdout, stderr } = spawnSync('sh', ['-c', command], { cwd: ROOT, encoding: 'utf8' })
    said = stdout + stderr
    return status === 0
  }
  await eventually(command, succeeds, () => said)
  assert.match(said, expected)
}

test('the demo of several clusters passes, and the commands that it prints with --keep work', async () => {
  const startMs = performance.now()
  const demo = new DemoRun(DEMO, ['--keep', `--tolerance=${TOLERANCE}`])
  const isOver = () => demo.output.includes('This kubectl has') || demo.child.exitCode !== null
  while (!isOver()) await sleep(100)
  assert.deepEqual(
    outcomesOf(FLEET_STORY, demo.output),
    FLEET_STORY.map(({ name }) => [name, 'ok']),
    demo.output,
  )
  assert.ok(performance.now() - startMs < 120_000 * TOLERANCE)
  const [status = '', preview = ''] = demo.output.match(/lab\/enter .* metallb .*/g) ?? []
  await prints(status, /SERVICES +3 fine[^]*3 of 3 can be read/)
  await prints(`${status} --context c`, /^As cluster c sees it/)
  await prints(preview, /^move +default\/site: from a,b,c to b$/m)
  demo.child.kill('SIGINT')
  assert.equal(await demo.ended(), 0, demo.output)
  demo.assertGone()
})

test('Ctrl-C while clusters start ends all of them and removes the files', async () => {
  const demo = new DemoRun(DEMO)
  await eventually('some programs run', () => demo.processes().length > SOME_PROCESSES)
  demo.child.kill('SIGINT')
  assert.equal(await demo.ended(), 130, demo.output)
  demo.assertGone()
})
