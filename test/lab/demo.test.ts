// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `make demo` as a user runs it: it passes, and leaves nothing behind however it ends. These tests have the same
 * prerequisites as the demo.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import { STORY, STORY_WITHOUT_ROOT } from '../../lab/story.ts'
import { DemoRun, eventually, outcomesOf, type Surroundings } from './demo-run.ts'

const ROOT = join(import.meta.dirname, '../..')
/**
 * Runs as root without the capability to create namespaces. That matches an ordinary user but can still read the
 * checkout.
 */
const WITHOUT_RIGHTS = ['setpriv', '--bounding-set', '-all,+setfcap', '--inh-caps', '-all']
const NO_MORE_NAMESPACES = [
  'unshare',
  '--user',
  '--map-root-user',
  'sh',
  '-c',
  'echo 0 >/proc/sys/user/max_user_namespaces; exec "$@"',
  'sh',
]

type Launch = [args: readonly string[], surroundings?: Surroundings]
const start = (...launch: Launch) => new DemoRun('lab/demo.ts', ...launch)
const outcomes = (output: string) => outcomesOf(STORY, output)
const ALL_OK = STORY.map(({ name }) => [name, 'ok'])

test('the demo passes, stays up for inspection with --keep, and exits with 0 on Ctrl-C', async () => {
  const startMs = performance.now()
  const demo = start(['--keep'])
  await demo.said('It keeps running until Ctrl-C')
  assert.deepEqual(outcomes(demo.output), ALL_OK)
  assert.ok(performance.now() - startMs < 30_000)
  const enter = [join(ROOT, 'lab/enter'), `metallb-lab-${demo.child.pid}`, 'client']
  const seen = await run([...enter, 'ip', '-brief', 'address', 'show', 'eth0'])
  assert.match(seen, /192\.168\.1\.100\/24/)
  demo.child.kill('SIGINT')
  assert.equal(await demo.ended(), 0, demo.output)
  demo.assertGone()
})

test('the demo passes without root privileges, in a user namespace with BIRD as the router', async () => {
  const demo = start([], { wrapper: WITHOUT_RIGHTS })
  assert.equal(await demo.ended(), 0, demo.output)
  assert.deepEqual(
    outcomesOf(STORY_WITHOUT_ROOT, demo.output),
    STORY_WITHOUT_ROOT.map(({ name }) => [name, 'ok']),
  )
  assert.match(demo.output, /left out: two downloads/)
  assert.match(demo.output, /router-1: BIRD /)
  demo.assertGone()
})

test('SIGKILL of the demo also kills its processes, and the next run removes its files', async () => {
  const killed = start([])
  await killed.said('are ready')
  killed.child.kill('SIGKILL')
  assert.equal(await killed.ended(), null)
  await eventually('its processes are gone', () => killed.processes().length === 0)
  assert.ok(existsSync(killed.directory), 'the killed demo could not remove its files')
  const next = start([])
  await next.said('a switch')
  next.child.kill('SIGTERM')
  assert.equal(await next.ended(), 143)
  killed.assertGone()
  next.assertGone()
})

const REFUSALS: [string, Launch, number, RegExp][] = [
  [
    'the demo explains what to do if it cannot create namespaces',
    [[], { wrapper: [...NO_MORE_NAMESPACES, ...WITHOUT_RIGHTS] }],
    1,
    /lets us make none\. Run it as root/,
  ],
  [
    'the demo names the packages of missing tools',
    [[], { env: { ...process.env, PATH: '/nonexistent' } }],
    1,
    /apt-get install util-linux mount\n/,
  ],
  ['the demo prints its usage for an unknown option', [['--brake', 'controller']], 2, /^usage: demo \[--keep\]/],
  [
    'the demo lists the valid components for an unknown --break value',
    [['--break', 'network']],
    2,
    /controller\|responder\|forwarding\|sessions/,
  ],
]
for (const [name, launch, code, sentence] of REFUSALS) {
  test(name, async () => {
    const demo = start(...launch)
    assert.equal(await demo.ended(), code)
    assert.match(demo.output, sentence)
    assert.doesNotMatch(demo.output, /\n {4}at /, 'the output contains a stack trace')
    demo.assertGone()
  })
}
