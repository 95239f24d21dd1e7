// SPDX-License-Identifier: Apache-2.0
/**
 * Leader election with a coordination.k8s.io Lease. This file executes the actions of the state machine in
 * leader-election-fsm.ts. The leader renews the Lease; followers watch it, so they notice a release without polling.
 *
 * A Lease provides no fencing: a request that was in flight when leadership was lost may still succeed. This is
 * harmless, because `mayWrite` is checked immediately before each request and each write carries the resourceVersion it
 * is based on (see status-writer.ts).
 */
import type { Clock, Timer } from '../lib/clock.ts'
import { Fault } from '../lib/fault.ts'
import { supervise } from '../lib/supervise.ts'
import { fieldAt, fieldsOf, textAt } from '../lib/unchecked.ts'
import { hasCode, type KubeApi, KubeFault, type KubeRequest, orNull } from './api.ts'
import { LineScanner, parseItem } from './json-items.ts'
import {
  type Candidate,
  DURATION_MS,
  initialState,
  isSure,
  type LeaseAction,
  type LeaseEvent,
  type LeaseRecord,
  type LeaseState,
  RETRY_MS,
  step,
} from './lease-state.ts'
import { LEASES, pathOf } from './resource.ts'

/**
 * Timeout of a Lease request. It leaves time for two attempts per renewal, and the second may reach another API server.
 */
const REQUEST_TIMEOUT_MS = 1500
/** Maximum random delay added to timers, so that replicas do not attempt to acquire the Lease simultaneously. */
const JITTER_MS = 200
/** Server-side timeout of the Lease watch. The client-side idle timeout below is 30 s longer. */
const WATCH_SECONDS = 300
const WATCH_SILENCE_MS = (WATCH_SECONDS + 30) * 1000

export type LeaseOptions = Readonly<{
  api: KubeApi
  namespace: string
  name: string
  clock: Clock
  /** Returns milliseconds on a clock that keeps running while the machine is suspended. */
  bootMs(): number
  /** Returns a random number in [0, 1), used for jitter. */
  random(): number
}>

export type LeaseListener = Readonly<{
  onLead(): void
  /**
   * Called when leadership is lost: no later than when `mayWrite` becomes false, or as soon as a paused process
   * resumes.
   */
  onFollow(): void
  /** Called when another replica is observed to hold the Lease: at startup and whenever the holder changes. */
  onHolder?(identity: string): void
  /** Called for an error that will be retried. */
  onFault(fault: Error): void
}>

/** Elects one leader among the replicas by acquiring and renewing a Kubernetes Lease. */
export class LeaderElection {
  readonly #options: LeaseOptions
  #state: LeaseState
  #listener: LeaseListener | null = null
  #timer: Timer | null = null
  #releasing = false
  /** The holder last reported to the listener. */
  #named = ''
  readonly #known = Promise.withResolvers<void>()
  readonly #stopped = Promise.withResolvers<void>()
  /** Aborts the Lease watch, which neither a leader nor a stopped replica needs. */
  #watching = new AbortController()
  /** Wakes the watch loop. It is called when this replica steps down or stops. */
  #resume: () => void = () => {}

  /** Creates the elector. It sends no requests until `start` is called. */
  constructor(options: LeaseOptions) {
    this.#options = options
    this.#state = initialState({ identity: '', pod: '' })
  }

  /**
   * Starts campaigning for the Lease. Resolves when the leader is known, and waits indefinitely while the API server is
   * unavailable.
   */
  async start(self: Candidate, listener: LeaseListener): Promise<void> {
    if (this.#state.role === 'stopped') return
    this.#listener = listener
    this.#state = initialState(self)
    supervise('watch of the Lease', this.#follow())
    await this.#known.promise
  }

  /** Reports whether this replica holds the Lease and is within its renew deadline. */
  mayWrite(): boolean {
    return isSure(this.#state, this.#options.bootMs())
  }

  /**
   * Reports whether another replica is known to hold an unexpired Lease. It becomes false while the API server is
   * unavailable.
   */
  isHeldByAnother(): boolean {
    return this.#isFollowing && this.#options.bootMs() < this.#state.heldUntilMs
  }

  /**
   * Whether this replica was the holder when the Lease was last read. This can be true without leading, if a slow API
   * server accepts the writes but responds after the renew deadline.
   */
  get isNamedHolder(): boolean {
    return this.#state.record?.holder === this.#state.self.identity
  }

  /** The last observed holderIdentity of the Lease, or '' if there is none. */
  get holder(): string {
    return this.#state.record?.holder ?? ''
  }

  /** The acquireTime of the Lease, which is when the holder became leader, or '' if it is unknown. */
  get acquireTime(): string {
    return this.#state.record?.acquireTime ?? ''
  }

  /** Stops the election and releases the Lease if this replica holds it. A leader must finish its writes first. */
  async stop(): Promise<void> {
    this.#apply({ type: 'stop', atMs: this.#options.bootMs() })
    await this.#stopped.promise
  }

  #apply(event: LeaseEvent): void {
    const [state, actions] = step(this.#state, event)
    this.#state = state
    for (const action of actions) this.#carryOut(action)
    this.#nameHolder()
    const { role, record, writing } = state
    if (role !== 'follower' || (record && !writing)) this.#known.resolve()
  }

  #nameHolder(): void {
    const { record, self } = this.#state
    if (!record || record.holder === this.#named) return // An unknown holder has probably not changed.
    this.#named = record.holder
    if (this.#named !== '' && this.#named !== self.identity) this.#listener?.onHolder?.(this.#named)
  }

  #carryOut(action: LeaseAction): void {
    switch (action.type) {
      case 'read':
        return supervise('reading the Lease', this.#read())
      case 'take':
        return supervise('taking the Lease', this.#take(action.over))
      case 'release':
        return supervise('releasing the Lease', this.#release(action.record))
      case 'lead':
        this.#watching.abort()
        return this.#listener?.onLead()
      case 'follow':
        this.#resume()
        return this.#listener?.onFollow()
      case 'wake':
        return this.#wake(action.atMs)
      case 'stopped':
        this.#timer?.cancel()
        this.#watching.abort()
        this.#resume()
        if (!this.#releasing) this.#stopped.resolve()
    }
  }

  #wake(atMs: number): void {
    this.#timer?.cancel()
    this.#timer = null
    if (atMs === Number.POSITIVE_INFINITY) return
    const { clock, bootMs, random } = this.#options
    const delayMs = atMs - bootMs()
    this.#timer = clock.after(delayMs > 0 ? delayMs + random() * JITTER_MS : 0, () => {
      this.#apply({ type: 'due', atMs: bootMs() })
    })
  }

  /**
   * Reads the Lease and feeds the result to the state machine. Returns null if it does not exist, and undefined if the
   * request failed.
   */
  async #read(): Promise<LeaseRecord | null | undefined> {
    const { bootMs } = this.#options
    try {
      const record = await orNull(this.#request({ method: 'GET', path: this.#path() }).then(recordOf))
      this.#apply({ type: 'seen', record, atMs: bootMs() })
      return record
    } catch (thrown) {
      this.#fault(thrown)
      this.#apply({ type: 'unread', atMs: bootMs() })
      return undefined
    }
  }

  async #take(over: LeaseRecord | null): Promise<void> {
    const { bootMs } = this.#options
    const { identity } = this.#state.self
    const sentMs = bootMs()
    const renews = over?.holder === identity
    const transitions = over ? Math.min(over.transitions + (renews ? 0 : 1), MOST_TRANSITIONS) : 0
    try {
      const acquireTime = (renews && this.#state.role === 'leader' && over.acquireTime) || this.#now()
      const answer = await this.#write(over, { holder: identity, durationMs: DURATION_MS, transitions, acquireTime })
      this.#apply({ type: 'written', record: recordOf(answer), sentMs, atMs: bootMs() })
    } catch (thrown) {
      // Another client has updated, created or deleted the Lease in the meantime.
      if (hasCode(thrown, 'conflict', 'alreadyExists', 'notFound')) {
        return this.#apply({ type: 'outrun', atMs: bootMs() })
      }
      this.#fault(thrown)
      const restMs = (thrown instanceof KubeFault && thrown.kind.retryAfterMs) || 0
      this.#apply({ type: 'failed', atMs: bootMs(), restMs })
    }
  }

  async #release(record: LeaseRecord): Promise<void> {
    this.#releasing = true
    try {
      await this.#write(record, { ...record, holder: '', durationMs: 1000 })
    } catch (thrown) {
      this.#fault(thrown) // The other replicas then wait for the Lease to expire.
    }
    this.#stopped.resolve()
  }

  #write(over: LeaseRecord | null, record: Omit<LeaseRecord, 'resourceVersion'>): Promise<unknown> {
    const { name, namespace } = this.#options
    const resourceVersion = over ? { resourceVersion: over.resourceVersion } : {}
    const body = {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: { name, namespace, ...resourceVersion },
      spec: {
        holderIdentity: record.holder,
        leaseDurationSeconds: Math.round(record.durationMs / 1000),
        leaseTransitions: record.transitions,
        acquireTime: record.acquireTime,
        renewTime: this.#now(),
      },
    }
    return over
      ? this.#request({ method: 'PUT', path: this.#path(), body })
      : this.#request({ method: 'POST', path: pathOf(LEASES, { namespace }), body })
  }

  /** Reads and watches the Lease whenever this replica is a follower, until it stops. */
  async #follow(): Promise<void> {
    const { clock, random } = this.#options
    while (this.#state.role !== 'stopped') {
      if (this.#state.role === 'leader') {
        await new Promise<void>((resolve) => (this.#resume = resolve))
        continue
      }
      try {
        const record = await this.#read()
        if (record !== undefined && this.#isFollowing) await this.#watch(record)
      } catch (thrown) {
        this.#fault(thrown)
      }
      if (!this.#isFollowing) continue
      const pauseMs = (RETRY_MS / 2) * (1 + random())
      await new Promise<void>((resolve) => {
        this.#resume = resolve
        clock.after(pauseMs, resolve)
      })
    }
  }

  /** Runs one watch of the Lease, until the API server closes it or this replica is no longer a follower. */
  async #watch(from: LeaseRecord | null): Promise<void> {
    const { api, name, namespace, bootMs } = this.#options
    const query = {
      watch: 'true',
      fieldSelector: `metadata.name=${name}`,
      timeoutSeconds: String(WATCH_SECONDS),
      ...(from ? { resourceVersion: from.resourceVersion } : {}),
    }
    const lines = new LineScanner()
    const path = pathOf(LEASES, { namespace })
    this.#watching = new AbortController()
    const { signal } = this.#watching
    for await (const chunk of api.stream({ method: 'GET', path, query, timeoutMs: WATCH_SILENCE_MS, signal })) {
      for (const line of lines.feed(chunk)) {
        const event = fieldsOf(parseItem(line))
        if (event['type'] === 'ERROR') return
        const seen = event['type'] === 'DELETED' ? null : recordOf(event['object'])
        this.#apply({ type: 'seen', record: seen, atMs: bootMs() })
      }
    }
  }

  get #isFollowing(): boolean {
    return this.#state.role === 'follower'
  }

  #request(request: KubeRequest): Promise<unknown> {
    return this.#options.api.request({ ...request, timeoutMs: REQUEST_TIMEOUT_MS })
  }

  #path(): string {
    const { name, namespace } = this.#options
    return pathOf(LEASES, { namespace, name })
  }

  /** Returns the current time as a Kubernetes MicroTime, which requires six fractional digits. */
  #now(): string {
    return new Date(this.#options.clock.wallMs()).toISOString().replace('Z', '000Z')
  }

  #fault(thrown: unknown): void {
    if (!(thrown instanceof Fault)) throw thrown
    if (hasCode(thrown, 'aborted')) return
    if (hasCode(thrown, 'unauthorized', 'forbidden', 'notFound', 'invalid')) this.#known.resolve()
    this.#listener?.onFault(thrown)
  }
}

/**
 * Maximum value of leaseTransitions (int32). If it was edited to this value, an increment would be rejected and no
 * replica could take over.
 */
const MOST_TRANSITIONS = 2 ** 31 - 1

/** Parses a Lease object. It may have been edited by hand, so invalid fields are treated as missing. */
function recordOf(lease: unknown): LeaseRecord {
  const spec = fieldsOf(fieldAt(lease, 'spec'))
  const seconds = spec['leaseDurationSeconds']
  const transitions = spec['leaseTransitions']
  return {
    holder: textAt(spec, 'holderIdentity'),
    durationMs: typeof seconds === 'number' && seconds > 0 ? seconds * 1000 : DURATION_MS,
    transitions: typeof transitions === 'number' ? transitions : 0,
    acquireTime: textAt(spec, 'acquireTime'),
    resourceVersion: textAt(lease, 'metadata', 'resourceVersion'),
  }
}
