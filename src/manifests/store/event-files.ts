// SPDX-License-Identifier: Apache-2.0
/**
 * Stores Events as files in `.status/events/<namespace>.<name>.<hash>.json`, keeping the newest MAX_EVENT_FILES. As in
 * Kubernetes, repetitions of the same reason and message for one object are aggregated into one Event with a count.
 */

import { hash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { convertCodeToApiReason } from '../../lib/event-condition-reason.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { asRecord } from '../../lib/unstructured.ts'
import { buildStatusFileName, type StatusFileStore } from './status-files.ts'

/**
 * Maximum number of Event files. Kubernetes expires Events after an hour; a limit by count bounds both disk usage and
 * listing time.
 */
export const MAX_EVENT_FILES = 1000

/** Writes aggregated Kubernetes Events as JSON files, for running without an API server. */
export class EventFileStore {
  readonly #files: StatusFileStore
  /** Paths of the Event files, least recently written first, or null if they have not been listed yet. */
  #paths: Set<string> | null = null

  constructor(files: StatusFileStore) {
    this.#files = files
  }

  /** Records an Event at the RFC 3339 time `now`. Throws OperationalError if the write fails. */
  write({ object, type, reason, message }: EventWrite, now: string): void {
    const { kind, namespace, name } = object

    // Repetitions of an Event have the same hash, so they go to the same file and raise its count.
    const identity = JSON.stringify([kind, namespace, name, type, reason, message])
    const digest = hash('sha256', identity).slice(0, 16)
    const path = join('events', buildStatusFileName(object, `.${digest}`))
    const { count, firstTimestamp = now } = this.#read(path)

    // The file is `<namespace>.<name>.<hash>.json`, and the Event's name is `<name>.<hash>`.
    const eventName = basename(path, '.json').slice(`${namespace}.`.length)

    this.#files.write(path, {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: eventName, namespace },
      involvedObject: { kind, namespace, name },
      type,
      reason: convertCodeToApiReason(reason),
      message,
      count: typeof count === 'number' ? count + 1 : 1,
      firstTimestamp,
      lastTimestamp: now,
      source: { component: 'metallb-controller' },
    })

    this.#evictOldest(path)
  }

  #read(path: string): Readonly<Record<string, unknown>> {
    try {
      return asRecord(JSON.parse(readFileSync(join(this.#files.root, path), 'utf8')))
    } catch {
      // The Event does not exist yet, or its file is corrupt.
      return {}
    }
  }

  #evictOldest(written: string): void {
    this.#paths ??= new Set(this.#listByAge())
    // Adding the path again moves it to the end of the set.
    this.#paths.delete(written)
    this.#paths.add(written)

    for (const path of this.#paths) {
      if (this.#paths.size <= MAX_EVENT_FILES) return
      this.#files.remove(path)
      this.#paths.delete(path)
    }
  }

  #listByAge(): string[] {
    const getModifiedMs = (path: string): number =>
      statSync(join(this.#files.root, path), { throwIfNoEntry: false })?.mtimeMs ?? 0
    const dated = this.#files.list('events').map((path) => ({ path, writtenMs: getModifiedMs(path) }))
    return dated.toSorted((a, b) => a.writtenMs - b.writtenMs).map(({ path }) => path)
  }
}
