// SPDX-License-Identifier: Apache-2.0
/** Tests `make demo DEMO=--keep`. It has a file of its own, so that demo.test.ts can run meanwhile. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { DEMO_STEPS, ROOTLESS_DEMO_STEPS } from '../../../demo/scenario.ts'
import { DemoProcess, parseStepResults } from '../../framework/demo-process.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getRunId } from '../../framework/netns/run-directory.ts'

const ENTER_SCRIPT = join(import.meta.dirname, '../../framework/netns/enter')
const STEPS = process.getuid?.() === 0 ? DEMO_STEPS : ROOTLESS_DEMO_STEPS

test('the demo passes, stays up for inspection with --keep, and exits with 0 on Ctrl-C', async () => {
  const demo = new DemoProcess('demo/demo.ts', ['--keep'])
  await demo.waitForOutput('The demo keeps running until Ctrl-C')
  assert.deepEqual(
    parseStepResults(STEPS, demo.output),
    STEPS.map(({ name }) => [name, 'ok']),
    demo.output,
  )
  demo.assertFastFailover()

  const enterClient = [ENTER_SCRIPT, getRunId(demo.child.pid), 'client']
  const clientAddresses = await run([...enterClient, 'ip', '-brief', 'address', 'show', 'eth0'])
  assert.match(clientAddresses, /192\.168\.1\.100\/24/)

  demo.child.kill('SIGINT')
  assert.equal(await demo.waitForExit(), 0, demo.output)
  demo.assertCleanedUp()
})
