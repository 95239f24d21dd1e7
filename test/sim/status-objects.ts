// SPDX-License-Identifier: Apache-2.0
import type { Fault } from '../../src/lib/fault.ts'
import type { KubeObject, ObjectEvent } from '../../src/lib/object.ts'
import { statusBody } from '../../src/programs/speaker/status/service-status.ts'
import type { ServiceStatusApi } from '../../src/programs/speaker/status/service-statuses.ts'
import type { StatusForm } from '../../src/programs/speaker/status/status-forms.ts'

/**
 * In-memory per-Service status objects of one kind (ServiceL2Status or ServiceBGPStatus), as seen by the node `me`.
 * Other tests cover the real API server.
 */
export class StatusObjects<Answer> {
  readonly objects = new Map<string, KubeObject>()
  /** Descriptions of the requests received, in order. */
  readonly calls: string[] = []
  /** Errors to throw for the next requests, in order. */
  faults: Fault<{ code: string }>[] = []
  readonly #form: StatusForm<Answer>
  #take: ((event: ObjectEvent) => void) | null = null
  #made = 0

  constructor(form: StatusForm<Answer>) {
    this.#form = form
  }

  /** Stores a status object for a Service and node. A null status stores the object without one. */
  put(
    name: string,
    service: string,
    { node = 'me', answer }: Readonly<{ node?: string; answer: Answer | null }>,
  ): void {
    const [namespace = '', bare = ''] = service.split('/')
    const labels = {
      'metallb.io/node': node,
      'metallb.io/service-name': bare,
      'metallb.io/service-namespace': namespace,
    }
    const { group, version, kind } = this.#form.resource
    const object: KubeObject = {
      apiVersion: `${group}/${version}`,
      kind,
      metadata: { name, namespace: 'metallb-system', labels, annotations: {} },
      ...(answer === null ? {} : { status: statusBody(this.#form, service, { node, answer }) }),
    }
    this.objects.set(name, object)
    const take = this.#take
    if (node === 'me') setImmediate(() => take?.({ type: 'applied', object }))
  }

  /** Deletes an object, as another client might. */
  remove(name: string): void {
    const object = this.objects.get(name)
    this.objects.delete(name)
    if (object) setImmediate(() => this.#take?.({ type: 'deleted', object }))
  }

  /** Emulates a list and watch filtered by this node's label. */
  follow(take: (event: ObjectEvent) => void): void {
    this.#take = take
    for (const object of this.objects.values()) {
      if (object.metadata.labels['metallb.io/node'] === 'me') take({ type: 'applied', object })
    }
  }

  /** Returns the API through which node `me` writes its objects and lists those of other nodes. */
  api(): ServiceStatusApi<Answer> {
    return {
      create: async (service) => {
        this.#call(`create ${service}`)
        const name = `${this.#form.generateName}${++this.#made}`
        this.put(name, service, { answer: null })
        return name
      },
      write: async (service, name, answer) => {
        this.#call(`write ${service}`)
        if (!this.objects.has(name)) return false
        this.put(name, service, { answer })
        return true
      },
      delete: async (name) => {
        this.#call(`delete ${name}`)
        this.remove(name)
      },
      others: async (service) => {
        this.#call(`list ${service ?? 'all'}`)
        return [...this.objects.values()].filter(({ metadata: { labels } }) => {
          const of = `${labels['metallb.io/service-namespace']}/${labels['metallb.io/service-name']}`
          return labels['metallb.io/node'] !== 'me' && (service === null || service === of)
        })
      },
    }
  }

  #call(what: string): void {
    this.calls.push(what)
    const fault = this.faults.shift()
    if (fault) throw fault
  }

  /** Returns the Service and node of each object as sorted strings. */
  nodes(): string[] {
    return [...this.objects.values()]
      .map(({ metadata: { labels }, status }) => {
        return `${labels['metallb.io/service-name']} ${labels['metallb.io/node']}${status ? '' : ' incomplete'}`
      })
      .toSorted()
  }
}
