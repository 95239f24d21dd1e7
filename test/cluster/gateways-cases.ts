// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the manifests of docs/guides/gateways.md with the real Gateway API CRDs, a controller, a speaker and an ARP
 * client. The tests run in order. gateways.long.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply, readManifests } from '../../lab/cluster/apply.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import { type ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { textAt } from '../../src/lib/unchecked.ts'
import { Tap, until } from '../lab/wire-namespace.ts'
import { answers, answersSoon } from './answers.ts'
import { addressOf, conditionOf, ipOf, SERVICES, writesSince } from './controller-stage.ts'
import { HABITS, NGINX_CLASS, serviceFor } from './gateway-services.ts'
import { install, NODE, startPod } from './installation.ts'

const GUIDE = readFileSync(join(import.meta.dirname, '../../docs/guides/gateways.md'), 'utf8')
const [ANNOTATED = '', ADDRESSED = '', POOL = ''] = [...GUIDE.matchAll(/^```yaml\n(.*?)^```$/gms)].map(
  ([, text]) => text,
)
const [LB_CLASS = ''] = /--lb-class=[^`]+/.exec(GUIDE) ?? []

let server: ApiServer
let tap: Tap
let programs: ClusterProgram[] = []
let runDirectory = ''

async function start(round: number, ...args: readonly string[]): Promise<void> {
  await Promise.all(programs.map((program) => program.stop()))
  const controller = await startPod(server, { program: 'controller', name: `controller-${round}`, port: 9120, args })
  const speaker = await startPod(server, { program: 'speaker', name: `speaker-${round}`, port: 9122, args })
  programs = [controller, speaker]
  runDirectory = dirname(String((await controller.said(({ socket }) => socket !== undefined)).socket))
  await Promise.all([controller.said('configuration in use'), speaker.said('ready')])
}

before(async () => {
  server = await install()
  const definitions = join(process.env['GATEWAY_API_DEFINITIONS'] ?? '', 'gateway.networking.k8s.io_gateways.yaml')
  await apply(server.client, definitions)
  await apply(server.client, [pool('gateways', '192.0.2.64/27'), metallb('L2Advertisement', 'all', {})])
  tap = new Tap('far')
  await Promise.all([tap.ready, start(1)])
})
after(async () => {
  await Promise.all(programs.map((program) => program.kill()))
  await tap.close()
  await server.stop()
})

/**
 * Creates a Gateway of the guide with another name and address, then creates the Service that its controller would
 * create.
 */
async function gateway(text: string, name: string, { by, ip }: { by: keyof typeof HABITS; ip: string }): Promise<void> {
  const [wanted] = readManifests(text.replace('shop', name).replace('192.0.2.80', ip))
  assert.ok(wanted)
  const { made, status } = serviceFor(await server.client.create(wanted), HABITS[by])
  await apply(server.client, [made, endpointSlice(name, [NODE])])
  if (status) await server.client.patchStatus(made, status)
}

async function serves(name: string, ip: string): Promise<void> {
  const has = (one: Manifest | undefined) => ipOf(one) === ip
  await observed(server.client, { path: SERVICES, name }, has, `${name} has ${ip}`)
  await answersSoon(tap, ip, true)
}

async function warningOf(name: string, reason: string): Promise<string> {
  const selector = encodeURIComponent(`involvedObject.name=${name},reason=${reason},type=Warning`)
  const events = await observedAll(server.client, `/api/v1/namespaces/default/events?fieldSelector=${selector}`, {
    holds: (all) => all.size > 0,
    what: `${name} has the Warning ${reason}`,
  })
  return textAt([...events.values()][0], 'message')
}

function explained(...words: readonly string[]): string {
  const { stdout } = spawnSync(LAUNCHER, ['explain', ...words, '--run-dir', runDirectory], { encoding: 'utf8' })
  return stdout.replaceAll(/\s+/g, ' ')
}

const asking = (name: string, ip: string) => service(name, {}, { annotations: { 'metallb.io/loadBalancerIPs': ip } })
const isRefused = (one: Manifest | undefined) => conditionOf(one) === 'False addressInUse'

test('a Gateway gets the address requested by the annotation in spec.infrastructure', async () => {
  await gateway(ANNOTATED, 'annotated', { by: 'cilium', ip: '192.0.2.80' })
  await serves('annotated', '192.0.2.80')
})

test("a Gateway's spec.addresses works unchanged with Istio and kgateway", async () => {
  await gateway(ADDRESSED, 'istio', { by: 'istio', ip: '192.0.2.81' })
  await gateway(ADDRESSED, 'kgateway', { by: 'kgateway', ip: '192.0.2.82' })
  await serves('istio', '192.0.2.81')
  await serves('kgateway', '192.0.2.82')
})

test('the address of an NGINX Gateway Fabric Service is not allocated to other Services, and is not announced by default', async () => {
  await gateway(ADDRESSED, 'nginx', { by: 'nginx', ip: '192.0.2.64' })
  await server.client.create(asking('thief', '192.0.2.64'))
  await observed(server.client, { path: SERVICES, name: 'thief' }, isRefused, 'the request is denied')
  await gateway(ADDRESSED, 'cilium', { by: 'cilium', ip: '192.0.2.83' })
  await serves('cilium', '192.0.2.65') // It gets the next free address, because only Cilium reads its annotation.
  assert.equal(await answers(tap, '192.0.2.64'), false)
  assert.ok(explained('service', 'nginx').includes(`add "${NGINX_CLASS}" to spec.announceClasses`))
  assert.match(explained('address', '192.0.2.64'), /default\/nginx has it/)
})

test("an Envoy Gateway's externalIPs are ignored by default, and both affected Services get an event on how to allow them", async () => {
  await gateway(ADDRESSED, 'envoy', { by: 'envoy', ip: '192.0.2.84' })
  assert.equal(await addressOf(server, 'envoy'), '192.0.2.66')
  await server.client.create(asking('web', '192.0.2.84'))
  assert.equal(await addressOf(server, 'web'), '192.0.2.84')
  const cure = /set spec\.allowExternalIPs: true in IPAddressPool gateways/
  assert.match(await warningOf('envoy', 'externalIPIgnored'), cure)
  assert.match(await warningOf('web', 'addressUsedTwice'), cure)
  assert.match(explained('service', 'envoy'), cure)
  await server.client.delete(service('web'))
})

test("with the guide's pool, Envoy and NGINX Gateway addresses are announced, and the NGINX Service status is never written", async () => {
  await apply(server.client, POOL)
  await gateway(ADDRESSED, 'older', { by: 'nginx-2-6', ip: '192.0.2.85' })
  await serves('envoy', '192.0.2.84')
  await serves('older', '192.0.2.85')
  await serves('nginx', '192.0.2.64')
  await until(
    () => explained('service', 'nginx').includes(`192.0.2.64 is announced by ${NODE}`),
    'explain to name the node',
    30_000,
  )
  assert.ok(!writesSince(server, 0).includes('patch services nginx'))
})

test('a Gateway that requests the address of another Service does not displace it, and both get a warning event', async () => {
  await gateway(ADDRESSED, 'late', { by: 'nginx', ip: '192.0.2.81' })
  assert.match(await warningOf('late', 'addressUsedTwice'), /^default\/istio has 192\.0\.2\.81 in its status/)
  assert.match(await warningOf('istio', 'addressUsedTwice'), /^default\/late has 192\.0\.2\.81 in its status/)
  await serves('istio', '192.0.2.81')
  await server.client.delete(service('late'))
})

const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'

function reserve(name: string, ip: string, owner: string): Promise<Manifest> {
  const metadata = { name, namespace: 'metallb-system' }
  const spec = { addresses: [ip], service: owner }
  return server.client.create({ apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata, spec })
}

test('the speaker announces a reserved address only for its owner, without permission to list AddressReservations', async () => {
  assert.equal((await server.clientFor(serviceAccount('speaker').name).send('GET', RESERVATIONS)).status, 403)
  await reserve('bank', '192.0.2.90', 'bank/web')
  await reserve('owner', '192.0.2.91', 'default/owner')
  await gateway(ADDRESSED, 'intruder', { by: 'nginx', ip: '192.0.2.90' })
  await gateway(ADDRESSED, 'owner', { by: 'nginx', ip: '192.0.2.91' })
  await serves('owner', '192.0.2.91')
  assert.equal(await answers(tap, '192.0.2.90'), false)
})

test("reserving a Gateway's address for another Service withdraws its announcement", async () => {
  await gateway(ADDRESSED, 'early', { by: 'nginx', ip: '192.0.2.92' })
  await serves('early', '192.0.2.92')
  await reserve('later', '192.0.2.92', 'bank/later')
  await answersSoon(tap, '192.0.2.92', false)
})

test('without a controller, a new speaker announces approved Gateway addresses but not one that has since been reserved', async () => {
  await Promise.all(programs.map((program) => program.stop()))
  await reserve('meanwhile', '192.0.2.93', 'bank/meanwhile')
  await gateway(ADDRESSED, 'unseen', { by: 'nginx', ip: '192.0.2.93' })
  programs = [await startPod(server, { program: 'speaker', name: 'speaker-alone', port: 9122 })]
  await serves('nginx', '192.0.2.64')
  await serves('owner', '192.0.2.91')
  assert.equal(await answers(tap, '192.0.2.93'), false)
  await start(2)
})

test("when MetalLB's CRDs prune the pool's Gateway fields, Envoy keeps its address and NGINX is no longer announced", async () => {
  await apply(server.client, [pool('gateways', '192.0.2.64/27')])
  await answersSoon(tap, '192.0.2.64', false)
  await serves('envoy', '192.0.2.84')
})

test("the guide's --lb-class flag handles both Services without a class and those of NGINX", async () => {
  await start(3, LB_CLASS)
  await serves('nginx', '192.0.2.64')
  await serves('envoy', '192.0.2.84')
  await server.client.create(service('next'))
  assert.equal(await addressOf(server, 'next'), '192.0.2.66')
})
