// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that addresses in use by nodes and other hosts are not allocated, with two speakers, a controller and a real
 * API server on real links.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { Finding } from '../../../src/findings/finding.ts'
import { getNestedList } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { getIngressIp, SERVICES_PATH } from '../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER, MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { MemberlistFixture, NODE_NAMES } from '../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObject } from '../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../framework/mention.ts'
import { runIp } from '../../framework/netns/network-namespace.ts'
import { eventually, pollUntil } from '../../framework/netns/poll.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const TIMEOUT_MS = 30_000
let fixture: MemberlistFixture
let controller: MetallbProcess

before(async () => {
  fixture = await MemberlistFixture.create()
  const { server } = fixture
  await fixture.fixNodeAddresses()
  await server.client.delete(buildMetallbObject('L2Advertisement', 'lan', {}))
  addAddress('node-1', '2001:db8::11/64')
  addAddress('node-2', '2001:db8::12/64')
  const commonFlags = [
    '--kubeconfig',
    server.createKubeconfig('controller'),
    '--namespace',
    'metallb-system',
    '--run-dir',
    createScratchDirectory('controller'),
  ]
  controller = new MetallbProcess(['controller', ...commonFlags, '--webhook-mode=disabled'])
  await Promise.all([
    controller.waitForLog(({ msg }) => mention('configuration in use').test(msg)),
    ...NODE_NAMES.map((node) => fixture.startSpeaker(node)),
  ])
  await fixture.waitForBfdMesh()
  await waitForStatus('node-1', 'probedNetworks', (networks) => networks.length === 2)
})
after(async () => {
  await controller.kill()
  await fixture.close()
})

function addAddress(host: string, address: string, device = 'eth0'): void {
  runIp('-n', host, 'address', 'add', address, 'dev', device, ...(address.includes(':') ? ['nodad'] : []))
}

async function waitForStatus(
  node: string,
  field: string,
  holds: (items: readonly unknown[]) => boolean,
): Promise<void> {
  const isReached = (state?: Manifest) => !!state && holds(getNestedList(state, 'status', field))
  await waitForObject(
    fixture.server.client,
    { path: STATES, name: `speaker-${node}` },
    isReached,
    `${field} of ${node}`,
  )
}

async function waitForAddress(name: string): Promise<unknown> {
  return getIngressIp(
    await waitForObject(
      fixture.server.client,
      { path: SERVICES_PATH, name },
      (one) => !!getIngressIp(one),
      `${name} has an address`,
    ),
  )
}

const buildServiceInPool = (name: string, poolName: string, spec: object = {}) =>
  buildService(name, spec, { annotations: { 'metallb.io/address-pool': poolName } })

const buildLayer2Pool = (name: string, range: string) => [
  buildPool(name, range),
  buildMetallbObject('L2Advertisement', name, { ipAddressPools: [name] }),
]

async function waitForExplanation(name: string, expected: RegExp): Promise<string> {
  let output = ''
  const explain = () => {
    const command = `${LAUNCHER} explain pool ${name} -o json --kubeconfig ${fixture.server.kubeconfig} || true`
    output = execFileSync('sh', ['-c', command], { encoding: 'utf8' })
    return expected.test(output) ? output : undefined
  }
  return await pollUntil(
    explain,
    () => `explain pool ${name} did not print ${expected}; it printed ${output}`,
    TIMEOUT_MS,
  )
}

test('the controller skips the addresses of a live host and a BGPPeer for Services that are applied together with a new pool', async () => {
  // This many addresses on one MAC address resemble proxy ARP, but must still be treated as in use.
  for (const host of [20, 21, 22, 23, 24, 27]) addAddress('client', `192.168.1.${host}/24`)
  const peer = buildMetallbObject(
    'BGPPeer',
    'tor',
    { myASN: 64500, peerASN: 64501, peerAddress: '192.168.1.25' },
    'v1beta2',
  )
  await applyManifests(fixture.server.client, [peer, buildServiceInPool('early', 'new')])
  await applyManifests(fixture.server.client, [
    ...buildLayer2Pool('new', '192.168.1.20-192.168.1.59'),
    buildServiceInPool('late', 'new'),
  ])
  assert.deepEqual([await waitForAddress('early'), await waitForAddress('late')], ['192.168.1.26', '192.168.1.28'])
  const explanation = await waitForExplanation('new', mention('address of BGPPeer', 'tor'))
  assert.match(explanation, mention('host 02:00:00:00:00:c8'))
})

test('the controller skips an address in a new IPv6 pool that a host responds for', async () => {
  addAddress('client', '2001:db8::100/64')
  const six = buildServiceInPool('six', 'six', { ipFamilies: ['IPv6'] })
  await applyManifests(fixture.server.client, [...buildLayer2Pool('six', '2001:db8::100/120'), six])
  assert.equal(await waitForAddress('six'), '2001:db8::101')
})

test('the controller skips and explains addresses on node interfaces, except those of kube-proxy', async () => {
  runIp('-n', 'node-1', 'link', 'add', 'kube-ipvs0', 'type', 'bridge')
  addAddress('node-1', '198.51.100.3/32', 'kube-ipvs0')
  addAddress('node-1', '198.51.100.1/32')
  addAddress('node-2', '198.51.100.2/32', 'lo')
  await applyManifests(fixture.server.client, [buildPool('routed', '198.51.100.1-198.51.100.9')])
  await waitForExplanation(
    'routed',
    mention('198.51.100.1', 'in use', 'interface eth0', 'Node node-1', 'interface lo', 'Node node-2'),
  )
  await applyManifests(fixture.server.client, [buildServiceInPool('web', 'routed')])
  assert.equal(await waitForAddress('web'), '198.51.100.3')
})

test('a speaker with --l2-probes=false reports no probed network, so the controller does not wait for it', async () => {
  await fixture.getSpeaker('node-1').kill()
  await fixture.startSpeaker('node-1', ['--l2-probes=false'])
  await waitForStatus('node-1', 'probedNetworks', (networks) => networks.length === 0)
  await waitForStatus('node-1', 'interfaceAddresses', (addresses) => addresses.length > 0)
})

test('a speaker reports the networks of its interfaces when it gets a second card', async () => {
  runIp('-n', 'node-2', 'link', 'add', 'eth1', 'up', 'type', 'veth', 'peer', 'name', 'provider')
  addAddress('node-2', '203.0.113.12/24', 'eth1')

  const expected = [
    { name: 'eth0', networks: ['192.168.1.0/24', '2001:db8::/64'] },
    { name: 'eth1', networks: ['203.0.113.0/24'] },
  ]
  await waitForStatus('node-2', 'layer2Interfaces', (interfaces) => isDeepStrictEqual(interfaces, expected))
})

test('doctor names a card without an address in a note', async () => {
  await fixture.getSpeaker('node-1').kill()
  runIp('-n', 'node-2', 'link', 'add', 'eth2', 'up', 'type', 'veth', 'peer', 'name', 'clients', 'netns', 'client')
  runIp('-n', 'client', 'link', 'set', 'clients', 'up')
  await applyManifests(fixture.server.client, [buildEndpointSlice('early', ['node-2'])])

  await eventually(() => {
    const command = `${LAUNCHER} doctor -o json --kubeconfig ${fixture.server.kubeconfig} || true`
    const { findings } = JSON.parse(execFileSync('sh', ['-c', command], { encoding: 'utf8' }))
    const note = findings.find(({ code }: Finding) => code === 'fallbackInterface')
    assert.equal(note?.severity, 'note')
    assert.match(note.message, mention('eth2', 'spec.interfaces'))
  })
})
