// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what operators' scripts for MetalLB rely on: object names and labels, containers, printer columns, vtysh,
 * events and log fields.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { listRoutes, snapshotSessions, waitForBgpSessions, waitForRoutes } from './routers-assertions.ts'
import { NODE_NAMES, RoutersFixture } from './routers-fixture.ts'
import {
  ADDRESSES,
  applyObjects,
  buildPeer,
  formatRoutes,
  NAMESPACE_ARGS,
  ROUTER_ASN,
  resetNetwork,
  SHOP_ADDRESS,
  startSpeakers,
} from './routers-setup.ts'

const ALL_ROUTES = formatRoutes(NODE_NAMES)
/** The number of lines per Pod that `kubectl logs --selector` prints by default. */
const LOG_TAIL_LINES = 10
const SESSION_LOG_FIELDS = { protocol: 'bgp', bgpPeer: 'router-1', peer: `${ADDRESSES['router-1']}:179` }
let fixture: RoutersFixture

before(async () => {
  fixture = await RoutersFixture.start()
  await startSpeakers(fixture)
  await resetNetwork(fixture, { 'router-1': {}, 'router-2': {} })
  await applyObjects(fixture, buildPeer('router-1'), buildPeer('router-2'))
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES, 'router-2': ALL_ROUTES })
})
after(async () => await fixture.close())

const kubectl = (...args: readonly string[]) => fixture.cluster.kubectlOrFail(...NAMESPACE_ARGS, ...args)

test('the last ten log lines show the admitted BGPPeer, its session and the announcement', async () => {
  await eventually(() => {
    const controllerLines = fixture.controller.lines.slice(-LOG_TAIL_LINES)
    const admitted = controllerLines.filter(({ msg }) => mention('bgp object admitted').test(msg))
    assert.partialDeepStrictEqual(admitted, [{ object: 'BGPPeer/metallb-system/router-1' }])

    const lines = fixture.speaker('node-1').lines.slice(-LOG_TAIL_LINES)
    assert.partialDeepStrictEqual(lines, [{ event: 'sessionUp', ...SESSION_LOG_FIELDS }])
    const announced = lines.find(({ event }) => event === 'serviceAnnounced')
    assert.partialDeepStrictEqual(announced, { service: 'default/shop', ips: [SHOP_ADDRESS], protocol: 'bgp' })
  })
})

for (const [kind, component] of [
  ['deployment', 'controller'],
  ['daemonset', 'speaker'],
]) {
  test(`the Pods of ${kind}/${component} have both styles of component label and a default container of that name`, async () => {
    const template = JSON.parse(await kubectl('get', `${kind}/${component}`, '-o', 'jsonpath={.spec.template}'))
    assert.partialDeepStrictEqual(template, {
      metadata: {
        labels: { app: 'metallb', component, 'app.kubernetes.io/component': component },
        annotations: { 'kubectl.kubernetes.io/default-container': component },
      },
      spec: { containers: [{ name: component }] },
    })
  })
}

test('the CRDs of MetalLB are installed under their names', async () => {
  const installed = (await kubectl('api-resources', '--api-group=metallb.io', '-o', 'name')).split('\n')
  const config = ['bfdprofiles', 'bgpadvertisements', 'bgppeers', 'communities', 'ipaddresspools', 'l2advertisements']
  for (const name of [...config, 'configurationstates', 'servicebgpstatuses', 'servicel2statuses']) {
    assert.ok(installed.includes(`${name}.metallb.io`), name)
  }
})

for (const { object, header, cells } of [
  {
    object: 'ipaddresspool/public',
    header: ['NAME', 'AUTO ASSIGN', 'AVOID BUGGY IPS', 'ADDRESSES', 'IN USE', 'FREE', 'RETAINED'],
    cells: ['public', 'true', 'true', '["198.51.100.0/26"]', '1', '62'],
  },
  {
    object: 'bgppeer/router-1',
    header: ['NAME', 'ADDRESS', 'ASN', 'BFD PROFILE', 'MULTI HOPS', 'SESSIONS'],
    cells: ['router-1', ADDRESSES['router-1'], String(ROUTER_ASN), '3/3'],
  },
  {
    object: 'bgpadvertisement/main',
    header: ['NAME', 'IPADDRESSPOOLS', 'IPADDRESSPOOL SELECTORS', 'PEERS'],
    cells: ['main', '["public"]'],
  },
]) {
  test(`kubectl get ${object} prints its columns in a fixed order`, async () => {
    await eventually(async () => {
      const lines = (await kubectl('get', object)).trimEnd().split('\n')
      assert.deepEqual(
        lines.map((line) => line.trimEnd().split(/ {2,}/)),
        [header, cells],
      )
    })
  })
}

test('vtysh in a speaker Pod lists each neighbor with its AS number', async () => {
  const output = await fixture.runVtysh('node-2', 'show bgp summary')
  for (const router of ['router-1', 'router-2'] as const) {
    assert.match(output, new RegExp(`^${ADDRESSES[router]} +4 +${ROUTER_ASN} `, 'm'))
  }
})

test('vtysh in the controller Pod lists the planned routes of each node', async () => {
  const output = await fixture.runVtysh('controller', 'show ip bgp')
  for (const word of [`${SHOP_ADDRESS}/32`, 'plan', ...NODE_NAMES]) assert.ok(output.includes(word), output)
})

test('a speaker without a passive BGPPeer refuses connections to port 179', async () => {
  await assert.rejects(fixture.host('router-1').run(['nc', '-zv', ADDRESSES['node-1'], '179']), /refused/)
})

test('kubectl describe shows the BGPSessionUp event of a BGPPeer', async () => {
  await eventually(async () => assert.match(await kubectl('describe', 'bgppeer/router-1'), /^Events:.*BGPSessionUp/ms))
})

test('changing peerAddress closes only the sessions of that BGPPeer, with a Cease, a log line and an event', async () => {
  const otherSessions = await snapshotSessions(fixture, 'router-2')
  await applyObjects(fixture, buildPeer('router-1', { peerAddress: '192.0.2.200' }))
  await waitForBgpSessions(fixture, { 'router-1': [] })
  assert.deepEqual(await listRoutes(fixture, 'router-2'), ALL_ROUTES)
  const line = await fixture.speaker('node-1').waitForLog(({ event }) => event === 'sessionDown')
  assert.partialDeepStrictEqual(line, { protocol: 'bgp', bgpPeer: 'router-1' })
  await eventually(async () => {
    assert.match(fixture.router('router-1').readLog(), /NOTIFICATION: received from neighbor \S+ 6\/\d+ \(Cease/)
    assert.match(await kubectl('get', 'events'), /\bBGPSessionDown +bgppeer\/router-1\b/)
  })

  await applyObjects(fixture, buildPeer('router-1'))
  await waitForRoutes(fixture, { 'router-1': ALL_ROUTES })
  assert.deepEqual(await snapshotSessions(fixture, 'router-2'), otherSessions, 'the other router never lost a route')
})

test('a Service gets one warning event for each annotation with the deprecated prefix', async (t) => {
  const annotations = {
    'metallb.universe.tf/allow-shared-ip': 'mail',
    'metallb.universe.tf/loadBalancerIPs': '198.51.100.25',
    'metallb.universe.tf/address-pool': 'public',
  }
  const service = buildService('smtp', {}, { annotations })
  await applyObjects(fixture, service)
  t.after(async () => await fixture.cluster.client.delete(service))
  assert.equal(await fixture.cluster.waitForAddress('smtp'), '198.51.100.25')
  await eventually(async () => {
    const { items } = await fixture.cluster.client.list('/api/v1/events?fieldSelector=reason=deprecatedAnnotation')
    const findAnnotation = (message: unknown) =>
      Object.keys(annotations).find((key) => mention(key).test(String(message)))
    assert.deepEqual(
      items.map(({ type, count, message }) => [type, count, findAnnotation(message)].map(String).join(' ')).toSorted(),
      Object.keys(annotations)
        .map((key) => `Warning 1 ${key}`)
        .toSorted(),
    )
  })
})
