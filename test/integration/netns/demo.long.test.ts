// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that `make demo` fails and names the component when one is disabled, and that Ctrl-C works while routers run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEMO_STEPS } from '../../../demo/scenario.ts'
import { assertDemoFailsAtStep, DemoProcess } from '../../framework/demo-process.ts'
import { mention } from '../../framework/mention.ts'

const DISABLED_COMPONENTS: Readonly<{ component: string; step: string; message: RegExp }>[] = [
  {
    component: 'controller',
    step: 'a Service gets an address',
    message: mention('whoami', 'not assigned', 'check the controller', 'controller is stopped'),
  },
  {
    component: 'responder',
    step: 'a Service gets an address',
    message: mention('no gratuitous ARP', '192.168.1.240', 'ARP responder', 'speaker-node-1 is stopped'),
  },
  {
    component: 'forwarding',
    step: 'a request reaches the Pods',
    message: mention('replies to ARP', 'reaches every Pod', 'check forwarding', 'not loaded'),
  },
  {
    component: 'sessions',
    step: 'BGP sessions are established',
    message: mention('router', 'expected sessions', 'got node-1', 'check'),
  },
]
for (const { component, step, message } of DISABLED_COMPONENTS) {
  test(`with the ${component} disabled, the demo fails at "${step}" and names the component`, async () => {
    await assertDemoFailsAtStep(DEMO_STEPS, component, step, message)
  })
}

test("Ctrl-C stops the demo's routers and removes its files", async () => {
  const demo = new DemoProcess('demo/demo.ts')
  await demo.waitForOutput(mention('BGP is Established'))
  assert.notDeepEqual(demo.listSandboxPids(), [], 'the demo has running processes')
  demo.child.kill('SIGINT')
  assert.equal(await demo.waitForExit(), 130, demo.output)
  demo.assertCleanedUp()
})
