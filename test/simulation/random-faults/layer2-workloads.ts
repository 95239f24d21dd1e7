// SPDX-License-Identifier: Apache-2.0
/** The Services and Pods of the Layer 2 histories, and the node that should announce each of their addresses. */
import type { KubeObject } from '../../../src/lib/kube-object.ts'
import type { MemoryApiServer } from '../../framework/fake/memory-api-server.ts'
import { rankByHash } from '../../framework/fake/upstream-speaker.ts'
import type { ExpectedOwner } from './layer2-invariants.ts'

/** An application with its Services. If it has several Services, they share its addresses. */
export type Workload = Readonly<{
  services: readonly string[]
  ips: readonly [string, ...string[]]
  policy: 'Cluster' | 'Local'
  hasHealthCheck?: boolean
}>

/** The nodes that have a Pod of a workload. */
export type PodPlacement = Readonly<{ ready: readonly string[]; terminating?: readonly string[] }>

/** A node whose speaker is running. */
export type LiveNode = Readonly<{ name: string; isDrained: boolean }>

export const HEALTH_CHECK_PORT = 8080

export const WORKLOADS: readonly Workload[] = [
  { services: ['web'], ips: ['10.20.0.1'], policy: 'Cluster' },
  { services: ['mail'], ips: ['10.20.0.2'], policy: 'Cluster' },
  { services: ['chat'], ips: ['10.20.0.3'], policy: 'Cluster' },
  { services: ['ipv6-only'], ips: ['fd00:20::4'], policy: 'Cluster' },
  { services: ['dual-stack'], ips: ['10.20.0.5', 'fd00:20::5'], policy: 'Local' },
  { services: ['ingress'], ips: ['10.20.0.6'], policy: 'Local' },
  { services: ['dns-tcp', 'dns-udp'], ips: ['10.20.0.7'], policy: 'Cluster' },
  { services: ['game-tcp', 'game-udp'], ips: ['10.20.0.8'], policy: 'Local' },
  { services: ['checked'], ips: ['10.20.0.9'], policy: 'Cluster', hasHealthCheck: true },
  { services: ['checked-local'], ips: ['10.20.0.10'], policy: 'Local', hasHealthCheck: true },
]

export const POOL: KubeObject = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name: 'a', namespace: 'metallb-system', labels: {}, annotations: {} },
  spec: { addresses: ['10.20.0.0/16', 'fd00:20::/112'] },
}

/** Writes the Services and EndpointSlices of the workloads, and remembers where their Pods are. */
export class WorkloadScheduler {
  readonly #api: MemoryApiServer
  readonly #placements = new Map<Workload, PodPlacement>()

  /** Creates each workload with Pods on up to two of the nodes. */
  constructor(api: MemoryApiServer, nodes: readonly string[]) {
    this.#api = api
    api.put(POOL)

    for (const workload of WORKLOADS) {
      for (const name of workload.services) api.put(buildService(name, workload))

      const ready = rankByHash(nodes, workload.services.join()).slice(0, 2)
      this.place(workload, { ready })
    }
  }

  get hasPool(): boolean {
    const { kind, metadata } = POOL

    return this.#api.objects.has(`${kind}/${metadata.namespace}/${metadata.name}`)
  }

  getPlacement(workload: Workload): PodPlacement {
    return this.#placements.get(workload) ?? { ready: [] }
  }

  place(workload: Workload, placement: PodPlacement): void {
    this.#placements.set(workload, placement)

    for (const name of workload.services) this.#api.put(buildEndpointSlice(name, placement))
  }

  /**
   * Returns the winner of each address among healthy nodes. It follows docs/concepts/election.md, and uses none of the
   * speaker's code.
   */
  listExpectedOwners(nodes: readonly LiveNode[]): ExpectedOwner[] {
    return WORKLOADS.flatMap((workload) => {
      const { ready } = this.getPlacement(workload)
      const candidates = nodes.filter(({ name }) => workload.policy === 'Cluster' || ready.includes(name))

      // A drained node keeps an address that no other node can take.
      const undrained = candidates.filter(({ isDrained }) => !isDrained)
      const preferred = undrained.length > 0 ? undrained : candidates

      const names = preferred.map(({ name }) => name)
      const [winner = null] = rankByHash(names, workload.ips[0])
      return workload.ips.map((ip) => ({ ip, winner }))
    })
  }
}

function buildService(name: string, { services, ips, policy, hasHealthCheck }: Workload): KubeObject {
  const annotations = {
    ...(services.length > 1 && { 'metallb.io/allow-shared-ip': 'yes' }),
    ...(hasHealthCheck && { 'metallb.io/healthCheckNodePort': String(HEALTH_CHECK_PORT) }),
  }
  const port = 80 + services.indexOf(name)

  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', labels: {}, annotations },
    spec: { type: 'LoadBalancer', ports: [{ port }], selector: { app: services[0] }, externalTrafficPolicy: policy },
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  }
}

function buildEndpointSlice(service: string, { ready, terminating = [] }: PodPlacement): KubeObject {
  const pods = [
    ...ready.map((nodeName) => ({ nodeName, conditions: { ready: true } })),
    ...terminating.map((nodeName) => ({ nodeName, conditions: { ready: false, serving: true, terminating: true } })),
  ]
  const labels = { 'kubernetes.io/service-name': service }

  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: service, namespace: 'default', labels, annotations: {} },
    endpoints: pods.map(({ nodeName, conditions }, at) => ({ addresses: [`10.1.0.${at + 1}`], nodeName, conditions })),
  }
}
