// SPDX-License-Identifier: Apache-2.0
/** Connection forwarding steps of the demo: a download continues after its address moves to another node. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  BASICS_EXAMPLE_DIR,
  type DemoFixture,
  findNodeByMac,
  restartExitedSpeakers,
} from '../test/framework/netns/demo-fixture.ts'
import { BGP_SERVICE_ADDRESS, BGP_SERVICE_PREFIX } from '../test/framework/netns/expected-routes.ts'
import { applyManifestFile } from '../test/framework/netns/manifest-directory.ts'
import { createExpectationError } from '../test/framework/netns/poll.ts'
import { waitForNextHops } from '../test/framework/netns/wait-for-bgp.ts'
import { waitForArpReply, waitForGratuitousArp } from '../test/framework/netns/wait-for-service.ts'
import type { DemoLogger } from './run-steps.ts'

/**
 * Exceeds what a server sends without an acknowledgement, so receiving this much proves that the connection is alive.
 */
const PROGRESS_BYTES = 400_000

/** Starts or continues the download `name` from the address, and returns its formatted size so far. */
export async function continueDownload({ client }: DemoFixture, address: string, name: string): Promise<string> {
  const response = await client.download(`http://${address}/download/${name}`, PROGRESS_BYTES)
  if (response.ok) return `${(Number(response.body) / 1e6).toFixed(1)} MB`
  throw createExpectationError(
    `The download from ${address} failed: ${response.reason}. See the logs nftables-agent-node-*.log.`,
  )
}

/** Drains the announcing node during a download, verifies that the download continues, and then undoes the drain. */
export async function drainDuringDownload(fixture: DemoFixture, address: string, log: DemoLogger): Promise<string> {
  const before = await waitForArpReply(fixture, address)
  const owner = findNodeByMac(fixture, before)
  const sizeBefore = await continueDownload(fixture, address, 'second')
  log(`client: received ${sizeBefore} of a second download, started through ${owner}`)

  const machines = join(BASICS_EXAMPLE_DIR, 'machines.yaml')
  const drained = join(fixture.directory, 'machines.yaml')
  writeFileSync(
    drained,
    readFileSync(machines, 'utf8').replace(`name: ${owner}\n`, '$&  annotations: { metallb.io/drain: demo }\n'),
  )
  applyManifestFile(drained, fixture.manifests)
  log(`applied: annotation metallb.io/drain on ${owner}`)

  let mac = before
  while (mac === before) mac = await waitForGratuitousArp(fixture, address, fixture.neighbors.mark())
  const successor = findNodeByMac(fixture, mac)
  const sizeAfter = await continueDownload(fixture, address, 'second')
  log(`client: now sends to ${successor}, and the download continues: ${sizeAfter}`)

  applyManifestFile(machines, fixture.manifests)
  return `${owner} is drained; ${successor} forwards its connections`
}

/** Restarts each speaker during a download from the BGP address, so that the router has to move it to another node. */
export async function restartSpeakersDuringDownload(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const { uplinks, nodes, speakers } = fixture
  const [router] = uplinks
  assert(router)

  const download = () => continueDownload(fixture, BGP_SERVICE_ADDRESS, 'routed')
  const restartSpeakers = async () => {
    const restarted = await restartExitedSpeakers(fixture)
    log(`restarted: the speaker on ${restarted.join(', ')}`)
    await waitForNextHops(router, BGP_SERVICE_PREFIX, nodes.length)
  }

  log(`client: received ${await download()} of a download from ${BGP_SERVICE_ADDRESS}`)
  for (const speaker of speakers.filter(({ hasExited }) => !hasExited)) {
    await restartSpeakers()
    speaker.signal('SIGTERM')
    await speaker.waitForExit()
    await waitForNextHops(router, BGP_SERVICE_PREFIX, nodes.length - 1)
    log(`stopped: ${speaker.name}; ${router.name} has rehashed, and the download continues: ${await download()}`)
  }

  await restartSpeakers()
  return `each BGP speaker has restarted, now at ${await download()}`
}
