// SPDX-License-Identifier: Apache-2.0
/** Where the Pods of PowerDNS and HAProxy are. What was last known stays while the API server is away. */
import { parseIp } from '../../../lib/ip.ts'
import { conditionOf, type ObjectEvent } from '../../../lib/object.ts'
import { textAt } from '../../../lib/unchecked.ts'

/** Of these Pods; its value is `dns` or `balancer`. */
export const SERVER_LABEL = 'fleet.metallb.io/server'

export type ServerPod = Readonly<{
  name: string
  /** Its IP address. */
  host: string
  /** Clients are sent to it, and it is not about to end. */
  isReady: boolean
}>

/** The address of such a Pod may belong to another one by now. */
const ENDED: ReadonlySet<string> = new Set(['Succeeded', 'Failed'])

export class ServerPods {
  readonly #pods = new Map<string, ServerPod & Readonly<{ server: string }>>()

  /** Takes changes of objects of any kind. */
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

  /** Also those that are not ready: a Pod becomes ready by what we tell it. */
  of(server: 'dns' | 'balancer'): readonly ServerPod[] {
    return [...this.#pods.values()].filter((pod) => pod.server === server)
  }
}
