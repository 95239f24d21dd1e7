// SPDX-License-Identifier: Apache-2.0
/** Load balancing step of the demo: the Pods of a `Local` Service get even shares and see the client's address. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BackendResponse } from '../test/framework/netns/backend-pods.ts'
import { BALANCED_MANIFESTS_DIR, type DemoFixture } from '../test/framework/netns/demo-fixture.ts'
import { applyManifestFile, deleteManifestFile } from '../test/framework/netns/manifest-directory.ts'
import { createExpectationError, DEFAULT_TIMEOUT_MS } from '../test/framework/netns/poll.ts'
import { waitForBackendResponse, waitForServiceAddress } from '../test/framework/netns/wait-for-service.ts'
import type { DemoLogger } from './run-steps.ts'

const MANIFEST = 'shop.yaml'
const PODS = 8
const REQUESTS_PER_POD = 100
const MAX_DEVIATION = 0.25 * REQUESTS_PER_POD
/** A flow's hash depends on its source port. With fixed ports, the step cannot fail by chance. */
const SOURCE_PORTS = { before: listPorts(10_000, 40), after: listPorts(20_000, PODS * REQUESTS_PER_POD) }

/** Counts the requests of each Pod before and after the pool gets spec.loadBalancing, and then deletes the Service. */
export async function balanceRequests(fixture: DemoFixture, log: DemoLogger): Promise<string> {
  const original = join(BALANCED_MANIFESTS_DIR, MANIFEST)
  applyManifestFile(original, fixture.manifests)
  log('applied: pool and Service shop, with externalTrafficPolicy Local and 1, 2 and 5 Pods on the three nodes')
  const endpoint = `${await waitForServiceAddress(fixture, 'shop')}:80`
  await waitForBackendResponse(fixture, endpoint)
  log(formatShares(fixture, await sendRequests(fixture, endpoint, SOURCE_PORTS.before)))

  const edited = join(fixture.directory, MANIFEST)
  writeFileSync(edited, readFileSync(original, 'utf8').replace(': None', ': DirectServerReturn'))
  applyManifestFile(edited, fixture.manifests)
  log('applied: loadBalancing: DirectServerReturn on pool shop')
  for (const { name } of fixture.nodes) await waitForBackendResponse(fixture, endpoint, ({ node }) => node === name)
  const responses = await sendRequests(fixture, endpoint, SOURCE_PORTS.after)
  log(formatShares(fixture, responses))

  const counts = countByPod(responses)
  if (counts.length < PODS || counts.some((count) => Math.abs(count - REQUESTS_PER_POD) > MAX_DEVIATION)) {
    throw createExpectationError(
      `Expected ${REQUESTS_PER_POD} ± ${MAX_DEVIATION} requests for each of ${PODS} Pods. See the logs speaker-node-*.log.`,
    )
  }

  const { address } = fixture.client.config
  const translated = responses.find(({ client }) => client !== address)
  if (translated) {
    throw createExpectationError(`Expected the source address ${address}, but a Pod saw ${translated.client}.`)
  }

  deleteManifestFile(MANIFEST, fixture.manifests)
  log('deleted: pool and Service shop')
  return `${PODS} Pods get ${Math.min(...counts)} to ${Math.max(...counts)} requests each, all from ${address}`
}

function listPorts(first: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}

async function sendRequests({ client }: DemoFixture, endpoint: string, sourcePorts: readonly number[]) {
  const responses: BackendResponse[] = []
  for (const port of sourcePorts) {
    const response = await client.fetch(`http://${endpoint}/`, DEFAULT_TIMEOUT_MS, port)
    if (!response.ok) {
      throw createExpectationError(
        `GET http://${endpoint}/ failed: ${response.reason}. See the logs nftables-agent-node-*.log.`,
      )
    }
    responses.push(JSON.parse(response.body))
  }
  return responses
}

function countByPod(responses: readonly BackendResponse[]): number[] {
  return [...Map.groupBy(responses, ({ pod }) => pod).values()].map(({ length }) => length)
}

function formatShares({ nodes }: DemoFixture, responses: readonly BackendResponse[]): string {
  const shares = nodes.map(({ name }) => {
    const counts = countByPod(responses.filter(({ node }) => node === name))
    return `${counts.join(' + ') || 'none'} on ${name}`
  })
  return `client: sent ${responses.length} requests; the Pods served ${shares.join(', ')}`
}
