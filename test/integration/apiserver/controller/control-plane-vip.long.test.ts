// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a controller with the chart's RBAC against a real API server, in a cluster whose pool contains the VIP of the API
 * server. A local HTTP server provides the statuses of the control-plane speakers. Each test has its own cluster.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { after, afterEach, before, beforeEach, test } from 'node:test'
import { CONTROLLER_REPORT_KEY } from '../../../../src/cluster-state/controller-report.ts'
import { getNestedField, getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyCrds, applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  getIngressIp,
  NAMESPACE_FLAGS,
  SERVICES_PATH,
  startController,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import {
  buildControlPlanePod,
  buildControlPlaneStatus,
  VIP,
} from '../../../framework/builders/control-plane-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { CliFixture } from '../cli/cli-fixture.ts'

const REPORT = { path: '/api/v1/namespaces/metallb-system/configmaps', name: 'metallb-controller-report' }
const REQUEST = { annotations: { 'metallb.io/loadBalancerIPs': VIP } }
const READY = { hostIP: '127.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] }
const ANY_MENTION_OF_VIP = /control.?plane|VIP/i
const speaker = createServer((_request, response) => response.end(JSON.stringify(buildControlPlaneStatus('cp-1'))))
let cli: CliFixture
let pod: Manifest

const run = async (line: string) => (await cli.run('admin', line)).output.replaceAll(/\s+/g, ' ')
const waitForService = (name: string, holds: (service?: Manifest) => boolean) =>
  waitForObject(cli.server.client, { path: SERVICES_PATH, name }, holds, `Service ${name} is reconciled`)
const waitForReport = (what: string, holds: (vip: unknown) => boolean) =>
  waitForObject(cli.server.client, REPORT, (one) => one !== undefined && holds(readVipReport(one)), what)
const readVipReport = (configMap: Manifest): unknown =>
  JSON.parse(getNestedString(configMap, 'data', CONTROLLER_REPORT_KEY)).controlPlane?.[0]
const hasSpeakerStatus = (vip: unknown) =>
  getNestedList(vip, 'observations').some((one) => getNestedField(one, 'status', 'phase') === 'Active')
const lacksPodAccess = (state?: Manifest) =>
  getNestedList(state, 'status', 'accessProblems').some(
    (one) => getNestedField(one, 'subject') === 'watch pods cluster-wide',
  )
const isUnusable = (reservation?: Manifest) => getNestedField(reservation, 'status', 'reason') === 'Unusable'
const isDenied = (service?: Manifest) => formatCondition(service) === 'False ControlPlaneAddress'

before(async () => {
  await once(speaker.listen(0, '127.0.0.1'), 'listening')
  pod = buildControlPlanePod('cp-1', [
    `--address=${VIP}`,
    `--port=${String(getNestedField(speaker.address(), 'port'))}`,
  ])
})
after(() => speaker.close())

beforeEach(async () => {
  cli = await CliFixture.start()
  const { client } = cli.server
  const labels = { 'node-role.kubernetes.io/control-plane': '' }
  await applyCrds(client)
  await applyManifests(client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    { apiVersion: 'v1', kind: 'Node', metadata: { name: 'cp-1', labels } },
    buildPool('lan', `${VIP}-192.0.2.9`),
    buildMetallbObject('L2Advertisement', 'lan', {}),
  ])
})
afterEach(async () => await cli.stop())

/** Starts a controller, and asserts that it gives the VIP to the Service `early`. */
async function assignVipToService(): Promise<void> {
  await cli.server.client.create(buildService('early'))
  cli.controller = await startLeader(cli.server.createKubeconfig('controller'))
  assert.equal(await waitForAddress(cli.server, 'early'), VIP)
}

async function createReadyPod(): Promise<void> {
  await cli.server.client.create(pod)
  await cli.server.client.patchStatus(pod, READY)
}

test("a tenant's Pod reserves nothing, and a cluster without a VIP shows none", async () => {
  await cli.server.client.create(buildControlPlanePod('cp-1', [`--address=${VIP}`], 'default'))
  await assignVipToService()
  await waitForReport('the report has no VIP', (vip) => vip === undefined)
  assert.doesNotMatch((await run('status')) + (await run('doctor')), ANY_MENTION_OF_VIP)
})

test('a Service keeps the address of a VIP whose Pod is not ready, and status reports both', async () => {
  await assignVipToService()
  await cli.server.client.create(pod)
  await waitForReport('the report has the Pod', (vip) => getNestedList(vip, 'observations').length > 0)
  const output = await run('status')
  assert.match(output, mention(`default/early ${VIP} AddressInUse`))
  assert.match(output, ANY_MENTION_OF_VIP)
  assert.match(output, mention('is the VIP'))
  assert.match(output, mention(VIP, 'no known owner', 'controlPlaneStatusUnavailable'))
})

test('a Service loses the address of a VIP whose Pod is ready, and status and doctor show the owner', async () => {
  await assignVipToService()
  await createReadyPod()
  await waitForService('early', (service) => getIngressIp(service) === '192.0.2.2')
  await waitForReport("the report has the speaker's status", hasSpeakerStatus)
  assert.match(
    await run('status'),
    mention(`control plane ${VIP}`, 'owned by cp-1', '192.0.2.101 cp-1 Ready', 'used by cp-1'),
  )
  assert.match(await run('status -o json'), /"owners": \[ "cp-1" \]/)
  const doctor = await run('doctor')
  assert.match(doctor, mention(VIP, 'owned by cp-1'))
  assert.doesNotMatch(doctor, /poolOverlapsNode|\bcontrolPlane[A-Z]/)
})

test('a new leader denies the VIP to a request and a reservation, and doctor reports it in spec.externalIPs', async () => {
  await createReadyPod()
  const reservation = {
    apiVersion: 'ipam.metallb.io/v1alpha1',
    kind: 'AddressReservation',
    metadata: { namespace: 'metallb-system', name: 'vip' },
    spec: { addresses: [VIP], namespaces: ['default'] },
  }
  await applyManifests(cli.server.client, [
    buildService('request', {}, REQUEST),
    buildService('capture', { externalIPs: [VIP] }),
    reservation,
  ])
  cli.controller = await startLeader(cli.server.createKubeconfig('controller'))
  await waitForService('request', isDenied)
  const target = { path: '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations', name: 'vip' }
  await waitForObject(cli.server.client, target, isUnusable, 'it is rejected')
  await waitForReport("the report has the speaker's status", hasSpeakerStatus)
  assert.match(await run('explain service request'), mention(VIP, 'is the VIP', 'no Service can'))
  assert.match(await run('doctor'), /default\/capture.*controlPlaneAddressClaimed/)
})

test('without access to kube-system, the controller allocates, reports the permission and honours its flag', async () => {
  const { client } = cli.server
  const role = buildRbacManifests('metallb-system').find(
    ({ kind, metadata }) => kind === 'ClusterRole' && metadata.name === 'metallb-system:controller',
  )
  assert.ok(role)
  const rules = getNestedList(role, 'rules').filter((rule) => !getNestedList(rule, 'resources').includes('pods'))
  await client.apply({ ...role, rules })
  await applyManifests(client, [buildService('late'), buildService('request', {}, REQUEST)])
  const flags = [...NAMESPACE_FLAGS, `--control-plane-address=${VIP}`, '--access-check-interval=1s']
  cli.controller = startController(cli.server.createKubeconfig('controller'), flags)
  assert.notEqual(await waitForAddress(cli.server, 'late'), VIP)
  await waitForService('request', isDenied)
  const state = { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates', name: 'controller' }
  await waitForObject(client, state, lacksPodAccess, 'the missing permission is reported')
})

const SPELLINGS = [
  { vip: VIP, entries: [VIP, '192.0.2.001', `::ffff:${VIP}`] },
  { vip: '2001:DB8::1', entries: ['2001:db8::1', '2001:0db8:0:0::1'] },
]
for (const { vip, entries } of SPELLINGS) {
  test(`the chart's admission policy rejects every spelling of ${vip} in spec.externalIPs, and keeps existing entries`, async () => {
    const { client } = cli.server
    await client.apply(buildService('capture', { externalIPs: [vip.toLowerCase()] }))
    const template = ['--show-only', 'templates/control-plane-policy.yaml']
    await applyManifests(client, readManifests(renderChart(`controlPlane: {address: "${vip}"}`, ...template)))
    const create = (entry: string) =>
      client
        .create(buildService('tenant', { externalIPs: ['192.0.2.200', entry] }), 'dryRun=All')
        .then(() => 'accepted', String)
    await eventually(async () =>
      assert.match(await create(vip.toLowerCase()), mention('spec.externalIPs', 'is the VIP')),
    )
    for (const entry of entries) assert.notEqual(await create(entry), 'accepted', entry)
    assert.equal(await create('192.0.2.201'), 'accepted')
    await client.apply(buildService('capture', { externalIPs: [vip.toLowerCase()] }, { labels: { edited: 'true' } }))
  })
}
