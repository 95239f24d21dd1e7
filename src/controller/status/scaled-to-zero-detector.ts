// SPDX-License-Identifier: Apache-2.0
/**
 * Distinguishes a Service whose workload is scaled to 0 on purpose from a Service whose selector is wrong or whose Pods
 * are broken. Neither has endpoints, but only the first matches the Pod template of a Deployment or StatefulSet with 0
 * replicas.
 */

import type { V1Deployment, V1StatefulSet } from '@kubernetes/client-node'
import type { KubeApi } from '../../kube/api.ts'
import { type ApiResource, DEPLOYMENTS, PODS, STATEFUL_SETS } from '../../kube/api-resources.ts'
import { copyStringToReleaseParent } from '../../kube/field-size-limiter.ts'
import { listFirstPage } from '../../kube/list.ts'
import type { Clock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Json } from '../../lib/kube-json.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { Labels } from '../../model/label-selector.ts'
import { formatList } from '../../model/message-format.ts'
import type { Service } from '../../model/service/service.ts'
import type { NotAnnouncedStatus } from '../../plan/not-announced-reason.ts'

/** Tenants write the workloads and Pods, so their number, their size and the time for listing them are limited. */
const MAX_WORKLOADS_PER_KIND = 500
const MAX_PODS = 50
const MAX_LABELS = 32
/** The length of the longest valid label key. */
const MAX_TEXT_CHARS = 317
const LIST_TIMEOUT_MS = 3000
/** Time for which the Services of a namespace share one list of its workloads. */
const CACHE_TTL_MS = 3000

/** A Deployment or StatefulSet. `title` is its kind and name, and `labels` are those of its Pod template. */
type Workload = Readonly<{ title: string; isScaledToZero: boolean; labels: Labels }>
type ServiceSelector = Pick<Service, 'namespace' | 'podSelector'>
type ListRequest = Readonly<{ namespace: string; limit: number; query?: Readonly<Record<string, string>> }>

/** Looks up on demand whether the workloads behind a Service are scaled to 0. */
export class ScaledToZeroDetector {
  readonly #deps: Readonly<{ api: KubeApi; clock: Clock }>
  readonly #slicer = new TimeSlicer()
  readonly #workloadsByNamespace = new Map<string, Promise<readonly Workload[]>>()

  constructor(deps: Readonly<{ api: KubeApi; clock: Clock }>) {
    this.#deps = deps
  }

  /**
   * Replaces the reason `noEndpoints` by `scaledToZero` if the Service selects at least one workload, all selected
   * workloads have 0 replicas, and the Service selects no Pod that should be running. If the workloads or Pods cannot
   * be listed, the reason stays.
   */
  async refine(service: ServiceSelector, status: NotAnnouncedStatus | null): Promise<NotAnnouncedStatus | null> {
    const selector = Object.entries(service.podSelector)
    if (status?.reason !== 'noEndpoints' || selector.length === 0) return status

    try {
      const all = await this.#listWorkloads(service.namespace)
      const selected = all.filter(({ labels }) => selector.every(([key, value]) => labels[key] === value))
      if (selected.length === 0 || !selected.every(({ isScaledToZero }) => isScaledToZero)) return status
      // Another controller may run the Pods of a Deployment that stays at 0, as Argo Rollouts does.
      if (await this.#hasActivePods(service)) return status

      const titles = formatList(selected.map(({ title }) => title))
      const verb = selected.length === 1 ? 'is' : 'are'
      return { reason: 'scaledToZero', message: `${titles} ${verb} scaled to 0, so the Service is not announced` }
    } catch (error) {
      if (error instanceof OperationalError) return status
      throw error
    }
  }

  /**
   * Lists the Deployments and StatefulSets of a namespace, sorted by title. Callers share the request, and its result
   * or error until CACHE_TTL_MS after it has ended.
   */
  #listWorkloads(namespace: string): Promise<readonly Workload[]> {
    const cached = this.#workloadsByNamespace.get(namespace)
    if (cached) return cached

    const workloads: Workload[] = []
    const request = { namespace, limit: MAX_WORKLOADS_PER_KIND }
    const lists = [DEPLOYMENTS, STATEFUL_SETS].map((resource) =>
      this.#list<Json<V1Deployment | V1StatefulSet>>(resource, request, (object) => {
        workloads.push(parseWorkload(resource.kind, object))
      }),
    )

    const evict = () => this.#workloadsByNamespace.delete(namespace)
    const listing = Promise.all(lists)
      .then(() => workloads.toSorted((a, b) => a.title.localeCompare(b.title)))
      .finally(() => this.#deps.clock.after(CACHE_TTL_MS, evict))
    this.#workloadsByNamespace.set(namespace, listing)
    return listing
  }

  async #hasActivePods({ namespace, podSelector }: ServiceSelector): Promise<boolean> {
    const query = {
      labelSelector: Object.entries(podSelector)
        .map(([key, value]) => `${key}=${value}`)
        .join(),
      fieldSelector: 'status.phase!=Succeeded,status.phase!=Failed',
    }

    let isActive = false
    await this.#list(PODS, { namespace, limit: MAX_PODS, query }, (pod) => {
      isActive ||= !pod.metadata?.deletionTimestamp
    })
    return isActive
  }

  /** Passes each object on the first page of a list to `read`, and keeps none of them. Throws on a timeout. */
  async #list<T>(resource: ApiResource<T>, request: ListRequest, read: (object: T) => void): Promise<void> {
    const { api, clock } = this.#deps
    const { namespace, limit, query = {} } = request

    const timeout = new AbortController()
    const timer = clock.after(LIST_TIMEOUT_MS, () => timeout.abort())

    const transform = (object: T) => {
      read(object)
      return null
    }
    const source = { api, slicer: this.#slicer, resource, namespace }

    try {
      await listFirstPage({ ...source, signal: timeout.signal, query, transform }, limit)
    } finally {
      timer.cancel()
    }
  }
}

function parseWorkload(kind: string, object: Json<V1Deployment | V1StatefulSet>): Workload {
  const labels = Object.entries(object.spec?.template?.metadata?.labels ?? {})
  return {
    title: `${kind} ${truncate(object.metadata?.name ?? '')}`,
    isScaledToZero: object.spec?.replicas === 0,
    labels: Object.fromEntries(labels.slice(0, MAX_LABELS).map(([key, value]) => [truncate(key), truncate(value)])),
  }
}

function truncate(text: string): string {
  return copyStringToReleaseParent(text.slice(0, MAX_TEXT_CHARS))
}
