// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a real HAProxy applies the fleet controller's routing decisions and keeps working without the controller.
 * balancer.test.ts runs this file in a sandbox.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, test } from 'node:test'
import { READINESS_PORT, startBalancer } from '../../lab/balancer.ts'
import { mountControlKeys, serversAt } from '../../lab/control-port.ts'
import { settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { sleep, systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import { Balancer } from '../../src/programs/fleet/balancer/balancer.ts'
import { ask, decided, dial, lose, openClusters, PATIENT_MS, PLACE, several } from './balancer-scene.ts'
import { assertOnlyFleetIsAnswered } from './control-strangers.ts'

const SHOP = 'default/shop'
/**
 * Upper bound for HAProxy's own failure detection: one check per second, two failures, and a check timeout of one
 * second.
 */
const BY_ITSELF_MS = 5000

await settleIn()
// The launcher may wait for this process, but the IPC channel must not keep this process alive.
process.channel?.unref()
await openClusters()
const keys = await mountControlKeys('/run/keys')
const plan = {
  directory: '/run/haproxy',
  keys,
  podIp: '::1',
  ports: { [PLACE]: '80:default:shop', '*:8001': '8080:default:nothing' },
}
let haproxy = await startBalancer(plan)
const lines: string[] = []
const log = createLog('info', (line) => lines.push(line))
const open = () =>
  new Balancer({ servers: serversAt(keys, plan.podIp), clock: systemClock, log, onChange: () => changes++ })
let changes = 0
let balancer = open()
after(() => {
  balancer.close()
  haproxy.signal('SIGKILL')
})

/** Applies the targets and waits until every client reaches the expected cluster. */
async function send(text: string, only: string): Promise<void> {
  balancer.take(SHOP, decided(text))
  const all = Array.from({ length: 10 }, () => only).join('')
  const arrive = async () => (await several(10)).join('') === all || undefined
  await until(arrive, () => `not all clients arrive at ${only}`)
}

/**
 * Waits until the cluster serves a client, asserts that it serves all later clients too, and returns the wait in
 * milliseconds.
 */
async function answers(cluster: string): Promise<number> {
  const beganMs = performance.now()
  await until(
    async () => (await ask()) === cluster || undefined,
    () => `cluster ${cluster} does not respond`,
    BY_ITSELF_MS,
  )
  const tookMs = performance.now() - beganMs
  assert.deepEqual(new Set(await several(50)), new Set([cluster]))
  return tookMs
}

/** Returns the HTTP status of the readiness probe. */
async function readiness(): Promise<number> {
  return (await fetch(`http://[${plan.podIp}]:${READINESS_PORT}/readyz`)).status
}

test('HAProxy is not ready until it has a target, and queues early clients until then', async () => {
  const answer = ask(PATIENT_MS)
  await sleep(systemClock, 500)
  assert.equal(await readiness(), 503)
  balancer.take(SHOP, decided('a'))
  assert.equal(await answer, 'a')
  assert.equal(await readiness(), 200)
})

test('HAProxy control port rejects every client except the fleet controller', async () => {
  await assertOnlyFleetIsAnswered(plan, 'show servers state\n', /srv_admin_state/)
})

/** Returns targets in which the local cluster "a" may serve only until the given Unix time. */
const limited = (untilSeconds: number) => {
  const { members, targets } = decided('a | b')
  return { members, targets: targets.map((one) => (one.cluster === 'a' ? { ...one, untilSeconds } : one)) }
}

test('in single-active mode, HAProxy sends clients to the local cluster only until its deadline', async () => {
  balancer.take(SHOP, limited(0))
  await answers('b')
  balancer.take(SHOP, limited(Math.floor(Date.now() / 1000) + 3))
  await until(
    async () => (await ask()) === 'a' || undefined,
    () => 'cluster a does not respond',
  )
  await answers('b')
})

test('HAProxy distributes clients across clusters by weight', async () => {
  const percents = { a: 70, b: 20, c: 10 }
  balancer.take(SHOP, decided('a70 b20 c10'))
  await until(
    async () => (await ask()) === 'c' || undefined,
    () => 'cluster c does not respond',
  )
  const names = await several(1000)
  for (const [name, percent] of Object.entries(percents)) {
    const measured = names.filter((one) => one === name).length / 10
    assert.ok(Math.abs(measured - percent) <= 2, `${name}: ${measured} %`)
  }
})

test('HAProxy keeps an open connection when its cluster stops being a target', async () => {
  await send('a | b', 'a')
  const socket = dial()
  for (const targets of ['b | c', 'c5 | b', 'c']) {
    socket.write('stay')
    assert.equal(String((await once(socket, 'data'))[0]), 'a')
    await send(targets, targets.slice(0, 1))
  }
  socket.write('stay')
  assert.equal(String((await once(socket, 'data'))[0]), 'a')
  socket.destroy()
})

test('Balancer logs a port without a GlobalService once', () => {
  const said = lines.filter((line) => line.includes('port 8080 of the balancer leads to'))
  assert.equal(said.length, 1)
})

test('HAProxy detects a failed and a recovered cluster while the fleet controller is down', async () => {
  await send('a | c b', 'a')
  balancer.close()
  await lose('a')
  console.log(`HAProxy failed over without the controller in ${await answers('c')} ms`)
  await lose()
  await answers('a')
  balancer = open()
})

test('Balancer reports an unreachable HAProxy and resynchronizes it after a restart', async () => {
  await send('b | a', 'b')
  haproxy.signal('SIGKILL')
  await until(
    () => balancer.problemOf(SHOP) ?? undefined,
    () => 'HAProxy is not reported as unreachable',
  )
  assert.match(balancer.problemOf(SHOP)?.message ?? '', /takes no orders, and goes on .*: connect ECONNREFUSED/)
  assert.equal(balancer.problemOf('default/other'), null)
  haproxy = await startBalancer(plan)
  await answers('b')
  await until(
    () => (balancer.problemOf(SHOP) ? undefined : true),
    () => 'HAProxy is still reported as unreachable',
  )
  assert.equal(changes, 2)
})
