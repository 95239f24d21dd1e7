// SPDX-License-Identifier: Apache-2.0
/**
 * Event recorder: writes the core/v1 Events that `kubectl describe` shows. A repeated message increments the count of
 * the existing Event, and a per-object token bucket rate limits Events. Requires the RBAC verbs `create` and `patch`,
 * as in MetalLB.
 */
import { randomBytes } from 'node:crypto'
import type { Clock } from '../lib/clock.ts'
import { type EventWrite, keyOfRef } from '../lib/object.ts'
import { countTokens, type TokenBucket } from '../lib/rate-limit.ts'
import { remember } from '../lib/remember.ts'
import { hasCode, type KubeRequest, MERGE_PATCH } from './api.ts'
import { EVENTS, pathOf } from './resource.ts'

/** Maximum number of Events cached for deduplication. Repeating an evicted Event creates a new one. */
const REMEMBERED = 1000
/** Maximum number of objects for which the Event rate limit is tracked. An evicted object starts with a full bucket. */
const WATCHED = 1000
/** Burst size and refill interval of the per-object token bucket for Events. Both match client-go. */
const BURST = 25
const REFILL_MS = 300_000
/** Maximum size of an Event message that the API server accepts. */
const MAX_MESSAGE_BYTES = 1024
const MAX_REASON_LENGTH = 128
/** Maximum length of the object name within an Event name, so that the suffix fits into the 253-character limit. */
const MAX_NAME_LENGTH = 200
const SUFFIX_BYTES = 8

const API_VERSIONS: Readonly<Record<string, string>> = {
  Service: 'v1',
  Node: 'v1',
  Pod: 'v1',
  Secret: 'v1',
  DaemonSet: 'apps/v1',
  BGPPeer: 'metallb.io/v1beta2',
}

export type RecorderOptions = Readonly<{
  clock: Clock
  /** Reporting component: `metallb-controller` or `metallb-speaker`. */
  component: string
  /** Name of the reporting node, or '' if unknown. */
  host: string
  /** Sends an API request. Throws KubeError. */
  send(request: KubeRequest): Promise<unknown>
}>

type Told = Readonly<{ name: string; namespace: string; count: number }>

/** Writes Kubernetes Events with deduplication and a per-object rate limit. */
export class EventRecorder {
  readonly #options: RecorderOptions
  readonly #told = new Map<string, Told>()
  readonly #allowances = new Map<string, TokenBucket>()

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  /** Records an Event unless the object's rate limit is exceeded. Throws KubeError only for retriable errors. */
  async write(event: EventWrite): Promise<void> {
    const left = this.#allowanceOf(event)
    if (left < 1) return
    const key = fingerprint(event)
    const known = this.#told.get(key)
    try {
      if (!known || !(await this.#repeat(key, known))) await this.#create(key, event)
      this.#spend(event, left)
    } catch (thrown) {
      // These errors are permanent, so the Event is dropped.
      if (hasCode(thrown, 'invalid', 'forbidden', 'notFound', 'conflict', 'alreadyExists')) return
      throw thrown
    }
  }

  /**
   * Increments the count of an existing Event. Returns false if the Event no longer exists (Events expire after an
   * hour).
   */
  async #repeat(key: string, { name, namespace, count }: Told): Promise<boolean> {
    const told = { name, namespace, count: count + 1 }
    const body = { count: told.count, lastTimestamp: this.#now() }
    try {
      await this.#options.send({
        method: 'PATCH',
        path: pathOf(EVENTS, { namespace, name }),
        contentType: MERGE_PATCH,
        body,
      })
    } catch (thrown) {
      if (!hasCode(thrown, 'notFound')) throw thrown
      this.#told.delete(key)
      return false
    }
    remember(this.#told, { key, value: told, most: REMEMBERED })
    return true
  }

  async #create(key: string, event: EventWrite): Promise<void> {
    const { component, host } = this.#options
    const namespace = event.object.namespace || 'default'
    const name = nameFor(event)
    const now = this.#now()
    const body = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name, namespace, ...(event.annotations && { annotations: event.annotations }) },
      involvedObject: {
        apiVersion: API_VERSIONS[event.object.kind] ?? 'metallb.io/v1beta1',
        ...event.object,
        ...(event.uid === undefined ? {} : { uid: event.uid }),
      },
      type: event.type,
      reason: event.reason.slice(0, MAX_REASON_LENGTH),
      message: shortened(event.message),
      count: 1,
      firstTimestamp: now,
      lastTimestamp: now,
      source: host === '' ? { component } : { component, host },
      reportingComponent: component,
      reportingInstance: host,
    }
    await this.#options.send({ method: 'POST', path: pathOf(EVENTS, { namespace }), body })
    remember(this.#told, { key, value: { name, namespace, count: 1 }, most: REMEMBERED })
  }

  /** Returns the number of Events that the rate limit currently allows for the event's object. */
  #allowanceOf({ object }: EventWrite): number {
    const before = this.#allowances.get(keyOfRef(object))
    return countTokens(before, { burst: BURST, refillMs: REFILL_MS }, this.#options.clock.monotonicMs())
  }

  #spend({ object }: EventWrite, left: number): void {
    const value = { tokens: left - 1, atMs: this.#options.clock.monotonicMs() }
    remember(this.#allowances, { key: keyOfRef(object), value, most: WATCHED })
  }

  #now(): string {
    return `${new Date(this.#options.clock.wallMs()).toISOString().slice(0, 19)}Z`
  }
}

function fingerprint({ object, uid = '', type, reason, message }: EventWrite): string {
  return JSON.stringify([object.kind, object.namespace, object.name, uid, type, reason, message])
}

/** Returns a unique Event name: the name of the involved object plus a random suffix. */
function nameFor({ object }: EventWrite): string {
  const name = object.name.slice(0, MAX_NAME_LENGTH).replace(/[^a-z0-9]+$/, '')
  return `${name}.${randomBytes(SUFFIX_BYTES).toString('hex')}`
}

function shortened(message: string): string {
  const bytes = Buffer.from(message)
  if (bytes.length <= MAX_MESSAGE_BYTES) return message
  return `${bytes
    .subarray(0, MAX_MESSAGE_BYTES - 4)
    .toString()
    .replace(/\uFFFD+$/, '')}…`
}
