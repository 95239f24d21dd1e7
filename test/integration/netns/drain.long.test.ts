// SPDX-License-Identifier: Apache-2.0
/**
 * Drains and undrains a node while a client makes 100 requests a second, each on a new connection. No request may be
 * lost, with layer 2 or with three BGP routers.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import {
  BASICS_EXAMPLE_DIR,
  BGP_EXAMPLE_DIR,
  buildDemoFixture,
  findNodeByMac,
} from '../../framework/netns/demo-fixture.ts'
import {
  BGP_SERVICE_ADDRESS,
  BGP_SERVICE_PREFIX,
  BGP_SERVICE_URL,
  hasExpectedPaths,
} from '../../framework/netns/expected-routes.ts'
import { applyManifestFile } from '../../framework/netns/manifest-directory.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { formatTrafficStats, TrafficGenerator } from '../../framework/netns/traffic-generator.ts'
import { startUplinks } from '../../framework/netns/uplink-router.ts'
import { waitForNextHops, waitForPaths, waitForSessionsUp } from '../../framework/netns/wait-for-bgp.ts'
import { waitForArpReply, waitForServiceAddress } from '../../framework/netns/wait-for-service.ts'

const REQUEST_INTERVAL_MS = 10
/** Both nodes announce the address for 3 s, and then only one does. */
const HANDOVER_MS = 5_000

const directory = getSandboxDirectory()
assert(directory, 'this file must run in a sandbox')
const fixture = await buildDemoFixture(directory)

/** Applies an example's Node manifests, optionally marking one node as drained. */
function applyNodes(example: string, drained: string | null): void {
  const text = readFileSync(join(example, 'machines.yaml'), 'utf8')
  const file = join(fixture.directory, 'machines.yaml')
  writeFileSync(file, text.replace(`name: ${drained}\n`, `$&  annotations: { metallb.io/drain: new kernel }\n`))
  applyManifestFile(file, fixture.manifests)
}

async function assertNoRequestLost(traffic: TrafficGenerator, context: TestContext): Promise<void> {
  const outcome = await traffic.stop()
  context.diagnostic(`${formatTrafficStats(outcome)}; longest gap between two responses: ${outcome.maxGapMs} ms`)
  assert.ok(outcome.sent >= 300, `${outcome.sent} requests`)
  assert.equal(outcome.lost, 0, outcome.reason)
}

test('draining and undraining the layer 2 owner loses no request', async (context) => {
  for (const file of ['pool.yaml', 'deployment.yaml', 'service.yaml'])
    applyManifestFile(join(BASICS_EXAMPLE_DIR, file), fixture.manifests)
  const address = await waitForServiceAddress(fixture, 'nginx-service')
  const findOwner = async () => findNodeByMac(fixture, await waitForArpReply(fixture, address))
  const owner = await findOwner()
  const traffic = new TrafficGenerator(fixture.client, `http://${address}/`, REQUEST_INTERVAL_MS)
  await traffic.start()
  applyNodes(BASICS_EXAMPLE_DIR, owner)
  await sleep(HANDOVER_MS)
  assert.notEqual(await findOwner(), owner)
  applyNodes(BASICS_EXAMPLE_DIR, null)
  await sleep(HANDOVER_MS)
  assert.equal(await findOwner(), owner)
  await assertNoRequestLost(traffic, context)
})

test('draining and undraining one of three BGP nodes loses no request', async (context) => {
  const { uplinks, client, nodes, manifests } = fixture
  await startUplinks(uplinks, client)
  for (const file of globSync('*.yaml', { cwd: BGP_EXAMPLE_DIR }))
    applyManifestFile(join(BGP_EXAMPLE_DIR, file), manifests)
  await Promise.all(uplinks.map((uplink) => waitForSessionsUp(fixture, uplink)))
  const [first, node] = [uplinks[0], nodes[0]]
  assert(first && node)
  const waitForAllPaths = async () => {
    await Promise.all(
      uplinks.map((uplink) =>
        waitForPaths(uplink, BGP_SERVICE_PREFIX, (paths) => hasExpectedPaths(fixture, uplink, paths)),
      ),
    )
    await waitForNextHops(first, BGP_SERVICE_PREFIX, nodes.length)
  }
  assert.equal(await waitForServiceAddress(fixture, 'critical-service'), BGP_SERVICE_ADDRESS)
  await waitForAllPaths()
  const traffic = new TrafficGenerator(client, BGP_SERVICE_URL, REQUEST_INTERVAL_MS)
  await traffic.start()
  applyNodes(BGP_EXAMPLE_DIR, node.name)
  const excludesDrainedNode = (paths: readonly { peer: string }[]) =>
    paths.every(({ peer }) => peer !== node.config.address)
  await Promise.all(uplinks.map((uplink) => waitForPaths(uplink, BGP_SERVICE_PREFIX, excludesDrainedNode)))
  await fixture.speakers[0]?.waitForLog(`node ${node.name} is drained (new kernel) and announces nothing`)
  await traffic.waitForResponses(100)
  applyNodes(BGP_EXAMPLE_DIR, null)
  await waitForAllPaths()
  await traffic.waitForResponses(100)
  await assertNoRequestLost(traffic, context)
})
