// SPDX-License-Identifier: Apache-2.0
/**
 * Tests pools that contain addresses of the gateway, the name server, a printer or the Pod network, with two nodes, a
 * controller with webhooks, and real links. The tests run in order. taken.long.test.ts runs this file in network
 * namespaces.
 */

import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { apply, installation } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { endpointSlice, metallb, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { webhookEndpoint } from '../../lab/cluster/pod.ts'
import { ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { addHosts } from '../../lab/network.ts'
import { until } from '../../lab/wait.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { ip } from '../lab/wire-namespace.ts'
import { ipOf, SERVICES } from './controller-stage.ts'
import { NODES, RingScene } from './speaker-ring-scene.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const GATEWAY = '192.168.1.1'
const NAME_SERVER = '192.168.1.2'
const PRINTER = { address: '192.168.1.3', mac: '02:00:00:00:00:03' }
const TRY = 'kubectl apply --dry-run=server -f -'
const RUN = scratchDirectory('controller')
let scene: RingScene
let controller: ClusterProgram

before(async () => {
  scene = await RingScene.open({ 'enable-aggregator-routing': 'true' })
  const { server } = scene
  await scene.correctNodes()
  await server.client.delete(pool('lan'))
  await addHosts([{ name: 'printer', ...PRINTER, ownAddresses: [], routes: [], settings: {} }])
  for (const node of NODES) ip('-n', node, 'route', 'add', 'default', 'via', GATEWAY)
  useNameServer()
  await apply(server.client, [...installation('webhooks'), webhookEndpoint(GATEWAY)])
  const place = ['--kubeconfig', server.kubeconfigFor('controller'), '--namespace', 'metallb-system', '--run-dir', RUN]
  controller = new ClusterProgram(['controller', ...place])
  await Promise.all([controller.said('webhooks are ready'), ...NODES.map((node) => scene.start(node))])
  await scene.watching()
})
after(async () => {
  await controller.kill()
  await scene.close()
})

/**
 * Sets the name server in this mount namespace only. If resolv.conf is a symlink into /run, which is empty here, its
 * target is created.
 */
function useNameServer(): void {
  const isThere = existsSync('/etc/resolv.conf')
  const file = isThere
    ? join(scratchDirectory('etc'), 'resolv.conf')
    : resolve('/etc', readlinkSync('/etc/resolv.conf'))
  assert.ok(isThere || file.startsWith('/run/'), file)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, `nameserver ${NAME_SERVER}\n`)
  if (isThere) execFileSync('mount', ['--bind', file, '/etc/resolv.conf'])
}

/** Runs a shell command as an administrator would. Returns its stdout and stderr. */
function typed(command: string, input?: Manifest): string {
  const PATH = [dirname(scene.server.kubectl), process.env['PATH']].join(delimiter)
  const env = { ...process.env, PATH, KUBECONFIG: scene.server.kubeconfig }
  const { stdout, stderr } = spawnSync('sh', ['-c', command], { env, input: JSON.stringify(input), encoding: 'utf8' })
  return stdout + stderr
}

const ours = (question: string) => `${LAUNCHER} ${question} -o json --run-dir ${RUN}`
const asked = (question: string): unknown => JSON.parse(typed(ours(question)))

/** Repeats a command until its output matches, because the controller sees a change slightly later than the test. */
async function prints(command: string, expected: RegExp, input?: Manifest): Promise<void> {
  let said = ''
  const look = () => {
    said = typed(command, input)
    return expected.test(said) || undefined
  }
  await until(look, () => `${command} should print ${expected}, but printed: ${said}`, 30_000)
}

async function tells(node: string, field: string, expected: unknown): Promise<void> {
  const holds = (state?: Manifest) => !!state && isDeepStrictEqual(fieldAt(state, 'status', field), expected)
  await observed(
    scene.server.client,
    { path: STATES, name: `speaker-${node}` },
    holds,
    `${node} reports the expected ${field}`,
  )
}

async function addressOf(name: string, except = ''): Promise<unknown> {
  const holds = (one?: Manifest) => !!ipOf(one) && ipOf(one) !== except
  return ipOf(await observed(scene.server.client, { path: SERVICES, name }, holds, `${name} has an address`))
}

async function created(name: string, from: string): Promise<unknown> {
  const annotations = { 'metallb.io/address-pool': from }
  await apply(scene.server.client, [endpointSlice(name, NODES), service(name, {}, { annotations })])
  return await addressOf(name)
}

const lan = (own: string) => [
  { prefix: '192.168.1.0/24', nodeAddresses: [own], gateways: [GATEWAY], nameServers: [NAME_SERVER] },
]

test('exactly one speaker reports the node network, even before a pool exists', async () => {
  await tells('node-1', 'networks', lan('192.168.1.11'))
  await tells('node-2', 'networks', undefined)
})

test('the webhook warns about a pool that covers the whole node network and suggests the free ranges', async () => {
  await prints(TRY, /gateway/, pool('lan', '192.168.1.0/24'))
  const said = typed('kubectl apply -f -', pool('lan', '192.168.1.0/24'))
  assert.match(said, /Warning: .*192\.168\.1\.1 is a gateway of the nodes; 192\.168\.1\.2 is a name server/)
  assert.match(said, /write 192\.168\.1\.3-192\.168\.1\.10, 192\.168\.1\.13-192\.168\.1\.254 instead/)
  assert.match(said, /created/)
})

test('duplicate address detection finds an idle external host, and the next Service skips its address', async () => {
  await tells('node-1', 'externalHosts', [PRINTER])
  await prints(ours(`explain address ${PRINTER.address}`), /in use by the machine 02:00:00:00:00:03/)
  assert.equal(await created('web', 'lan'), '192.168.1.4')
})

test("a Service keeps an address that is the gateway's, and the command that status prints gives it another one", async () => {
  await scene.server.client.patchStatus(service('web'), { loadBalancer: { ingress: [{ ip: GATEWAY }] } })
  await prints(ours('status'), /addressTaken/)
  const [row] = listAt(asked('status'), 'services')
  assert.deepEqual([textAt(row, 'state'), listAt(row, 'addresses')], ['taken', [GATEWAY]])
  const [, command = ''] = textAt(row, 'message').split(': run ')
  const [copied = ''] =
    /^ +kubectl .* patch service (?:.*\\\n)*.*/m.exec(typed(`${LAUNCHER} status --run-dir ${RUN}`)) ?? []
  assert.ok(
    listAt(asked('doctor'), 'findings').some(
      (one) => textAt(one, 'code') === 'addressTaken' && textAt(one, 'fix') === command,
    ),
  )
  assert.match(typed(copied), /patched/)
  assert.equal(await addressOf('web', GATEWAY), '192.168.1.4')
})

test('the address of an external host is assigned, with a warning, only when no other address is free', async () => {
  await apply(scene.server.client, [pool('lan', '192.168.1.3-192.168.1.4')])
  await prints(ours('status'), /192\.168\.1\.3-192\.168\.1\.4/)
  assert.equal(await created('last', 'lan'), PRINTER.address)
  await controller.said(({ event, service: key }) => event === 'addressTaken' && key === 'default/last')
})

test('a pool in the Pod or Service network gets a warning, and explain does not suggest announcing it', async () => {
  typed(`kubectl patch node node-1 -p '{"spec":{"podCIDR":"10.244.1.0/24","podCIDRs":["10.244.1.0/24"]}}'`)
  await apply(scene.server.client, [metallb('L2Advertisement', 'lan', { ipAddressPools: ['lan'] })])
  const cidr = typed('kubectl get servicecidr kubernetes -o jsonpath={.spec.cidrs[0]}')
  await prints(TRY, /Warning: .* the Service network/, pool('ips', cidr))
  const pods = pool('pods', '10.244.1.128/28')
  await prints(TRY, /Warning: .* Pod network 10\.244\.1\.0/, pods)
  await apply(scene.server.client, [pods])
  await created('inside', 'pods')
  const answer = asked('explain service default/inside')
  assert.equal(fieldAt(answer, 'remedy'), null)
  assert.match(JSON.stringify(answer), /is in the Pod network 10\.244\.1\.0\/24; do not announce it/)
  assert.match(JSON.stringify(listAt(asked('status'), 'findings')), /poolOverlapsNetwork/)
})

test('another speaker reports the node network when the reporting speaker dies', async () => {
  await scene.on('node-1').kill()
  await tells('node-2', 'networks', lan('192.168.1.12'))
})

test("the speaker still writes its ConfigurationState with MetalLB's CRD, which has no networks field", async () => {
  const path = '/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/networks'
  const patch = JSON.stringify([{ op: 'remove', path }])
  assert.match(typed(`kubectl patch crd configurationstates.metallb.io --type json -p '${patch}'`), /patched/)
  await tells('node-2', 'networks', undefined)
  await scene.server.client.delete(metallb('ConfigurationState', 'speaker-node-2', {}))
  await tells('node-2', 'result', 'Valid')
})
