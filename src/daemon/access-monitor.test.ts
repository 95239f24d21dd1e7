// SPDX-License-Identifier: Apache-2.0
/** Tests the access monitor with a real informer, in simulated time. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { AccessProblem } from '../findings/access-problems.ts'
import { COMMON_FLAGS } from '../flags/daemon-flags.ts'
import { parseFlags } from '../flags/parse.ts'
import { type KubeApi, KubeError, type KubeErrorCode, type KubeRequest } from '../kube/api.ts'
import { IP_ADDRESS_POOLS } from '../kube/api-resources.ts'
import { createInformerSet } from '../kube/informer-set.ts'
import { ResourceVersionTracker } from '../kube/resource-versions.ts'
import { createLog } from '../lib/log.ts'
import { getNestedString } from '../lib/unstructured.ts'
import { AccessMonitor } from './access-monitor.ts'

const LIST_POOLS = { namespace: 'own', group: 'metallb.io', resource: 'ipaddresspools', verb: 'list', name: '' }
const PERMISSIONS = [LIST_POOLS, { ...LIST_POOLS, verb: 'patch' }]
const POOLS = 'ipaddresspools.metallb.io'

type Failure = Readonly<{ code: KubeErrorCode; status: number }>
const FORBIDDEN: Failure = { code: 'forbidden', status: 403 }

/** An API server whose permissions and failures a test can change at any time. */
class StubApi implements KubeApi {
  verbs = ['list', 'patch']
  listFailure: Failure | null = null
  reviewFailure: Failure | null = null
  /** Whether the authorizer is a webhook, which cannot list its rules. */
  isWebhook = false
  reviewCount = 0

  request({ method, body }: KubeRequest): Promise<unknown> {
    if (method === 'PATCH') return Promise.reject(createError(FORBIDDEN))
    if (method === 'GET') return Promise.resolve({ metadata: { resourceVersion: '1' } })
    this.reviewCount++
    if (this.reviewFailure) return Promise.reject(createError(this.reviewFailure))
    const allowed = this.verbs.includes(getNestedString(body, 'spec', 'resourceAttributes', 'verb'))
    if (this.isWebhook) return Promise.resolve({ status: { incomplete: true, allowed } })
    return Promise.resolve({ status: { resourceRules: [{ apiGroups: ['*'], resources: ['*'], verbs: this.verbs }] } })
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    if (this.listFailure) throw createError(this.listFailure)
    request.onOpen?.()
    if (request.query?.['watch'] === undefined) yield Buffer.from('{"metadata":{"resourceVersion":"1"},"items":[]}')
    else if (request.signal) await once(request.signal, 'abort')
  }

  close(): void {}
}

const createError = (failure: Failure) => new KubeError({ ...failure, retryAfterMs: null }, `status ${failure.status}`)

function startMonitor(t: TestContext, { daemons = 1, ...changes }: Partial<StubApi> & { daemons?: number } = {}) {
  const [server, clock, stopping] = [Object.assign(new StubApi(), changes), new SimClock(), new AbortController()]
  const common = { clock, log: createLog('none'), random: () => 1 }
  const monitor = new AccessMonitor({
    ...common,
    api: server,
    component: 'speaker',
    permissions: PERMISSIONS,
    intervalMs: parseFlags(COMMON_FLAGS, [], {}).values['access-check-interval'],
  })
  const reports: (readonly AccessProblem[])[] = []
  const report = (problems: readonly AccessProblem[]) => Promise.resolve(void reports.push(problems))
  const deletedKinds: string[] = []
  const hooks = { report, countDaemons: () => daemons, listDeletedKinds: () => deletedKinds }
  const running = monitor.run(hooks, stopping.signal)
  const resources = [{ resource: IP_ADDRESS_POOLS }]
  const informers = createInformerSet({
    ...common,
    api: monitor.api,
    versions: new ResourceVersionTracker(),
    resources,
  })
  const starting = informers.start({ onEvents: () => {}, onProblems: () => {} })
  t.after(async () => {
    stopping.abort()
    await Promise.all([informers.stop(), running, starting])
  })
  return { server, clock, monitor, reports, deletedKinds }
}

const INFORMER_CASES: readonly Readonly<{ name: string; server: Partial<StubApi>; expected: readonly object[] }>[] = [
  {
    name: 'a missing CRD',
    server: { listFailure: { code: 'notFound', status: 404 } },
    expected: [{ code: 'crdMissing', subject: POOLS, blocksStartup: true }],
  },
  {
    name: 'only the permission for a denied list',
    server: { listFailure: FORBIDDEN, verbs: ['patch'] },
    expected: [{ code: 'permissionMissing', subject: `list ${POOLS} in namespace own`, blocksStartup: true }],
  },
  {
    name: 'a list that keeps failing',
    server: { listFailure: { code: 'unavailable', status: 500 } },
    expected: [{ code: 'informerNotSynced', subject: POOLS, detail: 'status 500', blocksStartup: true }],
  },
  {
    name: 'a list that keeps failing while the reviews fail too',
    server: { listFailure: { code: 'unavailable', status: 500 }, reviewFailure: { code: 'unavailable', status: 500 } },
    expected: [{ code: 'informerNotSynced', subject: POOLS, detail: 'status 500', blocksStartup: true }],
  },
  {
    name: 'a list that stays denied while the reviews are denied too',
    server: { listFailure: FORBIDDEN, reviewFailure: FORBIDDEN },
    expected: [{ code: 'informerNotSynced', subject: POOLS, detail: 'status 403', blocksStartup: true }],
  },
  { name: 'nothing for a lost connection', server: { listFailure: { code: 'unavailable', status: 0 } }, expected: [] },
]

for (const { name, server: changes, expected } of INFORMER_CASES) {
  test(`AccessMonitor reports ${name} within 30 s, and nothing after the repair`, async (t) => {
    const { server, clock, monitor, reports } = startMonitor(t, changes)
    await clock.advance(30_000)
    assert.deepEqual(reports.at(-1), expected)
    assert.match(monitor.listAwaitedResources().join(), /^ipaddresspools/)
    Object.assign(server, { listFailure: null, verbs: ['list', 'patch'] })
    await clock.advance(30_000)
    assert.deepEqual([reports.at(-1), monitor.listAwaitedResources()], [[], []])
  })
}

const NO_PATCH = [{ code: 'permissionMissing', subject: `patch ${POOLS} in namespace own` }]

test('AccessMonitor reports a permission that no request has needed within five minutes, and its return within 20 s', async (t) => {
  const { server, clock, reports } = startMonitor(t)
  await clock.advance(5001)
  server.verbs = ['list']
  await clock.advance(305_000)
  assert.deepEqual(reports.at(-1), NO_PATCH)
  server.verbs = ['list', 'patch']
  await clock.advance(20_000)
  assert.deepEqual(reports.at(-1), [])
})

test('AccessMonitor does not wait for its interval after a denied list or watch', async (t) => {
  const { server, clock, monitor, reports } = startMonitor(t)
  await clock.advance(60_000)
  Object.assign(server, { verbs: ['list'], listFailure: FORBIDDEN })
  await assert.rejects(monitor.api.stream({ method: 'GET', path: '/' })[Symbol.asyncIterator]().next(), KubeError)
  await clock.advance(10_001)
  assert.deepEqual(reports.at(-1), NO_PATCH)
})

test('AccessMonitor reports a deleted configuration without waiting for the next review', async (t) => {
  const { clock, reports, deletedKinds } = startMonitor(t)
  await clock.advance(10_000)
  deletedKinds.push('IPAddressPool')
  await clock.advance(25_000)
  assert.deepEqual(reports.at(-1), [{ code: 'configurationDeleted', subject: 'IPAddressPool' }])
})

test('AccessMonitor repeats a failed review without waiting for its interval', async (t) => {
  const { server, clock, reports } = startMonitor(t, { verbs: ['list'], reviewFailure: { code: 'timeout', status: 0 } })
  await clock.advance(10_000)
  server.reviewFailure = null
  await clock.advance(25_000)
  assert.deepEqual(reports.at(-1), NO_PATCH)
})

test('AccessMonitor does not wait for its interval after a denied request', async (t) => {
  const { server, clock, monitor, reports } = startMonitor(t)
  await clock.advance(11_000)
  server.verbs = ['list']
  await assert.rejects(monitor.api.request({ method: 'PATCH', path: '/' }), KubeError)
  await clock.advance(5001)
  assert.deepEqual(reports.at(-1), NO_PATCH)
})

test('AccessMonitor ignores the denials of an API server that has just started', async (t) => {
  const { server, clock, reports } = startMonitor(t, { verbs: [], listFailure: FORBIDDEN })
  await clock.advance(2000)
  assert.equal(server.reviewCount, 1)
  Object.assign(server, { listFailure: null, verbs: ['list', 'patch'] })
  await clock.advance(60_000)
  assert.deepEqual(reports.flat(), [])
})

test('AccessMonitor ignores an API server that denies even the reviews while it loads its roles', async (t) => {
  const { server, clock, reports } = startMonitor(t, { listFailure: FORBIDDEN, reviewFailure: FORBIDDEN })
  await clock.advance(9000)
  assert.equal(server.reviewCount, 2)
  Object.assign(server, { listFailure: null, reviewFailure: null })
  await clock.advance(60_000)
  assert.deepEqual(reports.flat(), [])
})

test('AccessMonitor reports nothing if only the reviews are denied', async (t) => {
  const { clock, reports } = startMonitor(t, { reviewFailure: FORBIDDEN })
  await clock.advance(60_000)
  assert.deepEqual(reports.at(-1), [])
})

test('AccessMonitor confirms a problem promptly, and keeps the reviews of 1,000 speakers below 10 requests per second', async (t) => {
  const { server, clock, reports } = startMonitor(t, { daemons: 1000, verbs: ['list'] })
  await clock.advance(10_001)
  assert.deepEqual(reports.at(-1), NO_PATCH)
  await clock.advance(990_000)
  assert.ok(server.reviewCount > 1 && server.reviewCount <= 10, `${server.reviewCount} reviews in 1,000 s`)
})

test('AccessMonitor keeps a confirmed problem while the reviews fail, and confirms no other', async (t) => {
  const { server, clock, reports } = startMonitor(t, { verbs: ['list'] })
  await clock.advance(10_001)
  server.verbs = []
  await clock.advance(20_000)
  server.reviewFailure = { code: 'unavailable', status: 503 }
  await clock.advance(60_000)
  assert.deepEqual(reports.at(-1), NO_PATCH)
})

const LOAD_CASES: readonly Readonly<{
  name: string
  server: Parameters<typeof startMonitor>[1]
  maxReviews: number
  expected: readonly object[]
}>[] = [
  { name: 'all permissions', server: { daemons: 3 }, maxReviews: 16, expected: [] },
  {
    name: 'an authorizer that cannot list its rules',
    server: { daemons: 1000, isWebhook: true, verbs: ['list'] },
    maxReviews: 36,
    expected: NO_PATCH,
  },
  {
    name: 'an unreachable API server',
    server: { daemons: 1000, reviewFailure: { code: 'unavailable', status: 0 } },
    maxReviews: 36,
    expected: [],
  },
  { name: 'a cluster of unknown size', server: { daemons: 0, verbs: ['list'] }, maxReviews: 40, expected: NO_PATCH },
]

for (const { name, server: changes, maxReviews, expected } of LOAD_CASES) {
  test(`AccessMonitor sends at most ${maxReviews} reviews in an hour with ${name}`, async (t) => {
    const { server, clock, reports } = startMonitor(t, changes)
    await clock.advance(3_600_000)
    assert.deepEqual(reports.at(-1), expected)
    assert.ok(server.reviewCount > 1 && server.reviewCount <= maxReviews, `${server.reviewCount} reviews`)
  })
}
