// SPDX-License-Identifier: Apache-2.0
/** Tests what may stop `runRevert`, and the next step that each stop names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeRevertCluster, SPEAKERS } from '../../../../test/framework/fake/revert-cluster.ts'
import {
  BGP_PEERS,
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  NODES,
  SERVICE_BGP_STATUSES,
} from '../../../kube/api-resources.ts'

const { namespace } = SPEAKERS
const PEER = { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.254' }

const listReplacedNodes = ({ log }: FakeRevertCluster) =>
  log.flatMap((line) => /^delete old-(.*)/.exec(line)?.[1] ?? [])
const listAskedNodes = ({ context }: FakeRevertCluster) => context.prompts.map((prompt) => /n\d/.exec(prompt)?.[0])

for (const { name, owner, verdict, expected } of [
  { name: 'controller', owner: 'controller', verdict: 'Valid', expected: 0 },
  { name: 'controller', owner: 'controller', verdict: 'Invalid', expected: 1 },
  { name: 'speaker-n1', owner: 'new-n1', verdict: 'Valid', expected: 0 },
]) {
  test(`runRevert exits with ${expected} if our error hides MetalLB's verdict ${verdict} in ConfigurationState ${name}`, async () => {
    const cluster = new FakeRevertCluster({ configuration: null })
    const { api, context } = cluster
    const report = (state: string, uid: string, status: object) =>
      api.put(CONFIGURATION_STATES, { metadata: { namespace, name: state, ownerReferences: [{ uid }] }, status })
    cluster.applyMetallb('OnDelete')
    for (const node of ['n1', 'n2']) report(`speaker-${node}`, `new-${node}`, { result: 'Valid' })
    report(name, owner, { result: 'Invalid', errorSummary: 'ours', conditions: [{ type: 'metallb.io/rbacDenied' }] })
    api.onWrite((write) => {
      if (write.verb === 'delete' && write.name === name) {
        context.clock.after(500, () => report(name, owner, { result: verdict, errorSummary: 'theirs' }))
      }
    })
    assert.equal(await cluster.run({ upgrade: null }), expected)
    assert.deepEqual(listReplacedNodes(cluster), expected === 0 ? ['n1', 'n2'] : [])
    assert.match(context.stderr, expected === 0 ? /^$/ : /rejects the configuration.*: theirs/)
  })
}

for (const bgpMode of ['native', 'frr', 'frr-k8s']) {
  test(`runRevert in ${bgpMode} mode refuses GTSM, and names the order in which to turn it off`, async () => {
    const cluster = new FakeRevertCluster({ bgpMode })
    cluster.api.put(BGP_PEERS, { metadata: { namespace, name: 'a' }, spec: { ...PEER, ttlSecurityHops: 1 } })
    assert.deepEqual([await cluster.run({ isConfirmed: true }), cluster.log, cluster.api.writes], [1, [], []])
    assert.match(
      cluster.context.stdout,
      /BGPPeer a spec\.ttlSecurityHops: MetalLB lacks GTSM; first remove this field, then .* one router at a time$/m,
    )
  })
}

test('runRevert in native mode stops after the first node until the operator confirms it, even with --yes', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'native' })
  const { context } = cluster
  cluster.api.put(BGP_PEERS, { metadata: { namespace, name: 'a' }, spec: PEER })
  for (const answer of [null, false]) {
    context.answer = answer
    assert.equal(await cluster.run({ isConfirmed: true, connection: { context: 'prod' } }), 2)
    assert.deepEqual(listReplacedNodes(cluster), ['n1'])
    assert.match(context.stdout, /These cannot be verified:\n.*you are asked after the first node/)
    assert.match(context.stdout, /^n1: .*; 3 of 3 BGP sessions are confirmed to be up$/m)
    assert.match(context.stderr, /^error: nobody has confirmed that node n1 announces; confirm it in a terminal$/m)
    assert.match(
      context.stderr,
      /^If a router requires GTSM.*speaker:\n +kubectl --context=prod -n metallb-system delete pod new-n1$/m,
    )
  }
  context.answer = true
  assert.equal(await cluster.run(), 0)
  assert.deepEqual(listAskedNodes(cluster), ['n1', 'n1', 'n1'])
  assert.equal(context.prompts[0], 'Check n1 on each router, or for Layer 2 from a client. Does it announce?')
})

test('runRevert in native mode remembers the confirmation when it resumes', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'native' })
  cluster.context.answer = true
  cluster.api.onWrite(({ name }) => {
    if (name === 'old-n2') cluster.context.interrupt()
  })
  assert.equal(await cluster.run(), 2)
  assert.equal(await cluster.run(), 0)
  assert.deepEqual(listAskedNodes(cluster), ['n1'])
})

test('runRevert in native mode takes --skip-node as the answer for the node that it asked about', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'native' })
  assert.equal(await cluster.run(), 2)
  assert.equal(await cluster.run({ skippedNodes: ['n1'] }), 2)
  assert.match(cluster.context.stdout, /^The revert to MetalLB \S+ is finished\.$/m)
  assert.deepEqual(listAskedNodes(cluster), ['n1'])
})

test('runRevert in native mode asks about the second node if the first is skipped before any question', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'native' })
  assert.equal(await cluster.run({ skippedNodes: ['n1'] }), 2)
  assert.deepEqual(listAskedNodes(cluster), ['n2'])
})

test('runRevert in native mode does not ask about a node without BGP peers', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'native' })
  cluster.api.delete(SERVICE_BGP_STATUSES, { namespace, name: 'n1' })
  for (const peer of ['a', 'b', 'unused', 'down']) {
    cluster.api.delete(BGP_SESSION_STATES, { namespace, name: `n1-${peer}` })
  }
  assert.equal(await cluster.run(), 2)
  assert.deepEqual(listAskedNodes(cluster), ['n2'])
})

for (const releaseStatus of ['pending-upgrade', 'pending-rollback']) {
  test(`runRevert names the command that deletes a Helm revision with the status ${releaseStatus}`, async () => {
    const cluster = new FakeRevertCluster({ releaseStatus })
    assert.deepEqual([await cluster.run({ connection: { context: 'prod' } }), cluster.log], [2, []])
    const command = `kubectl --context=prod -n metallb-system delete secret -l owner=helm,name=lb,status=${releaseStatus}`
    assert.equal(
      cluster.context.stderr,
      `error: the Helm release lb has the status ${releaseStatus}. If no Helm is running, do not use helm rollback, but delete that revision and repeat the command that was interrupted: ${command}\n`,
    )
  })
}

test('runRevert changes nothing if the last Helm upgrade has failed, as in a take-over that timed out', async () => {
  const cluster = new FakeRevertCluster({ releaseStatus: 'failed' })

  assert.deepEqual([await cluster.run(), cluster.log, cluster.api.writes], [2, [], []])
  assert.match(cluster.context.stderr, /last upgrade of the Helm release lb has failed.* without --wait/)
})

test('runRevert resumes after its own Helm upgrade has failed', async () => {
  const cluster = new FakeRevertCluster({ helmFailsAt: 0 })
  assert.equal(await cluster.run(), 2)

  Object.assign(cluster.behavior, { helmFailsAt: null, releaseStatus: 'failed' })

  assert.equal(await cluster.run(), 0)
})

for (const status of ['Unknown', 'False']) {
  test(`runRevert changes nothing until a node whose condition Ready is ${status} is skipped`, async () => {
    const cluster = new FakeRevertCluster()
    const putNode = (name: string, ready: string) =>
      cluster.api.put(NODES, { metadata: { name }, status: { conditions: [{ type: 'Ready', status: ready }] } })
    putNode('n1', 'True')
    putNode('n2', status)
    putNode('without-speaker', status)

    assert.deepEqual([await cluster.run({ isConfirmed: true }), cluster.log, cluster.api.writes], [2, [], []])
    assert.match(cluster.context.stderr, /^error: node n2 is not Ready; repair it, or add --skip-node n2$/m)

    await cluster.run({ skippedNodes: ['n2'] })

    assert.deepEqual(listReplacedNodes(cluster), ['n1', 'n2'])
  })
}
