// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a controller with the chart's permissions and admission policy for `controller.markDeadNodePods`. Both nodes are
 * addresses of this network namespace. The controller's HTTPS server, which speakers also have, answers for them.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { ApiClient } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { createNode } from '../../../framework/apiserver/object-builders.ts'
import { buildBackends, buildWorkloadPod } from '../../../framework/builders/workloads.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { NODE_NAME, startInstalledCluster, startPod } from './installation-fixture.ts'

const VICTIM = 'node-2'
const VICTIM_ADDRESS = '10.0.0.2'
const PODS = '/api/v1/namespaces/default/pods'
const SPEAKER_PODS = '/api/v1/namespaces/metallb-system/pods'
const MARK = { type: 'Ready', status: 'False', reason: 'NodeSilent' }
const UNMARK = { type: 'Ready', status: 'True', reason: null }

const memberlistPort = createServer((socket) => socket.destroy())
let server: ApiServer
let thief: ApiClient
let controller: MetallbProcess | undefined

before(async () => {
  server = await startInstalledCluster()
  thief = server.createClient(createServiceAccountUser('controller').name)

  const values = readFileSync(join(import.meta.dirname, '../../../../deploy/manifests/values.yaml'), 'utf8')
  const objects = readManifests(renderChart(values, '--set=controller.markDeadNodePods=true'))
  await applyManifests(
    server.client,
    objects.filter(({ kind }) => /Role$|^ValidatingAdmissionPolicy/.test(kind)),
  )
  await server.client.apply({
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { namespace: 'default', name: 'default' },
  })

  // The permission and the policy take effect after a moment.
  await createWorkloadPod('canary', NODE_NAME)
  await eventually(async () => {
    assert.equal(await tryPatch('canary', { status: { conditions: [MARK] } }), 200)
    assert.equal(await tryPatch('canary', { status: { message: 'x' } }), 422)
  })
})

after(async () => {
  memberlistPort.close()
  await controller?.kill()
  await server.stop()
})

async function createWorkloadPod(...args: Parameters<typeof buildWorkloadPod>) {
  const { status, ...rest } = buildWorkloadPod(...args)
  const { uid: _uid, ...metadata } = rest.metadata
  const created = await server.client.create({ apiVersion: 'v1', kind: 'Pod', ...rest, metadata })
  // A kubelet also writes the field observedGeneration, which a mark must keep.
  const conditions = status.conditions.map((condition) => ({ ...condition, observedGeneration: 1 }))
  await server.client.patchStatus(created, { ...status, conditions })
  return { ...rest, status, metadata: { ...metadata, uid: String(getNestedField(created, 'metadata', 'uid')) } }
}

/** Returns the HTTP status of a dry run with the controller's token. A policy denies with 422. */
async function tryPatch(pod: string, body: object): Promise<number> {
  const type = 'application/strategic-merge-patch+json'
  return (await thief.send('PATCH', `${PODS}/${pod}/status?dryRun=All`, { body, type })).status
}

async function listMarked(): Promise<string[]> {
  const { items } = await server.client.list('/api/v1/pods')
  const marked = items.filter((pod) => JSON.stringify(pod['status']).includes('NodeSilent'))
  return marked.map(({ metadata }) => metadata.name).filter((name) => !name.startsWith('policy-'))
}

const MARKED = { ready: 'NodeSilent' }
const withCondition = (condition: object, status: object = {}) => ({ status: { conditions: [condition], ...status } })
const POLICY_CASES = [
  { name: 'the mark', body: withCondition(MARK), expected: 200 },
  { name: 'the removal of the mark', pod: { ...MARKED, gate: 'True' }, body: withCondition(UNMARK), expected: 200 },
  {
    name: 'the removal beside an unready container',
    pod: { ...MARKED, containers: 'False' },
    body: withCondition(UNMARK),
  },
  { name: 'the removal beside an unready gate', pod: { ...MARKED, gate: 'False' }, body: withCondition(UNMARK) },
  { name: 'the removal of another reason', pod: { ready: 'Other' }, body: withCondition(UNMARK) },
  { name: 'a mark in place of another reason', pod: { ready: 'Other' }, body: withCondition(MARK) },
  { name: 'a mark on the Pod of a StatefulSet', pod: { owner: 'StatefulSet' }, body: withCondition(MARK) },
  { name: 'a mark with another reason', body: withCondition({ ...MARK, reason: 'Other' }) },
  { name: 'a mark with a message', body: withCondition({ ...MARK, message: 'text' }) },
  { name: 'a mark with a new address', body: withCondition(MARK, { podIP: '10.9.9.9', podIPs: null }) },
  { name: 'a mark with a new phase', body: withCondition(MARK, { phase: 'Failed' }) },
  { name: 'a mark with a new label', body: { ...withCondition(MARK), metadata: { labels: { app: 'other' } } } },
  {
    name: 'a mark with another condition',
    body: { status: { conditions: [MARK, { type: 'Other', status: 'True' }] } },
  },
]

for (const [index, { name, pod, body, expected = 422 }] of POLICY_CASES.entries()) {
  test(`the admission policy ${expected === 200 ? 'allows' : 'denies'} ${name}`, async () => {
    await createWorkloadPod(`policy-${index}`, NODE_NAME, pod)
    assert.equal(await tryPatch(`policy-${index}`, body), expected)
  })
}

test("the controller marks a silent node's Pods, reports that, and removes the marks when it returns", async () => {
  const { client } = server
  await createNode(client, VICTIM, { address: VICTIM_ADDRESS })
  for (const [node, address] of [
    [NODE_NAME, '10.0.0.1'],
    [VICTIM, VICTIM_ADDRESS],
  ] as const) {
    await createPod(server, { component: 'speaker', name: `speaker-${node}`, node, address })
    const conditions = ['Ready', 'ContainersReady'].map((type) => ({ type, status: 'True' }))
    await client.patchStatus(await client.get(`${SPEAKER_PODS}/speaker-${node}`), { conditions })
  }

  const { services, slices } = buildBackends([
    { name: 'web', pods: [await createWorkloadPod('web-1', NODE_NAME), await createWorkloadPod('web-2', VICTIM)] },
    { name: 'sole', pods: [await createWorkloadPod('sole', VICTIM)] },
  ])
  await applyManifests(client, [
    ...services.map((service) => ({ apiVersion: 'v1', kind: 'Service', ...service })),
    ...slices.map((slice) => ({ apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', ...slice })),
  ])

  // Without its address, the node's packets go to a MAC address that nobody has.
  runIp('neighbour', 'add', VICTIM_ADDRESS, 'lladdr', '02:00:00:00:00:02', 'dev', 'eth0', 'nud', 'permanent')
  runIp('address', 'add', `${VICTIM_ADDRESS}/32`, 'dev', 'lo')
  memberlistPort.listen(7946)
  const args = ['--dead-node-port=7946', '--webhook-mode=disabled', '--metrics-secure=false', '--secure-port=9120']
  controller = await startPod(server, { program: 'controller', name: 'controller', port: 9121, args })
  await eventually(() => {
    const answered = server.readAuditEvents().filter(({ requestURI }) => requestURI.endsWith('/proxy/healthz'))
    const paths = answered.filter((event) => getNestedField(event, 'responseStatus', 'code') === 401)
    assert.equal(new Set(paths.map(({ requestURI }) => requestURI)).size, 2, controller?.formatLogTail())
  })
  assert.deepEqual(await listMarked(), [])

  runIp('address', 'del', `${VICTIM_ADDRESS}/32`, 'dev', 'lo')
  await eventually(async () => {
    assert.deepEqual(await listMarked(), ['web-2', 'speaker-node-2'], controller?.formatLogTail())

    const events = await client.list(`/api/v1/events?fieldSelector=reason=PodsMarked,involvedObject.name=${VICTIM}`)
    assert.ok(events.items.length > 0)

    const report = await client.get('/api/v1/namespaces/metallb-system/configmaps/metallb-controller-report')
    assert.match(JSON.stringify(report['data']), /podsMarked/)
  })

  runIp('address', 'add', `${VICTIM_ADDRESS}/32`, 'dev', 'lo')
  await eventually(async () => assert.deepEqual(await listMarked(), []))

  const metrics = await fetch('http://127.0.0.1:9121/metrics')
  assert.match(await metrics.text(), /^metallb_controller_marked_pods_total 2$/m)
})
