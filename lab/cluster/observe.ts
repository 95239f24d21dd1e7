// SPDX-License-Identifier: Apache-2.0
/** Waits for conditions on API objects. It uses watches, so that polling does not distort measurements. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Fault } from '../../src/lib/fault.ts'
import { notObserved } from '../wait.ts'
import type { ApiClient, List, Manifest } from './api-client.ts'

/** Identifies an API object by the REST path of its collection and its name. */
export type Place = Readonly<{ path: string; name: string }>

const DEADLINE_MS = 30_000

/**
 * Waits until `holds` is true for the object (undefined if it does not exist) and returns it. On timeout, throws an
 * error with `what` and the last observed state.
 */
export async function observed(
  client: ApiClient,
  { path, name }: Place,
  holds: (object: Manifest | undefined) => boolean,
  what: string,
): Promise<Manifest | undefined> {
  const query = `fieldSelector=${encodeURIComponent(`metadata.name=${name}`)}`
  const isTrue = (all: Objects) => holds(all.get(name))
  return (await observedAll(client, `${path}?${query}`, { holds: isTrue, what })).get(name)
}

/** Objects of a collection, keyed by name. Names should be unique across namespaces. */
export type Objects = ReadonlyMap<string, Manifest>

type Expectation = Readonly<{ holds: (objects: Objects) => boolean; what: string; deadlineMs?: number }>

/**
 * Waits until a condition holds for a collection and returns its objects. `path` may include a selector in its query
 * string.
 */
export async function observedAll(client: ApiClient, path: string, expectation: Expectation): Promise<Objects> {
  const { holds, what, deadlineMs = DEADLINE_MS } = expectation
  const objects = new Map<string, Manifest>()
  const { promise: late, resolve: giveUp } = Promise.withResolvers<'late'>()
  const timer = setTimeout(giveUp, deadlineMs, 'late')
  const list = await listed(client, path, deadlineMs)
  for (const item of list.items) objects.set(item.metadata.name, item)
  const leaving = new AbortController()
  const events = client.watch(path, list.metadata.resourceVersion, leaving.signal)
  try {
    while (!holds(objects)) {
      const next = await Promise.race([events.next(), late])
      if (next === 'late') throw notObserved(`${what}: not within ${deadlineMs / 1000} s; it is ${shown(objects)}`)
      if (next.done) throw notObserved(`${what}: the API server ended the watch; it is ${shown(objects)}`)
      const { type, object } = next.value
      if (type === 'DELETED') objects.delete(object.metadata.name)
      else if (type === 'ADDED' || type === 'MODIFIED') objects.set(object.metadata.name, object)
      else if (type === 'ERROR') throw notObserved(`${what}: the watch says ${JSON.stringify(object)}`)
    }
    return objects
  } finally {
    clearTimeout(timer)
    leaving.abort()
  }
}

/**
 * Lists a collection, retrying on HTTP 429. For about a second after a CRD is created, the API server may report that
 * storage "is (re)initializing".
 */
export async function listed(client: ApiClient, path: string, deadlineMs = DEADLINE_MS): Promise<List> {
  for (const end = performance.now() + deadlineMs; ; await sleep(100)) {
    try {
      return await client.list(path)
    } catch (thrown) {
      const isBusy = thrown instanceof Fault && thrown.kind.status === 429
      if (!isBusy || performance.now() > end) throw thrown
    }
  }
}

function shown(objects: Objects): string {
  return JSON.stringify(
    [...objects.values()].map(({ metadata, ...sections }) => ({ name: metadata.name, ...sections })),
  ).slice(0, 2000)
}
