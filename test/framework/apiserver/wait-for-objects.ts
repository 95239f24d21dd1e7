// SPDX-License-Identifier: Apache-2.0
/** Waits for conditions on API objects. It uses watches, so that polling does not distort measurements. */
import { setTimeout as sleep } from 'node:timers/promises'
import { OperationalError } from '../../../src/lib/errors.ts'
import { createExpectationError } from '../netns/poll.ts'
import type { ApiClient, Manifest, ManifestList } from './api-client.ts'

/** Identifies an API object by the REST path of its collection and its name. */
export type ObjectLocation = Readonly<{ path: string; name: string }>

const DEFAULT_TIMEOUT_MS = 30_000
const RETRY_INTERVAL_MS = 100
const MAX_STATE_CHARACTERS = 2000

/**
 * Waits until `holds` is true for the object (undefined if it does not exist) and returns it. On timeout, throws an
 * error with `what` and the last observed state.
 */
export async function waitForObject(
  client: ApiClient,
  { path, name }: ObjectLocation,
  holds: (object: Manifest | undefined) => boolean,
  what: string,
): Promise<Manifest | undefined> {
  const query = `fieldSelector=${encodeURIComponent(`metadata.name=${name}`)}`
  const holdsForObject = (objects: ObjectsByName) => holds(objects.get(name))
  const matching = await waitForObjects(client, `${path}?${query}`, { holds: holdsForObject, what })
  return matching.get(name)
}

/** Objects of a collection, keyed by name. Names should be unique across namespaces. */
export type ObjectsByName = ReadonlyMap<string, Manifest>

type Expectation = Readonly<{ holds: (objects: ObjectsByName) => boolean; what: string; deadlineMs?: number }>

/**
 * Waits until a condition holds for a collection and returns its objects. `path` may include a selector in its query
 * string.
 */
export async function waitForObjects(
  client: ApiClient,
  path: string,
  expectation: Expectation,
): Promise<ObjectsByName> {
  const { holds, what, deadlineMs = DEFAULT_TIMEOUT_MS } = expectation
  const objects = new Map<string, Manifest>()
  const { promise: timedOut, resolve: giveUp } = Promise.withResolvers<'late'>()
  const timer = setTimeout(giveUp, deadlineMs, 'late')

  const list = await listWithRetry(client, path, deadlineMs)
  for (const item of list.items) objects.set(item.metadata.name, item)

  const abortController = new AbortController()
  const events = client.watch(path, list.metadata.resourceVersion, abortController.signal)
  try {
    while (!holds(objects)) {
      const next = await Promise.race([events.next(), timedOut])
      if (next === 'late') {
        throw createExpectationError(
          `${what}: timed out after ${deadlineMs / 1000} s; last state: ${formatObjects(objects)}`,
        )
      }
      if (next.done) {
        throw createExpectationError(`${what}: the API server closed the watch; last state: ${formatObjects(objects)}`)
      }

      const { type, object } = next.value
      if (type === 'DELETED') objects.delete(object.metadata.name)
      else if (type === 'ADDED' || type === 'MODIFIED') objects.set(object.metadata.name, object)
      else if (type === 'ERROR') throw createExpectationError(`${what}: watch error: ${JSON.stringify(object)}`)
    }
    return objects
  } finally {
    clearTimeout(timer)
    abortController.abort()
  }
}

/**
 * Lists a collection, retrying on HTTP 429. For about a second after a CRD is created, the API server may report that
 * storage "is (re)initializing".
 */
export async function listWithRetry(
  client: ApiClient,
  path: string,
  deadlineMs = DEFAULT_TIMEOUT_MS,
): Promise<ManifestList> {
  const endMs = performance.now() + deadlineMs
  for (;;) {
    try {
      return await client.list(path)
    } catch (thrown) {
      const isBusy = thrown instanceof OperationalError && thrown.kind.status === 429
      if (!isBusy || performance.now() > endMs) throw thrown
    }

    await sleep(RETRY_INTERVAL_MS)
  }
}

function formatObjects(objects: ObjectsByName): string {
  const summaries = [...objects.values()].map(({ metadata, ...sections }) => ({ name: metadata.name, ...sections }))
  return JSON.stringify(summaries).slice(0, MAX_STATE_CHARACTERS)
}
