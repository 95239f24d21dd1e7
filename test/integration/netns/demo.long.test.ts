// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that `make demo` fails and names the component when one is disabled, and that Ctrl-C works while routers run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEMO_STEPS } from '../../../demo/scenario.ts'
import { assertDemoFailsAtStep, DemoProcess } from './demo-process.ts'

const DISABLED_COMPONENTS: [string, string, RegExp][] = [
  [
    'controller',
    'a Service gets an address',
    /nginx-service got no address in 5 s\. Look at the controller: controller is stopped/,
  ],
  [
    'responder',
    'a Service gets an address',
    /No gratuitous announcement of 192\.168\.1\.240 [^]*Look at the responder[^]*speaker-node-1 is stopped/,
  ],
  [
    'forwarding',
    'a request reaches the Pods',
    /node-\d answers ARP and reaches every Pod\. Look at forwarding .* is not loaded/,
  ],
  [
    'sessions',
    'routers get sessions',
    /router-\d should have sessions with all nodes, and shows: node-1 \w+, [^]*Look at/,
  ],
]
for (const [component, step, message] of DISABLED_COMPONENTS) {
  test(`with the ${component} disabled, the demo fails at "${step}" and names the component`, async () => {
    await assertDemoFailsAtStep(DEMO_STEPS, component, step, message)
  })
}

test("Ctrl-C stops the demo's routers and removes its files", async () => {
  const demo = new DemoProcess('demo/demo.ts')
  await demo.waitForOutput('BGP is Established')
  assert.notDeepEqual(demo.listSandboxPids(), [], 'the demo has running processes')
  demo.child.kill('SIGINT')
  assert.equal(await demo.waitForExit(), 130, demo.output)
  demo.assertCleanedUp()
})
