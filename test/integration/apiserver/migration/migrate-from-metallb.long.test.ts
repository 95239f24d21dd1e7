// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that this controller takes over the objects and Services that MetalLB leaves behind, without changing any
 * address and without needless writes.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { NOT_ANNOUNCED_GRACE_MS } from '../../../../src/controller/status/announced-condition.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  formatCondition,
  listControllerWrites,
  POOL_ANNOTATION,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const METALLB = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const DUAL = { ipFamilyPolicy: 'RequireDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const PREFER = { ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const buildPorts = (number: number) => ({ ports: [{ name: 'p', protocol: 'TCP', port: number }] })

type ExistingService = Readonly<{
  name: string
  pool: string
  ips: readonly string[]
  annotations?: Record<string, string>
  spec?: object
}>
/** Services with addresses that MetalLB assigned, which this allocator would not always have chosen. */
const EXISTING_SERVICES: readonly ExistingService[] = [
  { name: 'plain', pool: 'lan', ips: ['192.0.2.77'] },
  {
    name: 'by-annotation',
    pool: 'lan',
    ips: ['192.0.2.9'],
    annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.9' },
  },
  {
    name: 'by-old-annotation',
    pool: 'lan',
    ips: ['192.0.2.10'],
    annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.10' },
  },
  { name: 'by-field', pool: 'lan', ips: ['192.0.2.11'], spec: { loadBalancerIP: '192.0.2.11' } },
  { name: 'of-pool', pool: 'dmz', ips: ['198.51.100.3'], annotations: { 'metallb.io/address-pool': 'dmz' } },
  {
    name: 'of-old-pool',
    pool: 'dmz',
    ips: ['198.51.100.4'],
    annotations: { 'metallb.universe.tf/address-pool': 'dmz' },
  },
  {
    name: 'shares-one',
    pool: 'lan',
    ips: ['192.0.2.50'],
    annotations: { 'metallb.io/allow-shared-ip': 'k' },
    spec: buildPorts(80),
  },
  {
    name: 'shares-two',
    pool: 'lan',
    ips: ['192.0.2.50'],
    annotations: { 'metallb.universe.tf/allow-shared-ip': 'k' },
    spec: buildPorts(81),
  },
  { name: 'dual', pool: 'both', ips: ['203.0.113.5', '2001:db8::5'], spec: DUAL },
  { name: 'prefers-dual', pool: 'lan', ips: ['192.0.2.60'], spec: PREFER },
  { name: 'local', pool: 'lan', ips: ['192.0.2.61'], spec: { externalTrafficPolicy: 'Local' } },
  { name: 'classed', pool: 'lan', ips: ['192.0.2.62'], spec: { loadBalancerClass: 'metallb.io/internal' } },
]
/** Pool counters as MetalLB writes them. */
const METALLB_POOL_COUNTERS: Readonly<Record<string, object>> = {
  lan: { assignedIPv4: 8, availableIPv4: 248, assignedIPv6: 0, availableIPv6: 0 },
  dmz: { assignedIPv4: 2, availableIPv4: 14, assignedIPv6: 0, availableIPv6: 0 },
  both: { assignedIPv4: 1, availableIPv4: 15, assignedIPv6: 1, availableIPv6: 9_223_372_036_854_775_806n },
}
const buildMetadata = (name: string) => ({ name, namespace: 'metallb-system' })
/** The speakers are MetalLB 0.14.8, which reports layer 2 announcements but nothing about BGP routes. */
const SPEAKERS = ['node-1', 'node-2']
const BGP_POOL = 'dmz'

let server: ApiServer
const controllers: MetallbProcess[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    buildPool('lan', '192.0.2.0/24'),
    buildMetallbObject('IPAddressPool', 'dmz', { addresses: ['198.51.100.0/28'], autoAssign: false }),
    buildPool('both', '203.0.113.0/28', '2001:db8::/64'),
    buildMetallbObject('L2Advertisement', 'near', { ipAddressPools: ['lan', 'both'] }),
    buildMetallbObject('BGPAdvertisement', 'far', { ipAddressPools: [BGP_POOL] }),
    buildMetallbObject('BGPPeer', 'tor', { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.9' }, 'v1beta2'),
  ])
  await seedConfigurationState()
  for (const [index, node] of SPEAKERS.entries()) await seedSpeakerPod(node, `10.0.0.${index + 1}`)
  for (const [name, status] of Object.entries(METALLB_POOL_COUNTERS)) await seedPoolStatus(name, status)
  for (const existing of EXISTING_SERVICES) await seedService(existing)
})
after(async () => {
  await Promise.all(controllers.map((controller) => controller.kill()))
  await server.stop()
})

async function runLeader(): Promise<MetallbProcess> {
  const controller = await startLeader(server.kubeconfig)
  controllers.push(controller)
  return controller
}

async function seedConfigurationState(): Promise<void> {
  const state = buildMetallbObject('ConfigurationState', 'controller', {})
  await server.client.create(state)
  await server.client.patchStatus(state, {
    result: 'Valid',
    conditions: [
      {
        type: 'poolReconcilerValid',
        status: 'True',
        reason: 'Reconciled',
        message: '',
        lastTransitionTime: '2026-01-01T00:00:00Z',
      },
    ],
  })
}

async function seedPoolStatus(name: string, status: object): Promise<void> {
  const body = {
    status: Object.fromEntries(Object.entries(status).map(([key, value]) => [key, toRawJsonNumber(value)])),
  }
  await server.client.request('PATCH', `${METALLB}/ipaddresspools/${name}/status`, {
    body,
    type: 'application/merge-patch+json',
  })
}

/** Serializes a bigint with all its digits, which a double cannot hold. */
function toRawJsonNumber(value: unknown): unknown {
  return typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value
}

/** Creates a Node and its MetalLB speaker Pod. */
async function seedSpeakerPod(nodeName: string, address: string): Promise<void> {
  await createNode(server.client, nodeName, { address })
  const labels = { app: 'metallb', component: 'speaker' }
  const pod: Manifest = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `speaker-${nodeName}`, namespace: 'metallb-system', labels },
    spec: { nodeName, containers: [{ name: 'speaker', image: 'quay.io/metallb/speaker:v0.14.8' }] },
  }
  await server.client.create(pod)
  await server.client.patchStatus(pod, { phase: 'Running' })
}

/** Creates the ServiceL2Status that a MetalLB speaker writes for a Service that it announces. */
async function seedL2Status(name: string): Promise<void> {
  const status = buildMetallbObject('ServiceL2Status', `l2-${name}`, {})
  const [node = ''] = SPEAKERS
  const labels = { 'metallb.io/node': node, 'metallb.io/service-name': name, 'metallb.io/service-namespace': 'default' }
  await server.client.create({ ...status, metadata: { ...status.metadata, labels } })
  await server.client.patchStatus(status, { node, serviceName: name, serviceNamespace: 'default' })
}

/**
 * Writes a Service as MetalLB's controller does: with a PUT on the status subresource that also sets the pool
 * annotation.
 */
async function seedService({ name, pool: poolName, ips, annotations = {}, spec = {} }: ExistingService): Promise<void> {
  const created = await server.client.create(buildService(name, spec, { annotations }))
  const metadata = { ...created.metadata, annotations: { ...annotations, [POOL_ANNOTATION]: poolName } }
  const body = { ...created, metadata, status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } }
  await server.client.request('PUT', `${SERVICES_PATH}/${name}/status`, { body })
  await server.client.create(buildEndpointSlice(name, SPEAKERS))
  if (poolName !== BGP_POOL) await seedL2Status(name)
}

const getResourceVersions = (items: readonly Manifest[]) =>
  Object.fromEntries(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]))

test('the controller adopts Services from MetalLB without writing them, even if no speaker reports them, and stores the last valid configuration', async () => {
  const collections = [SERVICES_PATH, `${METALLB}/configurationstates`]
  const snapshotVersions = async () => {
    const lists = await Promise.all(collections.map(async (path) => (await server.client.list(path)).items))
    return lists.map(getResourceVersions)
  }
  const found = await snapshotVersions()
  const since = server.readAuditEvents().length

  const controller = await runLeader()
  // After this delay the controller checks why no speaker reports the BGP Services. It must find no reason.
  await sleep(NOT_ANNOUNCED_GRACE_MS + 3000)

  // Pools are patched with the fields for `kubectl get`, which MetalLB does not write.
  const pools = Object.keys(METALLB_POOL_COUNTERS).map((name) => `patch ipaddresspools ${name}`)
  const expected = ['patch configmaps metallb-last-valid', ...pools]
  assert.deepEqual(listControllerWrites(server, since).toSorted(), expected.toSorted())
  assert.deepEqual(await snapshotVersions(), found)

  // A new Service gets a free address, and the others keep theirs.
  await server.client.create(buildService('new'))
  assert.equal(await waitForAddress(server, 'new'), '203.0.113.0')
  const { items } = await server.client.list(SERVICES_PATH)
  for (const { name, ips } of EXISTING_SERVICES) {
    const ingress = getNestedField(
      items.find(({ metadata }) => metadata.name === name),
      'status',
      'loadBalancer',
      'ingress',
    )
    assert.ok(Array.isArray(ingress))
    assert.deepEqual(
      ingress.map((entry) => getNestedField(entry, 'ip')),
      ips,
      name,
    )
  }

  assert.equal(await controller.stop(), 0)
})

test('the first change to a Service adopted from MetalLB adds its condition in the same write and reports deprecated annotations', async () => {
  const controller = await runLeader()
  const since = server.readAuditEvents().length
  await server.client.apply(
    buildService('by-old-annotation', {}, { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.12' } }),
  )
  await controller.waitForLog(({ event }) => event === 'deprecatedAnnotation')
  await sleep(500)
  const changed = await server.client.get(`${SERVICES_PATH}/by-old-annotation`)
  assert.equal(formatCondition(changed), 'True Assigned')
  assert.deepEqual(
    listControllerWrites(server, since).filter((write) => write.startsWith('patch services')),
    ['patch services by-old-annotation'],
  )
  assert.equal(await controller.stop(), 0)
})

test('on the objects exported as in the migration guide, metallb check reports the real migration blockers and no false ones', async () => {
  const fields = { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.2', passwordSecret: { name: 'tor-password' } }
  await applyManifests(server.client, [
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: buildMetadata('bgpextras'), data: { extras: 'ip forwarding' } },
    {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: buildMetadata('tor-password'),
      type: 'kubernetes.io/basic-auth',
      stringData: { password: 'sesame' },
    },
    buildMetallbObject('BGPPeer', 'tor', fields, 'v1beta2'),
  ])

  const guide = readFileSync(join(ROOT, 'docs/tutorials/migrate-from-metallb.md'), 'utf8')
  const [, block = ''] = /```sh\n([^`]*bin\/metallb check [^`]*)```/.exec(guide) ?? []
  const cwd = createScratchDirectory('switch')
  symlinkSync(join(ROOT, 'bin'), join(cwd, 'bin'))
  const path = `${dirname(server.kubectl)}:${process.env['PATH']}`
  const env = { ...process.env, PATH: path, KUBECONFIG: server.kubeconfig }
  const { stdout, stderr } = spawnSync('bash', ['-c', block], { cwd, env, encoding: 'utf8' })

  assert.match(stdout, /: error: ConfigMap bgpextras .*\[bgpExtrasUnsupported\]/, stderr)
  assert.doesNotMatch(stdout, /unknownSecret/)
  assert.match(stdout, /192\.0\.2\.77/, 'the output shows that the Services were read')
})
