// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that addresses in use by nodes and other hosts are not allocated, with two speakers, a controller and a real
 * API server on real links. ../lab/in-use.long.test.ts runs this file in network namespaces.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { apply } from '../../lab/cluster/apply.ts'
import { metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { until } from '../../lab/wait.ts'
import { listAt } from '../../src/lib/unchecked.ts'
import { ip } from '../lab/wire-namespace.ts'
import { ipOf, SERVICES } from './controller-stage.ts'
import { NODES, RingScene } from './speaker-ring-scene.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const RUN = scratchDirectory('controller')
const TIMEOUT_MS = 30_000
let scene: RingScene
let controller: ClusterProgram

before(async () => {
  scene = await RingScene.open()
  const { server } = scene
  await scene.correctNodes()
  await server.client.delete(metallb('L2Advertisement', 'lan', {}))
  addAddress('node-1', '2001:db8::11/64')
  addAddress('node-2', '2001:db8::12/64')
  const place = ['--kubeconfig', server.kubeconfigFor('controller'), '--namespace', 'metallb-system', '--run-dir', RUN]
  controller = new ClusterProgram(['controller', ...place, '--webhook-mode=disabled'])
  await Promise.all([controller.said('configuration in use'), ...NODES.map((node) => scene.start(node))])
  await scene.watching()
  await waitForStatus('node-1', 'probedNetworks', (networks) => networks.length === 2)
})
after(async () => {
  await controller.kill()
  await scene.close()
})

function addAddress(host: string, address: string, device = 'eth0'): void {
  ip('-n', host, 'address', 'add', address, 'dev', device, ...(address.includes(':') ? ['nodad'] : []))
}

async function waitForStatus(
  node: string,
  field: string,
  holds: (items: readonly unknown[]) => boolean,
): Promise<void> {
  const isReached = (state?: Manifest) => !!state && holds(listAt(state, 'status', field))
  await observed(scene.server.client, { path: STATES, name: `speaker-${node}` }, isReached, `${field} of ${node}`)
}

async function waitForAddress(name: string): Promise<unknown> {
  return ipOf(
    await observed(scene.server.client, { path: SERVICES, name }, (one) => !!ipOf(one), `${name} has an address`),
  )
}

const serviceIn = (name: string, from: string, spec: object = {}) =>
  service(name, spec, { annotations: { 'metallb.io/address-pool': from } })

const layer2Pool = (name: string, range: string) => [
  pool(name, range),
  metallb('L2Advertisement', name, { ipAddressPools: [name] }),
]

async function waitForExplanation(name: string, expected: RegExp): Promise<string> {
  let output = ''
  const explain = () => {
    const command = `${LAUNCHER} explain pool ${name} -o json --run-dir ${RUN} || true`
    output = execFileSync('sh', ['-c', command], { encoding: 'utf8' })
    return expected.test(output) ? output : undefined
  }
  return await until(explain, () => `explain pool ${name} did not print ${expected}; it printed ${output}`, TIMEOUT_MS)
}

test('the controller skips the addresses of a live host and a BGPPeer for Services that are applied together with a new pool', async () => {
  // This many addresses on one MAC address resemble proxy ARP, but must still be treated as in use.
  for (const host of [20, 21, 22, 23, 24, 27]) addAddress('client', `192.168.1.${host}/24`)
  const peer = metallb('BGPPeer', 'tor', { myASN: 64500, peerASN: 64501, peerAddress: '192.168.1.25' }, 'v1beta2')
  await apply(scene.server.client, [peer, serviceIn('early', 'new')])
  await apply(scene.server.client, [...layer2Pool('new', '192.168.1.20-192.168.1.59'), serviceIn('late', 'new')])
  assert.deepEqual([await waitForAddress('early'), await waitForAddress('late')], ['192.168.1.26', '192.168.1.28'])
  assert.match(await waitForExplanation('new', /the address of BGPPeer tor/), /the machine 02:00:00:00:00:c8/)
})

test('the controller skips an address in a new IPv6 pool that a host responds for', async () => {
  addAddress('client', '2001:db8::100/64')
  const six = serviceIn('six', 'six', { ipFamilies: ['IPv6'] })
  await apply(scene.server.client, [...layer2Pool('six', '2001:db8::100/120'), six])
  assert.equal(await waitForAddress('six'), '2001:db8::101')
})

test('the controller skips and explains addresses on node interfaces, except those of kube-proxy', async () => {
  ip('-n', 'node-1', 'link', 'add', 'kube-ipvs0', 'type', 'bridge')
  addAddress('node-1', '198.51.100.3/32', 'kube-ipvs0')
  addAddress('node-1', '198.51.100.1/32')
  addAddress('node-2', '198.51.100.2/32', 'lo')
  await apply(scene.server.client, [pool('routed', '198.51.100.1-198.51.100.9')])
  await waitForExplanation(
    'routed',
    /198\.51\.100\.1 is in use on interface eth0 of Node node-1.*interface lo of Node node-2/s,
  )
  await apply(scene.server.client, [serviceIn('web', 'routed')])
  assert.equal(await waitForAddress('web'), '198.51.100.3')
})

test('a speaker with --l2-probes=false reports no probed network, so the controller does not wait for it', async () => {
  await scene.on('node-1').kill()
  await scene.start('node-1', ['--l2-probes=false'])
  await waitForStatus('node-1', 'probedNetworks', (networks) => networks.length === 0)
  await waitForStatus('node-1', 'interfaceAddresses', (addresses) => addresses.length > 0)
})
