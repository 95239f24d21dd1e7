// SPDX-License-Identifier: Apache-2.0
/**
 * Tests pools that contain addresses of the gateway, the name server, a printer or the Pod network, with two nodes, a
 * controller with webhooks, and real links. The tests run in order.
 */

import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { getIngressIp, SERVICES_PATH } from '../../../framework/apiserver/controller-fixture.ts'
import { buildWebhookEndpointSlice } from '../../../framework/apiserver/emulated-pod.ts'
import { buildShellEnv } from '../../../framework/apiserver/kubectl.ts'
import { LAUNCHER, MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { MemberlistFixture, NODE_NAMES } from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { addHosts } from '../../../framework/netns/bridge-network.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const STATES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/configurationstates'
const GATEWAY = '192.168.1.1'
const NAME_SERVER = '192.168.1.2'
const PRINTER = { address: '192.168.1.3', mac: '02:00:00:00:00:03' }
const DRY_RUN_APPLY = 'kubectl apply --dry-run=server -f -'
let fixture: MemberlistFixture
let controller: MetallbProcess

before(async () => {
  fixture = await MemberlistFixture.create()
  const { server } = fixture
  await fixture.fixNodeAddresses()
  await server.client.delete(buildPool('lan'))
  await addHosts([{ name: 'printer', ...PRINTER, loopbackAddresses: [], routes: [], sysctls: {} }])
  for (const node of NODE_NAMES) runIp('-n', node, 'route', 'add', 'default', 'via', GATEWAY)
  useNameServer()
  await applyManifests(server.client, [...readInstallManifests('webhooks'), buildWebhookEndpointSlice(GATEWAY)])
  const commonFlags = [
    '--kubeconfig',
    server.createKubeconfig('controller'),
    '--namespace',
    'metallb-system',
    '--run-dir',
    createScratchDirectory('controller'),
  ]
  controller = new MetallbProcess(['controller', ...commonFlags])
  await Promise.all([
    controller.waitForLog('webhooks are ready'),
    ...NODE_NAMES.map((node) => fixture.startSpeaker(node)),
  ])
  await fixture.waitForBfdMesh()
})
after(async () => {
  await controller.kill()
  await fixture.close()
})

/**
 * Sets the name server in this mount namespace only. If resolv.conf is a symlink into /run, which is empty here, its
 * target is created.
 */
function useNameServer(): void {
  const isThere = existsSync('/etc/resolv.conf')
  const file = isThere
    ? join(createScratchDirectory('etc'), 'resolv.conf')
    : resolve('/etc', readlinkSync('/etc/resolv.conf'))
  assert.ok(isThere || file.startsWith('/run/'), file)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, `nameserver ${NAME_SERVER}\n`)
  if (isThere) execFileSync('mount', ['--bind', file, '/etc/resolv.conf'])
}

/** Runs a shell command as an administrator would. Returns its stdout and stderr. */
function runShell(command: string, input?: Manifest): string {
  const env = buildShellEnv(fixture.server)
  const { stdout, stderr } = spawnSync('sh', ['-c', command], { env, input: JSON.stringify(input), encoding: 'utf8' })
  return stdout + stderr
}

const buildCliCommand = (query: string) => `${LAUNCHER} ${query} -o json 2>/dev/null`
const queryCli = (query: string): unknown => JSON.parse(runShell(buildCliCommand(query)))

/** Repeats a command until its output matches, because the controller sees a change slightly later than the test. */
async function waitForOutput(command: string, expected: RegExp, input?: Manifest): Promise<void> {
  let output = ''
  const poll = () => {
    output = runShell(command, input)
    return expected.test(output) || undefined
  }
  await pollUntil(poll, () => `${command} should print ${expected}, but printed: ${output}`, 30_000)
}

async function waitForSpeakerStatus(node: string, field: string, expected: unknown): Promise<void> {
  const holds = (state?: Manifest) => !!state && isDeepStrictEqual(getNestedField(state, 'status', field), expected)
  await waitForObject(
    fixture.server.client,
    { path: STATES, name: `speaker-${node}` },
    holds,
    `${node} reports the expected ${field}`,
  )
}

async function waitForOtherAddress(name: string, except = ''): Promise<unknown> {
  const holds = (one?: Manifest) => !!getIngressIp(one) && getIngressIp(one) !== except
  return getIngressIp(
    await waitForObject(fixture.server.client, { path: SERVICES_PATH, name }, holds, `${name} has an address`),
  )
}

async function createAndAwaitAddress(name: string, poolName: string): Promise<unknown> {
  const annotations = { 'metallb.io/address-pool': poolName }
  await applyManifests(fixture.server.client, [
    buildEndpointSlice(name, NODE_NAMES),
    buildService(name, {}, { annotations }),
  ])
  return await waitForOtherAddress(name)
}

const buildExpectedNetworks = (nodeAddress: string) => [
  { prefix: '192.168.1.0/24', nodeAddresses: [nodeAddress], gateways: [GATEWAY], nameServers: [NAME_SERVER] },
]

test('exactly one speaker reports the node network, even before a pool exists', async () => {
  await waitForSpeakerStatus('node-1', 'networks', buildExpectedNetworks('192.168.1.11'))
  await waitForSpeakerStatus('node-2', 'networks', undefined)
})

test('the webhook warns about a pool that covers the whole node network and suggests the free ranges', async () => {
  await waitForOutput(DRY_RUN_APPLY, mention('gateway'), buildPool('lan', '192.168.1.0/24'))
  const output = runShell('kubectl apply -f -', buildPool('lan', '192.168.1.0/24'))
  assert.match(output, mention('Warning', GATEWAY, 'gateway', NAME_SERVER, 'name server'))
  assert.match(output, mention('192.168.1.3-192.168.1.10 192.168.1.13-192.168.1.254 instead'))
  assert.match(output, /created/)
})

test('duplicate address detection finds an idle external host, and the next Service skips its address', async () => {
  await waitForSpeakerStatus('node-1', 'externalHosts', [PRINTER])
  await waitForOutput(
    buildCliCommand(`explain address ${PRINTER.address}`),
    mention('in use by', `host ${PRINTER.mac}`),
  )
  assert.equal(await createAndAwaitAddress('web', 'lan'), '192.168.1.4')
})

test("a Service keeps an address that is the gateway's, and the command that status prints gives it another one", async () => {
  await fixture.server.client.patchStatus(buildService('web'), { loadBalancer: { ingress: [{ ip: GATEWAY }] } })
  await waitForOutput(buildCliCommand('status'), /addressUsedByInfrastructure/)
  const [row] = getNestedList(queryCli('status'), 'services')
  assert.deepEqual([getNestedString(row, 'state'), getNestedList(row, 'addresses')], ['AddressInUse', [GATEWAY]])

  const findings = getNestedList(queryCli('doctor'), 'findings')
  const fixes = findings
    .filter((one) => getNestedString(one, 'code') === 'addressUsedByInfrastructure')
    .map((one) => getNestedString(one, 'fix'))
  const message = getNestedString(row, 'message')
  assert.ok(
    fixes.some((fix) => fix !== '' && message.endsWith(fix)),
    `the message does not end with a fix of doctor: ${message}`,
  )

  const [copied = ''] = /^ +kubectl .* patch service (?:.*\\\n)*.*/m.exec(runShell(`${LAUNCHER} status`)) ?? []
  assert.match(runShell(copied), /patched/)
  assert.equal(await waitForOtherAddress('web', GATEWAY), '192.168.1.4')
})

test('the address of an external host is assigned, with a warning, only when no other address is free', async () => {
  await applyManifests(fixture.server.client, [buildPool('lan', '192.168.1.3-192.168.1.4')])
  await waitForOutput(buildCliCommand('status'), /192\.168\.1\.3-192\.168\.1\.4/)
  assert.equal(await createAndAwaitAddress('last', 'lan'), PRINTER.address)
  await controller.waitForLog(
    ({ event, service: key }) => event === 'addressUsedByInfrastructure' && key === 'default/last',
  )
})

test('a pool in the Pod or Service network gets a warning, and explain does not suggest announcing it', async () => {
  runShell(`kubectl patch node node-1 -p '{"spec":{"podCIDR":"10.244.1.0/24","podCIDRs":["10.244.1.0/24"]}}'`)
  await applyManifests(fixture.server.client, [
    buildMetallbObject('L2Advertisement', 'lan', { ipAddressPools: ['lan'] }),
  ])
  const cidr = runShell('kubectl get servicecidr kubernetes -o jsonpath={.spec.cidrs[0]}')
  await waitForOutput(DRY_RUN_APPLY, mention('Warning', 'Service network'), buildPool('ips', cidr))
  const pods = buildPool('pods', '10.244.1.128/28')
  await waitForOutput(DRY_RUN_APPLY, mention('Warning', 'Pod network 10.244.1.0'), pods)
  await applyManifests(fixture.server.client, [pods])
  await createAndAwaitAddress('inside', 'pods')
  const explanation = queryCli('explain service default/inside')
  assert.equal(getNestedField(explanation, 'remediation'), null)
  assert.match(JSON.stringify(explanation), mention('Pod network 10.244.1.0/24', 'change the pool'))
  assert.match(JSON.stringify(getNestedList(queryCli('status'), 'findings')), /poolOverlapsNetwork/)
})

test('another speaker reports the node network when the reporting speaker dies', async () => {
  await fixture.getSpeaker('node-1').kill()
  await waitForSpeakerStatus('node-2', 'networks', buildExpectedNetworks('192.168.1.12'))
})

test("the speaker still writes its ConfigurationState with MetalLB's CRD, which has no networks field", async () => {
  const path = '/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/networks'
  const patch = JSON.stringify([{ op: 'remove', path }])
  assert.match(runShell(`kubectl patch crd configurationstates.metallb.io --type json -p '${patch}'`), /patched/)
  await waitForSpeakerStatus('node-2', 'networks', undefined)
  await fixture.server.client.delete(buildMetallbObject('ConfigurationState', 'speaker-node-2', {}))
  await waitForSpeakerStatus('node-2', 'result', 'Valid')
})
