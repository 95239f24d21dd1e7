// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for e2e tests and the cluster demo: runs kubectl and waits for cluster and ARP state, with timeouts that suit
 * a busy machine.
 */
import { join } from 'node:path'
import { Fault } from '../../src/lib/fault.ts'
import type { Manifest } from '../cluster/api-client.ts'
import { fieldAt } from '../cluster/field.ts'
import { observedAll, type Place } from '../cluster/observe.ts'
import { run } from '../command.ts'
import { notObserved, until } from '../wait.ts'
import type { Visitor } from './visitor.ts'
import type { WholeCluster } from './whole-cluster.ts'

export type Scene = WholeCluster & Readonly<{ visitor: Visitor }>

export const PATIENCE_MS = 60_000
const DEPLOY = join(import.meta.dirname, '../../deploy/manifests')
const MANIFESTS = join(import.meta.dirname, 'manifests')
const NAMESPACE = 'metallb-system'

/** Runs kubectl as the administrator and returns its stdout. Throws a `CommandError` with its stderr on failure. */
export async function kubectl({ server }: WholeCluster, ...args: readonly string[]): Promise<string> {
  return await run([server.kubectl, '--kubeconfig', server.kubeconfig, ...args])
}

/** Runs `kubectl apply -k deploy/manifests`. */
export async function install(scene: Scene): Promise<void> {
  await kubectl(scene, 'apply', '-k', DEPLOY)
}

/** Runs `kubectl apply -f` on a file in the demo's manifests directory. */
export async function applyFile(scene: Scene, file: string): Promise<void> {
  await kubectl(scene, 'apply', '-f', join(MANIFESTS, file))
}

/** Retries an operation that the API server rejects because a webhook is not reachable yet. */
export async function untilAccepted(work: () => Promise<void>): Promise<void> {
  let last = ''
  await until(
    () =>
      work().then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof Fault)) throw error
          last = error.message
          return undefined
        },
      ),
    () => `the API server does not accept it: ${last}`,
    PATIENCE_MS,
  )
}

/**
 * Waits until `holds` is true for an API object and returns it. On timeout, throws an error with `what` and the last
 * observed state.
 */
export async function seen(
  { server }: WholeCluster,
  { path, name }: Place,
  holds: (object: Manifest | undefined) => boolean,
  what: string,
): Promise<Manifest | undefined> {
  const only = `${path}?fieldSelector=metadata.name=${name}`
  const expectation = {
    holds: (all: ReadonlyMap<string, Manifest>) => holds(all.get(name)),
    what,
    deadlineMs: PATIENCE_MS,
  }
  return (await observedAll(server.client, only, expectation)).get(name)
}

/** Waits until a Deployment or DaemonSet has exactly `count` ready Pods. */
export async function ready(
  scene: Scene,
  kind: 'deployments' | 'daemonsets',
  name: string,
  count: number,
): Promise<void> {
  const path = `/apis/apps/v1/namespaces/${name === 'web' ? 'default' : NAMESPACE}/${kind}`
  const field = kind === 'deployments' ? 'readyReplicas' : 'numberReady'
  const isReady = (workload: unknown) => fieldAt(workload, 'status', field) === count
  await seen(scene, { path, name }, isReady, `${count} Pods of ${name} are ready`)
}

const ipOf = (service: unknown) => fieldAt(service, 'status', 'loadBalancer', 'ingress', 0, 'ip')

/** Waits until a Service in the default namespace has a load balancer IP, and returns it. */
export async function addressOf(scene: Scene, name: string): Promise<string> {
  const place = { path: '/api/v1/namespaces/default/services', name }
  const service = await seen(scene, place, (found) => ipOf(found) !== undefined, `${name} has an address`)
  return String(ipOf(service))
}

/** Waits until a controller accepted by `isNew` holds the leader election Lease, and returns its Pod name. */
export async function leader(scene: Scene, isNew: (holder: string) => boolean = () => true): Promise<string> {
  return await until(
    async () => {
      const { items } = await scene.server.client.list(`/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases`)
      const identity = fieldAt(items[0], 'spec', 'holderIdentity')
      const [holder = ''] = typeof identity === 'string' ? identity.split('_') : []
      return holder !== '' && isNew(holder) ? holder : undefined
    },
    () => 'no controller has taken the Lease',
    PATIENCE_MS,
  )
}

/**
 * Waits until the client receives a gratuitous ARP for the address after `mark`, and returns the sending node's name.
 */
export async function announcerOf({ neighbors, nodes }: Scene, ip: string, mark: number): Promise<string> {
  const { mac } = await until(
    () => neighbors.announcement(ip, mark),
    () => `nobody announced ${ip} to the client`,
    PATIENCE_MS,
  )
  return nameOf({ nodes }, mac)
}

/** Waits until a node replies to the client's ARP request for the address, and returns the node's name. */
export async function answererOf({ neighbors, nodes }: Scene, ip: string, patienceMs = PATIENCE_MS): Promise<string> {
  const answer = await until(
    async () => (await neighbors.ask(ip)) ?? undefined,
    () => `the client asked who has ${ip}, and no node answered`,
    patienceMs,
  )
  return nameOf({ nodes }, answer.mac)
}

/** Returns the name of the node with a MAC address. Throws if there is none. */
function nameOf({ nodes }: Pick<Scene, 'nodes'>, mac: string): string {
  const node = nodes.find(({ host }) => host.plan.mac === mac)
  if (!node) throw notObserved(`${mac} answers, which is no node of the cluster`)
  return node.name
}

/** Waits for a speaker Pod on the node that satisfies `accepts`, and returns its name. */
export async function speakerOn(scene: Scene, node: string, accepts: (pod: unknown) => boolean): Promise<string> {
  const query = `labelSelector=component=speaker&fieldSelector=spec.nodeName=${node}`
  return await until(
    async () => {
      const { items } = await scene.server.client.list(`/api/v1/namespaces/${NAMESPACE}/pods?${query}`)
      return items.find((pod) => accepts(pod))?.metadata.name
    },
    () => `there is no such speaker on ${node}`,
    PATIENCE_MS,
  )
}

export function isPodReady(pod: unknown): boolean {
  const conditions = fieldAt(pod, 'status', 'conditions')
  return (
    Array.isArray(conditions) &&
    conditions.some((one) => fieldAt(one, 'type') === 'Ready' && fieldAt(one, 'status') === 'True')
  )
}
