// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for e2e tests and the cluster demo: runs kubectl and waits for cluster and ARP state, with timeouts that suit
 * a busy machine.
 */
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { OperationalError } from '../../../src/lib/errors.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { getNestedField } from '../apiserver/nested-field.ts'
import { type ObjectLocation, waitForObjects } from '../apiserver/wait-for-objects.ts'
import { createExpectationError, pollUntil } from '../netns/poll.ts'
import type { E2eCluster } from './e2e-cluster.ts'

export const E2E_TIMEOUT_MS = 60_000
const DEPLOY = join(import.meta.dirname, '../../../deploy/manifests')
const MANIFESTS = join(import.meta.dirname, '../../../demo/cluster/manifests')
const NAMESPACE = 'metallb-system'
export const METALLB_NAMESPACE_ARGS = ['-n', NAMESPACE] as const

/** Runs `kubectl apply -k deploy/manifests`. */
export async function installMetallb(fixture: E2eCluster): Promise<void> {
  await runKubectl(fixture, 'apply', '-k', DEPLOY)
}

/** Runs `kubectl apply -f` on a file in the demo's manifests directory. */
export async function applyDemoManifest(fixture: E2eCluster, file: string): Promise<void> {
  await runKubectl(fixture, 'apply', '-f', join(MANIFESTS, file))
}

/** Runs `kubectl apply` on YAML text. */
export async function applyYaml(fixture: E2eCluster, text: string): Promise<void> {
  await runKubectl(fixture, 'apply', '-f', writeTempYaml(fixture, text))
}

/** Writes the text to a new file in the cluster's directory, and returns its path. */
export function writeTempYaml({ directory }: E2eCluster, text: string): string {
  const file = join(directory, `${randomUUID()}.yaml`)
  writeFileSync(file, text)
  return file
}

/** Retries an operation that the API server rejects because a webhook is not reachable yet. */
export async function retryUntilAccepted(work: () => Promise<void>): Promise<void> {
  let lastMessage = ''
  await pollUntil(
    () =>
      work().then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof OperationalError)) throw error
          lastMessage = error.message
          return undefined
        },
      ),
    () => `the API server keeps rejecting the request: ${lastMessage}`,
    E2E_TIMEOUT_MS,
  )
}

/**
 * Waits until `holds` is true for an API object and returns it. On timeout, throws an error with `what` and the last
 * observed state.
 */
export async function waitForClusterObject(
  { server }: E2eCluster,
  { path, name }: ObjectLocation,
  holds: (object: Manifest | undefined) => boolean,
  what: string,
): Promise<Manifest | undefined> {
  const selectorPath = `${path}?fieldSelector=metadata.name=${name}`
  const expectation = {
    holds: (all: ReadonlyMap<string, Manifest>) => holds(all.get(name)),
    what,
    deadlineMs: E2E_TIMEOUT_MS,
  }
  return (await waitForObjects(server.client, selectorPath, expectation)).get(name)
}

/** Waits until a Deployment or DaemonSet has exactly `count` ready Pods. */
export async function waitForReadyPods(
  fixture: E2eCluster,
  kind: 'deployments' | 'daemonsets',
  name: string,
  count: number,
): Promise<void> {
  const path = `/apis/apps/v1/namespaces/${name === 'web' ? 'default' : NAMESPACE}/${kind}`
  const field = kind === 'deployments' ? 'readyReplicas' : 'numberReady'
  const isReady = (workload: unknown) => getNestedField(workload, 'status', field) === count
  await waitForClusterObject(fixture, { path, name }, isReady, `${count} Pods of ${name} are ready`)
}

const getIngressIp = (service: unknown) => getNestedField(service, 'status', 'loadBalancer', 'ingress', 0, 'ip')

/** Waits until a Service in the default namespace has a load balancer IP, and returns it. */
export async function waitForLoadBalancerIp(fixture: E2eCluster, name: string): Promise<string> {
  const ref = { path: '/api/v1/namespaces/default/services', name }
  const service = await waitForClusterObject(
    fixture,
    ref,
    (found) => getIngressIp(found) !== undefined,
    `${name} has an address`,
  )
  return String(getIngressIp(service))
}

/**
 * Waits until kube-proxy on every node translates the addresses. A client must not connect earlier: its SYN would leave
 * a conntrack entry without NAT for 120 s, and a later connection that happens to get the same source port would fail
 * too.
 */
export async function waitForKubeProxy({ nodes }: E2eCluster, ips: readonly string[]): Promise<void> {
  for (const node of nodes) {
    for (const ip of ips) {
      const hasRules = async () => (await node.hasProxyRules(ip)) || undefined
      await pollUntil(hasRules, () => `kube-proxy on ${node.name} has no rules for ${ip}`, E2E_TIMEOUT_MS)
    }
  }
}

/** Waits until a controller accepted by `isNew` holds the leader election Lease, and returns its Pod name. */
export async function waitForLeader(
  fixture: E2eCluster,
  isNew: (holder: string) => boolean = () => true,
): Promise<string> {
  return await pollUntil(
    async () => {
      const { items } = await fixture.server.client.list(`/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases`)
      const identity = getNestedField(items[0], 'spec', 'holderIdentity')
      const [holder = ''] = typeof identity === 'string' ? identity.split('_') : []
      return holder !== '' && isNew(holder) ? holder : undefined
    },
    () => 'no controller has acquired the Lease',
    E2E_TIMEOUT_MS,
  )
}

/**
 * Waits until the client receives a gratuitous ARP for the address after `mark`, and returns the sending node's name.
 */
export async function waitForAnnouncingNode(
  { neighbors, nodes }: E2eCluster,
  ip: string,
  mark: number,
): Promise<string> {
  const { mac } = await pollUntil(
    () => neighbors.findAnnouncement(ip, mark),
    () => `the client received no gratuitous ARP for ${ip}`,
    E2E_TIMEOUT_MS,
  )
  return getNodeNameByMac({ nodes }, mac)
}

/** Waits until a node replies to the client's ARP request for the address, and returns the node's name. */
export async function waitForRespondingNode(
  { neighbors, nodes }: E2eCluster,
  ip: string,
  timeoutMs = E2E_TIMEOUT_MS,
): Promise<string> {
  const reply = await pollUntil(
    async () => (await neighbors.resolve(ip)) ?? undefined,
    () => `no node replied to the client's ARP requests for ${ip}`,
    timeoutMs,
  )
  return getNodeNameByMac({ nodes }, reply.mac)
}

/** Returns the name of the node with a MAC address. Throws if there is none. */
function getNodeNameByMac({ nodes }: Pick<E2eCluster, 'nodes'>, mac: string): string {
  const node = nodes.find(({ host }) => host.config.mac === mac)
  if (!node) throw createExpectationError(`received ARP from ${mac}, which is not a cluster node`)
  return node.name
}

/** Waits for a speaker Pod on the node that satisfies `accepts`, and returns its name. */
export async function waitForSpeakerPod(
  fixture: E2eCluster,
  node: string,
  accepts: (pod: unknown) => boolean,
): Promise<string> {
  const query = `labelSelector=component=speaker&fieldSelector=spec.nodeName=${node}`
  return await pollUntil(
    async () => {
      const { items } = await fixture.server.client.list(`/api/v1/namespaces/${NAMESPACE}/pods?${query}`)
      return items.find((pod) => accepts(pod))?.metadata.name
    },
    () => `no matching speaker Pod on ${node}`,
    E2E_TIMEOUT_MS,
  )
}

export function isPodReady(pod: unknown): boolean {
  const conditions = getNestedField(pod, 'status', 'conditions')
  return (
    Array.isArray(conditions) &&
    conditions.some(
      (condition) => getNestedField(condition, 'type') === 'Ready' && getNestedField(condition, 'status') === 'True',
    )
  )
}
