// SPDX-License-Identifier: Apache-2.0
/** Tests `fleet switch` against three fake clusters whose fleet controllers react immediately. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import {
  buildGlobalService,
  buildMembers,
  type GlobalServiceChanges,
} from '../../../../test/framework/fake/cli-fleet.ts'
import { GLOBAL_SERVICES } from '../../../kube/api-resources.ts'
import { getNestedString } from '../../../lib/unstructured.ts'
import { SWITCHED_TO_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { type FleetSwitchOptions, runFleetSwitch } from './switch.ts'

const ALL = ['a', 'b', 'c'] as const
const THREE_SERVICES = [
  { name: 'app', order: '10' },
  { name: 'db', order: '-1', spec: { hostnames: ['db.example.com'], ttl: '7s' } },
  { order: '9' },
]
const listExpectedWrites = (name: string) => [`${name} c=`, `${name} b=c`, `${name} a=c`]
const getSwitchedTo = (object: unknown) => getNestedString(object, 'metadata', 'annotations', SWITCHED_TO_ANNOTATION)

/** Once the serving cluster a is annotated, all clusters report that the target serves. */
function createFleet(services: readonly GlobalServiceChanges[] = [{}]) {
  const context = new FakeCommandContext(ALL)
  const getApi = (cluster: string) => context.getCluster(cluster).api
  const state = { written: [] as string[], times: [] as number[], frozen: '' }
  for (const cluster of ALL) {
    getApi(cluster).put(GLOBAL_SERVICES, ...services.map((service) => buildGlobalService(cluster, service)))
    getApi(cluster).onWrite(({ namespace, name, body }) => {
      const to = getSwitchedTo(body)
      state.written.push(`${name} ${cluster}=${to}`)
      state.times.push(context.clock.monotonicMs())
      if (state.frozen === cluster) return
      getApi(cluster).patch(GLOBAL_SERVICES, { namespace, name }, { status: { drained: to !== '' } })
      const status = { traffic: to || 'a', message: `${to || 'a'} serves` }
      for (const each of cluster === 'a' ? ALL : [])
        getApi(each).patch(GLOBAL_SERVICES, { namespace, name }, { status })
    })
  }
  const run = (options: Partial<FleetSwitchOptions>, ...names: readonly string[]) =>
    context.run(() => runFleetSwitch(context, names, { dryRun: 'none', yes: true, ...options }))
  const listAnnotations = (name = 'shop') =>
    ALL.map((cluster) => getSwitchedTo(getApi(cluster).get(GLOBAL_SERVICES, { namespace: 'd', name })))
  return { context, getApi, state, run, listAnnotations }
}

const WITHOUT_CHANGES: readonly Readonly<{
  name: string
  options: Partial<FleetSwitchOptions>
  services?: readonly GlobalServiceChanges[]
  unreachable?: string
  answer?: boolean
  status: number
  expected: RegExp
}>[] = [
  {
    name: 'in a dry run',
    options: { to: 'b', dryRun: 'client' },
    status: 0,
    expected: /^move +d\/shop: from a to b\n$/,
  },
  { name: 'in a server-side dry run', options: { to: 'b', dryRun: 'server' }, status: 0, expected: /^move .*\n$/ },
  {
    name: 'if a cluster is unreachable',
    options: { to: 'b' },
    unreachable: 'c',
    status: 1,
    expected: /^blocked +d\/shop: cannot read it in cluster c[^]*Warning: cannot use context c: /,
  },
  {
    name: 'in a dry run that skips an unreachable cluster with --without',
    options: { to: 'b', without: ['c'], dryRun: 'client' },
    unreachable: 'c',
    status: 0,
    expected: /^move .*\n$/,
  },
  {
    name: 'if another cluster of --contexts is unreachable than that of --without',
    options: { to: 'b', contexts: ALL, without: ['c'] },
    unreachable: 'a',
    status: 2,
    expected: /^error: cannot use context a, so nothing was changed/,
  },
  {
    name: 'if an unusable context turns out to belong to a cluster that --without does not name',
    options: { to: 'b', contexts: ['a', 'b'], without: ['c'] },
    unreachable: 'a',
    status: 1,
    expected: /^blocked +d\/shop: cannot read it in cluster a[^]*Warning: cannot use context a: /,
  },
  {
    name: 'if the target is unreachable',
    options: { to: 'b' },
    unreachable: 'b',
    status: 2,
    expected: /^error: cannot use context b: /,
  },
  { name: 'without a target', options: {}, status: 2, expected: /either --to CLUSTER or --back/ },
  { name: 'if --without excludes the target', options: { to: 'b', without: ['b'] }, status: 2, expected: /excludes/ },
  {
    name: 'if --contexts lacks the target',
    options: { to: 'b', contexts: ['a', 'c'] },
    status: 2,
    expected: /found no context for cluster b, only for a, c/,
  },
  {
    name: 'if two contexts claim the same cluster name',
    options: { to: 'b', contexts: ['a', 'b'] },
    services: [{ status: { cluster: 'b' } }],
    status: 2,
    expected: /contexts a and b both belong to a cluster named b/,
  },
  {
    name: 'if one of the GlobalServices cannot move',
    options: { to: 'c' },
    services: [...THREE_SERVICES, { name: 'last', order: '99', status: { endpoints: 0 } }],
    status: 1,
    expected: /blocked +d\/last: c has no endpoints\nNothing was changed/,
  },
  {
    name: 'if the name of a GlobalService looks like a flag',
    options: { to: 'c' },
    services: [{ name: '--all' }],
    status: 2,
    expected: /the name of GlobalService "d\/--all" is invalid/,
  },
  { name: 'without a terminal or --yes', options: { to: 'b', yes: false }, status: 2, expected: /confirm with --yes/ },
  {
    name: 'if the user declines',
    options: { to: 'b', yes: false },
    answer: false,
    status: 1,
    expected: /Nothing was changed\n$/,
  },
]
for (const { name, options, services, unreachable, answer = null, status, expected } of WITHOUT_CHANGES) {
  test(`fleet switch changes nothing ${name}`, async () => {
    const { context, getApi, state, run } = createFleet(services)
    context.answer = answer
    if (unreachable) getApi(unreachable).fail({}, 'unavailable')
    assert.deepEqual([await run(options), state.written], [status, []], context.stdout + context.stderr)
    assert.match(context.stdout + context.stderr, expected)
  })
}

test('fleet switch moves GlobalServices in their switch-order, annotates the serving cluster last, and waits for the DNS TTL', async () => {
  const { context, getApi, state, run } = createFleet(THREE_SERVICES)
  const startMs = context.clock.monotonicMs()
  assert.equal(await run({ to: 'c' }), 0)
  assert.deepEqual(state.written, ['db', 'shop', 'app'].flatMap(listExpectedWrites))
  assert.deepEqual(
    state.times.map((ms) => ms - startMs),
    [0, 0, 0, 7000, 7000, 7000, 7000, 7000, 7000],
  )
  assert.deepEqual(new Set(getApi('a').writes.map(({ query }) => query?.['fieldManager'])), new Set(['metallb-fleet']))
})

test('fleet switch moves only the named GlobalServices, in the given order', async () => {
  const { context, state, run } = createFleet(THREE_SERVICES)
  context.getCluster('c').objectNamespace = 'd'
  assert.equal(await run({ to: 'c' }, 'd/app', 'shop'), 0)
  assert.deepEqual(state.written, ['app', 'shop'].flatMap(listExpectedWrites))
  assert.match(context.stdout, /To switch back, run: kubectl metallb fleet switch --back d\/app d\/shop --context c\n$/)
})

for (const { name, contexts, isReachable } of [
  { name: 'is unreachable', contexts: ALL, isReachable: false },
  { name: 'has an unusable context of another name', contexts: ['a', 'b', 'admin@c'], isReachable: false },
  { name: 'is reachable', contexts: ALL, isReachable: true },
]) {
  test(`fleet switch --contexts skips a cluster of --without that ${name}`, async () => {
    const { getApi, state, run } = createFleet()
    if (!isReachable) getApi('c').fail({}, 'unavailable')
    assert.deepEqual([await run({ to: 'b', contexts, without: ['c'] }), state.written], [0, ['shop b=', 'shop a=b']])
    assert.deepEqual(getApi('c').requests, [])
  })
}

test('fleet switch --back returns the traffic to the first cluster and leaves no annotation', async () => {
  const { context, run, listAnnotations } = createFleet()
  await run({ to: 'b' })
  assert.deepEqual(listAnnotations(), ['b', '', 'b'])
  assert.deepEqual([await run({ back: true }), listAnnotations()], [0, ['', '', '']])
  assert.match(context.stdout, /\nmoved +d\/shop: a serves\n$/)
})

type Fleet = ReturnType<typeof createFleet>
const FAILURES: readonly Readonly<{ name: string; inject(fleet: Fleet): void; status: number; expected: RegExp }>[] = [
  {
    name: 'a timeout',
    inject: ({ state }) => void (state.frozen = 'a'),
    status: 1,
    expected: /failed +d\/shop: timed out after 60 s waiting for cluster a: a serves\n/,
  },
  {
    name: 'Ctrl-C',
    inject: ({ context, getApi }) => getApi('b').onWrite(() => context.interrupt()),
    status: 2,
    expected: /failed +d\/shop: interrupted\n/,
  },
  {
    name: 'a failed write',
    inject: ({ getApi }) => void getApi('a').fail({ verb: 'patch' }, 'timeout', { times: 1 }),
    status: 2,
    expected: /failed +d\/shop: the API server is unreachable or slow/,
  },
]
for (const { name, inject, status, expected } of FAILURES) {
  test(`fleet switch restores the previous annotations after ${name}`, async () => {
    const fleet = createFleet()
    const metadata = { annotations: { [SWITCHED_TO_ANNOTATION]: 'a' } }
    fleet.getApi('c').patch(GLOBAL_SERVICES, { namespace: 'd', name: 'shop' }, { metadata })
    inject(fleet)
    assert.deepEqual([await fleet.run({ to: 'c' }), fleet.listAnnotations()], [status, ['', '', 'a']])
    assert.equal(fleet.state.written.at(-1), 'shop c=a')
    assert.match(fleet.context.stdout, expected)
    assert.match(fleet.context.stdout, /\nrestored d\/shop: its annotations are as before\nStopped\./)
  })
}

test('fleet switch names the cluster in which it cannot restore the annotation, and restores the others', async () => {
  const { context, getApi, run, listAnnotations } = createFleet()
  getApi('a').fail({ verb: 'patch' }, 'timeout')
  assert.deepEqual([await run({ to: 'c' }), listAnnotations()], [2, ['', '', '']])
  assert.match(context.stdout, /cannot restore the annotation fleet\.metallb\.io\/switched-to in cluster a: /)
  assert.doesNotMatch(context.stdout, /^restored/m)
})

test('fleet switch stops at a GlobalService whose target has failed since the preview, and resumes when run again', async () => {
  const { context, getApi, state, run } = createFleet(THREE_SERVICES)
  const setEndpoints = (endpoints: number) =>
    getApi('c').patch(GLOBAL_SERVICES, { namespace: 'd', name: 'shop' }, { status: { endpoints } })
  context.clock.after(1000, () => setEndpoints(0))
  assert.deepEqual([await run({ to: 'c' }), state.written], [1, listExpectedWrites('db')])
  assert.match(context.stdout, /blocked +d\/shop: c has no endpoints\nStopped\./)
  setEndpoints(2)
  assert.deepEqual([await run({ to: 'c' }), state.written], [0, ['db', 'shop', 'app'].flatMap(listExpectedWrites)])
})
