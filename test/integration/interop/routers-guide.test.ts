// SPDX-License-Identifier: Apache-2.0
/** Tests, in sequence, the behaviour that docs/guides/routers.md claims for its configurations. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { buildServiceWithEndpoint } from '../../framework/interop/bgp-manifest-builders.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import {
  fetchPeers,
  fixture,
  GUIDE_ROUTER_CONFIGS,
  LONG_DRAIN_OPTIONS,
  listNextHopNodes,
  NODES,
  POOL_ADDRESS,
  POOL_ADDRESS_IPV6,
  POOL_EDGE_ADDRESS,
  ROUTERS,
  routers,
  runPrefixList,
  startRoutersAndSpeakers,
  UNLISTED_ADDRESS,
  waitForForwarding,
  writeNodes,
} from './routers-guide-fixture.ts'

const PREFIX_LIMIT = 200

const [speaker] = await startRoutersAndSpeakers()
assert.ok(speaker)

test('routers configured as in the routers guide accept pool routes from all nodes, filter other routes, and advertise nothing back', async () => {
  for (const address of [POOL_ADDRESS, POOL_EDGE_ADDRESS]) await waitForForwarding(ROUTERS, address, NODES)
  for (const router of ['frr-each', 'bird-each']) {
    const check = async () => {
      const route = await fixture.host(router).run(['ip', '-6', 'route', 'show', POOL_ADDRESS_IPV6])
      return route.match(/via /g)?.length === NODES.length ? true : undefined
    }
    await pollUntil(check, () => `${router} does not forward IPv6 to both nodes`, SLOW_POLLING)
  }
  for (const router of ROUTERS) {
    assert.deepEqual(await listNextHopNodes(router, UNLISTED_ADDRESS), [], `${router} has a route to the unlisted pool`)
  }
  for (const node of NODES) {
    const isUp = async () => ((await fetchPeers(node)).every(({ bfd }) => bfd?.state === 'Up') ? true : undefined)
    await pollUntil(isUp, () => `not all BFD sessions are up on ${node}`, SLOW_POLLING)
    const seen = (await fetchPeers(node)).map(({ name, state, received }) => `${name} ${state} ${received.announced}`)
    assert.deepEqual(seen.toSorted(), ROUTERS.map((name) => `${name} Established 0`).toSorted())
  }
})

test('the output of `metallb prefix-list` makes the routers accept an additional pool', async () => {
  await routers.frr.runCommand(
    `configure terminal\n${(await runPrefixList('frr', fixture.getManifestDirectory())).trimEnd()}`,
  )
  await routers.frr.runCommand('clear bgp ipv4 unicast * soft in')
  await routers.bird.configure(
    replaceOrFail(
      GUIDE_ROUTER_CONFIGS.bird,
      /^define .*?^\];\n/ms,
      await runPrefixList('bird', fixture.getManifestDirectory()),
    ),
  )
  await waitForForwarding(['frr', 'bird'], UNLISTED_ADDRESS, NODES)
})

test('routers configured as in the routers guide fail over from a dead node long before the hold time, and use it again when it returns', async () => {
  await run(['ip', 'link', 'set', 'node-2', 'down'])
  await waitForForwarding(ROUTERS, POOL_ADDRESS, ['node-1'])
  await run(['ip', 'link', 'set', 'node-2', 'up'])
  await waitForForwarding(ROUTERS, POOL_ADDRESS, NODES)
})

test('routers configured as in the routers guide stop using a drained node before it withdraws its routes', async () => {
  writeNodes('node-1')
  await waitForForwarding(ROUTERS, POOL_ADDRESS, ['node-2'])
  for (const router of ROUTERS) {
    const routes = await routers[router].runCommand(router.startsWith('frr') ? 'show bgp ipv4' : 'show route')
    assert.match(routes, new RegExp(fixture.ipv4('node-1')), `${router} has no route to node-1 any more`)
  }
  writeNodes()
  await waitForForwarding(ROUTERS, POOL_ADDRESS, NODES)
})

test('while a speaker restarts, the routers use the other node', async () => {
  speaker.signal('SIGTERM')
  await speaker.waitForExit()
  await waitForForwarding(ROUTERS, POOL_ADDRESS, ['node-2'])
  await fixture.startSpeaker('node-1', LONG_DRAIN_OPTIONS)
  await waitForForwarding(ROUTERS, POOL_ADDRESS, NODES)
})

test('above the prefix limit, FRR closes the sessions until the count drops and BIRD keeps the first routes', async () => {
  const services = Array.from({ length: PREFIX_LIMIT + 10 }, (_, index) =>
    buildServiceWithEndpoint(`many-${index}`, [`198.51.100.${index + 20}`]),
  )
  fixture.write('many', services.flat())
  await waitForForwarding(['frr', 'frr-each'], POOL_ADDRESS, [])
  for (const router of [routers.frr, routers['frr-each']]) assert.match(router.readLog(), /MAXPFX.* exceed, limit 200/)
  for (const router of [routers.bird, routers['bird-each']]) {
    const isFull = async () => {
      const counts = [...(await router.runCommand('show protocols all')).matchAll(/(\d+) imported/g)].map(
        ([, count]) => count,
      )
      return counts.filter((count) => count === String(PREFIX_LIMIT)).length === NODES.length ? true : undefined
    }
    await pollUntil(isFull, () => `${router.name} does not keep ${PREFIX_LIMIT} routes of each node`, SLOW_POLLING)
  }
  fixture.remove('many')
  await waitForForwarding(['frr'], POOL_ADDRESS, NODES)
})
