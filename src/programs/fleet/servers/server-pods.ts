// SPDX-License-Identifier: Apache-2.0
/**
 * Caches the addresses of the PowerDNS and HAProxy Pods. The last known state is kept while the API server is
 * unavailable.
 */
import { parseIp } from '../../../lib/ip.ts'
import { conditionOf, type ObjectEvent } from '../../../lib/object.ts'
import { textAt } from '../../../lib/unchecked.ts'

/** Label that identifies PowerDNS Pods (value `dns`) and HAProxy Pods (value `balancer`). */
export const SERVER_LABEL = 'fleet.metallb.io/server'

export type ServerPod = Readonly<{
  name: string
  /** IP address of the Pod. */
  host: string
  /** Whether the Pod is ready and not terminating. */
  isReady: boolean
}>

/** Phases of terminated Pods, whose IP address may already belong to another Pod. */
const ENDED: ReadonlySet<string> = new Set(['Succeeded', 'Failed'])

/** Cache of the running PowerDNS and HAProxy Pods. */
export class ServerPods {
  readonly #pods = new Map<string, ServerPod & Readonly<{ server: string }>>()

  /** Applies watch events, ignoring kinds other than Pod. */
  take(events: readonly ObjectEvent[]): void {
    for (const { type, object } of events) {
      if (object.kind !== 'Pod') continue
      const { name, labels, deletionTimestamp } = object.metadata
      const host = textAt(object, 'status', 'podIP')
      const isReady = textAt(conditionOf(object, 'Ready'), 'status') === 'True' && deletionTimestamp === undefined
      const runs = type === 'applied' && parseIp(host) && !ENDED.has(textAt(object, 'status', 'phase'))
      if (runs) this.#pods.set(name, { name, host, isReady, server: labels[SERVER_LABEL] ?? '' })
      else this.#pods.delete(name)
    }
  }

  /**
   * Returns the PowerDNS or HAProxy Pods. Unready Pods are included, because a Pod becomes ready only after it is
   * configured.
   */
  of(server: 'dns' | 'balancer'): readonly ServerPod[] {
    return [...this.#pods.values()].filter((pod) => pod.server === server)
  }
}
