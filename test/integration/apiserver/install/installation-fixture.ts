// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the result of `kubectl apply -k deploy/manifests` without kubelets: the objects, one node that is this
 * network namespace, and the components as processes with the arguments and environment of their Pods.
 */
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { type ApiServerUser, createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildPodEnv, buildWebhookEndpointSlice, createPod } from '../../../framework/apiserver/emulated-pod.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { createNode } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { createVethPairWithoutIpv6, runIp } from '../../../framework/netns/network-namespace.ts'

export const NODE_NAME = 'node-1'
const ADDRESS = '10.0.0.1'

/** All objects of the install manifests. */
export const installedObjects: readonly Manifest[] = readInstallManifests()

/** Configures this network namespace as the node, starts the API server and applies the install manifests. */
export async function startInstalledCluster(extraUsers: readonly ApiServerUser[] = []): Promise<ApiServer> {
  runIp('link', 'set', 'lo', 'up')
  createVethPairWithoutIpv6('eth0', 'far')
  runIp('address', 'add', `${ADDRESS}/24`, 'dev', 'eth0')
  const users = [createServiceAccountUser('controller'), createServiceAccountUser('speaker'), ...extraUsers]
  const server = await startApiServer({ users })
  await applyManifests(server.client, installedObjects)
  await applyManifests(server.client, [buildWebhookEndpointSlice(ADDRESS)])
  await createNode(server.client, NODE_NAME, { address: ADDRESS })
  return server
}

/** Options for one simulated Pod. Pods share a network namespace here, so each needs a distinct port. */
export type PodOptions = Readonly<{
  program: 'controller' | 'speaker'
  name: string
  port: number
  args?: readonly string[]
  /** Whether the Pod's name is missing from its environment, as in older manifests. */
  isUnnamed?: boolean
}>

/** Creates the Pod object and starts its process with the permissions of its service account. */
export async function startPod(
  server: ApiServer,
  { program, name, port, args = [], isUnnamed = false }: PodOptions,
): Promise<MetallbProcess> {
  const pod = { component: program, name, node: NODE_NAME, address: ADDRESS }
  await createPod(server, pod)
  const flags = ['--kubeconfig', server.createKubeconfig(program), '--run-dir', createScratchDirectory(name)]
  // Serve metrics over HTTPS, which requires a bearer token from clients.
  const ports = ['--port', String(port), '--metrics-secure', '--health-probe-port', String(port + 1000)]
  const env = { ...(await buildPodEnv(server, pod)), ...(isUnnamed && { METALLB_POD_NAME: '' }) }
  return new MetallbProcess([program, ...flags, ...ports, ...args], { env })
}
