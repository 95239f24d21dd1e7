// SPDX-License-Identifier: Apache-2.0
/** Upgrades the speakers to an image that each node takes 15 s to pull. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type OutgoingHttpHeaders } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { CHART_DIRECTORY } from '../../../tools/generate/render-chart.ts'
import { CONTROL_PLANE } from '../../framework/cluster/e2e-cluster.ts'
import { isPodReady } from '../../framework/cluster/e2e-fixture.ts'
import { runHelm } from '../../framework/connections/connections-fixture.ts'
import { retry, WORKLOADS, waitForRollout } from '../../framework/lifecycle/fixture.ts'
import type { BenchCluster } from './cluster.ts'

const PULL_MS = 15_000
const REGISTRY_PORT = 5000
const REGISTRY = `${CONTROL_PLANE}:${REGISTRY_PORT}`
/** Longer than the grace period after which the addresses of the last node would move. */
const SETTLE_MS = 6000

/**
 * Runs `helm upgrade` with a new tag of the running image, and waits until only the new speakers are left. The nodes
 * have the image's content, so the registry only has to resolve the tag, which it does slowly.
 */
export async function upgradeSpeakers(cluster: BenchCluster): Promise<void> {
  const headers = await describeSpeakerManifest(cluster)
  const pullingNodes = new Set<string | undefined>()
  const registry = createServer((request, response) => {
    pullingNodes.add(request.socket.remoteAddress)
    if (request.method === 'HEAD') setTimeout(() => response.writeHead(200, headers).end(), PULL_MS)
    else response.writeHead(404).end()
  })
  await once(registry.listen(REGISTRY_PORT, CONTROL_PLANE), 'listening')
  for (const node of cluster.nodes) node.allowPlainHttpRegistry(REGISTRY)

  try {
    const image = `speaker.image.repository=${REGISTRY}/speaker,speaker.image.tag=${randomUUID()}`
    await runHelm(cluster, 'upgrade', 'metallb', CHART_DIRECTORY, '--reuse-values', `--set-string=${image}`)
    await waitForOneSpeakerPerNode(cluster)
  } finally {
    registry.close()
  }

  assert.equal(pullingNodes.size, cluster.nodes.length, 'every node must have pulled the image')
  await sleep(SETTLE_MS)
}

/** Waits for the end of a rollout. With a handover, kubectl reports it while the last old Pod still runs. */
export async function waitForOneSpeakerPerNode(cluster: BenchCluster): Promise<void> {
  await waitForRollout(cluster, WORKLOADS.speaker)
  await retry(async () => {
    const pods = await listSpeakerPods(cluster)
    assert(pods.length === cluster.nodes.length && pods.every(isPodReady), 'each node must have one ready speaker')
  })
}

async function listSpeakerPods({ server }: BenchCluster) {
  return (await server.client.list('/api/v1/namespaces/metallb-system/pods?labelSelector=component=speaker')).items
}

/** Returns the headers with which a registry resolves a tag to the image that the speakers run. */
async function describeSpeakerManifest(cluster: BenchCluster): Promise<OutgoingHttpHeaders> {
  const [pod] = await listSpeakerPods(cluster)
  const [container] = getNestedList(pod, 'spec', 'containers')
  const image = getNestedString(container, 'image')

  // ctr has no structured output.
  const row = await cluster.victim.runCtr('images', 'list', `name==${image}`)
  const [, mediaType, digest] = /(application\/\S+)\s+(sha256:\w+)/.exec(row) ?? []
  assert(mediaType && digest, `${cluster.victim.name} does not have the image ${image}`)

  const manifest = await cluster.victim.runCtr('content', 'get', digest)
  return { 'content-type': mediaType, 'content-length': Buffer.byteLength(manifest), 'docker-content-digest': digest }
}
