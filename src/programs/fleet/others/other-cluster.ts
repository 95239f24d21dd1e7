// SPDX-License-Identifier: Apache-2.0
/**
 * Watches one remote cluster: polls the Lease of its fleet controller, and caches its GlobalServices and pools with
 * bounded memory.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Fingerprints, fingerprintsOf } from '../../../fleet/fingerprint.ts'
import type { MemberProblem } from '../../../fleet/problems.ts'
import { type FleetStatus, reportOf, statusOf } from '../../../fleet/report.ts'
import { KubeFault, type KubeRequest } from '../../../kube/api.ts'
import { openClient } from '../../../kube/client.ts'
import type { KubeConfig } from '../../../kube/config.ts'
import { GLOBAL_SERVICES, IP_ADDRESS_POOLS, LEASES, pathOf } from '../../../kube/resource.ts'
import { type KubeSource, openSource } from '../../../kube/source.ts'
import { Versions } from '../../../kube/versions.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { type KubeObject, type ObjectEvent } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { fieldAt, fieldsOf, listAt, textAt } from '../../../lib/unchecked.ts'
import { VERSION } from '../../../lib/version.ts'
import { SHARED } from '../../../model/fleet.ts'
import { withoutRequest } from '../../daemon/fault-log.ts'
import { accessProblem, afterReading, isAlive, isAnswering, type LeaseReading, LOST_MS, unread } from './liveness.ts'

export const LEASE = 'metallb-fleet'
const INTERVAL_MS = 1000
const TIMEOUT_MS = 1000
/**
 * Maximum number of GlobalServices cached per remote cluster. It exceeds any real fleet and keeps a hostile cluster
 * from exhausting memory.
 */
const MOST_GLOBAL_SERVICES = 5000
const MOST_POOLS = 500
/** Maximum number of address ranges stored per remote pool. */
const MOST_RANGES = 200
/**
 * Maximum size of one remote object in bytes. etcd accepts at most 1.5 MiB, and a parsed object may need 40 times its
 * size in memory.
 */
const MOST_ANSWER_BYTES = 2 * 2 ** 20
/**
 * Maximum size in bytes of a list with all its pages, or of a watch, which is then restarted. The limit for pools is
 * lower because their ranges need more memory.
 */
const [MOST_BYTES, MOST_POOL_BYTES] = [64 * 2 ** 20, 16 * 2 ** 20]
/**
 * Maximum number of remote GlobalServices whose hostnames are also served locally, and maximum length of their specs as
 * JSON. The others are served only by the clusters that have them.
 */
const [MOST_NAMED, LONGEST_SPEC] = [1000, 2048]
/** Minimum number of bytes charged per list page, because a hostile server could send empty pages without end. */
const LEAST_BYTES = 2 ** 14
/** Maximum combined length of a remote object's namespace, name and resourceVersion. */
const LONGEST_KEY = 400
const LONGEST_RANGE = 100
const LONGEST_TIME = 40

/** The cached part of a GlobalService in a remote cluster. */
export type Said = Readonly<{
  /** The parsed status, or null if none has been written yet. */
  status: FleetStatus | null
  /** The `acquireTime` of the Lease under which the status was written, or '' if that release does not report it. */
  leaderSince: string
  /** Fingerprints of the remote spec. */
  fingerprints: Fingerprints
  /** The object with its spec, or null if the spec has no hostnames or was not stored. */
  named: KubeObject | null
}>

export type OtherClusterOptions = Readonly<{
  name: string
  access: KubeConfig
  /** Namespace of the remote cluster's Lease and pools. */
  namespace: string
  clock: Clock
  log: Log
  /** Called when the GlobalService `namespace/name` changes, or with null if anything may have changed. */
  onChange(service: string | null): void
}>

/** Connection to one remote cluster, with its liveness and a cache of its GlobalServices and pools. */
export class OtherCluster {
  readonly #options: OtherClusterOptions
  readonly #api: ReturnType<typeof openClient>
  readonly #source: KubeSource
  readonly #closing = new AbortController()
  readonly #said = new Map<string, Said>()
  readonly #pools = new Map<string, KubeObject>()
  /** GlobalServices whose status was written by a leader that has been observed since contact was established. */
  readonly #confirmed = new Set<string>()
  /** The `acquireTime` of the remote fleet controller's Lease. */
  #leaderSince = ''
  #liveness
  /** Whether the cache has been synced since the cluster was last unreachable. */
  #isFresh = false
  /** Whether the initial list has completed. */
  #isRead = false
  /** Monotonic time since which `#isFresh` has been false. */
  #staleMs: number
  /** Whether the informers have been started. */
  #isFollowed = false
  /** Why the last attempt to read the cluster's objects failed. */
  #hindrance = { isRefused: false, why: 'their list does not arrive' }
  /** Bytes received in the last list or watch, keyed by request path. */
  readonly #bytes = new Map<string, number>()
  #state = ''

  /** Throws OperationalError if the credentials are unusable. */
  constructor(options: OtherClusterOptions) {
    const { access, namespace, clock, log, name } = options
    this.#options = options
    this.#staleMs = clock.monotonicMs()
    this.#liveness = unread(this.#staleMs)
    const api = openClient(access, { userAgent: `metallb-fleet/${VERSION}`, maxAnswerBytes: MOST_ANSWER_BYTES })
    this.#api = api
    this.#source = openSource({
      api: {
        maxObjectBytes: MOST_ANSWER_BYTES,
        request: (request) => api.request(request),
        stream: (request) => this.#stream(request),
        close: () => api.close(),
      },
      versions: new Versions(),
      wanted: [
        { resource: GLOBAL_SERVICES, most: MOST_GLOBAL_SERVICES, keep: partOf },
        { resource: IP_ADDRESS_POOLS, namespace, most: MOST_POOLS, keep: partOf },
      ],
      log: logOf(name, log, () => this.problem !== null),
      clock,
      random: Math.random,
    })
    supervise(`watching the Lease of the cluster ${name}`, this.#follow())
  }

  /** Why the cluster's statuses cannot be used, or null if they can or its state is not known yet. */
  get problem(): MemberProblem | null {
    const { name, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const problem = accessProblem(name, this.#liveness, nowMs)
    if (problem || this.#isFresh) return problem
    const { isRefused, why } = this.#hindrance
    // An API server that has just started denies access for a few seconds.
    const mayPass = nowMs - this.#staleMs < LOST_MS && !(isRefused && !this.#isRead)
    if (mayPass) return null
    const objects = 'GlobalServices and IPAddressPools'
    return isRefused
      ? { code: 'credentialsRefused', message: `cluster ${name} does not let us read its ${objects}: ${why}` }
      : { code: 'clusterUnreachable', message: `the ${objects} of cluster ${name} cannot be read: ${why}` }
  }

  /** Whether the cluster's API server responds. */
  get isAnswering(): boolean {
    return isAnswering(this.#liveness)
  }

  /** Whether the cluster's fleet controller is alive and the cache is fresh, so that its statuses can be used. */
  get isAlive(): boolean {
    return this.#isFresh && isAlive(this.#liveness, this.#options.clock.monotonicMs())
  }

  /** Whether all of the cluster's GlobalServices are cached: it is alive and below the storage limit. */
  get isFullyRead(): boolean {
    return this.isAlive && this.#said.size < MOST_GLOBAL_SERVICES
  }

  /** Remote clock minus local clock, in ms. */
  get clockMs(): number {
    return this.#liveness.clockMs
  }

  /** The cluster's IPAddressPools, trimmed to the fields needed for the overlap check. */
  get pools(): readonly KubeObject[] {
    return [...this.#pools.values()]
  }

  /** The `namespace/name` of each of the cluster's GlobalServices. */
  get services(): Iterable<string> {
    return this.#said.keys()
  }

  /** Returns the cached copy of the GlobalService `namespace/name`, even if the cluster is no longer alive. */
  said(service: string): Said | undefined {
    return this.#said.get(service)
  }

  /**
   * Returns whether the cluster's status of a GlobalService is current. After an outage, its API server serves a stale
   * status until the leader rewrites it.
   */
  confirms(service: string): boolean {
    return this.#confirmed.has(service)
  }

  close(): void {
    this.#closing.abort()
    supervise('leaving a cluster', this.#source.stop())
    this.#api.close()
  }

  async #read(): Promise<void> {
    await this.#source.start({ onEvents: (events) => this.#take(events), onProblems: () => {} })
    this.#isRead = true
    this.#isFresh = true
    this.#compare()
  }

  async #follow(): Promise<void> {
    const { clock } = this.#options
    const { signal } = this.#closing
    while (!signal.aborted) {
      const beganMs = clock.monotonicMs()
      const reading = await this.#readLease()
      if (signal.aborted) return
      const wasAnswering = this.isAnswering
      this.#liveness = afterReading(this.#liveness, reading, clock.monotonicMs())
      if (reading.ok && !this.#isFresh && (await this.#mayRead()) && !this.#isFollowed) {
        this.#isFollowed = true
        supervise('reading a cluster', this.#read())
      }
      // Retry every second: an API server that has just started denies access at first, and a reflector would back off
      // for several seconds.
      const isDoubtful = !wasAnswering || !this.#isFresh
      if (reading.ok && this.#isRead && isDoubtful) supervise('reading a cluster again', this.#refresh())
      this.#compare()
      await sleep(clock, Math.max(0, beganMs + INTERVAL_MS - clock.monotonicMs()), signal)
    }
  }

  /** Relists the cluster's objects. They may have changed while it was unreachable, and the watches may be dead. */
  async #refresh(): Promise<void> {
    if (this.#isFresh) this.#staleMs = this.#options.clock.monotonicMs()
    this.#isFresh = false
    await this.#source.refresh()
    this.#isFresh = true
    this.#compare()
  }

  async *#stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const { path, query } = request
    const most = path.endsWith(GLOBAL_SERVICES.plural) ? MOST_BYTES : MOST_POOL_BYTES
    let bytes = LEAST_BYTES + ((query?.['continue'] && this.#bytes.get(path)) || 0)
    for await (const chunk of this.#api.stream(request)) {
      bytes += chunk.length
      this.#bytes.set(path, bytes)
      if (bytes > most) {
        this.#hindrance = { isRefused: false, why: `it sends more than ${most / 2 ** 20} MiB` }
        throw new KubeFault({ code: 'unavailable', status: 200, retryAfterMs: null }, this.#hindrance.why)
      }
      yield chunk
    }
  }

  /**
   * Returns whether the cluster's GlobalServices and pools can be listed, and records the error if not. It runs before
   * the informers start, to avoid repeated errors, and while the cache is stale, to find the cause.
   */
  async #mayRead(): Promise<boolean> {
    const { signal } = this.#closing
    const { namespace } = this.#options
    const about = { method: 'GET', query: { limit: '1' }, timeoutMs: TIMEOUT_MS, signal } as const
    const paths = [pathOf(GLOBAL_SERVICES), pathOf(IP_ADDRESS_POOLS, { namespace })]
    try {
      await Promise.all(paths.map((path) => this.#api.request({ ...about, path })))
      return true
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      this.#hindrance = { isRefused: REFUSALS.has(thrown.kind.code), why: withoutRequest(thrown.message) }
      return false
    }
  }

  async #readLease(): Promise<LeaseReading> {
    const path = pathOf(LEASES, { namespace: this.#options.namespace, name: LEASE })
    const { signal } = this.#closing
    try {
      const lease = await this.#api.request({ method: 'GET', path, timeoutMs: TIMEOUT_MS, signal })
      this.#leaderSince = textAt(lease, 'spec', 'acquireTime').slice(0, LONGEST_TIME)
      return { ok: true, renewTime: textAt(lease, 'spec', 'renewTime'), wallMs: this.#options.clock.wallMs() }
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      const { code } = thrown.kind
      if (code === 'notFound') return { ok: true, renewTime: '', wallMs: 0 }
      const refused = code === 'unauthorized' || code === 'forbidden'
      return { ok: false, refused, why: withoutRequest(thrown.message) }
    }
  }

  #compare(): void {
    const state = `${this.isAlive} ${this.isAnswering} ${this.problem?.code} ${this.#leaderSince}`
    if (state === this.#state) return
    this.#state = state
    for (const key of this.#said.keys()) this.#confirm(key)
    this.#tell(null)
  }

  /**
   * Updates whether a GlobalService's status is confirmed. A confirmed status stays confirmed while the next leader
   * takes over.
   */
  #confirm(key: string): void {
    const said = this.#said.get(key)
    if (!said || !this.isAlive) this.#confirmed.delete(key)
    else if (said.leaderSince === '' || said.leaderSince === this.#leaderSince) this.#confirmed.add(key)
  }

  #take(events: readonly ObjectEvent[]): void {
    for (const { type, object } of events) {
      if (object.kind === IP_ADDRESS_POOLS.kind) {
        this.#takePool(object, type === 'deleted')
        continue
      }
      const key = `${object.metadata.namespace}/${object.metadata.name}`
      if (type === 'deleted') this.#said.delete(key)
      else this.#said.set(key, parseSaid(object, this.#said.has(key) || this.#said.size < MOST_NAMED))
      this.#confirm(key)
      this.#tell(key)
    }
  }

  #takePool(object: KubeObject, isGone: boolean): void {
    const { name } = object.metadata
    const before = this.#pools.get(name)
    if (isGone) this.#pools.delete(name)
    else this.#pools.set(name, object)
    // The status of a pool changes with each allocation, so status-only updates are ignored.
    if (!isGone && isDeepStrictEqual(comparedIn(before), comparedIn(object))) return
    this.#tell(null)
    if (isGone || listAt(object.spec, 'addresses').length < MOST_RANGES) return
    const message = `pool ${name} of cluster ${this.#options.name} has more than ${MOST_RANGES - 1} ranges; the rest is not compared with ours`
    this.#options.log.warn(message, { details: { cluster: this.#options.name } })
  }

  #tell(service: string | null): void {
    if (!this.#closing.signal.aborted) this.#options.onChange(service)
  }
}

const REFUSALS: ReadonlySet<string> = new Set(['unauthorized', 'forbidden', 'notFound'])

/**
 * Trims a remote GlobalService or IPAddressPool to fields of bounded size before it is cached. A GlobalService keeps
 * its spec fingerprints, and its spec only if that has hostnames and is small. Returns null if the object's name is too
 * long.
 */
export function partOf(object: KubeObject): KubeObject | null {
  const { apiVersion, kind, metadata, spec, status } = object
  const { namespace, name, resourceVersion = '', annotations } = metadata
  if (`${namespace}${name}${resourceVersion}`.length > LONGEST_KEY) return null
  const shared = annotations[SHARED] === 'true' ? { [SHARED]: 'true' } : {}
  const part = { apiVersion, kind, metadata: { namespace, name, resourceVersion, labels: {}, annotations: shared } }
  if (kind === GLOBAL_SERVICES.kind) {
    const hasNames = listAt(spec, 'hostnames').length > 0 && JSON.stringify(spec).length <= LONGEST_SPEC
    return {
      ...part,
      spec: { fingerprints: fingerprintsOf(object), ...(hasNames && { named: spec }) },
      status: briefStatus(status),
    }
  }
  // Remote objects are unvalidated, so only values of the expected type are kept.
  const ranges = listAt(spec, 'addresses').filter((text) => typeof text === 'string' && text.length <= LONGEST_RANGE)
  return { ...part, spec: { addresses: ranges.slice(0, MOST_RANGES) } }
}

/** Parses a GlobalService that `trimRemoteObject` has trimmed. Its spec is stored only if `keepsSpec` is true. */
export function parseSaid(object: KubeObject, keepsSpec: boolean): Said {
  const { spec, status } = object
  const named = keepsSpec ? fieldAt(spec, 'named') : undefined
  return {
    status: reportOf(status),
    leaderSince: textAt(status, 'leaderSince'),
    fingerprints: fieldsOf(fieldAt(spec, 'fingerprints')),
    named: named === undefined ? null : { ...object, spec: named },
  }
}

/**
 * Trims a remote status to what the cluster reports about itself, plus the health that it observes for the other
 * members.
 */
function briefStatus(status: unknown): unknown {
  const said = reportOf(status)
  if (!said) return null
  const { report, addresses, problems } = said
  const isOwn = ([name]: readonly [string, unknown]) => name === report.cluster
  const sightings = new Map([...report.sightings].map(([name, { health }]) => [name, { health, sinceMs: 0, why: '' }]))
  const own = { addresses: new Map([...addresses].filter(isOwn)), problems: new Map([...problems].filter(isOwn)) }
  const since = textAt(status, 'leaderSince')
  const brief = statusOf({ ...said, ...own, report: { ...report, sightings } })
  return { ...brief, leaderSince: since.length <= LONGEST_TIME ? since : '' }
}

/**
 * Returns a logger that prefixes messages with the cluster name. Everything is demoted to debug level, except errors
 * while the cluster has no known problem, because connectivity changes are logged elsewhere.
 */
function logOf(name: string, log: Log, isTroubled: () => boolean): Log {
  const quietly: Log['info'] = (msg, fields) => log.debug?.(`cluster ${name}: ${msg}`, fields)
  const error: Log['error'] = (msg, fields) => {
    if (isTroubled()) quietly(msg, fields)
    else log.error(`cluster ${name}: ${msg}`, fields)
  }
  return { error, warn: quietly, info: quietly, debug: log.debug && quietly }
}

function comparedIn(pool: KubeObject | undefined): readonly unknown[] {
  return [pool?.metadata.annotations, pool?.spec]
}
