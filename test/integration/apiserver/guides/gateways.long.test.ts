// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the manifests of docs/guides/gateways.md with the real Gateway API CRDs, a controller, a speaker and an ARP
 * client. The tests run in order.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { CONTROLLER_REPORT_CONFIG_MAP } from '../../../../src/cluster-state/controller-report.ts'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  formatCondition,
  getIngressIp,
  listControllerWrites,
  SERVICES_PATH,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import { createServiceAccountUser, NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { getsArpReply, waitForArpReplyState } from '../../../framework/netns/arp-client.ts'
import { EthernetTap } from '../../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../../framework/netns/poll.ts'
import { NODE_NAME, startInstalledCluster, startPod } from '../install/installation-fixture.ts'
import { buildGatewayService, GATEWAY_QUIRKS, NGINX_CLASS } from './gateway-services.ts'

const GUIDE = readFileSync(join(import.meta.dirname, '../../../../docs/guides/gateways.md'), 'utf8')
const [ANNOTATED = '', ADDRESSED = '', POOL = ''] = [...GUIDE.matchAll(/^```yaml\n(.*?)^```$/gms)].map(
  ([, text]) => text,
)
const [LB_CLASS = ''] = /--lb-class=none,[^`]+/.exec(GUIDE) ?? []

let server: ApiServer
let tap: EthernetTap
let components: MetallbProcess[] = []

async function restartComponents(round: number, ...args: readonly string[]): Promise<void> {
  await Promise.all(components.map((program) => program.stop()))
  const controller = await startPod(server, { program: 'controller', name: `controller-${round}`, port: 9120, args })
  const speaker = await startPod(server, { program: 'speaker', name: `speaker-${round}`, port: 9122, args })
  components = [controller, speaker]
  await Promise.all([controller.waitForLog('configuration in use'), speaker.waitForLog('ready')])
}

before(async () => {
  server = await startInstalledCluster()
  const gatewayCrd = join(process.env['GATEWAY_API_DEFINITIONS'] ?? '', 'gateway.networking.k8s.io_gateways.yaml')
  await applyManifests(server.client, gatewayCrd)
  await applyManifests(server.client, [
    buildPool('gateways', '192.0.2.64/27'),
    buildMetallbObject('L2Advertisement', 'all', {}),
  ])
  tap = new EthernetTap('far')
  await Promise.all([tap.ready, restartComponents(1)])

  // `explain` needs the report to know which classes the controller handles.
  const report = { path: `/api/v1/namespaces/${NAMESPACE}/configmaps`, name: CONTROLLER_REPORT_CONFIG_MAP }
  await waitForObject(server.client, report, (one) => one !== undefined, 'the controller has published its report')
})
after(async () => {
  await Promise.all(components.map((program) => program.kill()))
  await tap.close()
  await server.stop()
})

/**
 * Creates a Gateway of the guide with another name and address, then creates the Service that its controller would
 * create.
 */
async function createGateway(
  text: string,
  name: string,
  { by, ip }: { by: keyof typeof GATEWAY_QUIRKS; ip: string },
): Promise<void> {
  const [manifest] = readManifests(text.replace('shop', name).replace('192.0.2.80', ip))
  assert.ok(manifest)
  const { made, status } = buildGatewayService(await server.client.create(manifest), GATEWAY_QUIRKS[by])
  await applyManifests(server.client, [made, buildEndpointSlice(name, [NODE_NAME])])
  if (status) await server.client.patchStatus(made, status)
}

async function waitForAnnounced(name: string, ip: string): Promise<void> {
  const hasIp = (one: Manifest | undefined) => getIngressIp(one) === ip
  await waitForObject(server.client, { path: SERVICES_PATH, name }, hasIp, `${name} has ${ip}`)
  await waitForArpReplyState(tap, ip, true)
}

async function waitForWarning(name: string, reason: string): Promise<string> {
  const selector = encodeURIComponent(`involvedObject.name=${name},reason=${reason},type=Warning`)
  const events = await waitForObjects(server.client, `/api/v1/namespaces/default/events?fieldSelector=${selector}`, {
    holds: (all) => all.size > 0,
    what: `${name} has the Warning ${reason}`,
  })
  return getNestedString([...events.values()][0], 'message')
}

function runExplain(...args: readonly string[]): string {
  const { stdout } = spawnSync(LAUNCHER, ['explain', ...args, '--kubeconfig', server.kubeconfig], { encoding: 'utf8' })
  return stdout.replaceAll(/\s+/g, ' ')
}

const buildServiceRequestingIp = (name: string, ip: string) =>
  buildService(name, {}, { annotations: { 'metallb.io/loadBalancerIPs': ip } })
const isAddressInUse = (one: Manifest | undefined) => formatCondition(one) === 'False AddressInUse'

test('a Gateway gets the address requested by the annotation in spec.infrastructure', async () => {
  await createGateway(ANNOTATED, 'annotated', { by: 'cilium', ip: '192.0.2.80' })
  await waitForAnnounced('annotated', '192.0.2.80')
})

test("a Gateway's spec.addresses works unchanged with Istio and kgateway", async () => {
  await createGateway(ADDRESSED, 'istio', { by: 'istio', ip: '192.0.2.81' })
  await createGateway(ADDRESSED, 'kgateway', { by: 'kgateway', ip: '192.0.2.82' })
  await waitForAnnounced('istio', '192.0.2.81')
  await waitForAnnounced('kgateway', '192.0.2.82')
})

test('the address of an NGINX Gateway Fabric Service is not allocated to other Services, and is not announced by default', async () => {
  await createGateway(ADDRESSED, 'nginx', { by: 'nginx', ip: '192.0.2.64' })
  await server.client.create(buildServiceRequestingIp('thief', '192.0.2.64'))
  await waitForObject(server.client, { path: SERVICES_PATH, name: 'thief' }, isAddressInUse, 'the request is denied')
  await createGateway(ADDRESSED, 'cilium', { by: 'cilium', ip: '192.0.2.83' })
  await waitForAnnounced('cilium', '192.0.2.65') // It gets the next free address, because only Cilium reads its annotation.
  assert.equal(await getsArpReply(tap, '192.0.2.64'), false)
  assert.match(runExplain('service', 'nginx'), mention(`${NGINX_CLASS} to spec.announceClasses`))
  assert.match(runExplain('address', '192.0.2.64'), mention('default/nginx has it'))
})

test("an Envoy Gateway's externalIPs are ignored by default, and both affected Services get an event on how to allow them", async () => {
  await createGateway(ADDRESSED, 'envoy', { by: 'envoy', ip: '192.0.2.84' })
  assert.equal(await waitForAddress(server, 'envoy'), '192.0.2.66')
  await server.client.create(buildServiceRequestingIp('web', '192.0.2.84'))
  assert.equal(await waitForAddress(server, 'web'), '192.0.2.84')
  const remediation = mention('spec.allowExternalIPs true', 'IPAddressPool gateways')
  assert.match(await waitForWarning('envoy', 'ExternalIPIgnored'), remediation)
  assert.match(await waitForWarning('web', 'DuplicateAddress'), remediation)
  assert.match(runExplain('service', 'envoy'), remediation)
  await server.client.delete(buildService('web'))
})

test("with the guide's pool, Envoy and NGINX Gateway addresses are announced, and the NGINX Service status is never written", async () => {
  await applyManifests(server.client, POOL)
  await createGateway(ADDRESSED, 'older', { by: 'nginx-2-6', ip: '192.0.2.85' })
  await waitForAnnounced('envoy', '192.0.2.84')
  await waitForAnnounced('older', '192.0.2.85')
  await waitForAnnounced('nginx', '192.0.2.64')
  await waitUntil(
    () => mention('192.0.2.64', `announced by ${NODE_NAME}`).test(runExplain('service', 'nginx')),
    'explain to name the node',
    30_000,
  )
  assert.ok(!listControllerWrites(server, 0).includes('patch services nginx'))
})

test('a Gateway that requests the address of another Service does not displace it, and both get a warning event', async () => {
  await createGateway(ADDRESSED, 'late', { by: 'nginx', ip: '192.0.2.81' })
  assert.match(await waitForWarning('late', 'DuplicateAddress'), mention('default/istio has 192.0.2.81', 'status'))
  assert.match(await waitForWarning('istio', 'DuplicateAddress'), mention('default/late has 192.0.2.81', 'status'))
  await waitForAnnounced('istio', '192.0.2.81')
  await server.client.delete(buildService('late'))
})

const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'

function reserve(name: string, ip: string, owner: string): Promise<Manifest> {
  const metadata = { name, namespace: 'metallb-system' }
  const spec = { addresses: [ip], service: owner }
  return server.client.create({ apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, spec })
}

test('the speaker announces a reserved address only for its owner, without permission to list AddressReservations', async () => {
  assert.equal(
    (await server.createClient(createServiceAccountUser('speaker').name).send('GET', RESERVATIONS)).status,
    403,
  )
  await reserve('bank', '192.0.2.90', 'bank/web')
  await reserve('owner', '192.0.2.91', 'default/owner')
  await createGateway(ADDRESSED, 'intruder', { by: 'nginx', ip: '192.0.2.90' })
  await createGateway(ADDRESSED, 'owner', { by: 'nginx', ip: '192.0.2.91' })
  await waitForAnnounced('owner', '192.0.2.91')
  assert.equal(await getsArpReply(tap, '192.0.2.90'), false)
})

test("reserving a Gateway's address for another Service withdraws its announcement", async () => {
  await createGateway(ADDRESSED, 'early', { by: 'nginx', ip: '192.0.2.92' })
  await waitForAnnounced('early', '192.0.2.92')
  await reserve('later', '192.0.2.92', 'bank/later')
  await waitForArpReplyState(tap, '192.0.2.92', false)
})

test('without a controller, a new speaker announces approved Gateway addresses but not one that has since been reserved', async () => {
  await Promise.all(components.map((program) => program.stop()))
  await reserve('meanwhile', '192.0.2.93', 'bank/meanwhile')
  await createGateway(ADDRESSED, 'unseen', { by: 'nginx', ip: '192.0.2.93' })
  components = [await startPod(server, { program: 'speaker', name: 'speaker-alone', port: 9122 })]
  await waitForAnnounced('nginx', '192.0.2.64')
  await waitForAnnounced('owner', '192.0.2.91')
  assert.equal(await getsArpReply(tap, '192.0.2.93'), false)
  await restartComponents(2)
})

test("when MetalLB's CRDs prune the pool's Gateway fields, Envoy keeps its address and NGINX is no longer announced", async () => {
  await applyManifests(server.client, [buildPool('gateways', '192.0.2.64/27')])
  await waitForArpReplyState(tap, '192.0.2.64', false)
  await waitForAnnounced('envoy', '192.0.2.84')
})

test('the --lb-class flag of the guide handles both Services without a class and those of NGINX', async () => {
  await restartComponents(3, LB_CLASS)
  await waitForAnnounced('nginx', '192.0.2.64')
  await waitForAnnounced('envoy', '192.0.2.84')
  await server.client.create(buildService('next'))
  assert.equal(await waitForAddress(server, 'next'), '192.0.2.66')
})
