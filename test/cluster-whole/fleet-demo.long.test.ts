// SPDX-License-Identifier: Apache-2.0
/** Runs `make fleet-demo` the way a user does, and verifies that it meets its thresholds and leaves nothing behind. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FLEET_STORY } from '../../lab/fleet/story.ts'
import { DemoRun, eventually, outcomesOf } from '../lab/demo-run.ts'

const ROOT = join(import.meta.dirname, '../..')
const DEMO = 'lab/fleet/demo.ts'
/**
 * Number of processes that shows that the clusters are starting: etcd, the API server and their launchers in each
 * cluster.
 */
const SOME_PROCESSES = 6
/**
 * Factor on the time limits, because three clusters on two cores overload the machine. `make test-demos` and `make
 * fleet-demo` enforce the exact limits.
 */
const TOLERANCE = 2

/**
 * Runs a command until it succeeds and asserts its output. Retries are needed because the clusters are still recovering
 * from the last steps.
 */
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

test('the fleet demo passes, and the commands that it prints with --keep work', async () => {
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

test('Ctrl-C during startup of the fleet demo stops all clusters and removes their files', async () => {
  const demo = new DemoRun(DEMO)
  await eventually('some processes have started', () => demo.processes().length > SOME_PROCESSES)
  demo.child.kill('SIGINT')
  assert.equal(await demo.ended(), 130, demo.output)
  demo.assertGone()
})
