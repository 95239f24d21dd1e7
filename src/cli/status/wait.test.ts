// SPDX-License-Identifier: Apache-2.0
/** Tests `status --wait` from its command line, against an in-memory API server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { CONFIGURATION_STATES, DAEMON_SETS, NODES, PODS } from '../../kube/api-resources.ts'
import { setCommandRunner } from '../commands/define-command.ts'
import { createProgram, PLUGIN_NAME } from '../commands/program.ts'

/** Runs `status` with these flags, and returns its exit status and its duration on the simulated clock. */
async function runWithFlags(context: FakeCommandContext, ...flags: readonly string[]) {
  const program = createProgram(PLUGIN_NAME)
  for (const command of program.commands) command.configureOutput({ writeErr: () => {} })
  let status = Number.NaN
  setCommandRunner(program, async (_, run) => void (status = await context.run(run)))

  const startMs = context.clock.monotonicMs()
  await program.parseAsync(['status', ...flags], { from: 'user' })
  return { status, elapsedMs: context.clock.monotonicMs() - startMs }
}

test('status --wait prints the same as status, at once, if the cluster is healthy', async () => {
  const context = createDiagnosedCluster()
  await runWithFlags(context)
  const expected = context.stdout

  assert.deepEqual(await runWithFlags(context, '--wait'), { status: 0, elapsedMs: 0 })
  assert.equal(context.stdout, expected)
  assert.deepEqual(context.progress, [])
})

test('status --wait outlasts API errors and problems, names each once, and prints only the last result', async () => {
  const context = createDiagnosedCluster()
  const { cluster, clock } = context
  cluster.stopLeader()
  clock.after(5000, cluster.api.fail({ resource: 'ipaddresspools' }, 'unavailable'))
  clock.after(11_000, () => cluster.setLeader())

  assert.deepEqual(await runWithFlags(context, '--wait', '-o', 'json'), { status: 0, elapsedMs: 12_000 })
  assert.deepEqual(JSON.parse(context.stdout).findings, [])
  assert.equal(context.stderr, '')
  assert.equal(context.progress.length, 2)
  assert.match(context.progress[0] ?? '', /^Waiting: .*ipaddresspools/)
  assert.match(context.progress[1] ?? '', /^Waiting: No controller is the leader/)
})

test('status --wait prints the last result after five minutes, and exits with its status', async () => {
  const context = createDiagnosedCluster()
  context.cluster.stopLeader()

  assert.deepEqual(await runWithFlags(context, '--wait'), { status: 1, elapsedMs: 300_000 })
  assert.equal(context.stdout.match(/^No controller is the leader/gm)?.length, 1)
  assert.match(context.stderr, /^Timed out/)
})

test('status --wait keeps waiting while a check cannot run, and says why', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.fail({ resource: 'leases' }, 'forbidden')

  assert.deepEqual(await runWithFlags(context, '--wait', '--timeout=5s'), { status: 2, elapsedMs: 5000 })
  assert.match(context.stdout, /^Some checks could not run/)
  assert.match(context.progress.join('\n'), /^Waiting: Some checks could not run.*leases.*$/)
})

test('status --wait prints the error and no outdated result if the last read has failed', async () => {
  const context = createDiagnosedCluster()
  context.cluster.stopLeader()
  context.clock.after(3000, () => context.cluster.api.fail({ resource: 'ipaddresspools' }, 'unavailable'))

  assert.deepEqual(await runWithFlags(context, '--wait', '--timeout=10s'), { status: 2, elapsedMs: 10_000 })
  assert.equal(context.stdout, '')
  assert.match(context.stderr, /^error: /m)
})

test('status --wait rejects an invalid output template before it waits', async () => {
  const context = createDiagnosedCluster()
  context.cluster.stopLeader()

  assert.deepEqual(await runWithFlags(context, '--wait', '-o', 'jsonpath={.a['), { status: 2, elapsedMs: 0 })
  assert.match(context.stderr, /invalid JSONPath template/)
})

test('status rejects --wait with --watch, and --timeout without --wait', async () => {
  const context = createDiagnosedCluster()
  await assert.rejects(runWithFlags(context, '--wait', '--watch'), { code: 'commander.conflictingOption' })

  assert.equal((await runWithFlags(context, '--timeout=1m')).status, 2)
  assert.match(context.stderr, /^error: --timeout needs --wait/)
  assert.deepEqual(context.cluster.api.requests, [])
})

const SPEAKER_LABELS = { component: 'speaker' }

/** Puts a speaker Pod that has just been created on a node. */
function putNewSpeaker({ cluster, clock }: FakeCommandContext, node: number, stage: 'creating' | 'running' | 'ready') {
  const creationTimestamp = new Date(clock.wallMs()).toISOString()
  const state = stage === 'creating' ? { waiting: { reason: 'ContainerCreating' } } : { running: {} }
  cluster.api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: `speaker-${node}`, labels: SPEAKER_LABELS, creationTimestamp },
    spec: { nodeName: `node-${node}` },
    status: {
      phase: stage === 'creating' ? 'Pending' : 'Running',
      conditions: [{ type: 'Ready', status: stage === 'ready' ? 'True' : 'False' }],
      containerStatuses: [{ name: 'speaker', state }],
    },
  })
}

/** Returns a healthy cluster to which node-2 has been added, without a speaker Pod. */
function createGrownCluster(nodeChanges: object = {}): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(NODES, buildNodeObject('node-2'))
  api.patch(NODES, { name: 'node-2' }, nodeChanges)
  api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: 'speaker-node-2' } })

  const managedFields = [{ time: new Date(context.clock.wallMs()).toISOString() }]
  api.put(DAEMON_SETS, {
    metadata: { namespace: NAMESPACE, name: 'speaker', managedFields },
    spec: { template: { metadata: { labels: SPEAKER_LABELS } } },
    status: { observedGeneration: 1, desiredNumberScheduled: 2 },
  })
  return context
}

for (const stage of ['missing', 'creating', 'running'] as const) {
  test(`status --wait waits until a speaker whose Pod is ${stage} is ready, although status exits with 0`, async () => {
    const context = createGrownCluster()
    if (stage !== 'missing') putNewSpeaker(context, 2, stage)
    context.clock.after(7000, () => putNewSpeaker(context, 2, 'ready'))
    assert.equal((await runWithFlags(context)).status, 0)

    assert.deepEqual(await runWithFlags(context, '--wait'), { status: 0, elapsedMs: 8000 })
    assert.deepEqual(context.progress, ['Waiting: A speaker is starting on node-2.'])
    assert.match(context.stdout, /2 of 2 can announce/)
  })
}

test('status --wait waits for the end of a boot delay, although status exits with 0', async () => {
  const context = createGrownCluster()
  const report = (conditions: readonly object[]) =>
    context.cluster.api.put(CONFIGURATION_STATES, {
      metadata: { namespace: NAMESPACE, name: 'speaker-node-2' },
      status: { conditions },
    })
  putNewSpeaker(context, 2, 'ready')
  report([{ type: 'metallb.io/bootDelay', status: 'True', message: 'It waits until noon.' }])
  context.clock.after(7000, () => report([]))

  assert.equal((await runWithFlags(context)).status, 0)
  assert.deepEqual(await runWithFlags(context, '--wait'), { status: 0, elapsedMs: 8000 })
})

test('status --wait exits with 1 if the only speaker is still starting at the timeout', async () => {
  const context = createDiagnosedCluster()
  putNewSpeaker(context, 1, 'running')

  assert.deepEqual(await runWithFlags(context, '--wait', '--timeout=5s'), { status: 1, elapsedMs: 5000 })
  assert.match(context.stderr, /^Timed out/)
})

for (const [name, changes] of Object.entries({
  drained: { metadata: { annotations: { 'metallb.io/drain': 'kernel' } } },
  cordoned: { spec: { unschedulable: true } },
})) {
  test(`status --wait does not wait for the speaker of a ${name} node`, async () => {
    const context = createGrownCluster(changes)
    putNewSpeaker(context, 2, 'creating')

    assert.deepEqual(await runWithFlags(context, '--wait'), { status: 0, elapsedMs: 0 })
  })
}
