// SPDX-License-Identifier: Apache-2.0
/** Tests `fleet failover-test` against a fake cluster a, from which b takes over while a has no replicas. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { buildGlobalService, type GlobalServiceChanges } from '../../../../test/framework/fake/cli-fleet.ts'
import { DEPLOYMENTS, GLOBAL_SERVICES, SERVICES, STATEFUL_SETS } from '../../../kube/api-resources.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { type FleetFailoverTestOptions, runFleetFailoverTest } from './failover.ts'

type Setup = Readonly<{ service?: GlobalServiceChanges; deployment?: string; argument?: string }>

const SHOP = { namespace: 'd', name: 'shop' }
const DOWN_AND_UP = ['shop=0', 'cache=0', 'shop=2', 'cache=1']

function buildWorkload(name: string, replicas: number, app: string): object {
  const template = { metadata: { labels: { app, tier: 'web' } } }
  return { metadata: { namespace: 'd', name }, spec: { replicas, template } }
}

function createFixture({ service, deployment = 'shop', argument = 'd/shop' }: Setup = {}) {
  const context = new FakeCommandContext(['a'])
  const { api } = context.cluster
  const state = {
    scaled: [] as string[],
    urls: new Set<string>(),
    failsOver: true,
    /** How long requests fail after the scale-down. */
    gapMs: 0,
    gapEndMs: Number.NEGATIVE_INFINITY,
    /** Runs before a scale request takes effect, and may throw. */
    onScale: (_change: string): void => {},
  }
  api.put(GLOBAL_SERVICES, buildGlobalService('a', { spec: { address: '203.0.113.10' }, ...service }))
  api.put(SERVICES, { metadata: SHOP, spec: { selector: { app: 'shop' }, ports: [{ port: 80 }] } })
  api.put(DEPLOYMENTS, buildWorkload(deployment, 2, 'shop'), buildWorkload('other', 1, 'other'))
  api.put(STATEFUL_SETS, buildWorkload('cache', 1, 'shop'), buildWorkload('idle', 0, 'shop'))
  const serveScale = () =>
    api.intercept({ subresource: 'scale' }, ({ name, body, query }) => {
      if (query?.['dryRun']) return {}
      const replicas = Number(getNestedField(body, 'spec', 'replicas'))
      state.onScale(`${name}=${replicas}`)
      state.scaled.push(`${name}=${replicas}`)
      if (replicas === 0) state.gapEndMs = context.clock.monotonicMs() + state.gapMs
      const traffic = replicas === 0 && state.failsOver ? 'b' : 'a'
      if (name === 'shop')
        api.patch(GLOBAL_SERVICES, SHOP, { status: { traffic, endpoints: replicas, message: `${traffic} serves` } })
      return {}
    })
  const sendRequest = (url: URL) => {
    state.urls.add(url.href)
    return Promise.resolve(context.clock.monotonicMs() < state.gapEndMs ? 0 : 200)
  }
  const run = (options: Partial<FleetFailoverTestOptions> = {}) => {
    // Failures that a test has injected must see the requests first.
    serveScale()
    return context.run(() => runFleetFailoverTest(context, argument, { dryRun: 'none', sendRequest, ...options }))
  }
  return { context, api, state, run }
}

const ERROR_CASES: readonly (Setup &
  Readonly<{ name: string; options?: Partial<FleetFailoverTestOptions>; expected: RegExp }>)[] = [
  {
    name: 'no other cluster can serve',
    service: { status: { standby: [], message: 'a serves; b has no endpoints' } },
    expected: /: a serves; b has no endpoints\. .* --force/,
  },
  {
    name: 'only the text of a failed health check mentions a standby cluster',
    service: { status: { standby: [], message: 'a serves; b fails the health check (it can serve again)' } },
    expected: /no other cluster can take over/,
  },
  {
    name: 'another cluster is serving, and does not let the message forge a line',
    service: { status: { traffic: 'b', message: 'b serves\npassed: other clusters took over' } },
    expected: /^error: cluster a does not serve d\/shop, .*: b serves passed: other clusters took over\n$/,
  },
  { name: 'the name of the GlobalService looks like a flag', argument: 'd/-A', expected: /invalid name "d\/-A"/ },
  {
    name: 'the name of a Deployment contains a shell command',
    deployment: 'shop;id',
    expected: /the name of Deployment "d\/shop;id" is invalid/,
  },
  {
    name: 'the hostname contains URL or glob syntax',
    service: { spec: { hostnames: ['{x,y}.example/?'] } },
    expected: /d\/shop has no address or hostname that can be requested/,
  },
  { name: 'the URL is not an HTTP URL', options: { url: 'file:///etc/passwd' }, expected: /invalid URL/ },
  {
    name: 'requests already fail',
    options: { sendRequest: () => Promise.resolve(503) },
    expected: /http:\/\/203\.0\.113\.10\/ already fails, so nothing was changed/,
  },
]
for (const { name, options, expected, ...setup } of ERROR_CASES) {
  test(`fleet failover-test refuses to start if ${name}`, async () => {
    const { context, api, run } = createFixture(setup)
    assert.deepEqual([await run(options), api.writes, context.stdout], [2, [], ''])
    assert.match(context.stderr, expected)
  })
}

const RESULTS = [
  { name: 'passes with a short gap', gapMs: 1000, failsOver: true, status: 0, expected: /\npassed: .*\n$/ },
  {
    name: 'fails if the gap exceeds --within',
    gapMs: 2600,
    failsOver: true,
    status: 1,
    expected:
      /\nwithout a +\d+ requests, \d+ failed, longest gap 2\.\d s\n.*\nfailed: requests failed for more than 2 s\n$/,
  },
  {
    name: 'fails if no cluster takes over',
    gapMs: 0,
    failsOver: false,
    status: 1,
    expected: /\ntimed out after 62 s: a serves\n[^]*\nfailed: no other cluster took over\n$/,
  },
]
for (const { name, gapMs, failsOver, status, expected } of RESULTS) {
  test(`fleet failover-test ${name}, and restores the selected workloads`, async () => {
    const { context, state, run } = createFixture()
    Object.assign(state, { gapMs, failsOver })
    assert.deepEqual([await run({ within: 2000 }), state.scaled], [status, DOWN_AND_UP])
    assert.match(context.stdout, /\n {2}kubectl --context a scale --namespace d deployment\/shop --replicas=2\n/)
    assert.match(context.stdout, expected)
  })
}

test('fleet failover-test prints a restore command with the same kubeconfig and impersonated user', async () => {
  const { context, run } = createFixture()
  await run({ kubeconfig: 'k', as: 'ann', asGroup: ['x y'] })
  assert.match(context.stdout, /\n {2}kubectl --kubeconfig k --context a --as ann --as-group 'x y' scale /)
})

const URLS = [
  { spec: { address: '2001:db8::1', hostnames: ['shop.example.com'] }, expected: 'http://[2001:db8::1]/' },
  { spec: { hostnames: ['shop.example.com'] }, expected: 'http://shop.example.com/' },
]
for (const { spec, expected } of URLS) {
  test(`fleet failover-test requests ${expected} by default`, async () => {
    const { state, run } = createFixture({ service: { spec } })
    assert.deepEqual([await run(), [...state.urls]], [0, [expected]])
  })
}

test('fleet failover-test restores the replicas when interrupted with Ctrl-C', async () => {
  const { context, state, run } = createFixture()
  context.clock.after(4000, () => context.interrupt())
  assert.deepEqual([await run(), state.scaled], [2, DOWN_AND_UP])
  assert.match(context.stderr, /interrupted; the replicas are restored/)
})

test('fleet failover-test restores the replicas after an unexpected exception', async () => {
  const { state, run } = createFixture()
  state.onScale = (change) => assert.notEqual(change, 'cache=0', 'a bug')
  await assert.rejects(run(), /a bug/)
  assert.deepEqual(state.scaled, ['shop=0', 'shop=2', 'cache=1'])
})

const RESTORE_FAILURES = [
  { name: 'retries a failed restore', times: 4, status: 0, restored: ['cache=1', 'shop=2'], expected: /^$/ },
  {
    name: 'restores the other workloads and prints the command if a restore keeps failing',
    times: 5,
    status: 2,
    restored: ['cache=1'],
    expected: /^error: cannot restore deployment\/shop: .*Run: kubectl --context a scale .* --replicas=2\n$/,
  },
]
for (const { name, times, status, restored, expected } of RESTORE_FAILURES) {
  test(`fleet failover-test ${name}`, async () => {
    const { context, api, state, run } = createFixture()
    api.fail(({ body }) => getNestedField(body, 'spec', 'replicas') === 2, 'timeout', { times })
    assert.deepEqual([await run(), state.scaled.slice(2)], [status, restored])
    assert.match(context.stderr, expected)
  })
}

for (const dryRun of ['client', 'server'] as const) {
  test(`fleet failover-test --dry-run=${dryRun} scales and requests nothing`, async () => {
    const { context, state, run } = createFixture()
    assert.deepEqual([await run({ dryRun }), state.scaled, state.urls.size], [0, [], 0])
    assert.match(context.stdout, /^Would scale deployment\/shop, statefulset\/cache in cluster a to 0 /)
  })
}

test('fleet failover-test fails if the status names another cluster, but that one never responds', async () => {
  const { context, state, run } = createFixture()
  const sendRequest = () => Promise.resolve(state.scaled.at(-1) === 'cache=0' ? 0 : 200)
  assert.deepEqual([await run({ sendRequest }), state.scaled], [1, DOWN_AND_UP])
  assert.match(context.stdout, /\nfailed: requests failed for more than 10 s\n$/)
})

test('fleet failover-test keeps the workloads down until requests succeed without them', async () => {
  const { context, state, run } = createFixture()
  state.gapMs = 8000
  assert.equal(await run(), 0)
  assert.match(context.stdout, /\nafterwards +\d+ requests, none failed\n/)
})
