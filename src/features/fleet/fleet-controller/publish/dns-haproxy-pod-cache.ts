// SPDX-License-Identifier: Apache-2.0
/**
 * Caches the addresses of the PowerDNS and HAProxy Pods. The last known state is kept while the API server is
 * unavailable.
 */

import * as v from 'valibot'
import { isPodReady } from '../../../../lib/kube-json.ts'
import { type ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import { PodStatusFields } from '../../../../model/object-schemas.ts'
import { parseIp } from '../../../../net/ip.ts'

/** Label that identifies PowerDNS Pods (value `dns`) and HAProxy Pods (value `balancer`). */
export const DNS_HAPROXY_POD_ROLE_LABEL = 'fleet.metallb.io/server'

export type DnsOrHaproxyPod = Readonly<{
  name: string
  /** IP address of the Pod. */
  host: string
  /** Whether the Pod is ready and not terminating. */
  isReady: boolean
}>

/** Phases of terminated Pods, whose IP address may already belong to another Pod. */
const TERMINAL_PHASES: ReadonlySet<string> = new Set(['Succeeded', 'Failed'])

/** Cache of the running PowerDNS and HAProxy Pods. */
export class DnsOrHaproxyPodCache {
  readonly #pods = new Map<string, DnsOrHaproxyPod & Readonly<{ server: string }>>()

  /** Applies watch events, ignoring kinds other than Pod. */
  applyEvents(events: readonly ObjectWatchEvent[]): void {
    for (const { type, object } of events) {
      if (object.kind !== 'Pod') continue
      const { name, labels, deletionTimestamp } = object.metadata
      const status = v.parse(PodStatusFields, object['status'])
      const host = status.podIP
      const isReady = isPodReady({ status }) && deletionTimestamp === undefined
      const isRunning = type === 'applied' && parseIp(host) && !TERMINAL_PHASES.has(status.phase)
      if (isRunning) this.#pods.set(name, { name, host, isReady, server: labels[DNS_HAPROXY_POD_ROLE_LABEL] ?? '' })
      else this.#pods.delete(name)
    }
  }

  /**
   * Returns the PowerDNS or HAProxy Pods. Unready Pods are included, because a Pod becomes ready only after it is
   * configured.
   */
  list(server: 'dns' | 'balancer'): readonly DnsOrHaproxyPod[] {
    return [...this.#pods.values()].filter((pod) => pod.server === server)
  }
}
