// SPDX-License-Identifier: Apache-2.0
/** BGP part of the demo, with third-party routers. The printed router state is queried from the routers themselves. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { BGP_EXAMPLE_DIR, type DemoFixture, restartExitedSpeakers } from '../test/framework/netns/demo-fixture.ts'
import {
  BGP_SERVICE_ADDRESS,
  BGP_SERVICE_PREFIX,
  BGP_SERVICE_URL,
  hasExpectedPaths,
} from '../test/framework/netns/expected-routes.ts'
import { applyManifestFile } from '../test/framework/netns/manifest-directory.ts'
import { createExpectationError } from '../test/framework/netns/poll.ts'
import { startUplinks } from '../test/framework/netns/uplink-router.ts'
import {
  describePath,
  findGateway,
  findIngressNode,
  waitForNextHops,
  waitForPaths,
  waitForSessionsUp,
} from '../test/framework/netns/wait-for-bgp.ts'
import { waitForBackendResponse, waitForServiceAddress } from '../test/framework/netns/wait-for-service.ts'
import type { ReceivedRoute } from '../test/framework/routers/router.ts'
import type { DemoLogger, DemoStep } from './run-steps.ts'
import { killRouter, restartRouter, stopSpeakerGracefully } from './scenario-bgp-failover.ts'
import { restartSpeakersDuringDownload } from './scenario-connection-forwarding.ts'

const APPLIED_MESSAGE =
  'applied: examples/bgp-multi-router: pool routed, three BGPPeers with BFD, one advertisement per peer, Service downloads'
const MIN_REQUESTS = 12
/** With this many requests, the probability that one of three nodes receives none is below one in a billion. */
const MAX_REQUESTS = 60

export const BGP_DEMO_STEPS: readonly DemoStep<DemoFixture>[] = [
  { name: 'BGP sessions are established', run: startRouters },
  { name: 'path attributes differ per router', run: compareRouters },
  { name: 'ECMP spreads requests over nodes', run: spreadRequests },
  { name: 'traffic survives a router failure', run: killRouter },
  { name: 'the router recovers all routes', run: restartRouter },
  { name: 'a speaker shuts down gracefully', run: stopSpeakerGracefully },
  { name: 'a download survives a rollout', run: restartSpeakersDuringDownload },
]

async function startRouters(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const { uplinks, client, nodes } = fixture
  const [restarted] = await Promise.all([restartExitedSpeakers(fixture), startUplinks(uplinks, client)])

  for (const uplink of uplinks) {
    const { name, config } = uplink
    const linkNote = config.clientLink ? ', linked to the client' : ''
    log(`${name}: ${await uplink.readVersion()}, AS ${config.asn}, ${config.address}${linkNote}`)
  }
  if (restarted.length > 0) log(`restarted: the speaker on ${restarted.join(', ')}`)

  log(APPLIED_MESSAGE)
  for (const file of globSync('*.yaml', { cwd: BGP_EXAMPLE_DIR }).toSorted()) {
    applyManifestFile(join(BGP_EXAMPLE_DIR, file), fixture.manifests)
  }

  await Promise.all(uplinks.map((uplink) => waitForSessionsUp(fixture, uplink)))
  const names = nodes.map(({ name }) => name).join(', ')
  for (const { name } of uplinks) log(`${name}: BGP is Established and BFD is Up with ${names}`)
  return `${uplinks.length * nodes.length} BGP sessions, each with BFD`
}

async function compareRouters(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const address = await waitForServiceAddress(fixture, 'downloads')
  log(`controller: default/downloads has EXTERNAL-IP ${address}`)
  if (address !== BGP_SERVICE_ADDRESS) {
    throw createExpectationError(`Expected the first address of the pool, ${BGP_SERVICE_ADDRESS}, got ${address}.`)
  }

  const firstPaths: ReceivedRoute[] = []
  for (const uplink of fixture.uplinks) {
    const paths = await waitForPaths(uplink, BGP_SERVICE_PREFIX, (found) => hasExpectedPaths(fixture, uplink, found))
    const [first] = paths
    assert(first)
    log(`${uplink.name}: ${BGP_SERVICE_PREFIX} from ${paths.length} nodes, ${describePath(uplink, first)}`)
    firstPaths.push(first)
  }

  const [plain, second, ibgp] = firstPaths
  const longer = (second?.asPath.length ?? 0) - (plain?.asPath.length ?? 0)
  return `router-2 has an AS path longer by ${longer} and med ${second?.med}, router-3 localPref ${ibgp?.localPref}`
}

async function spreadRequests(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const [first] = fixture.uplinks
  assert(first)

  await waitForNextHops(first, BGP_SERVICE_PREFIX, fixture.nodes.length)
  const hops = await first.listNextHops(BGP_SERVICE_PREFIX)
  log(`${first.name}: kernel next hops for ${BGP_SERVICE_PREFIX}: ${hops.toSorted().join(', ')}`)

  const gateway = await findGateway(fixture, BGP_SERVICE_ADDRESS)
  const counts = new Map(fixture.nodes.map(({ name }) => [name, 0]))
  const formatCounts = () => [...counts].map(([name, count]) => `${name} ${count}`).join(', ')
  const hasReachedAllNodes = () => counts.values().every((count) => count > 0)

  let requests = 0
  while (!hasReachedAllNodes() || requests < MIN_REQUESTS) {
    if (requests === MAX_REQUESTS) {
      throw createExpectationError(`${requests} requests did not reach all nodes: ${formatCounts()}.`)
    }

    const response = await waitForBackendResponse(fixture, `${BGP_SERVICE_ADDRESS}:80`)
    const ingressNode = findIngressNode(fixture, response)
    counts.set(ingressNode, (counts.get(ingressNode) ?? 0) + 1)
    requests += 1
  }

  log(`client: sent GET ${BGP_SERVICE_URL} ${requests} times via ${gateway}; requests per node: ${formatCounts()}`)
  return `${requests} requests via ${gateway}: ${formatCounts()}`
}
