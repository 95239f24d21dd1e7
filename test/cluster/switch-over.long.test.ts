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
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode, endpointSlice, metallb, namespace, pool, service } from '../../lab/cluster/objects.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { SILENCE_MS } from '../../src/programs/controller/announced.ts'
import { addressOf, conditionOf, POOL_ANNOTATION, SERVICES, startLeader, writesSince } from './controller-stage.ts'

const ROOT = join(import.meta.dirname, '../..')
const METALLB = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const DUAL = { ipFamilyPolicy: 'RequireDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const PREFER = { ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const port = (number: number) => ({ ports: [{ name: 'p', protocol: 'TCP', port: number }] })

type Left = Readonly<{
  name: string
  pool: string
  ips: readonly string[]
  annotations?: Record<string, string>
  spec?: object
}>
/** Services with addresses that MetalLB assigned, which this allocator would not always have chosen. */
const LEFT: readonly Left[] = [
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
    spec: port(80),
  },
  {
    name: 'shares-two',
    pool: 'lan',
    ips: ['192.0.2.50'],
    annotations: { 'metallb.universe.tf/allow-shared-ip': 'k' },
    spec: port(81),
  },
  { name: 'dual', pool: 'both', ips: ['203.0.113.5', '2001:db8::5'], spec: DUAL },
  { name: 'prefers-dual', pool: 'lan', ips: ['192.0.2.60'], spec: PREFER },
  { name: 'local', pool: 'lan', ips: ['192.0.2.61'], spec: { externalTrafficPolicy: 'Local' } },
  { name: 'classed', pool: 'lan', ips: ['192.0.2.62'], spec: { loadBalancerClass: 'metallb.io/internal' } },
]
/** Pool counters as MetalLB writes them. */
const COUNTED: Readonly<Record<string, object>> = {
  lan: { assignedIPv4: 8, availableIPv4: 248, assignedIPv6: 0, availableIPv6: 0 },
  dmz: { assignedIPv4: 2, availableIPv4: 14, assignedIPv6: 0, availableIPv6: 0 },
  both: { assignedIPv4: 1, availableIPv4: 15, assignedIPv6: 1, availableIPv6: 9_223_372_036_854_775_806n },
}
const inOurs = (name: string) => ({ name, namespace: 'metallb-system' })
/** The speakers are MetalLB 0.14.8, which reports layer 2 announcements but nothing about BGP routes. */
const SPEAKERS = ['node-1', 'node-2']
const ROUTED = 'dmz'

let server: ApiServer
const controllers: ClusterProgram[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await apply(server.client, [
    namespace(),
    pool('lan', '192.0.2.0/24'),
    metallb('IPAddressPool', 'dmz', { addresses: ['198.51.100.0/28'], autoAssign: false }),
    pool('both', '203.0.113.0/28', '2001:db8::/64'),
    metallb('L2Advertisement', 'near', { ipAddressPools: ['lan', 'both'] }),
    metallb('BGPAdvertisement', 'far', { ipAddressPools: [ROUTED] }),
    metallb('BGPPeer', 'tor', { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.9' }, 'v1beta2'),
  ])
  await leaveState()
  for (const [index, node] of SPEAKERS.entries()) await leaveSpeaker(node, `10.0.0.${index + 1}`)
  for (const [name, status] of Object.entries(COUNTED)) await leavePool(name, status)
  for (const left of LEFT) await leaveService(left)
})
after(async () => {
  await Promise.all(controllers.map((controller) => controller.kill()))
  await server.stop()
})

async function start(): Promise<ClusterProgram> {
  const controller = await startLeader(server.kubeconfig)
  controllers.push(controller)
  return controller
}

async function leaveState(): Promise<void> {
  const state = metallb('ConfigurationState', 'controller', {})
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

async function leavePool(name: string, status: object): Promise<void> {
  const body = { status: Object.fromEntries(Object.entries(status).map(([key, value]) => [key, asNumber(value)])) }
  await server.client.request('PATCH', `${METALLB}/ipaddresspools/${name}/status`, {
    body,
    type: 'application/merge-patch+json',
  })
}

/** Serializes a bigint with all its digits, which a double cannot hold. */
function asNumber(value: unknown): unknown {
  return typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value
}

/** Creates a Node and its MetalLB speaker Pod. */
async function leaveSpeaker(nodeName: string, address: string): Promise<void> {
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
async function leaveStatus(name: string): Promise<void> {
  const status = metallb('ServiceL2Status', `l2-${name}`, {})
  const [node = ''] = SPEAKERS
  const labels = { 'metallb.io/node': node, 'metallb.io/service-name': name, 'metallb.io/service-namespace': 'default' }
  await server.client.create({ ...status, metadata: { ...status.metadata, labels } })
}

/**
 * Writes a Service as MetalLB's controller does: with a PUT on the status subresource that also sets the pool
 * annotation.
 */
async function leaveService({ name, pool: from, ips, annotations = {}, spec = {} }: Left): Promise<void> {
  const created = await server.client.create(service(name, spec, { annotations }))
  const metadata = { ...created.metadata, annotations: { ...annotations, [POOL_ANNOTATION]: from } }
  const body = { ...created, metadata, status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } }
  await server.client.request('PUT', `${SERVICES}/${name}/status`, { body })
  await server.client.create(endpointSlice(name, SPEAKERS))
  if (from !== ROUTED) await leaveStatus(name)
}

const versionsOf = (items: readonly Manifest[]) =>
  Object.fromEntries(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]))

test('the controller adopts Services from MetalLB without writing them, even if no speaker reports them, and stores the last valid configuration', async () => {
  const collections = [SERVICES, `${METALLB}/configurationstates`]
  const versions = async () => {
    const lists = await Promise.all(collections.map(async (path) => (await server.client.list(path)).items))
    return lists.map(versionsOf)
  }
  const found = await versions()
  const since = server.auditEvents().length
  const controller = await start()
  // After this delay the controller checks why no speaker reports the BGP Services. It must find no reason.
  await sleep(SILENCE_MS + 3000)
  // Pools are patched with the fields for `kubectl get`, which MetalLB does not write.
  const pools = Object.keys(COUNTED).map((name) => `patch ipaddresspools ${name}`)
  const expected = ['patch configmaps metallb-last-valid', ...pools]
  assert.deepEqual(writesSince(server, since).toSorted(), expected.toSorted())
  assert.deepEqual(await versions(), found)
  await server.client.create(service('new'))
  assert.equal(await addressOf(server, 'new'), '203.0.113.0')
  const { items } = await server.client.list(SERVICES)
  for (const { name, ips } of LEFT) {
    const ingress = fieldAt(
      items.find(({ metadata }) => metadata.name === name),
      'status',
      'loadBalancer',
      'ingress',
    )
    assert.ok(Array.isArray(ingress))
    assert.deepEqual(
      ingress.map((entry) => fieldAt(entry, 'ip')),
      ips,
      name,
    )
  }
  assert.equal(await controller.stop(), 0)
})

test('the first change to an adopted Service adds its condition in the same write and reports deprecated annotations', async () => {
  const controller = await start()
  const since = server.auditEvents().length
  await server.client.apply(
    service('by-old-annotation', {}, { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.12' } }),
  )
  await controller.said(({ event }) => event === 'deprecatedAnnotation')
  await sleep(500)
  const changed = await server.client.get(`${SERVICES}/by-old-annotation`)
  assert.equal(conditionOf(changed), 'True Assigned')
  assert.deepEqual(
    writesSince(server, since).filter((write) => write.startsWith('patch services')),
    ['patch services by-old-annotation'],
  )
  assert.equal(await controller.stop(), 0)
})

test("the migration guide's export lets check report real blockers and no false ones", async () => {
  const fields = { myASN: 64500, peerASN: 64501, peerAddress: '10.0.0.2', passwordSecret: { name: 'tor-password' } }
  await apply(server.client, [
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: inOurs('bgpextras'), data: { extras: 'ip forwarding' } },
    {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: inOurs('tor-password'),
      type: 'kubernetes.io/basic-auth',
      stringData: { password: 'sesame' },
    },
    metallb('BGPPeer', 'tor', fields, 'v1beta2'),
  ])
  const guide = readFileSync(join(ROOT, 'docs/guides/switch-from-metallb.md'), 'utf8')
  const [, block = ''] = /```sh\n([^`]*bin\/metallb check [^`]*)```/.exec(guide) ?? []
  const cwd = scratchDirectory('switch')
  symlinkSync(join(ROOT, 'bin'), join(cwd, 'bin'))
  const path = `${dirname(server.kubectl)}:${process.env['PATH']}`
  const env = { ...process.env, PATH: path, KUBECONFIG: server.kubeconfig }
  const { stdout, stderr } = spawnSync('bash', ['-c', block], { cwd, env, encoding: 'utf8' })
  assert.match(stdout, /: error: ConfigMap bgpextras .*\[bgpExtrasUnsupported\]/, stderr)
  assert.doesNotMatch(stdout, /unknownSecret/)
  assert.match(stdout, /192\.0\.2\.77/, 'the output shows that the Services were read')
})
