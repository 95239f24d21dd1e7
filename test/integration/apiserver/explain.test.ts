// SPDX-License-Identifier: Apache-2.0
/**
 * Runs `kubectl metallb status` and `explain` as users would, with kubectl and a real API server. There is no kubelet,
 * so `kubectl exec` runs the command locally. The tests run in order, and each suggested command is executed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../framework/apiserver/apply-manifests.ts'
import { LAUNCHER, type MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { buildRbacManifests, startLeader, waitForAddress } from './controller-fixture.ts'

const PLUGIN_PATH = join(import.meta.dirname, '../../../bin/kubectl-metallb')
/** A time limit that a busy machine can meet, in place of the figure in docs/performance.md. */
const MAX_STATUS_MS = 5000
let server: ApiServer
let controller: MetallbProcess | undefined
let path = ''

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [buildNamespace(), ...buildRbacManifests('metallb-system')])
  await createNode(server.client, 'node-1', { address: '10.0.0.1' })
  controller = await startLeader(server.createKubeconfig('controller'))
  const { socket } = await controller.waitForLog('listening')
  const bin = join(dirname(server.kubeconfig), 'bin')
  mkdirSync(bin)
  writeFileSync(
    join(bin, 'kubectl'),
    `#!/bin/sh
if [ "$1" = exec ]; then
  while [ "$1" != -- ]; do shift; done
  shift 2
  [ "$1" != --version ] || exec ${LAUNCHER} --version
  [ "$1" != check ] || exec ${LAUNCHER} "$@" --namespace metallb-system --kubeconfig ${server.createKubeconfig('controller')}
  exec ${LAUNCHER} "$@" --run-dir ${dirname(String(socket))}
fi
exec ${server.kubectl} "$@"
`,
    { mode: 0o755 },
  )
  path = `${bin}:${process.env['PATH']}`
})
after(async () => {
  await controller?.stop()
  await server.stop()
})

async function run(
  program: string,
  ...args: readonly string[]
): Promise<{ status: number | null; out: string; err: string }> {
  const env = { ...process.env, PATH: path, KUBECONFIG: server.kubeconfig }
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = once(child, 'close')
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
  await ended
  return { status: child.exitCode, out, err }
}

const buildAnnotatedService = (name: string, annotations: Record<string, string>) =>
  buildService(name, {}, { annotations })
/**
 * Each case has the problem, the Service that stays without an address because of it, and the expected `explain`
 * output.
 */
const PENDING_SERVICE_CASES: Readonly<{ name: string; pending: Manifest; expectedReason: RegExp }>[] = [
  { name: 'there is no pool', pending: buildService('first'), expectedReason: /no IPAddressPool is configured/ },
  {
    name: 'the requested pool does not exist',
    pending: buildAnnotatedService('second', { 'metallb.io/address-pool': 'frist' }),
    expectedReason: /unknown pool "frist"; did you mean first\?/,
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

test("explain accepts kubectl's ways of naming a Service, and the version and peers commands respond", async () => {
  for (const argument of ['svc first', 'service/first -n default', 'services first -ndefault']) {
    const { out, err } = await run(PLUGIN_PATH, 'explain', ...argument.split(' '))
    assert.match(out, /^service \S*first: it has 192/, err)
  }
  assert.match((await run(PLUGIN_PATH, 'explain', 'svc', 'first', '-n', 'shop')).err, /no Service .* "shop\/first"/)
  assert.match((await run(PLUGIN_PATH, 'version')).out, /^plugin (\S+)\ncontroller \1\n$/)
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
  const startMs = performance.now()
  const { status, out } = await run(PLUGIN_PATH, 'status', '-n', 'metallb-system')
  assert.ok(performance.now() - startMs < MAX_STATUS_MS)
  assert.match(out, /^metallb-ts \S+, leader \S+, /)
  assert.match(out, /the last valid pools stay in use/)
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
  await server.client.patchStatus(shared, { cluster: 'a', traffic: 'b', message: 'b serves, as a is drained' })
  await server.client.create(buildAnnotatedService('shared', { 'fleet.metallb.io/rank': 'withdrawn' }))
  const explained = await run(PLUGIN_PATH, 'explain', 'service', 'default/shared')
  assert.match(
    explained.out.replaceAll(/\s+/g, ' '),
    /clients reach cluster b: b serves, as a is drained/,
    explained.err,
  )
  const { out } = await run(PLUGIN_PATH, 'status', '-n', 'metallb-system')
  assert.match(out, /\n {2}default\/shared served by b: b serves, as a is drained\n/)
})

test('status suggests where to look when no controller leads in the namespace', async () => {
  const { status, err } = await run(PLUGIN_PATH, 'status', '--namespace=default')
  assert.equal(status, 2)
  assert.match(err, /no controller leads in namespace default\. See kubectl get pods --namespace default, or name/)
})
