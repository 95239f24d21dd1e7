// SPDX-License-Identifier: Apache-2.0
import { isDeepStrictEqual } from 'node:util'
import type { KubeApi } from '../kube/api.ts'
import { CONFIG_MAPS } from '../kube/api-resources.ts'
import { applyObject } from '../kube/objects.ts'
import type { Clock } from '../lib/clock.ts'

export type ConfigMapContent = Readonly<Partial<Record<'data' | 'binaryData', Record<string, string>>>>

export type ConfigMapPublisherOptions<Value> = Readonly<{
  api: Pick<KubeApi, 'request'>
  namespace: string
  name: string
  fieldManager: 'metallb-controller' | 'metallb-fleet'
  encode(value: Value): ConfigMapContent | Promise<ConfigMapContent>
  /** Returns whether this replica is the leader. */
  mayWrite(): boolean
  /** Age at which an unchanged value is written again. Default: never. */
  heartbeatMs?: number
  /** Aborts a request in progress. */
  signal?: AbortSignal
  clock: Clock
}>

/** Writes a value to a ConfigMap by server-side apply. A Job (job.ts) paces and retries the writes. */
export class ConfigMapPublisher<Value> {
  /**
   * The value in the cluster, or null if it is unknown. It is set by each write, and by callers that read or watch the
   * ConfigMap.
   */
  stored: Value | null = null
  readonly #options: ConfigMapPublisherOptions<Value>
  #heartbeatDueMs = Number.POSITIVE_INFINITY

  constructor(options: ConfigMapPublisherOptions<Value>) {
    this.#options = options
  }

  /**
   * Writes the value if this replica is the leader and the value has changed or its heartbeat is due. Returns whether it
   * wrote. Throws a KubeError on failure, with code `conflict` if `resourceVersion` is given and outdated.
   */
  async publish(value: Value, resourceVersion?: string): Promise<boolean> {
    const { api, namespace, name, fieldManager, encode, mayWrite, heartbeatMs, signal, clock } = this.#options
    const isCurrent = isDeepStrictEqual(value, this.stored) && clock.monotonicMs() < this.#heartbeatDueMs
    if (isCurrent || !mayWrite()) return false

    const content = encode(value)
    const object = {
      ...(resourceVersion !== undefined && { metadata: { resourceVersion } }),
      ...(content instanceof Promise ? await content : content),
    }
    await applyObject(api, CONFIG_MAPS, { namespace, name, fieldManager, object, ...(signal && { signal }) })

    this.stored = value
    if (heartbeatMs) this.#heartbeatDueMs = clock.monotonicMs() + heartbeatMs
    return true
  }
}
