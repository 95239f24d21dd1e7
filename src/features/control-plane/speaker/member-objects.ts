// SPDX-License-Identifier: Apache-2.0
/**
 * Presents the VIP to the speaker's reconciler as a Service, and the members of the memberlist as Nodes. The reconciler
 * thus elects the owner as for any other address, without an API server.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Problem } from '../../../lib/config-problem.ts'
import type { KubeObject, ObjectSource, ObjectWatchEvent, ObjectWatchListener } from '../../../lib/kube-object.ts'
import { DRAIN_ANNOTATION } from '../../../model/node/node.ts'
import { ADDRESS_BITS, formatIp, type Ip } from '../../../net/ip.ts'

/** The namespace and name of the in-memory objects, which appear in the log. */
export const VIP_NAMESPACE = 'control-plane'
const VIP_NAME = 'api-server'

export type MemberNode = Readonly<{ name: string; address: string; isDrained: boolean }>

export class MemberObjectSource implements ObjectSource {
  readonly #vip: Ip
  #nodes: ReadonlyMap<string, MemberNode> = new Map()
  #listener: ObjectWatchListener | null = null

  constructor(vip: Ip) {
    this.#vip = vip
  }

  /** Replaces the Nodes, and reports those that have changed. */
  setNodes(nodes: readonly MemberNode[]): void {
    const before = this.#nodes
    this.#nodes = new Map(nodes.map((node) => [node.name, node]))

    const changed = nodes.filter((node) => !isDeepStrictEqual(node, before.get(node.name)))
    const removed = [...before.values()].filter(({ name }) => !this.#nodes.has(name))

    const events = [...toEvents('applied', changed.map(buildNode)), ...toEvents('deleted', removed.map(buildNode))]
    if (events.length > 0) this.#listener?.onEvents(events)
  }

  start(listener: ObjectWatchListener): Promise<void> {
    this.#listener = listener
    listener.onEvents(toEvents('applied', [...buildVipObjects(this.#vip), ...this.#nodes.values().map(buildNode)]))
    return Promise.resolve()
  }

  refresh(): Promise<void> {
    return Promise.resolve()
  }

  locate(problem: Problem): Problem {
    return problem
  }

  stop(): Promise<void> {
    this.#listener = null
    return Promise.resolve()
  }
}

function toEvents(type: ObjectWatchEvent['type'], objects: readonly KubeObject[]): ObjectWatchEvent[] {
  return objects.map((object) => ({ type, object }))
}

function buildNode({ name, address, isDrained }: MemberNode): KubeObject {
  const metadata = { name, namespace: '', labels: {}, annotations: isDrained ? { [DRAIN_ANNOTATION]: 'true' } : {} }
  return { apiVersion: 'v1', kind: 'Node', metadata, status: { addresses: [{ type: 'InternalIP', address }] } }
}

/**
 * Builds the pool, the advertisement, the Service and the EndpointSlice of the VIP. The endpoint is always ready,
 * because every node can forward to any API server, and the VIP must stay announced even if no API server is ready.
 */
function buildVipObjects(vip: Ip): KubeObject[] {
  const ip = formatIp(vip)
  const metadata = { name: VIP_NAME, namespace: VIP_NAMESPACE, labels: {}, annotations: {} }
  const metallb = { apiVersion: 'metallb.io/v1beta1', metadata }

  return [
    { ...metallb, kind: 'IPAddressPool', spec: { addresses: [`${ip}/${ADDRESS_BITS[vip.family]}`] } },
    { ...metallb, kind: 'L2Advertisement', spec: {} },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      spec: { type: 'LoadBalancer' },
      status: { loadBalancer: { ingress: [{ ip }] } },
    },
    {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels: { 'kubernetes.io/service-name': VIP_NAME } },
      endpoints: [{ addresses: [ip] }],
    },
  ]
}
