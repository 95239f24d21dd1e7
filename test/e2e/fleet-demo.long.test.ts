// SPDX-License-Identifier: Apache-2.0
/** Runs `make fleet-demo` the way a user does, and verifies that it meets its thresholds and leaves nothing behind. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FLEET_DEMO_STEPS } from '../../demo/fleet/scenario.ts'
import { DemoProcess, parseStepResults, waitForCondition } from '../framework/demo-process.ts'
import { mention } from '../framework/mention.ts'

const ROOT = join(import.meta.dirname, '../..')
const DEMO = 'demo/fleet/demo.ts'
/**
 * Number of processes that shows that the clusters are starting: etcd, the API server and their launchers in each
 * cluster.
 */
const MIN_STARTED_PROCESSES = 6
/**
 * Factor on the time limits, because three clusters on two cores overload the machine. The stage `demos` and `make
 * fleet-demo` enforce the exact limits.
 */
const TOLERANCE = 2

/**
 * Runs a command until it succeeds and asserts its output. Retries are needed because the clusters are still recovering
 * from the last steps.
 */
async function assertCommandOutput(command: string, expected: RegExp): Promise<void> {
  let output = ''
  const succeeds = () => {
    const { status, stdout, stderr } = spawnSync('sh', ['-c', command], { cwd: ROOT, encoding: 'utf8' })
    output = stdout + stderr
    return status === 0
  }
  await waitForCondition(command, succeeds, () => output)
  assert.match(output, expected)
}

test('the fleet demo passes, and the commands that it prints with --keep work', async () => {
  const demo = new DemoProcess(DEMO, ['--keep', `--tolerance=${TOLERANCE}`])
  const isOver = () => mention('keeps running', 'contexts').test(demo.output) || demo.child.exitCode !== null
  while (!isOver()) await sleep(100)
  assert.deepEqual(
    parseStepResults(FLEET_DEMO_STEPS, demo.output),
    FLEET_DEMO_STEPS.map(({ name }) => [name, 'ok']),
    demo.output,
  )
  const [status = '', preview = ''] = demo.output.match(/test\/framework\/netns\/enter .* metallb .*/g) ?? []
  await assertCommandOutput(status, /SERVICES +3 healthy[^]*3 of 3 reachable/)
  await assertCommandOutput(`${status} --context c`, mention('fleet status', 'from cluster c'))
  await assertCommandOutput(preview, mention('drain default/site', 'clusters a b', 'and c serve'))
  demo.child.kill('SIGINT')
  assert.equal(await demo.waitForExit(), 0, demo.output)
  demo.assertCleanedUp()
})

test('Ctrl-C during startup of the fleet demo stops all clusters and removes their files', async () => {
  const demo = new DemoProcess(DEMO)
  await waitForCondition('some processes have started', () => demo.listSandboxPids().length > MIN_STARTED_PROCESSES)
  demo.child.kill('SIGINT')
  assert.equal(await demo.waitForExit(), 130, demo.output)
  demo.assertCleanedUp()
})
