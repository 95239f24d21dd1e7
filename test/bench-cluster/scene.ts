// SPDX-License-Identifier: Apache-2.0
/**
 * Cluster fixture for benchmarks: an API server with the MetalLB installation, a node, a pool, and the bundled
 * components as local processes.
 */
import { join } from 'node:path'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, installation } from '../../lab/cluster/apply.ts'
import { createNode, metallb, namespace, pool } from '../../lab/cluster/objects.ts'
import { createPod, type Pod, variablesOf, webhookEndpoint } from '../../lab/cluster/pod.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import { NODE } from './churn.ts'

/** Address of the only interface in the benchmark's network namespace. */
const ADDRESS = '192.168.1.11'
/** All components run on one machine, so each needs a distinct port. */
const CONTROLLER_PORT = 7472
const STANDBY_PORT = 7470
const HEALTH_ABOVE = 10_000
/** The pool's range, with 131,072 addresses. */
const RANGE = '198.18.0.0/15'

export type Scene = Readonly<{ server: ApiServer; launcher: string }>

export type ScenePlan = Readonly<{
  /** Maps node names to node addresses. */
  nodes?: Readonly<Record<string, string>>
  /** Protocol by which the pool is advertised, or null to create no advertisement. */
  protocol?: 'layer2' | null
}>

/**
 * Builds the bundle and starts an API server with all objects that `kubectl apply` installs. The benchmarks thus
 * measure the production setup, with webhooks, memberlist, the BFD mesh and a metrics port.
 */
export async function makeScene({ nodes = { [NODE]: ADDRESS }, protocol = 'layer2' }: ScenePlan = {}): Promise<Scene> {
  const dist = scratchDirectory('dist')
  await bundle(dist)
  // There is no kube-proxy, so the API server calls the webhooks directly at the Service's endpoint.
  const server = await startApiServer({ flags: { 'enable-aggregator-routing': 'true' } })
  await apply(server.client, [namespace()])
  await applyCrds(server.client)
  for (const [name, address] of Object.entries(nodes)) await createNode(server.client, name, { address })
  const announced = protocol === null ? [] : [metallb('L2Advertisement', 'benchmark', {})]
  // Must precede the webhook configuration, because no webhook server runs yet.
  await apply(server.client, [pool('benchmark', RANGE), ...announced])
  await apply(server.client, installation())
  await apply(server.client, [webhookEndpoint(ADDRESS)])
  return { server, launcher: join(dist, 'metallb') }
}

const CONTROLLER: Pod = { program: 'controller', name: 'controller', node: NODE, address: ADDRESS }

/**
 * Starts the controller with the permissions of its ServiceAccount. Resolves when it is the leader and serves its
 * webhooks.
 */
export async function startController(scene: Scene, within: readonly string[] = []): Promise<ClusterProgram> {
  await createPod(scene.server, CONTROLLER)
  const controller = await restartController(scene, within)
  await Promise.all([controller.said('leading'), controller.said('webhooks are ready')])
  return controller
}

/** Restarts the controller in its existing Pod, as the kubelet does. Does not wait for readiness. */
export async function restartController(scene: Scene, within: readonly string[] = []): Promise<ClusterProgram> {
  return await start(scene, { pod: CONTROLLER, port: CONTROLLER_PORT, within })
}

/** Starts a second controller replica in a new Pod. Resolves when its caches are synced and it waits for the Lease. */
export async function startStandby(scene: Scene): Promise<ClusterProgram> {
  const pod = { ...CONTROLLER, name: 'controller-standby' }
  await createPod(scene.server, pod)
  const standby = await start(scene, { pod, port: STANDBY_PORT, within: [], flags: ['--webhook-mode=disabled'] })
  await standby.said('ready')
  return standby
}

export type SpeakerPlan = Readonly<{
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
  scene: Scene,
  within: readonly string[] = [],
  { node = NODE, address = ADDRESS, port = CONTROLLER_PORT + 1, hasPod = false }: SpeakerPlan = {},
): Promise<ClusterProgram> {
  const narrow = ['setpriv', '--bounding-set', '-all,+net_raw', '--inh-caps', '-all,+net_raw']
  const pod: Pod = { program: 'speaker', name: `speaker-${node}`, node, address }
  if (!hasPod) await createPod(scene.server, pod)
  const speaker = await start(scene, { pod, port, within: [...within, ...narrow] })
  await speaker.said('ready')
  return speaker
}

type ProgramPlan = Readonly<{ pod: Pod; port: number; within: readonly string[]; flags?: readonly string[] }>

async function start(
  { server, launcher }: Scene,
  { pod, port, within, flags: more = [] }: ProgramPlan,
): Promise<ClusterProgram> {
  const ports = ['--port', String(port), '--health-probe-port', String(port + HEALTH_ABOVE)]
  const flags = ['--kubeconfig', server.kubeconfigFor(pod.program), '--run-dir', scratchDirectory(pod.name)]
  const env = { ...(await variablesOf(server, pod)), METALLB_NODE: process.execPath }
  return new ClusterProgram([pod.program, ...flags, ...ports, ...more], { launcher, within, env })
}
