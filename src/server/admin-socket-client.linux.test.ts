// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { OperationalError } from '../lib/errors.ts'
import { createLog } from '../lib/log.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { type AdminApiHandlers, serveAdminEndpoint } from './admin-endpoints.ts'
import { queryLocalDaemon } from './admin-socket-client.ts'
import { openAdminSocket } from './admin-socket-server.ts'
import { createLocalAdminHandler } from './metrics-and-admin-handlers.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-ask-'))
after(() => rmSync(scratch, { recursive: true }))

const log = createLog('none')
const returnEmpty = () => ({})
const HANDLERS: AdminApiHandlers = {
  state: () => ({ count: 42, other: null }),
  plan: returnEmpty,
  peers: returnEmpty,
  members: returnEmpty,
  history: returnEmpty,
}
const LAZY_HANDLERS: AdminApiHandlers = { ...HANDLERS, plan: () => ({ short: 1, long: generateFailingList() }) }
function* generateFailingList(): Generator<number> {
  yield 1
  assert.fail('somebody reads it')
}

/** A component name that is unique to this test process, because other daemons may run on this machine. */
const component = `test-${process.pid}`

const SOCKET_LOCATIONS = [
  { name: 'a socket file in the run directory', directory: { usable: true, path: scratch } },
  { name: 'an abstract socket', directory: { usable: false, path: '/nowhere', reason: '' } },
] as const
for (const { name, directory } of SOCKET_LOCATIONS) {
  test(`queryLocalDaemon reaches a daemon that listens on ${name}`, async () => {
    const sources = { metrics: new MetricRegistry(), adminHandlers: () => HANDLERS }
    const socket = await openAdminSocket({ component, directory }, createLocalAdminHandler(sources), log)
    const text = await queryLocalDaemon({ component, runDirectory: directory.path }, 'state')
    assert.deepEqual(JSON.parse(text), { count: 42, other: null })
    const part = await queryLocalDaemon({ component, runDirectory: directory.path }, 'state', { only: 'count,of' })
    assert.deepEqual(JSON.parse(part), { count: 42 })
    await socket?.close()
  })
}

const fetchPlan = async (url: string) =>
  [...(await serveAdminEndpoint(LAZY_HANDLERS, 'plan', url)).chunks].map(String).join('')

test('the local admin endpoint does not generate a list that the "only" query parameter excludes', async () => {
  assert.deepEqual(JSON.parse(await fetchPlan('/api/v1/plan?only=short')), { short: 1 })
  assert.deepEqual(JSON.parse(await fetchPlan('/api/v1/plan?only=other')), {})
  await assert.rejects(fetchPlan('/api/v1/plan'), /somebody reads it/)
})

const ALL_FIELDS = ['', 'a', 'b', 'c', '%']
const FIELD_FILTER_CASES: readonly Readonly<{ url: string; expected: readonly string[] }>[] = [
  { url: '/api/v1/peers', expected: ALL_FIELDS },
  { url: '/api/v1/peers?', expected: ALL_FIELDS },
  { url: '/api/v1/peers?x=only', expected: ALL_FIELDS },
  { url: '/api/v1/peers?only=', expected: [''] },
  { url: '/api/v1/peers?only=a,b&only=c', expected: ['a', 'b'] },
  { url: '/api/v1/peers?only=%', expected: ['%'] },
]
for (const { url, expected } of FIELD_FILTER_CASES) {
  test(`the local admin endpoint returns only the fields that the URL ${url} selects`, async () => {
    const handlers = { ...HANDLERS, peers: () => Object.fromEntries(ALL_FIELDS.map((field) => [field, 1])) }
    const { chunks } = await serveAdminEndpoint(handlers, 'peers', url)
    assert.deepEqual(Object.keys(JSON.parse([...chunks].map(String).join(''))), expected)
  })
}

test('queryLocalDaemon lists the socket paths that it tried if no daemon is running', async () => {
  const pending = queryLocalDaemon({ component, runDirectory: scratch }, 'state')
  await assert.rejects(pending, (error) => {
    assert.ok(error instanceof OperationalError)
    assert.match(
      error.message,
      new RegExp(`^cannot reach a ${component} on this machine: .*${scratch}.*@metallb-${component}`),
    )
    return true
  })
})

test('queryLocalDaemon reports that the daemon is still starting', async () => {
  const directory = { usable: true, path: scratch } as const
  const sources = { metrics: new MetricRegistry(), adminHandlers: () => null }
  const socket = await openAdminSocket({ component, directory }, createLocalAdminHandler(sources), log)
  await assert.rejects(
    queryLocalDaemon({ component, runDirectory: scratch }, 'plan'),
    /responded: the daemon is still starting/,
  )
  await socket?.close()
})
