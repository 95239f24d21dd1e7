// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the read-only commands of `kubectl metallb` as users would, against a real API server. The tests run in order, and
 * each suggested command is executed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { ExplainStep } from '../../../../src/diagnostics/explain-response.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import { type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'

const PLUGIN_PATH = join(import.meta.dirname, '../../../../bin/kubectl-metallb')
let server: ApiServer
let controller: MetallbProcess | undefined

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace(), ...buildRbacManifests('metallb-system')])
  await createNode(server.client, 'node-1', { address: '10.0.0.1' })
  controller = await startLeader(server.createKubeconfig('controller'))
  await waitForReport('version')
})
after(async () => {
  await controller?.stop()
  await server.stop()
})

async function run(
  program: string,
  ...args: readonly string[]
): Promise<{ status: number | null; out: string; err: string }> {
  const PATH = [dirname(server.kubectl), process.env['PATH']].join(delimiter)
  const env = { ...process.env, PATH, KUBECONFIG: server.kubeconfig }
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
  await ended
  return { status: child.exitCode, out, err }
}

/** Waits until the controller's published report contains a text, and returns the report. */
async function waitForReport(content: string): Promise<string> {
  const target = { path: '/api/v1/namespaces/metallb-system/configmaps', name: 'metallb-controller-report' }
  const isCurrent = (configMap?: Manifest) => JSON.stringify(configMap ?? {}).includes(content)
  return JSON.stringify(await waitForObject(server.client, target, isCurrent, `the report contains ${content}`))
}

const isRefused = (service?: Manifest) => formatCondition(service).startsWith('False')

async function waitForCondition(name: string): Promise<void> {
  await waitForObject(server.client, { path: SERVICES_PATH, name }, isRefused, `${name} has a condition`)
}

const buildAnnotatedService = (name: string, annotations: Record<string, string>) =>
  buildService(name, {}, { annotations })
/**
 * Each case has the problem, the Service that stays without an address because of it, and the expected `explain`
 * output.
 */
const PENDING_SERVICE_CASES: Readonly<{ name: string; pending: Manifest; expectedReason: RegExp }>[] = [
  { name: 'there is no pool', pending: buildService('first'), expectedReason: /No IPAddressPool is configured/ },
  {
    name: 'the requested pool does not exist',
    pending: buildAnnotatedService('second', { 'metallb.io/address-pool': 'frist' }),
    expectedReason: /unknown pool "frist"\..*Did you mean first\?/,
  },
  {
    name: 'the requested address is in no pool',
    pending: buildAnnotatedService('third', { 'metallb.io/loadBalancerIPs': '203.0.113.7' }),
    expectedReason: /no pool contains 203\.0\.113\.7/,
  },
]
for (const { name, pending, expectedReason } of PENDING_SERVICE_CASES) {
  test(`explain prints the reason and a working fix when ${name}`, async () => {
    await server.client.create(pending)
    await waitForCondition(pending.metadata.name)
    const explainArgs = ['explain', 'service', `default/${pending.metadata.name}`]
    const { status, out, err } = await run(PLUGIN_PATH, ...explainArgs)
    assert.match(out.replaceAll(/\s+/g, ' '), expectedReason, err)
    assert.equal(status, 1)
    const { remediation } = JSON.parse((await run(PLUGIN_PATH, ...explainArgs, '-o', 'json')).out)
    const [, copied = ''] = /^SUGGESTED FIX\n([\s\S]*?)^ {2}[A-Z]/m.exec(out) ?? []
    assert.deepEqual((await run('sh', '-c', copied)).err, '')
    assert.deepEqual([await waitForAddress(server, pending.metadata.name)], remediation.addresses)
  })
}

test("explain accepts kubectl's ways of naming a Service, and peers responds", async () => {
  for (const argument of ['svc first', 'service/first -n default', 'services first -ndefault']) {
    const { out, err } = await run(PLUGIN_PATH, 'explain', ...argument.split(' '))
    assert.match(out, /^Service \S*first has 192/, err)
  }
  assert.match((await run(PLUGIN_PATH, 'explain', 'svc', 'first', '-n', 'shop')).err, /shop\/first does not exist/)
  assert.match((await run(PLUGIN_PATH, 'peers')).out, /^No BGP sessions found/)
})

test('metallb check validates a manifest file against the live cluster', async () => {
  const file = join(dirname(server.kubeconfig), 'change.json')
  const runCheck = async (object: Manifest) => {
    writeFileSync(file, JSON.stringify(object))
    const { status, out, err } = await run(PLUGIN_PATH, 'check', file)
    return `${status} ${out}${err}`
  }
  const address = (await waitForAddress(server, 'first')) ?? ''
  assert.match(
    await runCheck(buildMetallbObject('IPAddressPool', 'a', { addresses: [`${address}/32`] })),
    /^1 .*poolOverlap\b/s,
  )
  const twice = await runCheck(buildAnnotatedService('a', { 'metallb.io/loadBalancerIPs': address }))
  assert.match(twice, /change\.json:1:.* is also requested by default\/first/s)
  const moved = await runCheck(buildMetallbObject('IPAddressPool', 'first', { addresses: ['198.51.100.0/28'] }))
  assert.match(moved, /Services lose their addresses with this change of IPAddressPool first: default\/first/)
  assert.match(
    await runCheck(buildAnnotatedService('a', { 'metallb.io/address-pool': 'first' })),
    /^0 [^\n]*no problem[^\n]*\n$/i,
  )
})

test('explain, status and doctor escape terminal control characters in tenant input', async () => {
  const pool = 'x\u001b]0;OWNED\u0007\u009b2J\r\u202e'
  const hostile = buildAnnotatedService('hostile', { 'metallb.io/address-pool': pool })
  await server.client.create(hostile)
  await waitForCondition('hostile')
  for (const args of [['explain', 'service', 'default/hostile'], ['status'], ['doctor'], ['status', '-o', 'json']]) {
    const { out, err } = await run(PLUGIN_PATH, ...args)
    assert.match(out, /OWNED/, err)
    assert.doesNotMatch(out + err, /[^\n\P{Cc}]|\p{Cf}/u)
  }
  await server.client.delete(hostile)
})

test('kubectl metallb status shows the leader, pool usage and configuration errors', async () => {
  await applyManifests(server.client, [
    buildMetallbObject('IPAddressPool', 'wrong', { addresses: ['192.168.1.240-192.168.1.241'] }),
  ])
  const { status, out } = await run(PLUGIN_PATH, 'status')
  assert.match(out, /^metallb-ts \S+, leader \S+,\s/m)
  assert.match(out, /The last valid pools stay in use/)
  assert.match(out, /\n {2}first +\[#+\.+\] {2}3 of 11 IPv4 addresses in use\n/)
  assert.equal(status, 1)
})

test('explain and status show which cluster gets the traffic of a GlobalService, and why', async () => {
  const shared = {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata: { name: 'shared', namespace: 'default' },
    spec: {},
  }
  await server.client.create(shared)
  await server.client.patchStatus(shared, {
    cluster: 'a',
    traffic: 'b',
    message: 'cluster b serves the traffic; cluster a is drained',
  })
  await server.client.create(buildAnnotatedService('shared', { 'fleet.metallb.io/rank': 'withdrawn' }))

  const explained = await run(PLUGIN_PATH, 'explain', 'service', 'default/shared')
  assert.match(
    explained.out.replaceAll(/\s+/g, ' '),
    /clients reach cluster b: cluster b serves the traffic; cluster a is drained/,
    explained.err,
  )

  const { out } = await run(PLUGIN_PATH, 'status', '-A', '-n', 'default')
  assert.match(out, /\n {2}default\/shared served by b: cluster b serves the traffic; cluster a is drained\n/)
})

const buildPeer = (name: string, spec: object) =>
  buildMetallbObject('BGPPeer', name, { myASN: 64_500, peerASN: 64_501, ...spec }, 'v1beta2')

const VIEWER = ['--as', 'viewer']

/** Returns the JSON response of a command, without the parts that depend on the time. */
async function readResponse(...args: readonly string[]): Promise<unknown> {
  const { out, err } = await run(PLUGIN_PATH, ...args, '-o', 'json')
  assert.notEqual(out, '', err)
  const { at: _at, remarks: _remarks, steps, ...response } = JSON.parse(out)
  return { ...response, steps: steps?.filter(({ title }: ExplainStep) => title !== 'Note' && title !== 'Pods') }
}

test('the report contains no password, although it describes a BGPPeer with one, and one whose Secret lacks its key', async () => {
  const metadata = { name: 'viewer', namespace: 'metallb-system' }
  const binding = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata, subjects: [{ kind: 'User', name: 'viewer' }] }
  await applyManifests(server.client, [
    { ...binding, kind: 'RoleBinding', roleRef: { kind: 'Role', name: 'metallb-viewer' } },
    {
      ...binding,
      kind: 'ClusterRoleBinding',
      metadata: { name: 'viewer' },
      roleRef: { kind: 'ClusterRole', name: 'metallb-viewer' },
    },
    { apiVersion: 'v1', kind: 'Secret', metadata: { ...metadata, name: 'tor' }, stringData: { misspelt: 'hunter2' } },
    buildPeer('inline', { peerAddress: '10.0.0.253', password: 'hunter2' }),
    buildPeer('tor', { peerAddress: '10.0.0.254', passwordSecret: { name: 'tor' } }),
  ])
  assert.doesNotMatch(await waitForReport('misspelt'), new RegExp(`hunter2|${btoa('hunter2')}`))
  assert.match((await run(PLUGIN_PATH, 'doctor', ...VIEWER)).out, /Secret\stor\s+has\s+no\s+key/)
})

for (const command of ['status', 'doctor', 'explain service default/first']) {
  test(`${command} gives a viewer the same response as an administrator`, async () => {
    const args = command.split(' ')
    // The controller may still change a condition, so the comparison counts only if the administrator's response is the same afterwards.
    for (;;) {
      const expected = await readResponse(...args)
      const actual = await readResponse(...args, ...VIEWER)
      if (isDeepStrictEqual(expected, await readResponse(...args))) return assert.deepEqual(actual, expected)
    }
  })
}

test('without a controller, the commands say so first, show what the objects tell, and exit with 1', async () => {
  await controller?.stop()
  controller = undefined
  const status = await run(PLUGIN_PATH, 'status', ...VIEWER)
  assert.match(status.out, /^No controller is the leader/, status.err)
  assert.match(status.out, /^Warning: no controller is the leader in namespace metallb-system/m, status.err)
  assert.match(status.out, /the controller's report is stale.*\n {2}first +\[#/s)
  const table = await run(PLUGIN_PATH, 'get', 'svc', ...VIEWER)
  assert.match(table.err, /^Warning: no controller is the leader/)
  assert.match(table.out, /^first +192\.168\.1\.\d+ +first /m)
  assert.deepEqual([status.status, table.status], [1, 1])
})

test('status says that nothing is installed in the namespace that the user names', async () => {
  const { status, err } = await run(PLUGIN_PATH, 'status', '--metallb-namespace=default')
  assert.equal(status, 2)
  assert.match(err, /metallb-ts is not installed .* namespace default/)
})
