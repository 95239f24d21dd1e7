// SPDX-License-Identifier: Apache-2.0
/**
 * Runs `kubectl metallb drain` with the operator role, against a real API server and two speakers. The tests depend on
 * each other and run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { getNestedField } from '../../../../src/lib/unstructured.ts'
import { applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { buildEndpointSlice, buildService } from '../../../framework/apiserver/object-builders.ts'
import { MemberlistFixture } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { monotonicMs } from '../../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../../framework/netns/arp-prober.ts'
import { createOperatorKubeconfig } from './operator-user.ts'

const PLUGIN_PATH = join(import.meta.dirname, '../../../../bin/kubectl-metallb')
/**
 * Maximum outage in milliseconds. The client probes every 5 ms; detecting a crash takes at least 400 ms.
 */
const MAX_GAP_MS = 300
const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const MANUAL_FAILBACK_FLAGS = ['--l2-failback=manual']
const WEB_MOVED = 'default/web (layer2): moved, now announced by node-2\n'
let fixture: MemberlistFixture
let operatorKubeconfig: string
let prober: ArpProber
let drainedAtMs = 0

before(async () => {
  fixture = await MemberlistFixture.create()
  operatorKubeconfig = await createOperatorKubeconfig(fixture.server)
  const address = await fixture.createServiceOwnedBy('web', 'node-1')
  prober = new ArpProber(fixture.client, [address])
  await prober.waitUntilReady()
  await fixture.startSpeaker('node-1', MANUAL_FAILBACK_FLAGS)
  await fixture.startSpeaker('node-2', MANUAL_FAILBACK_FLAGS)
  await fixture.waitForBfdMesh()
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  await fixture.waitForL2Status('web', 'node-1')
})
after(async () => {
  await prober.stop()
  await fixture.close()
})

async function runPlugin(...args: readonly string[]): Promise<{ status: number | null; out: string; err: string }> {
  const env = { ...process.env, KUBECONFIG: operatorKubeconfig }
  const child = spawn(PLUGIN_PATH, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
  await ended
  return { status: child.exitCode, out, err }
}

test('drain hands the address to the other node before the drained node stops announcing, and prints what moved where', async () => {
  drainedAtMs = monotonicMs()
  const { status, out, err } = await runPlugin('drain', 'node/node-1', '--reason', 'new kernel', '--timeout', '30s')
  assert.equal(out, `${WEB_MOVED}node node-1 is drained and announces nothing\n`, err)
  const { metadata } = await fixture.server.client.get('/api/v1/nodes/node-1')
  assert.match(metadata.annotations?.['metallb.io/drain'] ?? '', /^new kernel, \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/)
  assert.equal(status, 0)
  await prober.waitForSoleOwner(fixture.getMac('node-2'))
})

test('a drain does not make the drained node repeat its nodeAssigned Event, which would look like a move back', async () => {
  const { items } = await fixture.server.client.list('/api/v1/events?fieldSelector=reason%3DnodeAssigned')
  const own = items.filter((event) => getNestedField(event, 'source', 'host') === 'node-1')
  assert.deepEqual(
    own.map((event) => getNestedField(event, 'count')),
    [1],
  )
})

test('undrain moves the address back to the node without an outage', async () => {
  const { status, out } = await runPlugin('undrain', 'node-1')
  assert.deepEqual([status, out], [0, 'node node-1 undrained\n'])
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  const [address = ''] = prober.ips
  const gapMs = prober.record.measureMaxReplyGapMs(address, { fromMs: drainedAtMs, toMs: monotonicMs() - 100 })
  assert.ok(gapMs <= MAX_GAP_MS, `no node replied for ${gapMs} ms`)
})

const isFailbackPending = (state: unknown) => JSON.stringify(state ?? {}).includes('kubectl metallb failback node-1')

test('with manual failback, a restarted node takes its address back only after the failback command', async () => {
  await fixture.getSpeaker('node-1').kill()
  await prober.waitForSoleOwner(fixture.getMac('node-2'))
  await fixture.startSpeaker('node-1', MANUAL_FAILBACK_FLAGS)
  await waitForObject(
    fixture.server.client,
    { path: STATES, name: 'speaker-node-1' },
    isFailbackPending,
    'node-1 reports a pending failback',
  )
  await prober.waitForSoleOwner(fixture.getMac('node-2'))
  const { status, out, err } = await runPlugin('failback', 'node-1')
  assert.deepEqual([status, out], [0, 'node node-1 has failed back\n'], err)
  assert.equal((await runPlugin('failback', '--all')).out, 'no speaker reports a pending failback; nothing to do\n')
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  await fixture.waitForL2Status('web', 'node-1')
})

/**
 * Forges a nodeDrained event for each second of the next minute. The `edit` role lets a tenant write events about
 * Nodes.
 */
async function forgeEvents(node: string): Promise<void> {
  for (let second = 0; second < 60; second++) {
    const lastTimestamp = `${new Date(Date.now() + second * 1000).toISOString().slice(0, 19)}Z`
    await fixture.server.client.create({
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: `forged-${second}`, namespace: 'default' },
      involvedObject: { kind: 'Node', name: node, apiVersion: 'v1' },
      reason: 'NodeDrained',
      message: `node ${node} is drained (${lastTimestamp}) and announces nothing`,
      type: 'Normal',
      lastTimestamp,
    })
  }
}

test('drain keeps announcing an address that no other node can announce, and exits with status 1', async () => {
  const local = await fixture.createServiceOwnedBy('local', 'node-1')
  await applyManifests(fixture.server.client, [
    buildService('local', { externalTrafficPolicy: 'Local' }),
    buildEndpointSlice('local', ['node-1']),
  ])
  await fixture.waitForL2Status('local', 'node-1')
  await forgeEvents('node-1')
  const { status, out } = await runPlugin('drain', 'node-1')
  const stays = 'default/local (layer2): stays, because no other node can announce it\n'
  assert.equal(out, `${stays}${WEB_MOVED}node node-1 is drained, but still announces 1 Service\n`, local)
  assert.equal(status, 1)
})

const ERROR_CASES = [
  { name: 'an unknown node', args: ['drain', 'node-9'], expected: /node node-9 does not exist/ },
  { name: 'a node without a speaker', args: ['drain', 'bare'], expected: /no speaker reports for node bare/ },
  { name: 'a missing permission', args: ['drain', 'node-2', '--as', 'nobody'], expected: /forbidden/i },
  { name: 'a missing argument', args: ['drain'], expected: /missing required argument 'node'/ },
  { name: 'an unknown command', args: ['dwain', 'node-1'], expected: /unknown command 'dwain'/ },
]
for (const { name, args, expected } of ERROR_CASES) {
  test(`the kubectl plugin names ${name} as the cause of its failure`, async () => {
    await applyManifests(fixture.server.client, [{ apiVersion: 'v1', kind: 'Node', metadata: { name: 'bare' } }])
    const { status, err } = await runPlugin(...args)
    assert.match(err, expected)
    assert.equal(status, 2)
  })
}
