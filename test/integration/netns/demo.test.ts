// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `make demo` as a user runs it: it passes, and leaves nothing behind however it ends. These tests have the same
 * prerequisites as the demo. The longest run is in demo-keep.test.ts.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { ROOTLESS_DEMO_STEPS } from '../../../demo/scenario.ts'
import {
  type DemoLaunchOptions,
  DemoProcess,
  parseStepResults,
  waitForCondition,
} from '../../framework/demo-process.ts'
import { DROP_CAPABILITIES } from '../../framework/netns/sandbox.ts'

/**
 * Returns a command prefix that stands in for a machine without unprivileged user namespaces. Its AppArmor sysctl has
 * the given value, which is 1 on Ubuntu 24.04. As there, `unshare --user --map-root-user` fails.
 */
function forbidUserNamespaces(appArmorSysctl: 0 | 1): string[] {
  const script = `echo 0 >/proc/sys/user/max_user_namespaces
    mount -t tmpfs lab /proc/sys/kernel
    echo ${appArmorSysctl} >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
    exec "$@"`
  return ['unshare', '--user', '--map-root-user', '--mount', 'sh', '-ec', script, 'sh']
}

type Launch = [args: readonly string[], options?: DemoLaunchOptions]
const startDemo = (...launch: Launch) => new DemoProcess('demo/demo.ts', ...launch)
const IS_ROOT = process.getuid?.() === 0

test('the demo passes without root privileges, in a user namespace with BIRD as the router', async () => {
  const demo = startDemo([], { wrapper: IS_ROOT ? DROP_CAPABILITIES : [] })
  assert.equal(await demo.waitForExit(), 0, demo.output)
  assert.deepEqual(
    parseStepResults(ROOTLESS_DEMO_STEPS, demo.output),
    ROOTLESS_DEMO_STEPS.map(({ name }) => [name, 'ok']),
  )
  assert.match(demo.output, /skipping load balancing and connection forwarding/)
  demo.assertFastFailover()
  assert.match(demo.output, /interval=100ms gives this speed/)
  assert.match(demo.output, /router-1: BIRD /)
  assert.match(demo.output, /router-1: BGP is Established and BFD is Up with node-1, /)
  assert.match(demo.output, /\nAll \d+ steps passed\..*\n.*run: make demo DEMO=--keep\n/)
  demo.assertCleanedUp()
})

test('SIGKILL of the demo also kills its processes, and the next run removes its files', async () => {
  const killed = startDemo([])
  await killed.waitForOutput('are ready')
  assert.ok(existsSync(killed.directory), 'the running demo has files')

  killed.child.kill('SIGKILL')
  assert.equal(await killed.waitForExit(), null)
  await waitForCondition('its processes are gone', () => killed.listSandboxPids().length === 0)

  const next = startDemo([])
  await next.waitForOutput('a switch')
  next.child.kill('SIGTERM')
  assert.equal(await next.waitForExit(), 143)

  killed.assertCleanedUp()
  next.assertCleanedUp()
})

const STARTUP_ERRORS: Readonly<{ name: string; launch: Launch; code: number; message: RegExp }>[] = [
  {
    name: 'the demo explains what to do if it cannot create namespaces',
    launch: [[], { wrapper: [...forbidUserNamespaces(0), ...DROP_CAPABILITIES] }],
    code: 1,
    message: /Cannot create namespaces on this machine\. Run as root, .*\n.* user\.max_user_namespaces /,
  },
  {
    name: "the demo prints the command that lifts Ubuntu's restriction of user namespaces",
    launch: [[], { wrapper: [...forbidUserNamespaces(1), ...DROP_CAPABILITIES] }],
    code: 1,
    message: /Run as root, .*\nAppArmor .*\n {2}sudo sysctl -w kernel\.apparmor_restrict_unprivileged_userns=0\n/,
  },
  {
    name: 'the demo names the packages of missing tools',
    launch: [[], { env: { ...process.env, PATH: '/nonexistent' } }],
    code: 1,
    message: /apt-get install util-linux mount\n/,
  },
  {
    name: 'the demo prints its usage for an unknown option',
    launch: [['--brake', 'controller']],
    code: 2,
    message: /^usage: demo \[--keep\]/,
  },
  {
    name: 'the demo lists the valid components for an unknown --break value',
    launch: [['--break', 'network']],
    code: 2,
    message: /controller\|responder\|forwarding\|sessions/,
  },
]
for (const { name, launch, code, message } of STARTUP_ERRORS) {
  test(name, async () => {
    const demo = startDemo(...launch)
    assert.equal(await demo.waitForExit(), code)
    assert.match(demo.output, message)
    assert.doesNotMatch(demo.output, /\n {4}at /, 'the output contains a stack trace')
    demo.assertCleanedUp()
  })
}

test("make test stops before its first test, even as root, and prints the command that lifts Ubuntu's restriction", async () => {
  const runner = new DemoProcess('tools/test/run-tests.ts', ['smoke'], { wrapper: forbidUserNamespaces(1) })

  assert.equal(await runner.waitForExit(), 1, runner.output)
  assert.match(runner.output, /\n {2}sudo sysctl -w kernel\.apparmor_restrict_unprivileged_userns=0\n/)
  assert.match(runner.output, /no test has run/)
})
