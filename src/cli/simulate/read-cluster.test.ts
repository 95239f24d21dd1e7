// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../test/framework/apiserver/object-builders.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { CONTROLLER_REPORT_CONFIG_MAP, CONTROLLER_REPORT_KEY } from '../../cluster-state/controller-report.ts'
import * as resources from '../../kube/api-resources.ts'
import { runSimulate } from './main.ts'

const directory = mkdtempSync(join(tmpdir(), 'simulate-cluster-'))
after(() => rmSync(directory, { recursive: true }))

const namespace = 'metallb-system'
const POOL = buildPool('routed', '198.51.100.0/28')
const ADVERTISEMENT = buildMetallbObject('BGPAdvertisement', 'all', {})
const PEER_SPEC = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.0.2.1', passwordSecret: { name: 'tor' } }
const buildPeer = (fields = {}) => buildMetallbObject('BGPPeer', 'tor', { ...PEER_SPEC, ...fields }, 'v1beta2')
const WEB = {
  ...buildService('web', { clusterIP: '10.96.0.9', loadBalancerClass: 'example.com/lb' }),
  status: { loadBalancer: { ingress: [{ ip: '198.51.100.5' }] } },
}

/** Returns a cluster in which only node a has a speaker, and whose controller handles the class of the Service web. */
function createCluster(): FakeCommandContext {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  for (const name of ['a', 'b']) api.put(resources.NODES, { metadata: { name, labels: { name } } })
  api.put(resources.CONFIGURATION_STATES, { metadata: { name: 'speaker-a', namespace } })
  api.put(resources.IP_ADDRESS_POOLS, POOL)
  api.put(resources.BGP_ADVERTISEMENTS, ADVERTISEMENT)
  api.put(resources.BGP_PEERS, buildPeer())

  api.put(resources.SERVICES, WEB)
  api.put(resources.ENDPOINT_SLICES, buildEndpointSlice('web', ['a']))

  const report = { version: '0.2.0', at: new Date(context.clock.wallMs()), loadBalancerClasses: ['example.com/lb'] }
  const data = { [CONTROLLER_REPORT_KEY]: JSON.stringify(report) }
  api.put(resources.CONFIG_MAPS, { metadata: { name: CONTROLLER_REPORT_CONFIG_MAP, namespace }, data })
  return context
}

/** Returns the exit status, and the types of the disruptions and the codes of the assumptions. */
async function runGate(context: FakeCommandContext, items: readonly object[]) {
  const file = join(directory, 'manifests.json')
  writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))

  let text = '{"disruptions": [], "assumptions": []}'
  const status = await context.run(async () => {
    const args = ['--cluster', file, '--prune', '--fail-on', 'disruption', '-o', 'json']
    const result = await runSimulate(parseSimulateArgs(args), context)
    text = [...result.chunks].join('')
    return result.status
  })

  const output: { disruptions: { type: string }[]; assumptions: { code: string }[] } = JSON.parse(text)
  return {
    status,
    types: output.disruptions.map(({ type }) => type),
    codes: output.assumptions.map(({ code }) => code),
  }
}

test('simulate --cluster reads no Secret, and names the password as an assumption', async () => {
  const context = createCluster()

  const result = await runGate(context, [POOL, ADVERTISEMENT, buildPeer()])

  assert.deepEqual(result, { status: 0, types: [], codes: ['passwords', 'omitted'] })
  assert.ok(!context.cluster.api.requests.some(({ resource }) => resource === 'secrets'))
})

test("simulate --cluster knows the controller's classes", async () => {
  const { types } = await runGate(createCluster(), [buildPool('routed', '198.51.100.0/30'), ADVERTISEMENT, buildPeer()])
  assert.deepEqual(types, ['address'])
})

test('simulate --cluster knows which nodes have a speaker', async () => {
  const onlyB = buildMetallbObject('BGPAdvertisement', 'all', { nodeSelectors: [{ matchLabels: { name: 'b' } }] })
  assert.deepEqual((await runGate(createCluster(), [POOL, onlyB, buildPeer()])).types, ['route'])
})

test('simulate --cluster lets a BGPPeer be repaired whose sessions are down', async () => {
  const context = createCluster()
  const repaired = [POOL, ADVERTISEMENT, buildPeer({ peerAddress: '192.0.2.2' })]
  assert.deepEqual((await runGate(context, repaired)).types, ['route', 'session'])

  const status = { node: 'a', bgpPeer: 'tor', bgpStatus: 'Active' }
  context.cluster.api.put(resources.BGP_SESSION_STATES, { metadata: { name: 'a-tor', namespace }, status })
  assert.equal((await runGate(context, repaired)).status, 0)
})

test('simulate --cluster does not prune an object that Argo CD would keep', async () => {
  const context = createCluster()
  const metadata = { ...ADVERTISEMENT.metadata, annotations: { 'argocd.argoproj.io/sync-options': 'Prune=false' } }
  context.cluster.api.put(resources.BGP_ADVERTISEMENTS, { ...ADVERTISEMENT, metadata })

  assert.equal((await runGate(context, [POOL, buildPeer()])).status, 0)
})

for (const { name, owners, expected } of [
  { name: 'a Service that Flux would delete', owners: undefined, expected: ['address'] },
  { name: "no Service to which an operator has copied Flux's labels", owners: [{ kind: 'Gateway' }], expected: [] },
]) {
  test(`simulate --cluster reports ${name}`, async () => {
    const context = createCluster()
    const { api } = context.cluster
    const labels = { 'kustomize.toolkit.fluxcd.io/name': 'net' }
    api.put(resources.IP_ADDRESS_POOLS, { ...POOL, metadata: { ...POOL.metadata, labels } })
    api.put(resources.SERVICES, { ...WEB, metadata: { ...WEB.metadata, labels, ownerReferences: owners } })

    assert.deepEqual((await runGate(context, [POOL, ADVERTISEMENT, buildPeer()])).types, expected)
  })
}

const buildLayer2 = (interfaces: readonly string[]) => buildMetallbObject('L2Advertisement', 'lan', { interfaces })
const ETH0 = { name: 'eth0', networks: ['198.51.100.0/24'] }
const ETH1 = { name: 'eth1', networks: ['203.0.113.0/24'] }
const WLAN0 = { ...ETH0, name: 'wlan0' }
const FULL_REPORT = Array.from({ length: 16 }, (_, index) => ({ ...ETH0, name: `vlan${index}` }))

/** `reported` has the interfaces of the speaker. `old` and `updated` have those of the L2Advertisement. */
const INTERFACE_CASES = [
  { name: 'a misspelt interface', reported: [ETH0], old: [], updated: ['eht0'], status: 1 },
  { name: 'the right interface', reported: [ETH0, ETH1], old: [], updated: ['eth0'], status: 0 },
  { name: 'an interface in another network', reported: [ETH0, ETH1], old: [], updated: ['eth1'], status: 1 },
  { name: 'one of two interfaces in the network', reported: [ETH0, WLAN0], old: [], updated: ['eth0'], status: 0 },
  { name: 'a repaired name', reported: [ETH0, ETH1], old: ['eth0', 'eht1'], updated: ['eth0', 'eth1'], status: 0 },
  { name: 'a speaker that reports none', reported: [], old: [], updated: ['eht0'], status: 0, isAssumed: true },
  { name: 'a truncated report', reported: FULL_REPORT, old: [], updated: ['vlan16'], status: 0, isAssumed: true },
]

for (const { name, reported, old, updated, status, isAssumed = false } of INTERFACE_CASES) {
  test(`simulate --cluster judges the interfaces of an L2Advertisement, and exits with ${status} for ${name}`, async () => {
    const context = createCluster()
    const { api } = context.cluster
    const metadata = { name: 'speaker-a', namespace }
    api.put(resources.CONFIGURATION_STATES, { metadata, status: { layer2Interfaces: reported } })
    api.put(resources.L2_ADVERTISEMENTS, buildLayer2(old))

    const result = await runGate(context, [POOL, ADVERTISEMENT, buildPeer(), buildLayer2(updated)])

    assert.deepEqual([result.status, result.codes.includes('interfaces')], [status, isAssumed])
  })
}

const NEEDED =
  'services nodes namespaces endpointslices ipaddresspools bgppeers addressreservations globalservices configurationstates bgpsessionstates configmaps'
for (const resource of NEEDED.split(' ')) {
  test(`simulate --cluster exits with 2 if it may not read ${resource}`, async () => {
    const context = createCluster()
    context.cluster.api.fail({ resource }, 'forbidden')

    assert.equal((await runGate(context, [POOL, ADVERTISEMENT, buildPeer()])).status, 2)
    assert.match(context.stderr, new RegExp(resource))
  })
}
