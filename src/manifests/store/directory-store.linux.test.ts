// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { eventually } from '../../../test/framework/netns/poll.ts'
import { createLog } from '../../lib/log.ts'
import { createDirectoryStore } from './directory-store.ts'
import { StatusOverlay } from './status-overlay.ts'

/** The index of `starttime` among the fields that follow the command name in proc_pid_stat(5). */
const START_TIME_INDEX = 19

/** Returns the name of the lock file that a controller with this process ID would create. */
function buildLockName(pid: number): string {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? []
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)
  return `controller.${pid}.${fields[START_TIME_INDEX]}.${bootId}.lock`
}

test('the manifest directory store names the live process that holds its lock', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-lock-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const statusDirectory = join(directory, '.status')
  mkdirSync(statusDirectory)
  writeFileSync(join(statusDirectory, buildLockName(process.ppid)), '')

  const options = { namespace: 'metallb-system', log: createLog('none'), role: 'controller' } as const
  const started = createDirectoryStore(directory, options).start({ onEvents() {}, onProblems() {} })

  await assert.rejects(started, {
    kind: { code: 'locked', path: statusDirectory, pid: process.ppid },
    message: `another controller, process ${process.ppid}, already writes to ${statusDirectory}; stop it, or use a separate directory for this controller`,
  })
})

const formatPool = (name: string, cidr: string) =>
  JSON.stringify({
    apiVersion: 'metallb.io/v1beta1',
    kind: 'IPAddressPool',
    metadata: { name },
    spec: { addresses: [cidr] },
  })

/** Starts a speaker's store on the pools `a` and `b`, and records what it reports after the initial list. */
async function watchPools(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-store-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'a.json'), formatPool('a', '10.0.1.0/24'))
  writeFileSync(join(directory, 'b.json'), formatPool('b', '10.0.2.0/24'))

  const seen = { events: new Array<string>(), problems: new Array<string>() }
  const store = createDirectoryStore(directory, {
    namespace: 'metallb-system',
    log: createLog('none'),
    role: 'speaker',
  })
  t.after(() => store.stop())
  await store.start({
    onEvents: (events) => seen.events.push(...events.map(({ type, object }) => `${type} ${object.metadata.name}`)),
    onProblems: (problems) => {
      seen.problems = problems.map(({ code }) => code)
    },
  })

  seen.events = []
  return { directory, seen }
}

test('the manifest directory store compares only the objects of a changed file', async (t) => {
  const { directory, seen } = await watchPools(t)
  const getStatus = t.mock.method(StatusOverlay.prototype, 'getStatus')

  writeFileSync(join(directory, 'c.json'), formatPool('c', '10.0.3.0/24'))
  await eventually(() => assert.deepEqual(seen.events, ['applied c']))

  assert.equal(getStatus.mock.callCount(), 1)
})

test('the manifest directory store reports a duplicate until its file is deleted, and then the other definition', async (t) => {
  const { directory, seen } = await watchPools(t)

  writeFileSync(join(directory, 'copy.json'), formatPool('a', '10.0.3.0/24'))
  await eventually(() => assert.deepEqual(seen, { events: ['applied a'], problems: ['duplicateObject'] }))

  rmSync(join(directory, 'b.json'))
  await eventually(() => assert.deepEqual(seen, { events: ['applied a', 'deleted b'], problems: ['duplicateObject'] }))

  rmSync(join(directory, 'copy.json'))
  await eventually(() => assert.deepEqual(seen, { events: ['applied a', 'deleted b', 'applied a'], problems: [] }))
})
