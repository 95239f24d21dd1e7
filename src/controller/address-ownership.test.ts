// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a reserved or retained address is assigned only to its owner, and that an outdated reservation changes no
 * assignment.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  ControllerFixture,
  GATEWAY_CLASS_SPEC,
  HOUR_MS,
} from '../../test/framework/builders/ipam/controller-fixture.ts'
import { parseServiceStatus } from '../ipam/service-status.ts'
import { RESERVATION_ANNOTATION } from '../model/pool/reservation.ts'

const FIRST = '192.0.2.1'

async function startCluster(context: TestContext): Promise<ControllerFixture> {
  const cluster = new ControllerFixture()
  context.after(() => cluster.stop())
  await cluster.startSpeaker()
  await cluster.start()
  return cluster
}

async function retainFirst(cluster: ControllerFixture): Promise<void> {
  await cluster.apply('bank/web')
  await cluster.delete('bank/web')
}

const CLAIMS: Readonly<Record<string, (cluster: ControllerFixture) => Promise<void>>> = {
  'reserved for a Service': (cluster) => cluster.reserve('door', { addresses: [FIRST], service: 'bank/web' }),
  'reserved for a namespace': (cluster) => cluster.reserve('door', { addresses: [FIRST], namespaces: ['bank'] }),
  'reserved from a pool': (cluster) => cluster.reserve('door', { pool: 'p', service: 'bank/web' }),
  retained: retainFirst,
}

for (const [name, claim] of Object.entries(CLAIMS)) {
  test(`Controller ignores an address that is ${name} in the status of another tenant's Gateway`, async (context) => {
    const cluster = await startCluster(context)
    await claim(cluster)
    await cluster.apply('tenant/gateway', { spec: GATEWAY_CLASS_SPEC, address: FIRST })
    assert.equal(cluster.isAnnounced('tenant/gateway'), false)
    assert.ok(cluster.api.eventWrites.some(({ reason }) => reason === 'addressNotOwned'))
    await cluster.start()
    await cluster.apply('bank/web', { spec: { loadBalancerIP: FIRST } })
    assert.equal(cluster.readAddress('bank/web'), FIRST)
  })

  test(`Controller removes an address that is ${name} from the status of another tenant's Service`, async (context) => {
    const cluster = await startCluster(context)
    await claim(cluster)
    await cluster.apply('tenant/web')
    await cluster.apply('tenant/web', { address: FIRST })
    assert.equal(cluster.readAddress('tenant/web'), '192.0.2.2')
  })

  test(`the speaker announces an address that is ${name} for the Gateway of the address's owner`, async (context) => {
    const cluster = await startCluster(context)
    await claim(cluster)
    await cluster.apply('bank/web', { spec: GATEWAY_CLASS_SPEC, address: FIRST })
    assert.equal(cluster.isAnnounced('bank/web'), true)
  })
}

test('speaker does not announce a Gateway with the retained address of a Service deleted while no controller was running', async (context) => {
  const cluster = await startCluster(context)
  await cluster.apply('bank/web')
  await cluster.stop()
  await cluster.delete('bank/web')
  await cluster.apply('tenant/gateway', { spec: GATEWAY_CLASS_SPEC, address: FIRST })
  assert.equal(cluster.isAnnounced('tenant/gateway'), false)
  await cluster.start()
  await cluster.advance(24 * HOUR_MS)
  assert.equal(cluster.isAnnounced('tenant/gateway'), true)
})

test('Controller stops retaining an address that appears in the status of another Service in the same namespace', async (context) => {
  const cluster = await startCluster(context)
  await retainFirst(cluster)
  await cluster.apply('bank/other', { address: FIRST })
  assert.deepEqual([cluster.readAddress('bank/other'), isRetained(cluster)], [FIRST, false])
})

const isRetained = (cluster: ControllerFixture) => cluster.readStatus('service.bank.web')['state'] === 'Retained'

/** Wall clock jumps in hours: before the Service is deleted, after that, and after the optional controller restart. */
const CLOCK_JUMPS = [
  { name: 'forward and back', jumpsHours: [0, 48, -48], restarts: false },
  { name: 'forward permanently', jumpsHours: [0, 48, 0], restarts: false },
  { name: 'back permanently', jumpsHours: [0, -48, 0], restarts: false },
  { name: 'forward before a leader change', jumpsHours: [0, 48, 0], restarts: true },
  { name: 'forward before a leader change and back after it', jumpsHours: [0, 4800, -4800], restarts: true },
  {
    name: 'forward by less than retainFor before a leader change and back after it',
    jumpsHours: [0, 23, -23],
    restarts: true,
  },
  {
    name: 'back before the deletion and is corrected before a leader change',
    jumpsHours: [-48, 48, 0],
    restarts: true,
  },
  {
    name: 'forward before the deletion and is corrected before a leader change',
    jumpsHours: [4800, -4800, 0],
    restarts: true,
  },
] as const

for (const {
  name,
  jumpsHours: [before, after, last],
  restarts,
} of CLOCK_JUMPS) {
  test(`Controller retains an address for exactly retainFor when the wall clock jumps ${name}`, async (context) => {
    const cluster = await startCluster(context)
    cluster.clock.stepWallClock(before * HOUR_MS)
    await retainFirst(cluster)
    cluster.clock.stepWallClock(after * HOUR_MS)
    await (restarts ? cluster.start() : cluster.apply('other/any', { spec: { type: 'ClusterIP' } }))
    cluster.clock.stepWallClock(last * HOUR_MS)
    await cluster.advance(24 * HOUR_MS - 1000)
    assert.equal(isRetained(cluster), true)
    await cluster.advance(2000)
    assert.equal(isRetained(cluster), false)
    assert.match(cluster.logLines.join(), /192.0.2.1 is no longer retained for bank\/web: retainFor has expired/)
    assert.match(cluster.logLines.join(), /the system clock jumped/)
  })
}

test('Controller does not extend the retention period of an address on restart', async (context) => {
  const cluster = await startCluster(context)
  await retainFirst(cluster)
  await cluster.advance(20 * HOUR_MS)
  await cluster.start()
  await cluster.advance(4 * HOUR_MS + 1000)
  assert.equal(isRetained(cluster), false)
})

const MOVE = { addresses: [FIRST], service: 'shop/new', takeFrom: 'shop/old', namespaces: ['shop'] }
const readMoved = (cluster: ControllerFixture) => ['shop/old', 'shop/new'].map((key) => cluster.readAddress(key))

/** Completes an address move, then reverts it as another load balancer would while no controller is running. */
async function moveAndUndo(cluster: ControllerFixture, oldAddress: string): Promise<void> {
  await cluster.apply('shop/old')
  await cluster.apply('shop/new')
  await cluster.reserve('moved', MOVE)
  assert.equal(cluster.readAddress('shop/new'), FIRST)
  await cluster.stop()
  await cluster.apply('shop/new', { address: '192.0.2.8' })
  await cluster.apply('shop/old', { address: oldAddress })
}

for (const oldAddress of [FIRST, '192.0.2.7']) {
  test(`Controller does not repeat a completed move of an address between Services when the source Service has ${oldAddress}`, async (context) => {
    const cluster = await startCluster(context)
    await moveAndUndo(cluster, oldAddress)
    for (let restart = 0; restart < 2; restart++) {
      await cluster.start()
      assert.deepEqual(readMoved(cluster), [oldAddress, '192.0.2.8'])
    }
    assert.match(String(cluster.readStatus('moved')['message']), /^Service shop\/new cannot get the reserved address/)
  })
}

test('Controller repeats a completed address move between Services after the administrator clears movedFrom and movedTo', async (context) => {
  const cluster = await startCluster(context)
  await moveAndUndo(cluster, FIRST)
  await cluster.start()
  await cluster.reserve('moved', MOVE, { movedFrom: '', movedTo: '' })
  assert.equal(cluster.readAddress('shop/new'), FIRST)
  assert.notEqual(cluster.readAddress('shop/old'), FIRST)
})

test('Controller runs an address move with a new spec.moveId although the status records an earlier one as completed', async (context) => {
  const cluster = await startCluster(context)
  await moveAndUndo(cluster, FIRST)
  await cluster.start()
  await cluster.reserve('moved', { ...MOVE, moveId: 'again' }, cluster.readStatus('moved'))
  assert.equal(cluster.readAddress('shop/new'), FIRST)
  const { observedMoveId, movedTo } = cluster.readStatus('moved')
  assert.deepEqual([observedMoveId, movedTo], ['again', 'shop/new'])
})

for (const unwritten of ['old', 'new']) {
  test(`Controller does not mark an address move as completed before the status of the ${unwritten} Service is written`, async (context) => {
    const cluster = await startCluster(context)
    await cluster.apply('shop/old')
    await cluster.apply('shop/new')
    const before = cluster.findService(`shop/${unwritten}`)
    const written = cluster.api.statusWrites.length
    cluster.api.shouldFailWrite = ({ object }) => object.name === unwritten
    void cluster.reserve('moved', MOVE)
    await cluster.clock.advance(1)
    const isHalfDone = cluster.findService(`shop/${unwritten}`) === before && cluster.api.statusWrites.length > written
    const { movedTo } = cluster.readStatus('moved')
    cluster.api.shouldFailWrite = () => false
    await cluster.advance(60_000)
    assert.deepEqual([isHalfDone, movedTo], [true, ''])
    assert.equal(cluster.readStatus('moved')['movedTo'], 'shop/new')
  })
}

test('Controller lets a Service bound to a reservation keep a different address that it got while no controller was running', async (context) => {
  const cluster = await startCluster(context)
  const annotations = { [RESERVATION_ANNOTATION]: 'door' }
  await cluster.reserve('door', { addresses: [FIRST], namespaces: ['shop'] })
  await cluster.apply('shop/front', { annotations })
  await cluster.stop()
  await cluster.delete('shop/front')
  await cluster.apply('shop/front', { annotations, address: '192.0.2.5' })
  for (let restart = 0; restart < 2; restart++) {
    await cluster.start()
    assert.equal(cluster.readAddress('shop/front'), '192.0.2.5')
  }
  const { condition } = parseServiceStatus(cluster.findService('shop/front') ?? assert.fail())
  assert.match(condition?.message ?? '', /^AddressReservation door is out of date/)
  await cluster.apply('shop/front', { annotations, spec: { loadBalancerIP: FIRST } })
  assert.equal(cluster.readAddress('shop/front'), FIRST)
})

test('Controller lets a Service keep a reserved or retained address that it got while no controller was running', async (context) => {
  const cluster = await startCluster(context)
  await retainFirst(cluster)
  await cluster.reserve('door', { addresses: ['192.0.2.2'], service: 'bank/front' })
  await cluster.stop()
  await cluster.apply('other/one', { address: FIRST })
  await cluster.apply('other/two', { address: '192.0.2.2' })
  await cluster.start()
  for (const key of ['bank/web', 'bank/front']) await cluster.apply(key)
  await cluster.apply('other/two', { spec: { ports: [{ port: 81 }] } })
  assert.deepEqual([cluster.readAddress('other/one'), cluster.readAddress('other/two')], [FIRST, '192.0.2.2'])
})
