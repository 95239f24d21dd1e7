// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import {
  buildGlobalService,
  CONTROL_CHARACTER,
  type GlobalServiceChanges,
  TERMINAL_INJECTION,
} from '../../../../test/framework/fake/cli-fleet.ts'
import { GLOBAL_SERVICES } from '../../../kube/api-resources.ts'
import { DRAIN_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { runFleetDrain, runFleetUndrain } from './drain.ts'
import { evaluateDrain, getDrainExitStatus } from './drain-report.ts'
import { parseGlobalServiceCopy } from './global-services.ts'

const buildCopies = (status: object) => [parseGlobalServiceCopy(buildGlobalService('a', { status }))]

const OUTCOMES = [
  { name: 'another cluster has taken over', before: 'a', after: 'b', drained: true, expected: ['moved'], status: 0 },
  { name: 'the cluster still serves', before: 'a', after: 'a,b', drained: true, expected: ['remains'], status: 1 },
  { name: 'the cluster has begun to serve', before: 'b', after: 'a', drained: true, expected: ['remains'], status: 1 },
  { name: 'no cluster serves afterwards', before: 'a', after: '', drained: true, expected: ['outage'], status: 1 },
  { name: 'only a similar name serves', before: 'aa', after: 'aa', drained: true, expected: [], status: 0 },
  { name: 'the status predates the drain', before: 'b', after: 'b', drained: false, expected: ['unknown'], status: 2 },
]
for (const { name, before, after, drained, expected, status } of OUTCOMES) {
  test(`evaluateDrain reports ${expected[0] ?? 'nothing'} if ${name}`, () => {
    const outcomes = evaluateDrain('a', buildCopies({ traffic: before }), buildCopies({ traffic: after, drained }))
    assert.deepEqual([outcomes.map(({ outcome }) => outcome), getDrainExitStatus(outcomes)], [expected, status])
  })
}

/** Creates cluster a, whose fleet controller writes `status` one second after an annotation has changed. */
function createContext(status: object, services: readonly GlobalServiceChanges[] = [{}]): FakeCommandContext {
  const context = new FakeCommandContext(['a'])
  const { api } = context.cluster
  api.put(GLOBAL_SERVICES, ...services.map((service) => buildGlobalService('a', service)))
  api.onWrite(({ namespace, name }) =>
    context.clock.after(1000, () => api.patch(GLOBAL_SERVICES, { namespace, name }, { status })),
  )
  return context
}

test('fleet drain annotates the GlobalServices under its own field manager and waits for the takeover', async () => {
  const context = createContext({ drained: true, traffic: 'b', message: 'cluster b serves the traffic' })
  assert.equal(await context.run(() => runFleetDrain(context, 'a', { dryRun: 'none' })), 0)
  assert.equal(context.stdout, 'moved    d/shop: cluster b serves the traffic\n')
  assert.partialDeepStrictEqual(context.cluster.api.writes, [
    { query: { fieldManager: 'metallb-fleet' }, body: { metadata: { annotations: { [DRAIN_ANNOTATION]: 'true' } } } },
  ])
})

test('fleet drain does not let a status message forge a line or control the terminal', async () => {
  const context = createContext({
    drained: true,
    message: `cluster a serves the traffic${TERMINAL_INJECTION}\nmoved    d/b: b`,
  })
  assert.equal(await context.run(() => runFleetDrain(context, 'a', { dryRun: 'none' })), 1)
  assert.match(context.stdout, /^remains {2}d\/shop: cluster a serves[^\n]*\n$/)
  assert.doesNotMatch(context.stdout, CONTROL_CHARACTER)
})

test('fleet drain says how to continue or undo it when interrupted between two GlobalServices', async () => {
  const context = createContext({}, [{}, { name: 'wiki' }])
  context.cluster.api.onWrite(() => context.interrupt())
  assert.equal(await context.run(() => runFleetDrain(context, 'a', { dryRun: 'none' })), 2)
  assert.equal(context.cluster.api.writes.length, 1)
  assert.match(context.stderr, /may be partly drained\. .* fleet drain a\. .* fleet undrain a\n$/)
})

const WITHOUT_WRITES = [
  { name: 'another cluster', cluster: 'b', dryRun: 'none', status: 2, expected: /belongs to cluster a, not b/ },
  { name: 'a dry run', cluster: 'a', dryRun: 'client', status: 0, expected: /\(dry run\)/ },
] as const
for (const [command, run] of Object.entries({ drain: runFleetDrain, undrain: runFleetUndrain })) {
  for (const { name, cluster, dryRun, status, expected } of WITHOUT_WRITES) {
    test(`fleet ${command} writes nothing for ${name}`, async () => {
      const context = createContext({}, [{ drain: 'true' }, { name: 'wiki' }])
      assert.deepEqual(
        [await context.run(() => run(context, cluster, { dryRun })), context.cluster.api.writes],
        [status, []],
      )
      assert.match(context.stdout + context.stderr, expected)
    })
  }
}

test('fleet undrain removes the drain annotation', async () => {
  const context = createContext({}, [{ drain: 'true' }])
  assert.equal(await context.run(() => runFleetUndrain(context, 'a', { dryRun: 'none' })), 0)
  assert.deepEqual(
    context.cluster.api.writes.map(({ body }) => body),
    [{ metadata: { annotations: { [DRAIN_ANNOTATION]: null } } }],
  )
  assert.equal(context.stdout, 'Cluster a is no longer drained\n')
})

test('fleet drain does not report success when run again while its drain leaves a GlobalService without a serving cluster', async () => {
  const context = createContext({ drained: true, traffic: '', message: 'no cluster serves' })
  for (const attempt of ['first', 'second']) {
    assert.equal(await context.run(() => runFleetDrain(context, 'a', { dryRun: 'none' })), 1, attempt)
    assert.equal(context.stdout, 'outage   d/shop: no cluster serves\n')
  }
})

test('fleet drain --dry-run lists the GlobalServices that the cluster serves', async () => {
  const context = createContext({}, [{ status: { traffic: 'a,b', message: 'clusters a and b serve the traffic' } }])

  assert.equal(await context.run(() => runFleetDrain(context, 'a', { dryRun: 'client' })), 0)

  assert.equal(
    context.stdout,
    'drain    d/shop: clusters a and b serve the traffic\nCluster a would be drained (dry run)\n',
  )
})
