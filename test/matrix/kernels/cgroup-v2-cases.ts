// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the cgroups of the tests and demos with cgroup v2, and that they leave the root cgroup as they found it. The
 * cases change the root cgroup themselves, so they run only in tools/test/run-in-qemu. KUBELET names the kubelet's binary.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createCgroup, removeCgroups } from '../../framework/cluster/host-isolation.ts'
import { DemoProcess } from '../../framework/demo-process.ts'
import { mention } from '../../framework/mention.ts'
import { eventually, waitUntil } from '../../framework/netns/poll.ts'
import { getRunId } from '../../framework/netns/run-directory.ts'
import type { PodReport } from './cgroup-v2-pod.ts'

const ROOT = '/sys/fs/cgroup'
const CONTAINER = join(ROOT, 'container')
const POD_SCRIPT = 'test/matrix/kernels/cgroup-v2-pod.ts'
const LIMITS_SCRIPT = 'test/matrix/kernels/cgroup-v2-limits.ts'
const HALF_A_CORE = /^cpu\.max: 50000 100000$/m
const EMULATED_POLLING = { timeoutMs: 600_000, intervalMs: 500 }

assert.ok(process.env['METALLB_EMULATED'], 'run this file with tools/test/run-in-qemu')
execFileSync('mount', ['-t', 'cgroup2', 'none', ROOT])
// An init system enables only the controllers that its services use.
setControllers(ROOT, '+memory +pids')
const INITIAL_ROOT = { controllers: 'memory pids', children: [] }

function setControllers(cgroup: string, change: string): void {
  writeFileSync(join(cgroup, 'cgroup.subtree_control'), change)
}

/** Returns a cgroup's children, and the controllers that it enables for them. */
function readCgroup(cgroup: string): Readonly<{ controllers: string; children: readonly string[] }> {
  const directories = readdirSync(cgroup, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  return {
    controllers: readFileSync(join(cgroup, 'cgroup.subtree_control'), 'utf8').trim(),
    children: directories.map(({ name }) => name),
  }
}

/** Waits until a script prints a match or exits, and returns the match. */
async function expectOutput(script: DemoProcess, pattern: RegExp): Promise<string> {
  const isDone = () => pattern.test(script.output) || script.child.exitCode !== null
  await waitUntil(isDone, `output that matches ${pattern}`, EMULATED_POLLING)
  return pattern.exec(script.output)?.[0] ?? assert.fail(script.output)
}

async function kill(script: DemoProcess): Promise<void> {
  script.child.kill('SIGKILL')
  await script.waitForExit()
}

/** Creates the cgroup of a container. Returns a prefix that runs `setup` and then a command in its cgroup namespace. */
function createContainer(t: TestContext, setup = ''): string[] {
  setControllers(ROOT, '+cpu')
  mkdirSync(CONTAINER)
  t.after(async () => {
    await eventually(() => execFileSync('find', [CONTAINER, '-depth', '-type', 'd', '-delete'], { stdio: 'pipe' }))
    setControllers(ROOT, '-cpu')
  })

  const enter = `echo $$ >${CONTAINER}/cgroup.procs; exec unshare --cgroup --mount "$@"`
  const mount = `umount ${ROOT}; mount -t cgroup2 none ${ROOT}; ${setup}\nexec "$@"`
  return ['sh', '-ec', enter, 'sh', 'sh', '-ec', mount, 'sh']
}

test('ResourceCgroup limits a process, and the root cgroup is restored after SIGKILL', async () => {
  const limits = new DemoProcess(LIMITS_SCRIPT)
  await expectOutput(limits, HALF_A_CORE)

  await kill(limits)

  await eventually(() => assert.deepEqual(readCgroup(ROOT), INITIAL_ROOT))
})

test('removeCgroups keeps a controller that another program has begun to use', (t) => {
  const other = join(ROOT, 'other')
  createCgroup(getRunId(), 'node-1')
  mkdirSync(other)
  setControllers(other, '+cpu')
  t.after(() => {
    rmdirSync(other)
    setControllers(ROOT, '-cpu')
  })

  removeCgroups(getRunId())

  assert.deepEqual(readCgroup(ROOT), { controllers: 'cpu memory pids', children: ['other'] })
})

test("createCgroup names the option for a container whose root cgroup has the container's processes", async (t) => {
  const limits = new DemoProcess(LIMITS_SCRIPT, [], { wrapper: createContainer(t) })

  await expectOutput(limits, mention('--cgroupns=host'))

  assert.equal(await limits.waitForExit(), 1)
  assert.deepEqual(readCgroup(CONTAINER), { controllers: '', children: [] })
})

test('createCgroup works in a container whose init system has left the root cgroup', async (t) => {
  const wrapper = createContainer(t, `mkdir ${ROOT}/init; echo $$ >${ROOT}/init/cgroup.procs`)
  const limits = new DemoProcess(LIMITS_SCRIPT, [], { wrapper })
  await expectOutput(limits, HALF_A_CORE)

  await kill(limits)

  await eventually(() => assert.deepEqual(readCgroup(CONTAINER), { controllers: '', children: ['init'] }))
})

test('a node with a kubelet runs beside another run', async (t) => {
  // This run changes the root cgroup and ends first, so the node's run has to restore what it did not change.
  const first = new DemoProcess(LIMITS_SCRIPT)
  await expectOutput(first, HALF_A_CORE)
  const node = new DemoProcess(POD_SCRIPT)
  const report: PodReport = JSON.parse(await expectOutput(node, /^\{"cgroup".*\}$/m))
  const readMemoryLimit = () => Number(readFileSync(join(report.cgroup, 'memory.max'), 'utf8'))

  await t.test("the controller's Pod is ready, and its cgroup has its limit, processes and memory", () => {
    assert.equal(readMemoryLimit(), 256 * 2 ** 20)
    assert.deepEqual(report.executables.toSorted(), ['node', 'pause'])
    assert.ok(report.workingSetMb > 1, `the working set is ${report.workingSetMb} MB`)
  })

  await t.test('the controllers stay enabled when the first run ends', async () => {
    const { controllers } = readCgroup(ROOT)

    await kill(first)
    await waitUntil(() => !existsSync(join(ROOT, getRunId(first.child.pid))), 'the removal of the first cgroup')

    assert.equal(readCgroup(ROOT).controllers, controllers)
    assert.equal(readMemoryLimit(), 256 * 2 ** 20)
  })

  await t.test('an init system cannot disable a controller that it does not use itself', () => {
    assert.throws(() => setControllers(ROOT, '-cpuset'), { code: 'EBUSY' })
  })

  await t.test('Ctrl-C of the last run restores the root cgroup', async () => {
    node.child.kill('SIGINT')

    assert.equal(await node.waitForExit(), 130, node.output)
    assert.deepEqual(readCgroup(ROOT), INITIAL_ROOT)
    node.assertCleanedUp()
  })
})
