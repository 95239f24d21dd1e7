// SPDX-License-Identifier: Apache-2.0
import { isSpeakerContainerRunning, isSpeakerPod } from '../../daemon/speaker-pods.ts'
import type { KubeApi } from '../../kube/api.ts'
import { PODS } from '../../kube/api-resources.ts'
import { listAllObjects } from '../../kube/list.ts'
import type { Clock } from '../../lib/clock.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'

/** Time for which the speaker list is cached, because thousands of Services can become unannounced at once. */
const CACHE_TTL_MS = 10_000

type RunningSpeakerCacheOptions = Readonly<{ api: KubeApi; namespace: string; clock: Clock }>

/** Lists the speaker Pods on demand, and briefly caches the nodes on which they run. */
export class RunningSpeakerCache {
  readonly #options: RunningSpeakerCacheOptions
  readonly #slicer = new TimeSlicer()
  #cached: Promise<ReadonlySet<string>> | null = null
  #fetchedAtMs = 0
  #hasResult = false

  constructor(options: RunningSpeakerCacheOptions) {
    this.#options = options
  }

  /** Returns the nodes with a running speaker, from a list that is at most `maxAgeMs` old. Throws KubeError. */
  listRunning(maxAgeMs = CACHE_TTL_MS): Promise<ReadonlySet<string>> {
    const nowMs = this.#options.clock.monotonicMs()
    // A pending or failed request is never reused for longer than CACHE_TTL_MS.
    const ttlMs = this.#hasResult ? maxAgeMs : CACHE_TTL_MS
    if (!this.#cached || nowMs - this.#fetchedAtMs >= ttlMs) {
      this.#hasResult = false
      this.#fetchedAtMs = nowMs
      this.#cached = this.#fetch()
    }
    return this.#cached
  }

  async #fetch(): Promise<ReadonlySet<string>> {
    const { api, namespace } = this.#options
    const nodes = new Set<string>()

    await listAllObjects({
      api,
      slicer: this.#slicer,
      signal: new AbortController().signal, // Closing the API client aborts the request.
      resource: PODS,
      namespace,
      query: {},
      transform(pod) {
        if (pod.spec?.nodeName && isSpeakerPod(pod) && isSpeakerContainerRunning(pod)) nodes.add(pod.spec.nodeName)
        return null // The list keeps no Pod in memory.
      },
    })

    this.#hasResult = true
    return nodes
  }
}
