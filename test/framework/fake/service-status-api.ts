// SPDX-License-Identifier: Apache-2.0
import type { OperationalError } from '../../../src/lib/errors.ts'
import type { KubeObject, ObjectWatchEvent } from '../../../src/lib/kube-object.ts'
import { buildServiceStatusBody } from '../../../src/speaker/status/service-status-diff.ts'
import type { ServiceStatusKind } from '../../../src/speaker/status/service-status-kinds.ts'
import type { ServiceStatusClient } from '../../../src/speaker/status/service-status-reconciler.ts'

/**
 * In-memory per-Service status objects of one kind (ServiceL2Status or ServiceBGPStatus), as seen by the node `me`.
 * Other tests cover the real API server.
 */
export class FakeServiceStatusApi<Answer> {
  readonly objects = new Map<string, KubeObject>()
  /** Descriptions of the requests received, in order. */
  readonly calls: string[] = []
  /** Errors to throw for the next requests, in order. */
  injectedErrors: OperationalError<{ code: string }>[] = []
  readonly #statusKind: ServiceStatusKind<Answer>
  #onEvent: ((event: ObjectWatchEvent) => void) | null = null
  #createdCount = 0
  #version = 0

  constructor(statusKind: ServiceStatusKind<Answer>) {
    this.#statusKind = statusKind
  }

  /** Stores a status object for a Service and node. A null status stores the object without one. */
  put(
    name: string,
    service: string,
    { node = 'me', answer }: Readonly<{ node?: string; answer: Answer | null }>,
  ): void {
    const [namespace = '', serviceName = ''] = service.split('/')
    const labels = {
      'metallb.io/node': node,
      'metallb.io/service-name': serviceName,
      'metallb.io/service-namespace': namespace,
    }

    this.#version++
    const { group, version, kind } = this.#statusKind.resource
    const object: KubeObject = {
      apiVersion: `${group}/${version}`,
      kind,
      metadata: {
        name,
        namespace: 'metallb-system',
        labels,
        annotations: {},
        resourceVersion: String(this.#version),
      },
      ...(answer === null
        ? {}
        : { status: buildServiceStatusBody(this.#statusKind, service, { node, content: answer }) }),
    }

    this.objects.set(name, object)
    const onEvent = this.#onEvent
    if (node === 'me') setImmediate(() => onEvent?.({ type: 'applied', object }))
  }

  /** Deletes an object, as another client might. */
  remove(name: string): void {
    const object = this.objects.get(name)
    this.objects.delete(name)
    if (object) setImmediate(() => this.#onEvent?.({ type: 'deleted', object }))
  }

  /** Emulates a list and watch filtered by this node's label. */
  watch(onEvent: (event: ObjectWatchEvent) => void): void {
    this.#onEvent = onEvent
    for (const object of this.objects.values()) {
      if (object.metadata.labels['metallb.io/node'] === 'me') onEvent({ type: 'applied', object })
    }
  }

  /** Returns the API through which node `me` writes its objects and lists those of other nodes. */
  createApi(): ServiceStatusClient<Answer> {
    return {
      create: async (service) => {
        this.#recordCall(`create ${service}`)
        this.#createdCount++
        const name = `${this.#statusKind.generateName}${this.#createdCount}`
        this.put(name, service, { answer: null })
        return name
      },
      write: async (service, name, answer) => {
        this.#recordCall(`write ${service}`)
        if (!this.objects.has(name)) return false
        this.put(name, service, { answer })
        return true
      },
      delete: async (name) => {
        this.#recordCall(`delete ${name}`)
        this.remove(name)
      },
      listOtherNodes: async (service) => {
        this.#recordCall(`list ${service ?? 'all'}`)
        return [...this.objects.values()].filter(({ metadata: { labels } }) => {
          const serviceKey = `${labels['metallb.io/service-namespace']}/${labels['metallb.io/service-name']}`
          return labels['metallb.io/node'] !== 'me' && (service === null || service === serviceKey)
        })
      },
    }
  }

  #recordCall(description: string): void {
    this.calls.push(description)
    const error = this.injectedErrors.shift()
    if (error) throw error
  }

  /** Returns the Service and node of each object as sorted strings. */
  listServiceNodes(): string[] {
    return [...this.objects.values()]
      .map(({ metadata: { labels }, status }) => {
        return `${labels['metallb.io/service-name']} ${labels['metallb.io/node']}${status ? '' : ' incomplete'}`
      })
      .toSorted()
  }
}
