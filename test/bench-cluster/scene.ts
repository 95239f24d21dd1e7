// SPDX-License-Identifier: Apache-2.0
/** A cluster to measure in: an API server with what we install, a node, a pool, and the bundle's programs as processes. */
import { join } from 'node:path'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, installation } from '../../lab/cluster/apply.ts'
import { createNode, metallb, namespace, pool } from '../../lab/cluster/objects.ts'
import { createPod, type Pod, variablesOf, webhookEndpoint } from '../../lab/cluster/pod.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { bundle } from '../../tools/bundle.ts'
import { NODE } from './churn.ts'

/** That of the one link that `alone` makes. */
const ADDRESS = '192.168.1.11'
/** All run on one machine here, so their ports differ. */
const CONTROLLER_PORT = 7472
const STANDBY_PORT = 7470
const HEALTH_ABOVE = 10_000
/** 131,072 addresses. */
const RANGE = '198.18.0.0/15'

export type Scene = Readonly<{ server: ApiServer; launcher: string }>

export type ScenePlan = Readonly<{
  /** Nodes by their names, with their addresses. */
  nodes?: Readonly<Record<string, string>>
  /** How the pool is announced; null: not yet. */
  protocol?: 'layer2' | null
}>

/**
 * Builds the bundle and starts the API server with all that `kubectl apply` gives a cluster. What is measured is what
 * runs in one: with webhooks, the member list and its watch, and a port for metrics.
 */
export async function makeScene({ nodes = { [NODE]: ADDRESS }, protocol = 'layer2' }: ScenePlan = {}): Promise<Scene> {
  const dist = scratchDirectory('dist')
  await bundle(dist)
  // There is no kube-proxy: the API server calls the webhooks at the Service's endpoint itself.
  const server = await startApiServer({ flags: { 'enable-aggregator-routing': 'true' } })
  await apply(server.client, [namespace()])
  await applyCrds(server.client)
  for (const [name, address] of Object.entries(nodes)) await createNode(server.client, name, { address })
  const announced = protocol === null ? [] : [metallb('L2Advertisement', 'benchmark', {})]
  await apply(server.client, [pool('benchmark', RANGE), ...announced]) // before there are webhooks that nobody answers
  await apply(server.client, installation())
  await apply(server.client, [webhookEndpoint(ADDRESS)])
  return { server, launcher: join(dist, 'metallb') }
}

const CONTROLLER: Pod = { program: 'controller', name: 'controller', node: NODE, address: ADDRESS }

/** Starts the controller with the rights of its service account; resolves when it decides and answers webhook calls. */
export async function startController(scene: Scene, within: readonly string[] = []): Promise<ClusterProgram> {
  await createPod(scene.server, CONTROLLER)
  const controller = await restartController(scene, within)
  await Promise.all([controller.said('leading'), controller.said('webhooks are ready')])
  return controller
}

/** Starts it again in its Pod, as a kubelet does; resolves at once. */
export async function restartController(scene: Scene, within: readonly string[] = []): Promise<ClusterProgram> {
  return await start(scene, { pod: CONTROLLER, port: CONTROLLER_PORT, within })
}

/** Starts another replica, in a Pod of its own; resolves when it knows all objects and waits for the Lease. */
export async function startStandby(scene: Scene): Promise<ClusterProgram> {
  const pod = { ...CONTROLLER, name: 'controller-standby' }
  await createPod(scene.server, pod)
  const standby = await start(scene, { pod, port: STANDBY_PORT, within: [], flags: ['--webhook-mode=disabled'] })
  await standby.said('ready')
  return standby
}

export type SpeakerPlan = Readonly<{
  node?: string
  /** One of this namespace. */
  address?: string
  /** For metrics; each speaker of a namespace has its own. */
  port?: number
  /** The Pod exists already, because an earlier speaker ran in it. */
  hasPod?: boolean
}>

/** Starts a node's speaker likewise, with NET_RAW as its one capability; resolves when it announces what it should. */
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
