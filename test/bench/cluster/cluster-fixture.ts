// SPDX-License-Identifier: Apache-2.0
/**
 * Cluster fixture for benchmarks: an API server with the MetalLB installation, a node, a pool, and the bundled
 * components as local processes.
 */
import { join } from 'node:path'
import { buildBundle } from '../../../tools/build/bundle.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import {
  buildPodEnv,
  buildWebhookEndpointSlice,
  createPod,
  type EmulatedPod,
} from '../../framework/apiserver/emulated-pod.ts'
import { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { buildMetallbObject, buildNamespace, buildPool, createNode } from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../framework/mention.ts'
import { NODE } from './service-churn.ts'

/** Address of the only interface in the benchmark's network namespace. */
const ADDRESS = '192.168.1.11'
/** All components run on one machine, so each needs a distinct port. */
const CONTROLLER_PORT = 7472
const STANDBY_PORT = 7470
const HEALTH_PORT_OFFSET = 10_000
/** The pool's range, with 131,072 addresses. */
const POOL_CIDR = '198.18.0.0/15'
export const L2_STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'

export type BenchClusterFixture = Readonly<{ server: ApiServer; launcher: string }>

export type BenchClusterOptions = Readonly<{
  /** Maps node names to node addresses. */
  nodes?: Readonly<Record<string, string>>
  /** Protocol by which the pool is advertised, or null to create no advertisement. */
  protocol?: 'layer2' | null
  /** The launcher of a bundle that exists already. */
  launcher?: string
  /** Further objects, which are created before the webhooks are configured. */
  objects?: readonly Manifest[]
}>

/**
 * Builds the bundle and starts an API server with all objects that `kubectl apply` installs. The benchmarks thus
 * measure the production setup, with webhooks, memberlist, the BFD mesh and a metrics port.
 */
export async function createBenchCluster({
  nodes = { [NODE]: ADDRESS },
  protocol = 'layer2',
  launcher,
  objects = [],
}: BenchClusterOptions = {}): Promise<BenchClusterFixture> {
  const dist = createScratchDirectory('dist')
  if (!launcher) await buildBundle(dist)
  const server = await startApiServer()
  await applyManifests(server.client, [buildNamespace()])
  await applyCrds(server.client)
  for (const [name, address] of Object.entries(nodes)) await createNode(server.client, name, { address })
  const advertisements = protocol === null ? [] : [buildMetallbObject('L2Advertisement', 'benchmark', {})]
  // Must precede the webhook configuration, because no webhook server runs yet.
  await applyManifests(server.client, [buildPool('benchmark', POOL_CIDR), ...advertisements, ...objects])
  await applyManifests(server.client, readInstallManifests())
  await applyManifests(server.client, [buildWebhookEndpointSlice(ADDRESS)])
  return { server, launcher: launcher ?? join(dist, 'metallb') }
}

const CONTROLLER: EmulatedPod = { component: 'controller', name: 'controller', node: NODE, address: ADDRESS }

/**
 * Starts the controller with the permissions of its ServiceAccount. Resolves when it is the leader and serves its
 * webhooks.
 */
export async function startController(
  fixture: BenchClusterFixture,
  wrapperCommand: readonly string[] = [],
): Promise<MetallbProcess> {
  await createPod(fixture.server, CONTROLLER)
  const controller = await restartController(fixture, wrapperCommand)
  await Promise.all([
    controller.waitForLog('leading'),
    controller.waitForLog(({ msg }) => mention('webhooks are ready').test(msg)),
  ])
  return controller
}

/** Restarts the controller in its existing Pod, as the kubelet does. Does not wait for readiness. */
export async function restartController(
  fixture: BenchClusterFixture,
  wrapperCommand: readonly string[] = [],
): Promise<MetallbProcess> {
  return await startComponent(fixture, { pod: CONTROLLER, port: CONTROLLER_PORT, wrapperCommand })
}

/** Starts a second controller replica in a new Pod. Resolves when its caches are synced and it waits for the Lease. */
export async function startStandby(fixture: BenchClusterFixture): Promise<MetallbProcess> {
  const pod = { ...CONTROLLER, name: 'controller-standby' }
  await createPod(fixture.server, pod)
  const standby = await startComponent(fixture, {
    pod,
    port: STANDBY_PORT,
    wrapperCommand: [],
    flags: ['--webhook-mode=disabled'],
  })
  await standby.waitForLog('ready')
  return standby
}

export type SpeakerStartOptions = Readonly<{
  node?: string
  /** An address that is configured in this network namespace. */
  address?: string
  /** Metrics port, which must be unique among the speakers of a network namespace. */
  port?: number
  /** True if the Pod already exists because an earlier speaker ran in it. */
  hasPod?: boolean
}>

/**
 * Starts a node's speaker with the permissions of its ServiceAccount and NET_RAW as its only capability. Resolves when
 * it is ready.
 */
export async function startSpeaker(
  fixture: BenchClusterFixture,
  wrapperCommand: readonly string[] = [],
  { node = NODE, address = ADDRESS, port = CONTROLLER_PORT + 1, hasPod = false }: SpeakerStartOptions = {},
): Promise<MetallbProcess> {
  const dropCapabilities = ['setpriv', '--bounding-set', '-all,+net_raw', '--inh-caps', '-all,+net_raw']
  const pod: EmulatedPod = { component: 'speaker', name: `speaker-${node}`, node, address }
  if (!hasPod) await createPod(fixture.server, pod)
  const speaker = await startComponent(fixture, { pod, port, wrapperCommand: [...wrapperCommand, ...dropCapabilities] })
  await speaker.waitForLog('ready')
  return speaker
}

type ComponentOptions = Readonly<{
  pod: EmulatedPod
  port: number
  wrapperCommand: readonly string[]
  flags?: readonly string[]
}>

async function startComponent(
  { server, launcher }: BenchClusterFixture,
  { pod, port, wrapperCommand, flags: extraFlags = [] }: ComponentOptions,
): Promise<MetallbProcess> {
  const ports = ['--port', String(port), '--health-probe-port', String(port + HEALTH_PORT_OFFSET)]
  const flags = ['--kubeconfig', server.createKubeconfig(pod.component), '--run-dir', createScratchDirectory(pod.name)]
  const env = { ...(await buildPodEnv(server, pod)), METALLB_NODE: process.execPath }
  return new MetallbProcess([pod.component, ...flags, ...ports, ...extraFlags], { launcher, wrapperCommand, env })
}
