// SPDX-License-Identifier: Apache-2.0
/** A real HAProxy does what was decided, and goes on when nobody decides; balancer.test.ts runs this in a sandbox. */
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
/** HAProxy finds out by itself: a check each second, two that fail, a second for an answer. */
const BY_ITSELF_MS = 5000

await settleIn()
process.channel?.unref() // the launcher may wait for us, not we for it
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

/** Sends clients there, and waits until all of them arrive at this cluster. */
async function send(text: string, only: string): Promise<void> {
  balancer.take(SHOP, decided(text))
  const all = Array.from({ length: 10 }, () => only).join('')
  const arrive = async () => (await several(10)).join('') === all || undefined
  await until(arrive, () => `not all clients arrive at ${only}`)
}

/** Returns after how many milliseconds this cluster answers. From then on, nobody may get another answer. */
async function answers(cluster: string): Promise<number> {
  const beganMs = performance.now()
  await until(
    async () => (await ask()) === cluster || undefined,
    () => `${cluster} does not answer`,
    BY_ITSELF_MS,
  )
  const tookMs = performance.now() - beganMs
  assert.deepEqual(new Set(await several(50)), new Set([cluster]))
  return tookMs
}

/** The status that a kubelet gets. */
async function readiness(): Promise<number> {
  return (await fetch(`http://[${plan.podIp}]:${READINESS_PORT}/readyz`)).status
}

test('HAProxy is not ready before it knows a cluster; a client that comes anyway waits, and is served', async () => {
  const answer = ask(PATIENT_MS)
  await sleep(systemClock, 500)
  assert.equal(await readiness(), 503)
  balancer.take(SHOP, decided('a'))
  assert.equal(await answer, 'a')
  assert.equal(await readiness(), 200)
})

test('the control port refuses everybody but the fleet controller', async () => {
  await assertOnlyFleetIsAnswered(plan, 'show servers state\n', /srv_admin_state/)
})

/** Our own cluster is a, and may serve until then. */
const limited = (untilSeconds: number) => {
  const { members, targets } = decided('a | b')
  return { members, targets: targets.map((one) => (one.cluster === 'a' ? { ...one, untilSeconds } : one)) }
}

test('strict: HAProxy sends clients to its own cluster until the deadline, and no longer', async () => {
  balancer.take(SHOP, limited(0))
  await answers('b')
  balancer.take(SHOP, limited(Math.floor(Date.now() / 1000) + 3))
  await until(
    async () => (await ask()) === 'a' || undefined,
    () => 'a does not answer',
  )
  await answers('b')
})

test('clients reach the clusters by their weights', async () => {
  const percents = { a: 70, b: 20, c: 10 }
  balancer.take(SHOP, decided('a70 b20 c10'))
  await until(
    async () => (await ask()) === 'c' || undefined,
    () => 'c does not answer',
  )
  const names = await several(1000)
  for (const [name, percent] of Object.entries(percents)) {
    const measured = names.filter((one) => one === name).length / 10
    assert.ok(Math.abs(measured - percent) <= 2, `${name}: ${measured} %`)
  }
})

test('an open connection stays when its cluster is no target any more', async () => {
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

test('a port whose GlobalService does not exist is named once', () => {
  const said = lines.filter((line) => line.includes('port 8080 of the balancer leads to'))
  assert.equal(said.length, 1)
})

test('while our program is dead, HAProxy finds out by itself which cluster is lost, and when it is back', async () => {
  await send('a | c b', 'a')
  balancer.close()
  await lose('a')
  console.log(`lost, by itself: ${await answers('c')} ms`)
  await lose()
  await answers('a')
  balancer = open()
})

test('a HAProxy that restarts gets everything again, and one that is gone is named', async () => {
  await send('b | a', 'b')
  haproxy.signal('SIGKILL')
  await until(
    () => balancer.problemOf(SHOP) ?? undefined,
    () => 'HAProxy is not missed',
  )
  assert.match(balancer.problemOf(SHOP)?.message ?? '', /takes no orders, and goes on .*: connect ECONNREFUSED/)
  assert.equal(balancer.problemOf('default/other'), null)
  haproxy = await startBalancer(plan)
  await answers('b')
  await until(
    () => (balancer.problemOf(SHOP) ? undefined : true),
    () => 'HAProxy is still missed',
  )
  assert.equal(changes, 2)
})
