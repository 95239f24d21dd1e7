// SPDX-License-Identifier: Apache-2.0
/**
 * Tests retained, reserved and moved addresses against a real API server, using Helm, kubectl and the kubectl plugin.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { metallb, namespace, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { until } from '../../lab/wait.ts'
import { ADDRESS_RESERVATIONS, IP_ADDRESS_POOLS } from '../../src/kube/resource.ts'
import { openSink } from '../../src/kube/sink.ts'
import { openSource } from '../../src/kube/source.ts'
import { Versions } from '../../src/kube/versions.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { Controller } from '../../src/programs/controller/controller.ts'
import { openApi } from '../../src/programs/daemon/open-api.ts'
import { helmProgram } from '../../tools/chart.ts'
import { addressOf, conditionOf, holdings, ipOf, rightsIn, SERVICES, startLeader } from './controller-stage.ts'
import { HoldingProxy } from './holding-proxy.ts'

const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller'
const BIN = join(import.meta.dirname, '../../bin')
let server: ApiServer
const running: ClusterProgram[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  const pool = metallb('IPAddressPool', 'a', { addresses: ['10.7.0.1-10.7.7.254'], keepFor: '24h' })
  await apply(server.client, [namespace(), ...rightsIn('metallb-system'), pool])
})
afterEach(async () => {
  await killLeader()
  for (const name of (await holdings(server)).keys()) await server.client.delete(service(name))
  await server.client.send('DELETE', RESERVATIONS)
})
after(async () => await server.stop())

async function lead(kubeconfig = server.kubeconfigFor('controller')): Promise<void> {
  running.push(await startLeader(kubeconfig))
}

/**
 * Kills the leader and deletes its Lease, so that the next controller does not have to wait for the Lease to expire.
 */
async function killLeader(): Promise<void> {
  for (const controller of running.splice(0)) await controller.kill()
  await server.client.send('DELETE', LEASE)
}

/** Runs a shell command. Returns its exit status, a space, and its stdout and stderr. */
function type(command: string): Promise<string> {
  const PATH = [BIN, dirname(server.kubectl), process.env['PATH']].join(delimiter)
  const options = {
    cwd: server.directory,
    env: { ...process.env, PATH, KUBECONFIG: server.kubeconfig, KUBECACHEDIR: server.directory },
  }
  return new Promise((resolve) => {
    execFile('sh', ['-ec', command], options, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0} ${stdout}${stderr}`),
    )
  })
}

async function created(name: string, fields: object = {}, annotations = {}): Promise<string> {
  await server.client.create(service(name, fields, { annotations }))
  return await addressOf(server, name)
}

function noted(name: string, state: string): Promise<unknown> {
  const place = { path: RESERVATIONS, name: `service.default.${name}` }
  return observed(server.client, place, (note) => fieldAt(note, 'status', 'state') === state, `${name} is ${state}`)
}

function reservation(name: string, spec: object): Manifest {
  return { ...metallb('AddressReservation', name, spec), apiVersion: 'ipam.metallb.io/v1alpha1' }
}

test('a Service retains its address across helm uninstall and install and kubectl replace --force, although other Services compete for it', async () => {
  await lead()
  const templates = join(server.directory, 'shop/templates')
  mkdirSync(templates, { recursive: true })
  writeFileSync(join(templates, '../Chart.yaml'), '{apiVersion: v2, name: shop, version: 1.0.0}')
  writeFileSync(join(templates, 'web.yaml'), JSON.stringify(service('web')))
  const [install, uninstall] = [`${helmProgram()} install shop ./shop`, `${helmProgram()} uninstall shop`]
  assert.match(await type(install), /^0 /)
  const address = await addressOf(server, 'web')
  assert.match(await type(uninstall), /^0 /)
  assert.notEqual(await created('greedy'), address)
  await noted('web', 'Kept')
  await observed(
    server.client,
    { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools', name: 'a' },
    (pool) => fieldAt(pool, 'status', 'kept') === '1',
    'the pool status counts the retained address',
  )
  assert.match(await type('kubectl get -A ipaddresspools'), / KEPT\n.* 1\n/)
  assert.match(
    await type('kubectl get -A addressreservations'),
    /service.default.web +\["10.7.0.1"\] +Kept +default\/web +\d+s +until 20/,
  )
  assert.match(await type(install), /^0 /)
  assert.equal(await addressOf(server, 'web'), address)
  await noted('web', 'InUse')

  await killLeader()
  assert.match(await type(uninstall), /^0 /)
  await server.client.create(service('greedy-too'))
  await lead()
  assert.notEqual(await addressOf(server, 'greedy-too'), address)
  assert.match(await type(install), /^0 /)
  assert.equal(await addressOf(server, 'web'), address)

  // Make sure that the first free address differs from the address of the replaced Service.
  const second = await addressOf(server, 'greedy')
  await server.client.delete(service('web'))
  await noted('web', 'Kept')
  await server.client.send('DELETE', `${RESERVATIONS}/service.default.web`)
  writeFileSync(join(server.directory, 'greedy.json'), JSON.stringify(service('greedy')))
  assert.match(await type('kubectl replace --force -f greedy.json'), /^0 .*deleted.*\n.*replaced/)
  assert.equal(await addressOf(server, 'greedy'), second)
  assert.equal(await created('next'), address)
})

for (const unwritten of ['old', 'new']) {
  test(`the next leader completes an address move if the leader dies before it updates the ${unwritten} Service`, async (context) => {
    const proxy = await HoldingProxy.start(server)
    context.after(() => proxy.close())
    await lead(proxy.kubeconfig)
    const [address, other] = [await created('old'), await created('new')]
    const held = proxy.hold((request) => request === `PATCH ${SERVICES}/${unwritten}/status`)
    const moving = type('kubectl metallb move default/old default/new')
    await held
    const [written, had] = unwritten === 'old' ? ['new', other] : ['old', address]
    await observed(
      server.client,
      { path: SERVICES, name: written },
      (one) => ipOf(one) !== had,
      `the status of ${written} is updated`,
    )
    await killLeader()
    await server.client.create(service('third', { loadBalancerIP: address }))
    await server.client.create(service('fourth'))
    await lead()
    assert.match(await moving, new RegExp(`^0 ${address} moved from default/old to default/new`))
    await observed(
      server.client,
      { path: SERVICES, name: 'old' },
      (one) => !['', address].includes(ipOf(one)),
      'old has another address',
    )
    await observed(
      server.client,
      { path: SERVICES, name: 'third' },
      (one) => conditionOf(one) === 'False addressReserved',
      'third is denied the reserved address',
    )
    await addressOf(server, 'fourth')
    assert.deepEqual(
      [...(await holdings(server))].filter(([, ip]) => ip === address),
      [['new', address]],
    )
  })
}

test('kubectl metallb move changes nothing when denied, and moves a reserved address and the retained address of a deleted Service', async () => {
  await lead()
  await server.client.create(reservation('door', { pool: 'a', namespaces: ['default'] }))
  const door = await created('bound', {}, { 'ipam.metallb.io/reservation': 'door' })
  const [plain] = [await created('plain'), await created('fixed', { loadBalancerIP: '10.7.7.7' })]
  const held = await holdings(server)
  for (const from of ['bound', 'plain'])
    assert.match(
      await type(`kubectl metallb move default/${from} default/fixed`),
      /^1 nothing has moved: default\/fixed cannot .* remove that request\n$/,
    )
  assert.match(await type('kubectl metallb move default/plain default/nobody'), /^2 .*"nobody" not found/)
  assert.match(
    await type('kubectl metallb move default/nobody default/plain'),
    /^2 .*has no address, and none is kept for it/,
  )
  assert.match(await type('kubectl metallb move plain fixed'), /^2 .*Write: NAMESPACE\/NAME/)
  assert.deepEqual(await holdings(server), held)
  assert.doesNotMatch(await type('kubectl get -A addressreservations -o yaml'), /-moved|(takeFrom|movedTo): \w/)

  await created('next')
  assert.match(
    await type('kubectl metallb move default/bound default/next'),
    /^0 .* AddressReservation door holds it there/,
  )
  assert.equal(await addressOf(server, 'next'), door)
  await created('heir')
  await server.client.delete(service('plain'))
  await noted('plain', 'Kept')
  assert.match(await type('kubectl metallb move default/plain default/heir'), /^0 /)
  assert.equal(await addressOf(server, 'heir'), plain)
})

test('a completed address move that another controller has reverted is not repeated until the user requests it again', async () => {
  await lead()
  const [address, other] = [await created('old'), await created('new')]
  const move = 'kubectl metallb move default/old default/new'
  assert.match(await type(move), /^0 /)
  const place = { path: RESERVATIONS, name: `ip-${address.replaceAll('.', '-')}-moved` }
  const awaitStatus = (field: string, value: string) =>
    observed(server.client, place, (one) => fieldAt(one, 'status', field) === value, `${field} is ${value}`)
  await awaitStatus('movedTo', 'default/new')
  await killLeader()
  for (const [name, ip] of Object.entries({ old: address, new: other })) {
    const patch = JSON.stringify({ status: { loadBalancer: { ingress: [{ ip }] } } })
    assert.match(
      await type(`kubectl patch service ${name} --subresource status --type merge --patch '${patch}'`),
      /^0 /,
    )
  }
  await lead()
  await awaitStatus('state', 'Refused')
  assert.deepEqual(Object.fromEntries(await holdings(server)), { old: address, new: other })
  assert.match(await type(move), /^0 /)
  assert.equal(await addressOf(server, 'new'), address)
})

test('kubectl metallb move moves both IP families although the reservation has only one, and a denied move leaves the reservation unchanged', async () => {
  const addresses = ['10.8.0.1-10.8.0.9', 'fd08::1-fd08::9']
  await server.client.create(metallb('IPAddressPool', 'both', { addresses, autoAssign: false }))
  await lead()
  const [dual, both] = [{ ipFamilyPolicy: 'PreferDualStack' }, { 'metallb.io/address-pool': 'both' }]
  await created('old', dual, both)
  await created('new', dual, both)
  await created('single', {}, both)
  await server.client.create(reservation('door', { addresses: ['10.8.0.1'] }))
  const door = { path: RESERVATIONS, name: 'door' }
  await observed(server.client, door, (one) => fieldAt(one, 'status', 'state') === 'InUse', 'door is in use')
  assert.match(await type('kubectl metallb move default/old default/single'), /^1 nothing has moved: .* add IPv6/)
  await observed(
    server.client,
    door,
    (one) => String(fieldAt(one, 'status', 'addresses')) === '10.8.0.1',
    'reservation door is unchanged',
  )
  assert.match(await type('kubectl metallb move default/old default/new'), /^0 10.8.0.1 fd08::1 moved/)
  assert.equal(
    await type('kubectl get service new -o jsonpath={.status.loadBalancer.ingress[*].ip}'),
    '0 10.8.0.1 fd08::1',
  )
})

test('without the AddressReservation CRD, the leader retains addresses in memory and logs that once', async () => {
  const path = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
  const name = 'addressreservations.ipam.metallb.io'
  await server.client.send('DELETE', `${path}/${name}`)
  await observed(server.client, { path, name }, (crd) => crd === undefined, 'the CRD is deleted')
  await lead()
  const address = await created('web')
  await running[0]?.said(
    'a restart will forget who had which address: apply the CRD addressreservations.ipam.metallb.io',
  )
  await server.client.delete(service('web'))
  assert.notEqual(await created('greedy'), address)
  assert.equal(await created('web'), address)
  await applyCrds(server.client)
})

test("1,000 AddressReservations use at most 4 MB of the controller's heap", async (context) => {
  // Bytecode of earlier tests that V8 flushes during the measurement would be subtracted from the result.
  for (const flag of ['--expose-gc', '--no-flush-bytecode']) setFlagsFromString(flag)
  const collect: () => void = runInNewContext('gc')
  const { api, namespace: home } = await openApi('controller', {
    kubeconfig: server.kubeconfigFor('controller'),
    namespace: 'metallb-system',
  })
  const common = { api, clock, log: createLog('none'), versions: new Versions(), random: Math.random, namespace: home }
  const source = openSource({
    ...common,
    wanted: [IP_ADDRESS_POOLS, ADDRESS_RESERVATIONS].map((resource) => ({ resource, namespace: home })),
  })
  const sink = openSink({ ...common, component: 'controller', mayWrite: () => true, owner: () => null })
  const controller = new Controller({ ...common, source, sink, classes: [], fillDefaults: false })
  context.after(() => controller.stop().then(() => api.close()))
  await controller.start()
  const heapWith = async (from: number, count: number) => {
    for (let at = from; at < count; at += 10) {
      const some = Array.from({ length: 10 }, (_, one) =>
        reservation(`reservation-${at + one}`, { pool: 'a', namespaces: [`team-${at + one}`] }),
      )
      await Promise.all(some.map((one) => server.client.create(one)))
    }
    const ready = () =>
      [...controller.view.promises.reservations.values()].filter(({ status }) => status['state'] === 'Reserved').length
    await until(
      () => ready() === count || undefined,
      () => `${ready()} of ${count} are reserved`,
      120_000,
    )
    await controller.settled()
    for (let round = 0; round < 5; round++) await new Promise(setImmediate).then(() => collect())
    return process.memoryUsage().heapUsed
  }
  // Warm up first, because the first reservations also account for the code that V8 compiles for them.
  const warm = await heapWith(0, 50)
  const megabytes = ((await heapWith(50, 1050)) - warm) / 1e6
  context.diagnostic(`${megabytes.toFixed(2)} MB`)
  assert.ok(megabytes > 0 && megabytes <= 4, `${megabytes} MB`)
})
