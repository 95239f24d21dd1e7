// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that an invalid object affects only itself, and that a restart in that state changes nothing, because the
 * controller and speaker start from the last valid configuration. The tests run in order. invalid-start.test.ts runs
 * this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode, endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import type { ClusterProgram, LogLine } from '../../lab/cluster/program.ts'
import { ip, Tap, until } from '../lab/wire-namespace.ts'
import { answers, answersSoon } from './answers.ts'
import { addressOf, conditionOf, SERVICES } from './controller-stage.ts'
import { install, NODE, startPod } from './installation.ts'
import { PlainRouter } from './plain-router.ts'

const OTHER = 'node-2'
const OURS = '/apis/metallb.io/v1beta1/namespaces/metallb-system'
const KEPT = '/api/v1/namespaces/metallb-system/configmaps/metallb-last-valid'
const SPEAKER_PORT = 9122
const READYZ = `http://127.0.0.1:${SPEAKER_PORT + 1000}/readyz`
const ROUTER = { port: 1790, asn: 64501 }
const SECRET: Manifest = {
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 'password', namespace: 'metallb-system' },
  type: 'kubernetes.io/basic-auth',
  stringData: { password: 'sesame' },
}

let server: ApiServer
let client: ApiClient
let tap: Tap
let speaker: ClusterProgram
let controller: ClusterProgram
let starts = 0
const tor = new PlainRouter(ROUTER.asn)
const spine = new PlainRouter(ROUTER.asn)

before(async () => {
  server = await install()
  client = server.client
  await createNode(client, OTHER, { address: '10.0.0.99' })
  ip('link', 'set', 'far', 'arp', 'off') // The client's end of the veth pair must not act as an interface of the node.
  tap = new Tap('far')
  await tap.ready
  for (const [router, address] of [[tor, '10.0.0.2'] as const, [spine, '10.0.0.3'] as const]) {
    ip('address', 'add', `${address}/32`, 'dev', 'lo')
    await router.listen(address, ROUTER.port)
  }
  await startBoth()
  await controller.said('webhooks are ready')
  await apply(client, [pool('lan', '192.0.2.0/24'), metallb('L2Advertisement', 'lan', {})])
  await apply(client, [metallb('BGPAdvertisement', 'lan', {}), SECRET, peer('tor', '10.0.0.2', NODE)])
  await serve('held')
})
after(async () => {
  tor.stop()
  spine.stop()
  await Promise.all([controller.kill(), speaker.kill()])
  await tap.close()
  await server.stop()
})

async function startBoth(): Promise<void> {
  starts++
  controller = await startPod(server, { program: 'controller', name: `controller-${starts}`, port: 9120 })
  speaker = await startPod(server, { program: 'speaker', name: `speaker-${starts}`, port: SPEAKER_PORT })
  await controller.said('leading')
}

/** Restarts both components. The controller stops gracefully, so that its successor need not wait for the Lease. */
async function restartBoth(): Promise<void> {
  await Promise.all([controller.stop(), speaker.kill()])
  await startBoth()
}

function peer(name: string, address: string, node: string, fields: object = {}): Manifest {
  const nodeSelectors = [{ matchLabels: { 'kubernetes.io/hostname': node } }]
  const session = { myASN: 64500, peerASN: ROUTER.asn, peerAddress: address, peerPort: ROUTER.port }
  return metallb('BGPPeer', name, { ...session, nodeSelectors, ...fields }, 'v1beta2')
}

/** Creates a Service and returns its address once it gets ARP replies and the router has a route to it. */
async function serve(name: string, annotations: Record<string, string> = {}): Promise<string> {
  await apply(client, [service(name, {}, { annotations }), endpointSlice(name, [NODE])])
  const address = await addressOf(server, name)
  await answersSoon(tap, address, true)
  await routed(tor, address)
  return address
}

async function routed(router: PlainRouter, address: string): Promise<void> {
  await until(() => router.routes.has(`${address}/32`), `a router to receive a route to ${address}`, 15_000)
}

async function summaryMatches(name: string, words: RegExp): Promise<void> {
  const place = { path: `${OURS}/configurationstates`, name }
  const says = (object: Manifest | undefined) => words.test(String(fieldAt(object, 'status', 'errorSummary')))
  await observed(client, place, says, `${name} reports ${words}`)
}

const waits = (object: Manifest | undefined) => conditionOf(object) === 'False notConfigured'
const isMissing = ({ code }: LogLine) => code === 'unknownBfdProfile'

test('the speaker applies new BGP configuration although a BGPPeer for another node is invalid', async () => {
  await apply(client, [peer('odd', '10.0.0.4', OTHER, { bfdProfile: 'none' })])
  await speaker.said(isMissing)
  await apply(client, [peer('spine', '10.0.0.3', NODE)])
  await routed(spine, await addressOf(server, 'held'))
  for (const name of [`speaker-${NODE}`, 'controller']) await summaryMatches(name, /^$/)
})

test('an invalid BGPPeer for this node freezes its BGP configuration, while new pools, Services and layer 2 keep working', async () => {
  await apply(client, [peer('spine', '10.0.0.3', NODE, { bfdProfile: 'none' })])
  await summaryMatches(`speaker-${NODE}`, /^BGP stays as it was/)
  await controller.said((line) => isMissing(line) && String(line['object']).endsWith('/spine'))
  await summaryMatches('controller', /^$/)
  await apply(client, [pool('more', '198.51.100.0/24')])
  const address = await serve('new', { 'metallb.io/address-pool': 'more' })
  assert.match(address, /^198\.51\.100\./)
  await routed(spine, address)
  const selector = encodeURIComponent('involvedObject.name=new,source=metallb-controller')
  const what = "IPAllocated is the controller's only event for the Service"
  await observedAll(client, `/api/v1/namespaces/default/events?fieldSelector=${selector}`, {
    holds: (all) => [...all.values()].map((event) => fieldAt(event, 'reason')).join() === 'IPAllocated',
    what,
  })
})

test('a controller and speaker that restart with an invalid BGPPeer announce as before and handle new Services', async () => {
  const held = [await addressOf(server, 'held'), await addressOf(server, 'new')]
  await restartBoth()
  await speaker.said('ready')
  assert.equal((await fetch(READYZ)).status, 200)
  for (const address of held) {
    await answersSoon(tap, address, true)
    for (const router of [tor, spine]) await routed(router, address)
  }
  await serve('later')
})

test('the stored last valid configuration has no passwords, and after a restart only the peer without its Secret waits', async () => {
  const locked = { passwordSecret: { name: 'password' } }
  await apply(client, [peer('spine', '10.0.0.3', NODE), peer('odd', '10.0.0.4', NODE, locked)])
  await summaryMatches(`speaker-${NODE}`, /^$/)
  await client.delete(SECRET)
  await summaryMatches(`speaker-${NODE}`, /BGP on node-1 stays as it was/)
  await restartBoth()
  await speaker.said('ready')
  const address = await addressOf(server, 'held')
  for (const router of [tor, spine]) await routed(router, address)
  const kept = await client.get(KEPT)
  assert.doesNotMatch(JSON.stringify(kept), /sesame|c2VzYW1l/)
})

test('components that start with invalid pools use the last valid pools', async () => {
  await client.delete({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'metallb-webhook-configuration' },
  })
  await apply(client, [pool('clash', '192.0.2.128/25')])
  await summaryMatches('controller', /the pools stay as they were/)
  await restartBoth()
  await speaker.said('ready')
  await serve('latest')
})

test('without a last valid configuration, a new Service reports why it is pending and the speaker is not ready until the error is fixed', async () => {
  await Promise.all([controller.stop(), speaker.kill()])
  await client.delete({ ...(await client.get(KEPT)), apiVersion: 'v1', kind: 'ConfigMap' })
  await startBoth()
  const said = await speaker.said(({ msg }) => msg.startsWith('not ready: '))
  assert.match(said.msg, /IPAddressPool lan spec\.addresses\[0\]: /)
  const answer = await fetch(READYZ)
  assert.equal(answer.status, 503)
  assert.equal(await answers(tap, await addressOf(server, 'held')), false)
  await apply(client, [service('waits')])
  const place = { path: SERVICES, name: 'waits' }
  const told = await observed(client, place, waits, 'the condition has the reason notConfigured')
  assert.match(String(fieldAt(told, 'status', 'conditions', 0, 'message')), /IPAddressPool lan/)
  await client.delete(pool('clash'))
  await addressOf(server, 'waits')
  await apply(client, [SECRET])
  await speaker.said('ready')
  await answersSoon(tap, await addressOf(server, 'held'), true)
})

test('the API server denied no request of the controller or speaker during starts with invalid configuration', async () => {
  const refused = server.auditEvents().filter(({ responseStatus, user }) => {
    return responseStatus?.code === 403 && user.username.startsWith('system:serviceaccount:metallb-system:')
  })
  assert.deepEqual(
    refused.map(({ user, verb, requestURI }) => `${user.username} ${verb} ${requestURI}`),
    [],
  )
})
