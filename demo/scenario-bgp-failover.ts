// SPDX-License-Identifier: Apache-2.0
/**
 * BGP failover steps of the demo: under continuous client traffic, a router fails and recovers, and a speaker shuts
 * down.
 */
import assert from 'node:assert/strict'
import type { DemoFixture } from '../test/framework/netns/demo-fixture.ts'
import {
  BGP_SERVICE_ADDRESS,
  BGP_SERVICE_PREFIX,
  BGP_SERVICE_URL,
  hasExpectedPaths,
} from '../test/framework/netns/expected-routes.ts'
import { createExpectationError, pollUntil } from '../test/framework/netns/poll.ts'
import { assertOnlyResets, formatTrafficStats, TrafficGenerator } from '../test/framework/netns/traffic-generator.ts'
import type { UplinkRouter } from '../test/framework/netns/uplink-router.ts'
import { CLUSTER_ASN } from '../test/framework/netns/uplink-router-config.ts'
import {
  describePath,
  findGateway,
  type SpeakerPeerState,
  waitForNextHops,
  waitForPaths,
  waitForPeerState,
} from '../test/framework/netns/wait-for-bgp.ts'
import type { ReceivedRoute } from '../test/framework/routers/router.ts'
import type { DemoLogger } from './run-steps.ts'

/** The well-known GRACEFUL_SHUTDOWN community (RFC 8326). */
const GRACEFUL_SHUTDOWN = '65535:0'
/** Longest interruption that is accepted as a successful failover. */
const MAX_OUTAGE_MS = 2000
/** In one step, the client changes its router, or a route is first demoted and then withdrawn. */
const MAX_PATH_CHANGES = 2

export async function killRouter(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const { uplinks, client, nodes } = fixture
  const [first, second] = uplinks
  assert(first && second)

  const traffic = new TrafficGenerator(client, BGP_SERVICE_URL)
  await traffic.start()

  await first.powerOff()
  log(`killed: all processes of ${first.name} with SIGKILL; its links are down`)
  await pollUntil(
    async () => ((await findGateway(fixture, BGP_SERVICE_ADDRESS)) === second.name ? true : undefined),
    () => `The client did not fail over to ${second.name}. ${second.router.describe()}`,
  )

  await traffic.waitForResponses(10)
  const stats = await traffic.stop()
  log(`client: now routes via ${second.name}; ${formatTrafficStats(stats)}, longest interruption ${stats.maxGapMs} ms`)
  if (stats.maxGapMs > MAX_OUTAGE_MS) {
    throw createExpectationError(`The client received no response for ${stats.maxGapMs} ms.`)
  }

  const peerStates = await Promise.all(
    nodes.map(({ name }) => waitForPeerState(fixture, [name, first.name], isPeerDown)),
  )
  for (const [index, { state, bfd, reason }] of peerStates.entries()) {
    log(`${nodes[index]?.name}: ${first.name} is ${state}, BFD ${bfd}; ${reason}`)
  }

  return `failed over to ${second.name}; longest interruption ${stats.maxGapMs} ms`
}

export async function restartRouter(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const { uplinks, client, nodes } = fixture
  const [first] = uplinks
  assert(first)

  const traffic = new TrafficGenerator(client, BGP_SERVICE_URL)
  await traffic.start()

  const startMs = performance.now()
  await first.restart()
  const readyMs = performance.now()
  log(`${first.name}: restarted with an empty routing table; its client-facing port is still down`)

  const paths = await waitForPaths(first, BGP_SERVICE_PREFIX, (found) => hasExpectedPaths(fixture, first, found))
  await waitForNextHops(first, BGP_SERVICE_PREFIX, nodes.length)
  const ms = Math.round(performance.now() - readyMs)
  log(
    `${first.name}: relearned ${BGP_SERVICE_PREFIX} from ${paths.length} nodes after ${ms} ms; enabling its client-facing port`,
  )

  await first.enableClientLink()
  await pollUntil(
    async () => ((await findGateway(fixture, BGP_SERVICE_ADDRESS)) === first.name ? true : undefined),
    () => `The client did not fail back to ${first.name}. ${first.router.describe()}`,
  )

  await traffic.waitForResponses(10)
  const stats = await traffic.stop()
  log(`client: routes via ${first.name} again; ${formatTrafficStats(stats)}`)
  assertOnlyResets(stats, MAX_PATH_CHANGES, `while ${first.name} was recovering`)

  return `${paths.length} paths, ${Math.round(readyMs - startMs)} + ${ms} ms after restart; ${formatTrafficStats(stats)}`
}

export async function stopSpeakerGracefully(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const { uplinks, client, nodes, speakers } = fixture
  const [node] = nodes
  const [speaker] = speakers
  const [first] = uplinks
  assert(node && speaker && first)

  const traffic = new TrafficGenerator(client, BGP_SERVICE_URL)
  await traffic.start()

  speaker.signal('SIGTERM')
  log(`stopped: the speaker on ${node.name} with SIGTERM`)

  const filterNodePaths = (paths: readonly ReceivedRoute[]) => paths.filter(({ peer }) => peer === node.config.address)
  await Promise.all(
    uplinks.map(async (uplink) => {
      const isDraining = matchGracefulShutdownPath(uplink)
      const paths = await waitForPaths(uplink, BGP_SERVICE_PREFIX, (found) => filterNodePaths(found).some(isDraining))
      const path = filterNodePaths(paths).find(isDraining)
      assert(path)
      log(`${uplink.name}: ${BGP_SERVICE_PREFIX} from ${node.name} now has ${describePath(uplink, path)}`)

      const remaining = await waitForPaths(uplink, BGP_SERVICE_PREFIX, (found) => filterNodePaths(found).length === 0)
      log(`${uplink.name}: route withdrawn; ${remaining.length} paths remain`)
    }),
  )

  await waitForNextHops(first, BGP_SERVICE_PREFIX, nodes.length - 1)
  const status = await speaker.waitForExit()
  await traffic.waitForResponses(10)
  const stats = await traffic.stop()

  log(`client: ${formatTrafficStats(stats)}`)
  assertOnlyResets(stats, MAX_PATH_CHANGES, `while the speaker on ${node.name} was shutting down`)
  if (status !== 0) {
    throw createExpectationError(`The speaker on ${node.name} exited with status ${status}. ${speaker.describe()}`)
  }
  return `${GRACEFUL_SHUTDOWN} first, then withdrawn; ${formatTrafficStats(stats)}`
}

function isPeerDown({ state, bfd }: SpeakerPeerState): boolean {
  return state !== 'Established' && bfd !== 'Up'
}

/**
 * Returns a predicate that matches paths marked for graceful shutdown (RFC 8326): the community and, over iBGP,
 * localPref 0.
 */
function matchGracefulShutdownPath({ config }: UplinkRouter): (path: ReceivedRoute) => boolean {
  return ({ communities, localPref }) =>
    communities.includes(GRACEFUL_SHUTDOWN) && (config.asn !== CLUSTER_ASN || localPref === 0)
}
