// SPDX-License-Identifier: Apache-2.0
/**
 * Tests graceful restart with BFD against the routers of docs/guides/routers.md. Each runs twice, once with a range of
 * neighbors and once with a neighbor for each node. With a range, a router starts BFD only after BGP.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { asRecord, getNestedString } from '../../../src/lib/unstructured.ts'
import { replaceOrFail } from '../../framework/builders/replace-or-fail.ts'
import { buildServiceWithEndpoint } from '../../framework/interop/bgp-manifest-builders.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { supportsRestartInListenRange } from '../../framework/routers/frr.ts'
import { RouteMonitor } from '../../framework/routers/route-monitor.ts'
import {
  buildPerNodeConfigs,
  fetchPeers,
  fixture,
  GUIDE_ROUTER_CONFIGS,
  loadGuideObjects,
  POOL_ADDRESS,
  ROUTERS,
  type RouterName,
  routers,
  waitForForwarding,
  writeNodes,
} from './routers-guide-fixture.ts'

const NODE = 'node-1'
/** The routers expect a packet only once a second, so they detect a failure later than the BFDProfile suggests. */
const ROUTER_DETECTION_MS = 3000
const CONFIGS = { ...GUIDE_ROUTER_CONFIGS, ...(await buildPerNodeConfigs()) }
/** The guide rules out graceful restart with the listen range of a newer FRR, which then must only get its session back. */
const GRACEFUL_ROUTERS: readonly RouterName[] = (await supportsRestartInListenRange())
  ? ROUTERS
  : ROUTERS.filter((name) => name !== 'frr')

/** Returns the guide's configuration with a slower receive interval, and for BIRD with `bfd graceful`. */
function buildRouterConfig(name: RouterName): string {
  if (name.startsWith('frr')) return replaceOrFail(CONFIGS[name], /receive-interval 300/, 'receive-interval 1000')
  return replaceOrFail(CONFIGS[name], /min rx interval 300 ms(.*)/, 'min rx interval 1000 ms$1\n  bfd graceful;')
}

async function waitForSessions(): Promise<void> {
  await eventually(async () => {
    const states = (await fetchPeers(NODE)).map(({ name, state, bfd }) => `${name} ${state} ${bfd?.state}`)
    assert.deepEqual(states.toSorted(), ROUTERS.map((name) => `${name} Established Up`).toSorted())
  })
}

const objects = loadGuideObjects().map((object) => {
  const isGraceful = GRACEFUL_ROUTERS.some((name) => name === getNestedString(object, 'metadata', 'name'))
  if (object['kind'] !== 'BGPPeer' || !isGraceful) return object

  return { ...object, spec: { ...asRecord(object['spec']), gracefulRestart: { enabled: true } } }
})
writeNodes()
fixture.write('cluster', [...objects, ...buildServiceWithEndpoint('web', [POOL_ADDRESS])])
await Promise.all(ROUTERS.map((name) => routers[name].startWithConfigText(buildRouterConfig(name))))
let speaker = await fixture.startSpeaker(NODE)

test('with graceful restart and BFD, all routers of the guide get a session and the route', async () => {
  await waitForForwarding(ROUTERS, POOL_ADDRESS, [NODE])
  await waitForSessions()
})

for (const { name, signal, downMs } of [
  { name: 'crashes and returns before BFD times out', signal: 'SIGKILL', downMs: 0 },
  { name: 'crashes and returns after BFD has timed out', signal: 'SIGKILL', downMs: ROUTER_DETECTION_MS + 500 },
  { name: 'is replaced', signal: 'SIGTERM', downMs: 0 },
] as const) {
  test(`no router with graceful restart loses the route when the speaker ${name}`, async () => {
    const monitors = GRACEFUL_ROUTERS.map((router) => ({
      router,
      monitor: new RouteMonitor(fixture.host(router), POOL_ADDRESS),
    }))
    await sleep(500)

    speaker.signal(signal)
    await speaker.waitForExit()
    await sleep(downMs)
    speaker = await fixture.startSpeaker(NODE)
    await waitForSessions()

    const losses = monitors.filter(({ monitor }) => monitor.changes.some(({ count }) => count === 0))
    assert.deepEqual(
      losses.map(({ router }) => router),
      [],
    )
    await waitForForwarding(ROUTERS, POOL_ADDRESS, [NODE])
  })
}
