// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the e2e control plane (etcd, API server, controller-manager and scheduler) in the switch's network namespace,
 * without Pods.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type ApiServer, startApiServer } from '../apiserver/api-server.ts'
import { ManagedChildProcess } from '../apiserver/child-process.ts'
import { type ApiServerUser, type CaOptions, generateToken, writeKubeconfig } from '../apiserver/credentials.ts'
import { ensureKubernetesBinaries } from '../apiserver/kubernetes-binaries.ts'

export type ControlPlane = Readonly<{
  server: ApiServer
  /** Directory of the Kubernetes binaries. */
  components: string
  /** Writes a kubeconfig for a user that the control plane was started with, and returns its path. */
  createKubeconfig(userName: string): string
}>

/** The timers by which Kubernetes notices a dead node. They are shortened unless a test asks otherwise. */
export type NodeTimerOptions = Readonly<{
  /** Leaves all timers of the kubelets and of kube-controller-manager at Kubernetes' defaults. */
  hasDefaultTimers?: boolean
  /** Time without a heartbeat after which a Node becomes NotReady, unless `hasDefaultTimers` is set. */
  nodeGracePeriodSeconds?: number
}>

const SCHEDULER_USER = 'system:kube-scheduler'
export const KUBE_PROXY_USER = 'system:kube-proxy'
/** Kubernetes' default is 50 s. */
const NODE_GRACE_PERIOD_SECONDS = 12

/** Starts the control plane on `address` and resolves once the API server is ready. */
export async function startControlPlane(
  directory: string,
  address: string,
  nodes: readonly string[],
  options: NodeTimerOptions & CaOptions,
): Promise<ControlPlane> {
  const { hasDefaultTimers, nodeGracePeriodSeconds = NODE_GRACE_PERIOD_SECONDS, hasSelfSignedCa = false } = options
  const components = await ensureKubernetesBinaries('node')
  const workDirectory = join(directory, 'control-plane')
  mkdirSync(workDirectory)

  const users = [
    createUser(SCHEDULER_USER),
    createUser(KUBE_PROXY_USER),
    ...nodes.map((name) => createUser(formatNodeUserName(name), 'system:nodes')),
  ]
  const server = await startApiServer({
    directory: workDirectory,
    address,
    users,
    audit: false,
    flags: API_FLAGS,
    hasSelfSignedCa,
  })

  const createKubeconfig = (name: string) => {
    const found = users.find((candidate) => candidate.name === name)
    if (!found) throw new Error(`the control plane was started without the user ${name}`)
    const file = join(workDirectory, `${name.replaceAll(':', '-')}.kubeconfig`)
    writeKubeconfig(file, { url: server.url, caFile: server.caFile, user: found })
    return file
  }

  const start = (name: string, flags: readonly string[]) =>
    new ManagedChildProcess(
      name,
      [join(components, name), '--leader-elect=false', ...flags],
      join(workDirectory, `${name}.log`),
    )

  start('kube-controller-manager', [
    `--kubeconfig=${server.kubeconfig}`,
    `--service-account-private-key-file=${server.serviceAccountKeyFile}`,
    `--root-ca-file=${server.caFile}`,
    ...(hasDefaultTimers ? [] : ['--node-monitor-period=1s', `--node-monitor-grace-period=${nodeGracePeriodSeconds}s`]),
  ])
  start('kube-scheduler', [`--kubeconfig=${createKubeconfig(SCHEDULER_USER)}`])

  return { server, components, createKubeconfig }
}

/** Returns the user name by which the Node authorizer identifies a kubelet. */
export function formatNodeUserName(name: string): string {
  return `system:node:${name}`
}

/**
 * Unlike the API server of the integration tests, this one serves real Pods, whose service accounts get real tokens.
 */
const API_FLAGS = {
  'authorization-mode': 'Node,RBAC',
  'disable-admission-plugins': '',
  'enable-admission-plugins': 'NodeRestriction',
  'endpoint-reconciler-type': 'lease',
  'kubelet-preferred-address-types': 'InternalIP',
}

function createUser(name: string, ...groups: readonly string[]): ApiServerUser {
  return { name, groups: [...groups, 'system:authenticated'], token: generateToken() }
}
