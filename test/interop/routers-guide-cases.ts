// SPDX-License-Identifier: Apache-2.0
/**
 * Tests, in sequence, the behaviour that docs/guides/routers.md claims for its configurations. routers-guide.test.ts
 * runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { run } from '../../lab/command.ts'
import { service } from './bgp-objects.ts'
import { eventually } from './bgp-scene.ts'
import {
  CONFIGURATIONS,
  DRAINING,
  EDGE,
  forwarding,
  INSIDE,
  INSIDE_IPV6,
  NODES,
  nodesAt,
  OUTSIDE,
  peersOf,
  prefixList,
  ROUTERS,
  replaced,
  routers,
  scene,
  start,
  writeNodes,
} from './routers-guide-scene.ts'

const LIMIT = 200
/** By this time FRR has noticed that BFD is down, as BIRD already has. */
const AFTER_BFD_MS = 500

const [speaker] = await start()
assert.ok(speaker)

test("the guide's routers accept pool routes from all nodes, filter other routes, and advertise nothing back", async () => {
  for (const address of [INSIDE, EDGE]) await forwarding(ROUTERS, address, NODES)
  for (const router of ['frr-each', 'bird-each']) {
    const isSo = async () => {
      const route = await scene.host(router).run(['ip', '-6', 'route', 'show', INSIDE_IPV6])
      return route.match(/via /g)?.length === NODES.length ? true : undefined
    }
    await eventually(isSo, () => `${router} does not forward IPv6 to both nodes`)
  }
  for (const router of ROUTERS)
    assert.deepEqual(await nodesAt(router, OUTSIDE), [], `${router} has a route to the unlisted pool`)
  for (const node of NODES) {
    const isUp = async () => ((await peersOf(node)).every(({ bfd }) => bfd?.state === 'Up') ? true : undefined)
    await eventually(isUp, () => `not all BFD sessions are up on ${node}`)
    const seen = (await peersOf(node)).map(({ name, state, received }) => `${name} ${state} ${received.announced}`)
    assert.deepEqual(seen.toSorted(), ROUTERS.map((name) => `${name} Established 0`).toSorted())
  }
})

test('the output of `metallb prefix-list` makes the routers accept an additional pool', async () => {
  await routers.frr.command(`configure terminal\n${(await prefixList('frr', scene.manifests())).trimEnd()}`)
  await routers.frr.command('clear bgp ipv4 unicast * soft in')
  await routers.bird.configure(
    replaced(CONFIGURATIONS.bird, /^define .*?^\];\n/ms, await prefixList('bird', scene.manifests())),
  )
  await forwarding(['frr', 'bird'], OUTSIDE, NODES)
})

test("the guide's routers fail over from a dead node long before the hold time, and use it again when it returns", async () => {
  await run(['ip', 'link', 'set', 'node-2', 'down'])
  await forwarding(ROUTERS, INSIDE, ['node-1'])
  await run(['ip', 'link', 'set', 'node-2', 'up'])
  await forwarding(ROUTERS, INSIDE, NODES)
})

test("the guide's routers stop using a drained node before it withdraws its routes", async () => {
  writeNodes('node-1')
  await forwarding(ROUTERS, INSIDE, ['node-2'])
  for (const router of ROUTERS) {
    const routes = await routers[router].command(router.startsWith('frr') ? 'show bgp ipv4' : 'show route')
    assert.match(routes, new RegExp(scene.ipv4('node-1')), `${router} has no route to node-1 any more`)
  }
  writeNodes()
  await forwarding(ROUTERS, INSIDE, NODES)
})

test('while a speaker restarts, FRR retains its routes and BIRD uses the other node', async () => {
  speaker.signal('SIGTERM')
  await speaker.ended()
  await forwarding(['bird', 'bird-each'], INSIDE, ['node-2'])
  await sleep(AFTER_BFD_MS)
  for (const router of ['frr', 'frr-each'] as const) assert.deepEqual(await nodesAt(router, INSIDE), NODES, router)
  await scene.speaker('node-1', DRAINING)
  await forwarding(ROUTERS, INSIDE, NODES)
})

test('above the prefix limit, FRR closes the sessions until the count drops and BIRD keeps the first routes', async () => {
  const services = Array.from({ length: LIMIT + 10 }, (_, index) =>
    service(`many-${index}`, [`198.51.100.${index + 20}`]),
  )
  scene.write('many', services.flat())
  await forwarding(['frr', 'frr-each'], INSIDE, [])
  for (const router of [routers.frr, routers['frr-each']]) assert.match(router.log(), /MAXPFX.* exceed, limit 200/)
  for (const router of [routers.bird, routers['bird-each']]) {
    const isFull = async () => {
      const counts = [...(await router.command('show protocols all')).matchAll(/(\d+) imported/g)].map(
        ([, count]) => count,
      )
      return counts.filter((count) => count === String(LIMIT)).length === NODES.length ? true : undefined
    }
    await eventually(isFull, () => `${router.name} does not keep ${LIMIT} routes of each node`)
  }
  scene.remove('many')
  await forwarding(['frr'], INSIDE, NODES)
})
