// SPDX-License-Identifier: Apache-2.0
/** Tests what the commands say about an installation whose Pods have not started, or have not reported yet. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  createDiagnosedCluster,
  publishReport,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { CONFIGURATION_STATES, NODES, PODS } from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const TABLE = { output: 'table' } as const

async function printStatus(context: FakeCommandContext): Promise<string> {
  await context.run(() => runStatus(context, TABLE))
  return context.stdout.replaceAll(/\s+/g, ' ')
}

async function explainWeb(context: FakeCommandContext): Promise<string> {
  await context.run(() => runExplain(context, ['service', 'default/web'], TABLE))
  return context.stdout.replaceAll(/\s+/g, ' ')
}

function createInstallation(controllerStatus: object): FakeCommandContext {
  const context = new FakeCommandContext()
  context.cluster.api.put(NODES, buildNodeObject('node-1'))
  context.cluster.api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: 'controller-1', labels: { app: 'metallb', component: 'controller' } },
    spec: { containers: [{ name: 'controller', image: 'localhost/controller:1' }] },
    status: controllerStatus,
  })
  return context
}

const waitFor = (reason: string) => ({
  conditions: [{ type: 'Ready', status: 'False' }],
  containerStatuses: [{ name: 'controller', state: { waiting: { reason } } }],
})

for (const { name, status, cause, advice } of [
  {
    name: 'an image that cannot be pulled',
    status: waitFor('ImagePullBackOff'),
    cause: /^The container controller is in ImagePullBackOff,/,
    advice: /localhost\/controller:1.*image\.registry/,
  },
  {
    name: 'a crash loop',
    status: waitFor('CrashLoopBackOff'),
    cause: /^The container controller is in CrashLoopBackOff,/,
    advice: /kubectl logs --previous/,
  },
  {
    name: 'an unschedulable controller',
    status: { conditions: [{ type: 'PodScheduled', status: 'False', message: 'Insufficient memory' }] },
    cause: /^0 of 1 controller are ready,/,
    advice: /Insufficient memory/,
  },
]) {
  test(`status names ${name} before the missing leader`, async () => {
    const text = await printStatus(createInstallation(status))
    const [before = '', ...others] = text.split(/no controller is the leader/i)

    assert.match(before, cause)
    assert.match(before, advice)
    assert.match(others[0] ?? '', /^\. \(noLeader\)/)
    assert.doesNotMatch(text, /create an IPAddressPool/)
  })
}

test('status advises creating a pool if a controller leads and has created none', async () => {
  const context = createInstallation({ conditions: [{ type: 'Ready', status: 'True' }] })
  context.cluster.setLeader()
  publishReport(context, { redactedObjects: [] })

  assert.match(await printStatus(context), /POOLS none: create an IPAddressPool/)
})

const NODE_1_STATE = { namespace: NAMESPACE, name: 'speaker-node-1' }

for (const { name, status } of [
  { name: 'has written no ConfigurationState', status: null },
  { name: 'has not reported since the first Service got its address', status: { autoForwarding: { offReason: '' } } },
]) {
  test(`status and explain do not say that forwarding is off on a node whose speaker ${name}`, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    api.put(CONFIGURATION_STATES, { metadata: NODE_1_STATE, status: { forwardedConnections: 0 } })
    api.put(NODES, buildNodeObject('node-2'))
    api.put(PODS, {
      metadata: { namespace: NAMESPACE, name: 'speaker-2', labels: { component: 'speaker' } },
      spec: { nodeName: 'node-2' },
      status: { phase: 'Running' },
    })
    if (status) api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: 'speaker-node-2' }, status })

    assert.deepEqual((await readClusterStatus(context)).findings, [])
    assert.match(await printStatus(context), /CONNECTIONS preserved on 1 of 1 nodes, unknown on 1 more, 0 forwarded/)

    const explanation = await explainWeb(context)
    assert.match(explanation, /OPEN CONNECTIONS/)
    assert.doesNotMatch(explanation, /forwarding is off/)
  })
}

test('explain service advises turning on forwarding only after a speaker has reported that it is off', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.delete(CONFIGURATION_STATES, NODE_1_STATE)
  assert.doesNotMatch(await explainWeb(context), /speaker\.connectionForwarding/)

  context.cluster.api.put(CONFIGURATION_STATES, { metadata: NODE_1_STATE, status: { result: 'Valid' } })
  assert.match(await explainWeb(context), /speaker\.connectionForwarding=true/)
})
