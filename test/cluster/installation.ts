// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates the result of `kubectl apply -k deploy/manifests` without kubelets: the objects, one node that is this
 * network namespace, and the components as processes with the arguments and environment of their Pods.
 */
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, installation } from '../../lab/cluster/apply.ts'
import { serviceAccount, type User } from '../../lab/cluster/credentials.ts'
import { createNode } from '../../lab/cluster/objects.ts'
import { createPod, variablesOf, webhookEndpoint } from '../../lab/cluster/pod.ts'
import { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { ip, makeWire } from '../lab/wire-namespace.ts'

export const NODE = 'node-1'
const ADDRESS = '10.0.0.1'

/** All objects of the install manifests. */
export const installed: readonly Manifest[] = installation()

/** Configures this network namespace as the node, starts the API server and applies the install manifests. */
export async function install(others: readonly User[] = []): Promise<ApiServer> {
  ip('link', 'set', 'lo', 'up')
  makeWire('eth0', 'far')
  ip('address', 'add', `${ADDRESS}/24`, 'dev', 'eth0')
  const users = [serviceAccount('controller'), serviceAccount('speaker'), ...others]
  // There is no kube-proxy, so the API server must call the webhooks directly at the Service's endpoint.
  const server = await startApiServer({ users, flags: { 'enable-aggregator-routing': 'true' } })
  await apply(server.client, installed)
  await apply(server.client, [webhookEndpoint(ADDRESS)])
  await createNode(server.client, NODE, { address: ADDRESS })
  return server
}

/** Options for one simulated Pod. Pods share a network namespace here, so each needs a distinct port. */
export type PodPlan = Readonly<{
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
  { program, name, port, args = [], isUnnamed = false }: PodPlan,
): Promise<ClusterProgram> {
  const pod = { program, name, node: NODE, address: ADDRESS }
  await createPod(server, pod)
  const flags = ['--kubeconfig', server.kubeconfigFor(program), '--run-dir', scratchDirectory(name)]
  // Serve metrics over HTTPS, which requires a bearer token from clients.
  const ports = ['--port', String(port), '--metrics-secure', '--health-probe-port', String(port + 1000)]
  const env = { ...(await variablesOf(server, pod)), ...(isUnnamed && { METALLB_POD_NAME: '' }) }
  return new ClusterProgram([program, ...flags, ...ports, ...args], { env })
}
