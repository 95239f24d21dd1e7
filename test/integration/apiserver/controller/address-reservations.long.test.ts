// SPDX-License-Identifier: Apache-2.0
/**
 * Tests retained, reserved and moved addresses against a real API server, using Helm, kubectl and the kubectl plugin.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, afterEach, before, test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Controller } from '../../../../src/controller/controller.ts'
import { createDaemonKubeClient } from '../../../../src/daemon/kube-client.ts'
import { ADDRESS_RESERVATIONS, IP_ADDRESS_POOLS } from '../../../../src/kube/api-resources.ts'
import { createInformerSet } from '../../../../src/kube/informer-set.ts'
import { ResourceVersionTracker } from '../../../../src/kube/resource-versions.ts'
import { createStatusWriter } from '../../../../src/kube/status-writer.ts'
import { systemClock as clock } from '../../../../src/lib/clock.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { ensureHelmBinary } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  getIngressIp,
  listAssignedAddresses,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import { buildShellEnv } from '../../../framework/apiserver/kubectl.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { createOperatorKubeconfig } from '../cli/operator-user.ts'
import { RequestDelayingProxy } from './request-delaying-proxy.ts'

const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller'
const BIN = join(import.meta.dirname, '../../../../bin')
let server: ApiServer
let operatorKubeconfig: string
const running: MetallbProcess[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  const pool = buildMetallbObject('IPAddressPool', 'a', { addresses: ['10.7.0.1-10.7.7.254'], retainFor: '24h' })
  await applyManifests(server.client, [buildNamespace(), ...buildRbacManifests('metallb-system'), pool])
  operatorKubeconfig = await createOperatorKubeconfig(server)
})
afterEach(async () => {
  await killLeader()
  for (const name of (await listAssignedAddresses(server)).keys()) await server.client.delete(buildService(name))
  await server.client.send('DELETE', RESERVATIONS)
})
after(async () => await server.stop())

async function runLeader(kubeconfig = server.createKubeconfig('controller')): Promise<void> {
  running.push(await startLeader(kubeconfig))
}

/**
 * Kills the leader and deletes its Lease, so that the next controller does not have to wait for the Lease to expire.
 */
async function killLeader(): Promise<void> {
  for (const controller of running.splice(0)) await controller.kill()
  await server.client.send('DELETE', LEASE)
}

/**
 * Runs a shell command: the plugin as the operator, and anything else as the administrator. Returns its exit status, a
 * space, and its stdout and stderr.
 */
function runShell(command: string): Promise<string> {
  const KUBECONFIG = /\bmetallb move /.test(command) ? operatorKubeconfig : server.kubeconfig
  const options = {
    cwd: server.directory,
    env: { ...buildShellEnv(server), KUBECONFIG, KUBECACHEDIR: server.directory },
  }
  return new Promise((resolve) => {
    execFile('sh', ['-ec', command], options, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0} ${stdout}${stderr}`),
    )
  })
}

/** Returns a pattern for a result of `runShell` that has this exit status and mentions these facts. */
function exitWith(status: number, ...facts: Parameters<typeof mention>): RegExp {
  return new RegExp(`^${status} .*${mention(...facts).source}`, 'is')
}

async function createAndAwaitAddress(name: string, fields: object = {}, annotations = {}): Promise<string> {
  await server.client.create(buildService(name, fields, { annotations }))
  return await waitForAddress(server, name)
}

/** Creates a Service with a ready IPv4 endpoint, which `move` requires of its target, and returns its address. */
async function createReadyService(name: string, fields: object = {}, annotations = {}): Promise<string> {
  await applyManifests(server.client, [buildEndpointSlice(name, ['node-1'])])
  return await createAndAwaitAddress(name, fields, annotations)
}

function waitForRetentionState(name: string, state: string): Promise<unknown> {
  const target = { path: RESERVATIONS, name: `service.default.${name}` }
  return waitForObject(
    server.client,
    target,
    (record) => getNestedField(record, 'status', 'state') === state,
    `${name} is ${state}`,
  )
}

function buildReservation(name: string, spec: object): Manifest {
  return { ...buildMetallbObject('AddressReservation', name, spec), apiVersion: 'ipam.metallb.io/v1alpha1' }
}

test('a Service retains its address across helm uninstall and install and kubectl replace --force, although other Services compete for it', async () => {
  await runLeader()
  const templates = join(server.directory, 'shop/templates')
  mkdirSync(templates, { recursive: true })
  writeFileSync(join(templates, '../Chart.yaml'), '{apiVersion: v2, name: shop, version: 1.0.0}')
  writeFileSync(join(templates, 'web.yaml'), JSON.stringify(buildService('web')))
  const [install, uninstall] = [`${ensureHelmBinary()} install shop ./shop`, `${ensureHelmBinary()} uninstall shop`]
  assert.match(await runShell(install), /^0 /)
  const address = await waitForAddress(server, 'web')
  assert.match(await runShell(uninstall), /^0 /)
  assert.notEqual(await createAndAwaitAddress('greedy'), address)
  await waitForRetentionState('web', 'Retained')
  await waitForObject(
    server.client,
    { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools', name: 'a' },
    (pool) => getNestedField(pool, 'status', 'retained') === '1',
    'the pool status counts the retained address',
  )
  assert.match(await runShell('kubectl get -A ipaddresspools'), / RETAINED\n.* 1\n/)
  assert.match(
    await runShell('kubectl get -A addressreservations'),
    /service.default.web +\["10.7.0.1"\] +Retained +default\/web +\d+s +until 20/,
  )
  assert.match(await runShell(install), /^0 /)
  assert.equal(await waitForAddress(server, 'web'), address)
  await waitForRetentionState('web', 'InUse')

  await killLeader()
  assert.match(await runShell(uninstall), /^0 /)
  await server.client.create(buildService('greedy-too'))
  await runLeader()
  assert.notEqual(await waitForAddress(server, 'greedy-too'), address)
  assert.match(await runShell(install), /^0 /)
  assert.equal(await waitForAddress(server, 'web'), address)

  // Make sure that the first free address differs from the address of the replaced Service.
  const second = await waitForAddress(server, 'greedy')
  await server.client.delete(buildService('web'))
  await waitForRetentionState('web', 'Retained')
  await server.client.send('DELETE', `${RESERVATIONS}/service.default.web`)
  writeFileSync(join(server.directory, 'greedy.json'), JSON.stringify(buildService('greedy')))
  assert.match(await runShell('kubectl replace --force -f greedy.json'), /^0 .*deleted.*\n.*replaced/)
  assert.equal(await waitForAddress(server, 'greedy'), second)
  assert.equal(await createAndAwaitAddress('next'), address)
})

for (const unwritten of ['old', 'new']) {
  test(`the next leader completes an address move if the leader dies before it updates the ${unwritten} Service`, async (context) => {
    const proxy = await RequestDelayingProxy.start(server)
    context.after(() => proxy.close())
    await runLeader(proxy.kubeconfig)
    const [address, other] = [await createAndAwaitAddress('old'), await createReadyService('new')]

    // One of the two status writes arrives, and the other hangs.
    const held = proxy.hold((request) => request === `PATCH ${SERVICES_PATH}/${unwritten}/status`)
    const moving = runShell('kubectl metallb move default/old default/new')
    await held
    const [written, previousAddress] = unwritten === 'old' ? ['new', other] : ['old', address]
    await waitForObject(
      server.client,
      { path: SERVICES_PATH, name: written },
      (one) => getIngressIp(one) !== previousAddress,
      `the status of ${written} is updated`,
    )

    // Other Services ask for addresses before the next leader starts.
    await killLeader()
    await server.client.create(buildService('third', { loadBalancerIP: address }))
    await server.client.create(buildService('fourth'))
    await runLeader()

    assert.match(await moving, exitWith(0, `${address} moved`, 'from default/old', 'to default/new'))
    await waitForObject(
      server.client,
      { path: SERVICES_PATH, name: 'old' },
      (one) => !['', address].includes(getIngressIp(one)),
      'old has another address',
    )
    await waitForObject(
      server.client,
      { path: SERVICES_PATH, name: 'third' },
      (one) => formatCondition(one) === 'False AddressReserved',
      'third is denied the reserved address',
    )
    await waitForAddress(server, 'fourth')
    assert.deepEqual(
      [...(await listAssignedAddresses(server))].filter(([, ip]) => ip === address),
      [['new', address]],
    )
  })
}

test('kubectl metallb move changes nothing when denied, and moves a reserved address and the retained address of a deleted Service', async () => {
  await runLeader()
  await server.client.create(buildReservation('door', { pool: 'a', namespaces: ['default'] }))
  const door = await createAndAwaitAddress('bound', {}, { 'ipam.metallb.io/reservation': 'door' })
  const [plain] = [
    await createAndAwaitAddress('plain'),
    await createReadyService('fixed', { loadBalancerIP: '10.7.7.7' }),
  ]
  const held = await listAssignedAddresses(server)
  for (const from of ['bound', 'plain']) {
    assert.match(
      await runShell(`kubectl metallb move default/${from} default/fixed`),
      exitWith(1, 'rejected', 'default/fixed cannot', 'remove that request', 'nothing has moved'),
    )
  }
  assert.match(
    await runShell('kubectl metallb move default/plain default/nobody'),
    exitWith(2, 'default/nobody', 'not exist'),
  )
  assert.match(
    await runShell('kubectl metallb move default/nobody default/plain'),
    exitWith(2, 'not exist', 'retained'),
  )
  assert.match(await runShell('kubectl metallb move plain a/b/c'), exitWith(2, 'a/b/c', 'NAMESPACE/NAME'))
  assert.deepEqual(await listAssignedAddresses(server), held)
  assert.doesNotMatch(
    await runShell('kubectl get -A addressreservations -o yaml'),
    /-moved|undo-move|(takeFrom|moveId|movedTo): \w/,
  )

  await createReadyService('next')
  assert.match(await runShell('kubectl metallb move bound svc/next'), exitWith(0, 'moved', 'AddressReservation door'))
  assert.equal(await waitForAddress(server, 'next'), door)
  await createReadyService('successor')
  await server.client.delete(buildService('plain'))
  await waitForRetentionState('plain', 'Retained')
  assert.match(await runShell('kubectl metallb move default/plain default/successor'), /^0 /)
  assert.equal(await waitForAddress(server, 'successor'), plain)
})

test('a completed address move that another controller has reverted is not repeated until the user requests it again', async () => {
  await runLeader()
  const [address, other] = [await createAndAwaitAddress('old'), await createReadyService('new')]

  const move = 'kubectl metallb move default/old default/new'
  assert.match(await runShell(move), /^0 /)
  const target = { path: RESERVATIONS, name: `ip-${address.replaceAll('.', '-')}-moved` }
  const awaitStatus = (field: string, value: string) =>
    waitForObject(
      server.client,
      target,
      (one) => getNestedField(one, 'status', field) === value,
      `${field} is ${value}`,
    )
  await awaitStatus('movedTo', 'default/new')

  // Another controller reverts the move.
  await killLeader()
  for (const [name, ip] of Object.entries({ old: address, new: other })) {
    const patch = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip }] } } })
    assert.match(
      await runShell(`kubectl patch service ${name} --subresource status --type merge --patch '${patch}'`),
      /^0 /,
    )
  }

  await runLeader()
  await awaitStatus('state', 'Rejected')
  assert.deepEqual(Object.fromEntries(await listAssignedAddresses(server)), { old: address, new: other })

  assert.match(await runShell(move), /^0 /)
  assert.equal(await waitForAddress(server, 'new'), address)
})

test('kubectl metallb move moves both IP families although the reservation has only one, and a denied move leaves the reservation unchanged', async () => {
  const addresses = ['10.8.0.1-10.8.0.9', 'fd08::1-fd08::9']
  await server.client.create(buildMetallbObject('IPAddressPool', 'both', { addresses, autoAssign: false }))
  await runLeader()
  const [dual, both] = [{ ipFamilyPolicy: 'PreferDualStack' }, { 'metallb.io/address-pool': 'both' }]
  await createAndAwaitAddress('old', dual, both)
  await createReadyService('new', dual, both)
  const slice = buildEndpointSlice('new', [])
  await server.client.create({
    ...slice,
    metadata: { ...slice.metadata, name: 'new-ipv6' },
    addressType: 'IPv6',
    endpoints: [{ addresses: ['fd00::10'] }],
  })
  await createAndAwaitAddress('single', {}, both)

  await server.client.create(buildReservation('door', { addresses: ['10.8.0.1'] }))
  const door = { path: RESERVATIONS, name: 'door' }
  await waitForObject(
    server.client,
    door,
    (one) => getNestedField(one, 'status', 'state') === 'InUse',
    'door is in use',
  )

  assert.match(await runShell('kubectl metallb move old single'), exitWith(1, 'lacks IPv6', 'spec.ipFamilies'))
  assert.match(await runShell('kubectl metallb move old single --force'), exitWith(1, 'rejected', 'add IPv6'))
  await waitForObject(
    server.client,
    door,
    (one) => String(getNestedField(one, 'status', 'addresses')) === '10.8.0.1',
    'reservation door is unchanged',
  )

  assert.match(await runShell('kubectl metallb move default/old default/new'), exitWith(0, '10.8.0.1', 'fd08::1 moved'))
  assert.equal(
    await runShell('kubectl get service new -o jsonpath={.status.loadBalancer.ingress[*].ip}'),
    '0 10.8.0.1 fd08::1',
  )
})

/** Returns the reservations that are not retention records. */
async function listReservations(): Promise<readonly unknown[]> {
  const items = getNestedField(await server.client.get(RESERVATIONS), 'items')
  assert.ok(Array.isArray(items))
  return items.filter((item) => getNestedField(item, 'spec') !== undefined)
}

test('kubectl metallb move needs --force for a target that cannot serve the clients, and a leader in any case', async () => {
  await runLeader()
  const address = await createAndAwaitAddress('old')
  await createAndAwaitAddress('dark')
  await createReadyService('udp', { ports: [{ name: 'http', protocol: 'UDP', port: 80 }] })
  await createReadyService('new')

  assert.match(await runShell('kubectl metallb move old dark'), exitWith(1, 'error default/dark', 'no ready IPv4'))
  assert.match(await runShell('kubectl metallb move old udp'), exitWith(1, 'error default/udp', 'port 80/TCP'))
  assert.match(await runShell('kubectl metallb move old new --dry-run=server'), /^0 apiVersion: [^]* uid: /)

  await killLeader()
  assert.match(await runShell('kubectl metallb move old new --force'), exitWith(2, 'error', 'leader'))
  assert.deepEqual(await listReservations(), [])

  await runLeader()
  assert.match(await runShell('kubectl metallb move old dark --force'), exitWith(0, 'warning', 'no ready IPv4'))
  assert.equal(await waitForAddress(server, 'dark'), address)
})

/** Replaces the leader with a Lease that stays valid, like that of a controller that has just died. */
async function replaceLeaderWithLease(): Promise<void> {
  await killLeader()
  const renewTime = new Date().toISOString().replace('Z', '000Z')
  await server.client.create({
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { name: 'metallb-controller', namespace: 'metallb-system' },
    spec: { holderIdentity: 'dead_0', leaseDurationSeconds: 600, renewTime },
  })
}

/** Starts `move old new` and waits until it has written its request. `result` has the format of `runShell`. */
async function startMove(address: string): Promise<Readonly<{ interrupt(): void; result: Promise<string> }>> {
  const earlierId = getNestedField((await listReservations())[0], 'spec', 'moveId')
  const env = { ...process.env, KUBECONFIG: operatorKubeconfig }
  const child = spawn(join(BIN, 'kubectl-metallb'), ['move', 'old', 'new'], { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const result = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]).then(
    ([stdout, stderr]) => `${child.exitCode} ${stdout}${stderr}`,
  )
  await waitForObject(
    server.client,
    { path: RESERVATIONS, name: `ip-${address.replaceAll('.', '-')}-moved` },
    (one) => ![undefined, earlierId].includes(getNestedField(one, 'spec', 'moveId')),
    'the move is requested',
  )
  return { interrupt: () => void child.kill('SIGINT'), result }
}

test('an interrupted kubectl metallb move prints commands that cancel it and that finish it', async () => {
  await runLeader()
  const [address] = [await createAndAwaitAddress('old'), await createReadyService('new')]
  await replaceLeaderWithLease()
  const interruptMove = async () => {
    const { interrupt, result } = await startMove(address)
    interrupt()
    const output = await result
    const [, finish] = /to finish .*?\brun\W*\s(.*)/i.exec(output) ?? []
    const [, cancel] = /to cancel .*?\brun\W*\s(.*)/i.exec(output) ?? []
    assert.ok(output.startsWith('2 ') && finish && cancel, output)
    return { finish, cancel }
  }
  const { finish, cancel } = await interruptMove()
  assert.match(await runShell(`${cancel} --dry-run=server`), exitWith(0, 'would be cancelled'))
  assert.match(await runShell(cancel), exitWith(0, 'is cancelled'))
  assert.deepEqual(await listReservations(), [])

  await interruptMove()
  const resumed = await startMove(address)
  await server.client.send('DELETE', LEASE)
  await runLeader()
  assert.match(await resumed.result, exitWith(0, `${address} moved`, 'from default/old', 'to default/new'))
  const moved = await listAssignedAddresses(server)
  assert.equal(moved.get('new'), address)
  assert.match(await runShell(finish), exitWith(0, `${address} already moved`))
  assert.match(await runShell(cancel), exitWith(1, 'cannot be cancelled'))
  assert.deepEqual(await listAssignedAddresses(server), moved)
})

test('without the AddressReservation CRD, the leader retains addresses in memory and logs that once', async () => {
  const path = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
  const name = 'addressreservations.ipam.metallb.io'
  await server.client.send('DELETE', `${path}/${name}`)
  await waitForObject(server.client, { path, name }, (crd) => crd === undefined, 'the CRD is deleted')
  await runLeader()
  const address = await createAndAwaitAddress('web')
  await running[0]?.waitForLog(({ msg }) => mention('retained addresses', 'lost', name).test(msg))
  await server.client.delete(buildService('web'))
  assert.notEqual(await createAndAwaitAddress('greedy'), address)
  assert.equal(await createAndAwaitAddress('web'), address)
  await applyCrds(server.client)
})

test("1,000 AddressReservations use at most 4 MB of the controller's heap", async (context) => {
  // Bytecode of earlier tests that V8 flushes during the measurement would be subtracted from the result.
  for (const flag of ['--expose-gc', '--no-flush-bytecode']) setFlagsFromString(flag)
  const collect: () => void = runInNewContext('gc')

  const { api, namespace: homeNamespace } = await createDaemonKubeClient('controller', {
    kubeconfig: server.createKubeconfig('controller'),
    namespace: 'metallb-system',
  })
  const common = {
    api,
    clock,
    log: createLog('none'),
    versions: new ResourceVersionTracker(),
    random: Math.random,
    namespace: homeNamespace,
  }
  const source = createInformerSet({
    ...common,
    resources: [IP_ADDRESS_POOLS, ADDRESS_RESERVATIONS].map((resource) => ({ resource, namespace: homeNamespace })),
  })
  const sink = createStatusWriter({ ...common, component: 'controller', mayWrite: () => true, getOwner: () => null })
  const controller = new Controller({ ...common, source, sink, classes: [], fillDefaults: false })
  context.after(() => controller.stop().then(() => api.close()))
  await controller.start()

  const measureHeapAfterCreating = async (from: number, count: number) => {
    for (let at = from; at < count; at += 10) {
      const batch = Array.from({ length: 10 }, (_, one) =>
        buildReservation(`reservation-${at + one}`, { pool: 'a', namespaces: [`team-${at + one}`] }),
      )
      await Promise.all(batch.map((one) => server.client.create(one)))
    }
    const countReserved = () =>
      [...controller.view.reservationStore.reservations.values()].filter(({ status }) => status['state'] === 'Reserved')
        .length
    await pollUntil(
      () => countReserved() === count || undefined,
      () => `${countReserved()} of ${count} are reserved`,
      120_000,
    )
    await controller.idle()
    for (let round = 0; round < 5; round++) await new Promise(setImmediate).then(() => collect())
    return process.memoryUsage().heapUsed
  }

  // Warm up first, because the first reservations also account for the code that V8 compiles for them.
  const warm = await measureHeapAfterCreating(0, 50)
  const megabytes = ((await measureHeapAfterCreating(50, 1050)) - warm) / 1e6

  context.diagnostic(`${megabytes.toFixed(2)} MB`)
  assert.ok(megabytes > 0 && megabytes <= 4, `${megabytes} MB`)
})
