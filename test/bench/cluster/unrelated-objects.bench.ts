// SPDX-License-Identifier: Apache-2.0
/** Measures what a speaker pays for the objects of a large cluster that has few LoadBalancer Services. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient } from '../../framework/apiserver/api-client.ts'
import { forEachConcurrently } from '../../framework/apiserver/apply-manifests.ts'
import { buildEndpointSlice, buildNamespace, buildService } from '../../framework/apiserver/object-builders.ts'
import { waitForObjects } from '../../framework/apiserver/wait-for-objects.ts'
import { readMemoryKib } from '../../framework/netns/working-set.ts'
import type { Measurement } from '../measurement.ts'
import { createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { readProcessCpuMs } from './cpu-time.ts'
import { createEndpoints, createServices } from './service-churn.ts'

const NODE_COUNT = 500
const NAMESPACE_COUNT = 100
const CLUSTER_IP_COUNT = 3000
const LOAD_BALANCER_COUNT = 5
const CLIENTS = 8
const L2_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
/** Time for the warm-up to end, and for V8 to collect the garbage of the initial lists. */
const SETTLE_MS = 60_000

const range = (length: number) => Array.from({ length }, (_, index) => index)

/** Returns the speaker's CPU time for its start, and its anonymous memory at rest. */
export async function bench(): Promise<readonly Measurement[]> {
  const fixture = await createBenchCluster()
  const { client } = fixture.server
  try {
    await createUnrelatedObjects(client)
    await createEndpoints(client, 0, LOAD_BALANCER_COUNT)
    await createServices(client, 0, LOAD_BALANCER_COUNT)
    const controller = await startController(fixture)
    const speaker = await startSpeaker(fixture)
    await waitForObjects(client, L2_STATUSES, {
      holds: ({ size }) => size === LOAD_BALANCER_COUNT,
      what: 'the Services are announced',
    })
    const startCpuMs = readProcessCpuMs(speaker.pid ?? 0)
    await sleep(SETTLE_MS)
    const anonymousMib = readMemoryKib(speaker.pid, 'RssAnon') / 1024
    if (speaker.hasExited) throw new Error(`the speaker has exited: ${speaker.formatLogTail()}`)
    await Promise.all([speaker.stop(), controller.stop()])
    const name = `${NODE_COUNT} Nodes and ${CLUSTER_IP_COUNT.toLocaleString('en-US')} ClusterIP Services: speaker`
    return [
      { name: `${name}, CPU time until it announces`, value: startCpuMs, unit: 'ms', threshold: null },
      { name: `${name}, anonymous memory at rest`, value: anonymousMib, unit: 'MiB', threshold: 40 },
    ]
  } finally {
    await fixture.server.stop()
  }
}

/** Creates the Nodes, and the ClusterIP Services with about 14,600 endpoints. */
async function createUnrelatedObjects(client: ApiClient): Promise<void> {
  await forEachConcurrently(range(NODE_COUNT), CLIENTS, (index) => client.create(buildNode(index)))
  for (const index of range(NAMESPACE_COUNT)) await client.create(buildNamespace(`team-${index}`))
  await forEachConcurrently(range(CLUSTER_IP_COUNT), CLIENTS, async (index) => {
    const [name, namespace] = [`app-${index}`, `team-${index % NAMESPACE_COUNT}`]
    const pods = index % 101 === 0 ? 80 : index % 11 === 0 ? 15 : 3
    const slice = buildEndpointSlice(
      name,
      range(pods).map((pod) => `worker-${(7 * index + 31 * pod) % NODE_COUNT}`),
    )
    await client.create({ ...slice, metadata: { ...slice.metadata, namespace } })
    // The API server takes much longer to choose a cluster IP than to accept one.
    const clusterIP = `10.97.${index >> 8}.${index & 255}`
    const spec = { type: 'ClusterIP', clusterIP, allocateLoadBalancerNodePorts: undefined }
    await client.create(buildService(name, spec, { namespace, labels: { app: name, team: namespace } }))
  })
}

/** Builds a Node with as many labels, conditions and images as a real one. */
function buildNode(index: number) {
  const name = `worker-${index}`
  const labels = Object.fromEntries(range(11).map((label) => [`example.org/label-${label}`, 'value']))
  const conditions = ['NetworkUnavailable', 'MemoryPressure', 'DiskPressure', 'PIDPressure', 'Ready'].map((type) => ({
    type,
    status: type === 'Ready' ? 'True' : 'False',
    reason: `Kubelet${type}`,
    message: 'the kubelet reports this condition',
  }))
  const images = range(30).map((image) => ({
    names: [`example.org/app-${image}@sha256:${String(image).padStart(64, '0')}`, `example.org/app-${image}:v1.2.3`],
    sizeBytes: 1e8,
  }))
  const addresses = [{ type: 'InternalIP', address: `10.1.${index >> 7}.${1 + (index & 127)}` }]
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { 'kubernetes.io/hostname': name, ...labels } },
    status: { addresses, conditions, images },
  }
}
