// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a real HAProxy applies the fleet controller's routing decisions and keeps working without the controller.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, test } from 'node:test'
import { HaproxyPublisher } from '../../../src/features/fleet/fleet-controller/publish/haproxy-publisher.ts'
import { sleep, systemClock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { createStaticServerPods, mountControlKeys } from '../../framework/netns/control-port.ts'
import { READINESS_PORT, readBalancerServers, startBalancer } from '../../framework/netns/haproxy.ts'
import { eventually, pollUntil } from '../../framework/netns/poll.ts'
import {
  BALANCER_ENDPOINT,
  blackholeClusters,
  connectToBalancer,
  parseDestinations,
  queryBalancer,
  queryBalancerRepeatedly,
  RESPONSE_TIMEOUT_MS,
  startClusterBackends,
} from './balancer-fixture.ts'
import { assertControlPortRequiresFleetKey } from './control-port-assertions.ts'

const SHOP = 'default/shop'
/**
 * Upper bound for HAProxy's own failure detection: one check per second, two failures, and a check timeout of one
 * second.
 */
const HAPROXY_DETECTION_MS = 5000

await startClusterBackends()
const keys = await mountControlKeys('/run/keys')
const plan = {
  directory: '/run/haproxy',
  keys,
  podIp: '::1',
  ports: { [BALANCER_ENDPOINT]: '80:default:shop', '*:8001': '8080:default:nothing' },
}
let haproxy = await startBalancer(plan)
const lines: string[] = []
const log = createLog('info', (line) => lines.push(line))
const createBalancer = () =>
  new HaproxyPublisher({
    servers: createStaticServerPods(keys, plan.podIp),
    clock: systemClock,
    log,
    onChange: () => changes++,
  })
let changes = 0
let balancer = createBalancer()
after(() => {
  balancer.close()
  haproxy.signal('SIGKILL')
})

/** Applies the targets and waits until every client reaches the expected cluster. */
async function routeClients(text: string, expectedCluster: string): Promise<void> {
  balancer.publish(SHOP, parseDestinations(text))
  const all = Array.from({ length: 10 }, () => expectedCluster).join('')
  const allArrive = async () => (await queryBalancerRepeatedly(10)).join('') === all || undefined
  await pollUntil(allArrive, () => `not all clients arrive at ${expectedCluster}`)
}

/** Applies targets that have no backups, and waits until HAProxy's healthy servers have exactly their weights. */
async function applyTargets(text: string): Promise<void> {
  const destinations = parseDestinations(text)
  balancer.publish(SHOP, destinations)

  await eventually(async () => {
    const servers = await readBalancerServers(plan.directory)
    assert.deepEqual(
      servers.filter(({ isUp }) => isUp).map(({ weight }) => weight),
      destinations.targets.map(({ weight }) => weight),
    )
  })
}

/**
 * Waits until the cluster serves a client, asserts that it serves all later clients too, and returns the wait in
 * milliseconds.
 */
async function waitForCluster(cluster: string): Promise<number> {
  const startMs = performance.now()
  await pollUntil(
    async () => (await queryBalancer()) === cluster || undefined,
    () => `cluster ${cluster} does not respond`,
    HAPROXY_DETECTION_MS,
  )
  const elapsedMs = performance.now() - startMs
  assert.deepEqual(new Set(await queryBalancerRepeatedly(50)), new Set([cluster]))
  return elapsedMs
}

/** Returns the HTTP status of the readiness probe. */
async function fetchReadinessStatus(): Promise<number> {
  return (await fetch(`http://[${plan.podIp}]:${READINESS_PORT}/readyz`)).status
}

test('HAProxy is not ready until it has a target, and queues early clients until then', async () => {
  const response = queryBalancer(RESPONSE_TIMEOUT_MS)
  await sleep(systemClock, 500)
  assert.equal(await fetchReadinessStatus(), 503)
  balancer.publish(SHOP, parseDestinations('a'))
  assert.equal(await response, 'a')
  assert.equal(await fetchReadinessStatus(), 200)
})

test('HAProxy control port rejects every client except the fleet controller', async () => {
  await assertControlPortRequiresFleetKey(plan, 'show servers state\n', /srv_admin_state/)
})

const WEIGHT_CASES = [
  { targets: 'a70 b20 c10', percents: { a: 70, b: 20, c: 10 } },
  // Small weights are the default, and some of HAProxy's algorithms follow them only roughly.
  { targets: 'a1 b1', percents: { a: 50, b: 50, c: 0 } },
  { targets: 'a1 b1 c1', percents: { a: 33.3, b: 33.3, c: 33.3 } },
  { targets: 'a3 b1', percents: { a: 75, b: 25, c: 0 } },
]
for (const { targets, percents } of WEIGHT_CASES) {
  test(`HAProxy distributes clients within 2 percentage points of the weights ${targets}`, async () => {
    await applyTargets(targets)

    const names = await queryBalancerRepeatedly(600)

    for (const [name, percent] of Object.entries(percents)) {
      const measured = (100 * names.filter((entry) => entry === name).length) / names.length
      assert.ok(Math.abs(measured - percent) <= 2, `${name}: ${measured} %`)
    }
  })
}

test('HAProxy keeps an open client connection when the cluster behind it stops being a traffic target', async () => {
  await routeClients('a | b', 'a')
  const socket = connectToBalancer()
  for (const targets of ['b | c', 'c5 | b', 'c']) {
    socket.write('stay')
    assert.equal(String((await once(socket, 'data'))[0]), 'a')
    await routeClients(targets, targets.slice(0, 1))
  }
  socket.write('stay')
  assert.equal(String((await once(socket, 'data'))[0]), 'a')
  socket.destroy()
})

test('the fleet controller logs an HAProxy port that has no GlobalService once', () => {
  const matches = lines.filter((line) => line.includes('port 8080 of the balancer refers to'))
  assert.equal(matches.length, 1)
})

test('HAProxy detects a failed and a recovered cluster while the fleet controller is down', async () => {
  await routeClients('a | c b', 'a')
  balancer.close()
  await blackholeClusters('a')
  console.log(`HAProxy failed over without the controller in ${await waitForCluster('c')} ms`)
  await blackholeClusters()
  await waitForCluster('a')
  balancer = createBalancer()
})

test('the fleet controller reports an unreachable HAProxy and resynchronizes it after HAProxy restarts', async () => {
  await routeClients('b | a', 'b')
  haproxy.signal('SIGKILL')
  await pollUntil(
    () => balancer.getProblem(SHOP) ?? undefined,
    () => 'HAProxy is not reported as unreachable',
  )
  assert.match(
    balancer.getProblem(SHOP)?.message ?? '',
    /cannot update HAProxy, which keeps its previous backends.*: connect ECONNREFUSED/,
  )
  assert.equal(balancer.getProblem('default/other'), null)
  haproxy = await startBalancer(plan)
  await waitForCluster('b')
  await pollUntil(
    () => (balancer.getProblem(SHOP) ? undefined : true),
    () => 'HAProxy is still reported as unreachable',
  )
  assert.equal(changes, 2)
})
