// SPDX-License-Identifier: Apache-2.0
/**
 * In-memory KubeApi for the CLI's tests: get, list, create, update, merge patch and delete. It has no watches, no
 * schemas and no defaults, and it treats the status subresource like its object.
 */
import assert from 'node:assert/strict'
import { getRequiredPermission } from '../../../src/cli/cluster/permissions.ts'
import type { Permission } from '../../../src/cli/cluster/roles.ts'
import { type KubeApi, KubeError, type KubeErrorCode, type KubeRequest } from '../../../src/kube/api.ts'
import type { ApiResource } from '../../../src/kube/api-resources.ts'
import { getNestedField, getNestedString, isRecord } from '../../../src/lib/unstructured.ts'
import { createApiError } from './scripted-api.ts'

/** A request together with its RBAC attributes, such as `verb: 'patch'`, `resource: 'nodes'` and `name: 'node-1'`. */
export type LoggedRequest = KubeRequest & Permission
/** Selects requests by their attributes, as in `{ verb: 'list', resource: 'pods' }`, or by a predicate. */
export type RequestMatcher = Partial<Permission> | ((request: LoggedRequest) => boolean)

type ObjectKey = Pick<Permission, 'group' | 'resource' | 'namespace' | 'name'>
type ObjectName = Readonly<{ namespace?: string; name: string }>
type Handler = Readonly<{ matcher: RequestMatcher; respond(request: LoggedRequest): unknown }>

const NO_PERMISSION: Permission = { verb: '', group: '', resource: '', subresource: '', namespace: '', name: '' }

export class MemoryKubeApi implements KubeApi {
  readonly requests: LoggedRequest[] = []
  readonly #objects = new Map<string, Readonly<{ key: ObjectKey; object: unknown }>>()
  readonly #handlers = new Set<Handler>()
  readonly #writeListeners: ((request: LoggedRequest) => void)[] = []
  #version = 0

  /** The requests other than GET, including those that failed and dry runs. */
  get writes(): LoggedRequest[] {
    return this.requests.filter(({ method }) => method !== 'GET')
  }

  /** Stores objects, replacing those of the same name. Adds `apiVersion`, `kind`, `uid` and `resourceVersion`. */
  put(resource: ApiResource, ...objects: readonly object[]): void {
    const apiVersion = resource.group === '' ? resource.version : `${resource.group}/${resource.version}`
    for (const object of objects) {
      const namespace = getMetadata(object, 'namespace')
      const name = getMetadata(object, 'name')
      this.#store(toKey(resource, { namespace, name }), { apiVersion, kind: resource.kind, ...object })
    }
  }

  /** Returns a stored object, or undefined. Like the other accessors, it is not logged as a request. */
  get(resource: ApiResource, name: ObjectName): unknown {
    return this.#objects.get(formatKey(toKey(resource, name)))?.object
  }

  list({ group, plural }: ApiResource): unknown[] {
    return this.#list({ group, resource: plural, namespace: '', name: '' })
  }

  /** Applies a merge patch to a stored object, as another client would. */
  patch(resource: ApiResource, name: ObjectName, patch: object): void {
    const object = this.get(resource, name)
    assert(object, `there is no ${resource.kind} ${name.name}`)
    this.#store(toKey(resource, name), applyMergePatch(object, patch))
  }

  delete(resource: ApiResource, name: ObjectName): void {
    this.#objects.delete(formatKey(toKey(resource, name)))
  }

  /** Calls `listener` after each successful write request that is not a dry run, for example to act as a controller. */
  onWrite(listener: (request: LoggedRequest) => void): void {
    this.#writeListeners.push(listener)
  }

  /**
   * Answers matching requests with the result of `respond`, which may throw. If it returns undefined, the request is
   * served as usual. `stream` yields a string result as it is. Returns a function that removes the handler.
   */
  intercept(matcher: RequestMatcher, respond: (request: LoggedRequest) => unknown): () => void {
    const handler = { matcher, respond }
    this.#handlers.add(handler)
    return () => {
      this.#handlers.delete(handler)
    }
  }

  /** Fails matching requests, by default all of them from now on. Returns a function that ends the failure. */
  fail(matcher: RequestMatcher, code: KubeErrorCode, { times = Number.POSITIVE_INFINITY } = {}): () => void {
    let remaining = times
    return this.intercept(matcher, (request) => {
      if (remaining <= 0) return

      remaining--
      throw createError(code, request)
    })
  }

  async request(sent: KubeRequest): Promise<unknown> {
    const request = { ...sent, ...(getRequiredPermission(sent) ?? NO_PERMISSION) }
    this.requests.push(request)

    for (const { matcher, respond } of this.#handlers) {
      const response: unknown = matchesRequest(matcher, request) ? await respond(request) : undefined
      if (response !== undefined) return response
    }

    const response = structuredClone(this.#serve(request))
    if (request.method !== 'GET' && !request.query?.['dryRun']) {
      for (const listener of this.#writeListeners) listener(request)
    }
    return response
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const response = await this.request(request)
    request.onOpen?.()
    yield Buffer.from(typeof response === 'string' ? response : JSON.stringify(response))
  }

  close(): void {}

  #serve(request: LoggedRequest): unknown {
    const { verb, body, query = {} } = request
    if (verb === '' || !['', 'status'].includes(request.subresource)) throw createError('notFound', request)

    if (verb === 'list') {
      const items = this.#list(request).filter((object) => matchesSelectors(object, query))
      return { metadata: { resourceVersion: String(this.#version) }, items }
    }
    if (verb === 'create') return this.#create(request)

    const existing = this.#objects.get(formatKey(request))?.object
    if (!existing) throw createError('notFound', request)
    if (verb === 'get') return existing

    const preconditions = getNestedField(body, verb === 'delete' ? 'preconditions' : 'metadata')
    for (const field of ['resourceVersion', 'uid']) {
      const expected = getNestedString(preconditions, field)
      if (expected !== '' && expected !== getMetadata(existing, field)) throw createError('conflict', request)
    }

    if (verb === 'delete') {
      if (!query['dryRun']) this.#objects.delete(formatKey(request))
      return existing
    }

    const updated = verb === 'patch' ? applyMergePatch(existing, body) : body
    return query['dryRun'] ? updated : this.#store(request, updated)
  }

  #create(request: LoggedRequest): unknown {
    const { body, namespace } = request
    const name = getMetadata(body, 'name') || `${getMetadata(body, 'generateName')}${this.#version}`
    const key = { ...request, name }
    if (this.#objects.has(formatKey(key))) throw createError('alreadyExists', request)

    const object = applyMergePatch(body, { metadata: { name, ...(namespace && { namespace }) } })
    return request.query?.['dryRun'] ? object : this.#store(key, object)
  }

  #list({ group, resource, namespace }: ObjectKey): unknown[] {
    return [...this.#objects.values()]
      .filter(({ key }) => key.group === group && key.resource === resource)
      .filter(({ key }) => namespace === '' || key.namespace === namespace)
      .map(({ object }) => object)
  }

  #store(key: ObjectKey, value: unknown): unknown {
    this.#version++
    const resourceVersion = String(this.#version)
    const previous = this.#objects.get(formatKey(key))?.object
    const uid = getMetadata(value, 'uid') || getMetadata(previous, 'uid') || `uid-${resourceVersion}`
    const object = applyMergePatch(JSON.parse(JSON.stringify(value)), { metadata: { resourceVersion, uid } })

    this.#objects.set(formatKey(key), { key, object })
    return object
  }
}

function toKey({ group, plural }: ApiResource, { namespace = '', name }: ObjectName): ObjectKey {
  return { group, resource: plural, namespace, name }
}

function formatKey({ group, resource, namespace, name }: ObjectKey): string {
  return [group, resource, namespace, name].join('/')
}

function getMetadata(object: unknown, field: string): string {
  return getNestedString(object, 'metadata', field)
}

function createError(code: KubeErrorCode, request: KubeRequest): KubeError {
  return new KubeError(createApiError(code).kind, code, request)
}

function matchesRequest(matcher: RequestMatcher, request: LoggedRequest): boolean {
  if (typeof matcher === 'function') return matcher(request)
  return Object.entries(matcher).every(([field, value]) => getNestedField(request, field) === value)
}

/** Applies a JSON merge patch (RFC 7386). */
function applyMergePatch(target: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch

  const result: Record<string, unknown> = isRecord(target) ? { ...target } : {}
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete result[key]
    else if (value !== undefined) result[key] = applyMergePatch(result[key], value)
  }
  return result
}

function matchesSelectors(object: unknown, query: Readonly<Record<string, string>>): boolean {
  return (
    matchesSelector(query['labelSelector'], (key) => getNestedField(object, 'metadata', 'labels', key)) &&
    matchesSelector(query['fieldSelector'], (path) => getNestedString(object, ...path.split('.')))
  )
}

/** Evaluates the requirements `key`, `!key`, `key=a`, `key!=a`, `key in (a,b)` and `key notin (a,b)`. */
function matchesSelector(selector: string | undefined, getValue: (key: string) => unknown): boolean {
  // Requirements are separated by the commas outside parentheses.
  const requirements = selector?.match(/(?:[^,(]|\([^)]*\))+/g) ?? []

  return requirements.every((requirement) => {
    const parts = /^(!?)([^\s!=]+)\s*(!=|==?|in\b|notin\b)?\s*\(?([^)]*)\)?$/.exec(requirement.trim())
    const [, not, key = '', operator = '', valueList = ''] = parts ?? []
    const values = valueList.split(/\s*,\s*/)

    const actual = getValue(key)
    const isMatch = operator === '' ? actual !== undefined : values.some((value) => value === actual)
    const isNegated = not === '!' || operator === '!=' || operator === 'notin'
    return isNegated ? !isMatch : isMatch
  })
}
