// SPDX-License-Identifier: Apache-2.0
/**
 * Watches one remote cluster: polls the Lease of its fleet controller, and caches its GlobalServices and pools with
 * bounded memory.
 */

import { isDeepStrictEqual } from 'node:util'
import type { V1LeaseSpec } from '@kubernetes/client-node'
import * as v from 'valibot'
import { KubeError, type KubeErrorCode, type KubeRequest } from '../../../../kube/api.ts'
import { GLOBAL_SERVICES, IP_ADDRESS_POOLS, LEASES } from '../../../../kube/api-resources.ts'
import { createKubeClient } from '../../../../kube/client.ts'
import type { KubeConfig } from '../../../../kube/config.ts'
import { createInformerSet, type KubeInformerSet } from '../../../../kube/informer-set.ts'
import { getRequiredObject, listPage } from '../../../../kube/objects.ts'
import { ResourceVersionTracker } from '../../../../kube/resource-versions.ts'
import { runInBackground } from '../../../../lib/background-task.ts'
import { type Clock, sleep } from '../../../../lib/clock.ts'
import { type KubeObject, type ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import type { Log } from '../../../../lib/log.ts'
import { VERSION } from '../../../../lib/version.ts'
import { MULTI_CLUSTER_POOL_ANNOTATION } from '../../../../model/fleet/fleet-annotations.ts'
import { FLEET_CONTROLLER_LEASE } from '../../../../model/fleet/fleet-objects.ts'
import type {
  GlobalServiceSpec,
  GlobalServiceStatus,
  IPAddressPoolSpec,
} from '../../../../model/resources.generated.ts'
import {
  type EntriesOf,
  firstValidStrings,
  lenientObject,
  RawList,
  RawObject,
  RawText,
  RawValue,
} from '../../../../model/schema.ts'
import {
  CLUSTER_LIVENESS_TIMEOUT_MS,
  createClusterLiveness,
  explainClusterNotAlive,
  isApiServerResponding,
  isClusterAlive,
  type RemoteLeaderLeaseReadResult,
  updateClusterLiveness,
} from '../../policy/cluster-liveness.ts'
import { ALL_GLOBAL_SERVICES } from '../../policy/global-service.ts'
import {
  type MemberClusterStatus,
  parseGlobalServiceStatus,
  serializeGlobalServiceStatus,
} from '../../policy/global-service-status-codec.ts'
import type { MemberProblem } from '../../policy/member-problems.ts'
import { computeSpecFingerprints, type SpecFingerprints } from '../../policy/spec-fingerprint.ts'

const INTERVAL_MS = 1000
const TIMEOUT_MS = 1000
/**
 * Maximum number of GlobalServices cached per remote cluster. It exceeds any real fleet and keeps a hostile cluster
 * from exhausting memory.
 */
const MAX_GLOBAL_SERVICES = 5000
const MAX_POOLS = 500
/** Maximum number of address ranges stored per remote pool. */
const MAX_RANGES_PER_POOL = 200
/**
 * Maximum size of one remote object in bytes. etcd accepts at most 1.5 MiB, and a parsed object may need 40 times its
 * size in memory.
 */
const MAX_OBJECT_BYTES = 2 * 2 ** 20
/** Maximum size in bytes of a list with all its pages, or of a watch. A watch that reaches the limit is restarted. */
const MAX_LIST_BYTES = 64 * 2 ** 20
/** The same limit for pools. It is lower because their ranges need more memory. */
const MAX_POOL_LIST_BYTES = 16 * 2 ** 20
/**
 * Maximum number of remote GlobalServices whose hostnames are also served locally. The other hostnames are served only
 * by the clusters that have them.
 */
const MAX_STORED_SPECS = 1000
/** Maximum length as JSON of a remote spec whose hostnames are also served locally. */
const MAX_SPEC_LENGTH = 2048
/** Number of extra bytes charged per list page, because a hostile server could send empty pages without end. */
const PAGE_OVERHEAD_BYTES = 2 ** 14
/** Maximum combined length of a remote object's namespace, name and resourceVersion. */
const MAX_KEY_LENGTH = 400
const MAX_RANGE_LENGTH = 100
const MAX_TIMESTAMP_LENGTH = 40

/** The cached part of a GlobalService in a remote cluster. */
export type RemoteGlobalService = Readonly<{
  /** The parsed status, or null if none has been written yet. */
  status: MemberClusterStatus | null
  /**
   * The `acquireTime` of the Lease under which the status was written. It is '' if the version of the remote fleet
   * controller does not report it.
   */
  leaderSince: string
  /** Fingerprints of the remote spec. */
  fingerprints: SpecFingerprints
  /** The object with its spec, or null if the spec has no hostnames or was not stored. */
  storedObject: KubeObject | null
}>

export type RemoteClusterOptions = Readonly<{
  name: string
  access: KubeConfig
  /** Namespace of the remote cluster's Lease and pools. */
  namespace: string
  clock: Clock
  log: Log
  /** Called with the `namespace/name` of a GlobalService that has changed, or with ALL_GLOBAL_SERVICES. */
  onChange(service: string): void
}>

/** The properties of a remote cluster on which all GlobalServices depend. */
type NotifiedState = Readonly<{
  isAlive: boolean
  isResponding: boolean
  problemCode: MemberProblem['code'] | undefined
  leaderSince: string
}>

const LeaderLease = lenientObject({
  spec: lenientObject({ acquireTime: RawText, renewTime: RawText } satisfies EntriesOf<V1LeaseSpec>),
})
const PoolSpec = lenientObject({
  addresses: firstValidStrings((text) => (text.length <= MAX_RANGE_LENGTH ? text : undefined), MAX_RANGES_PER_POOL),
} satisfies EntriesOf<IPAddressPoolSpec>)
const SpecHostnames = lenientObject({ hostnames: RawList } satisfies EntriesOf<GlobalServiceSpec>)
/** The spec of a GlobalService after `trimRemoteObject`. `originalSpec` is kept only if DNS needs its hostnames. */
const TrimmedSpec = lenientObject({ fingerprints: RawObject, originalSpec: RawValue })
const LeaderStatus = lenientObject({ leaderSince: RawText } satisfies EntriesOf<GlobalServiceStatus>)

/** Connection to one remote cluster, with its liveness and a cache of its GlobalServices and pools. */
export class RemoteCluster {
  readonly #options: RemoteClusterOptions
  readonly #api: ReturnType<typeof createKubeClient>
  readonly #source: KubeInformerSet
  readonly #closing = new AbortController()
  readonly #globalServices = new Map<string, RemoteGlobalService>()
  readonly #pools = new Map<string, KubeObject>()
  /** GlobalServices whose status was written by a leader that has been observed since contact was established. */
  readonly #confirmed = new Set<string>()
  /** The `acquireTime` of the remote fleet controller's Lease. */
  #leaderSince = ''
  #liveness
  /** Whether the cache has been synced since the cluster was last unreachable. */
  #isFresh = false
  /** Whether the initial list has completed. */
  #hasSynced = false
  /** Monotonic time since which `#isFresh` has been false. */
  #staleSinceMs: number
  /** Whether the informers have been started. */
  #isWatching = false
  /** Why the last attempt to read the cluster's objects failed. */
  #lastReadError = { isDenied: false, reason: 'the list request has not completed' }
  /** Bytes received in the last list or watch, keyed by request path. */
  readonly #bytes = new Map<string, number>()
  /** The state at the last notification, or null before the first one. */
  #notifiedState: NotifiedState | null = null

  /** Throws OperationalError if the credentials are unusable. */
  constructor(options: RemoteClusterOptions) {
    const { access, namespace, clock, log, name } = options
    this.#options = options
    this.#staleSinceMs = clock.monotonicMs()
    this.#liveness = createClusterLiveness(this.#staleSinceMs)

    const api = createKubeClient(access, { userAgent: `metallb-fleet/${VERSION}`, maxResponseBytes: MAX_OBJECT_BYTES })
    this.#api = api
    this.#source = createInformerSet({
      api: {
        maxObjectBytes: MAX_OBJECT_BYTES,
        request: (request) => api.request(request),
        stream: (request) => this.#stream(request),
        close: () => api.close(),
      },
      versions: new ResourceVersionTracker(),
      resources: [
        { resource: GLOBAL_SERVICES, maxObjects: MAX_GLOBAL_SERVICES, transform: trimRemoteObject },
        { resource: IP_ADDRESS_POOLS, namespace, maxObjects: MAX_POOLS, transform: trimRemoteObject },
      ],
      log: createClusterLog(name, log, () => this.problem !== null),
      clock,
      random: Math.random,
    })

    runInBackground(`watching the Lease of the cluster ${name}`, this.#pollLease())
  }

  /** Why the cluster's statuses cannot be used, or null if they can or its state is not known yet. */
  get problem(): MemberProblem | null {
    const { name, clock } = this.#options
    const nowMs = clock.monotonicMs()
    const leaseProblem = explainClusterNotAlive(name, this.#liveness, nowMs)
    if (leaseProblem || this.#isFresh) return leaseProblem

    // The Lease shows no problem, but the cache is stale. That is tolerated for a while, because an API server that has
    // just restarted denies access for a few seconds. A cluster that has never granted access is reported at once.
    const { isDenied, reason } = this.#lastReadError
    const isDeniedFromStart = isDenied && !this.#hasSynced
    const isInGracePeriod = nowMs - this.#staleSinceMs < CLUSTER_LIVENESS_TIMEOUT_MS && !isDeniedFromStart
    if (isInGracePeriod) return null

    const objects = 'GlobalServices and IPAddressPools'
    if (isDenied) {
      const message = `Cluster ${name} denied access to its ${objects}: ${reason}. Restore its RBAC objects from the chart or the manifests.`
      return { code: 'credentialsRefused', message }
    }
    return { code: 'clusterUnreachable', message: `The ${objects} of cluster ${name} cannot be read: ${reason}` }
  }

  /** Whether the cluster's API server responds. */
  get isResponding(): boolean {
    return isApiServerResponding(this.#liveness)
  }

  /** Whether the cluster's fleet controller is alive and the cache is fresh, so that its statuses can be used. */
  get isAlive(): boolean {
    return this.#isFresh && isClusterAlive(this.#liveness, this.#options.clock.monotonicMs())
  }

  /** Whether all of the cluster's GlobalServices are cached: it is alive and below the storage limit. */
  get isFullyRead(): boolean {
    return this.isAlive && this.#globalServices.size < MAX_GLOBAL_SERVICES
  }

  /** Remote clock minus local clock, in ms. */
  get clockSkewMs(): number {
    return this.#liveness.clockSkewMs
  }

  /** The cluster's IPAddressPools, trimmed to the fields needed for the overlap check. */
  get pools(): readonly KubeObject[] {
    return [...this.#pools.values()]
  }

  /** The `namespace/name` of each of the cluster's GlobalServices. */
  get services(): Iterable<string> {
    return this.#globalServices.keys()
  }

  /** Returns the cached copy of the GlobalService `namespace/name`, even if the cluster is no longer alive. */
  getGlobalService(service: string): RemoteGlobalService | undefined {
    return this.#globalServices.get(service)
  }

  /**
   * Returns whether the cluster's status of a GlobalService is current. After an outage, its API server serves a stale
   * status until the leader rewrites it.
   */
  isStatusConfirmed(service: string): boolean {
    return this.#confirmed.has(service)
  }

  close(): void {
    this.#closing.abort()
    runInBackground('closing the connection to a cluster', this.#source.stop())
    this.#api.close()
  }

  async #startInformers(): Promise<void> {
    await this.#source.start({ onEvents: (events) => this.#applyEvents(events), onProblems: () => {} })
    this.#hasSynced = true
    this.#isFresh = true
    this.#notifyIfChanged()
  }

  /**
   * Reads the remote Lease every second until the connection is closed. It also starts the informers once the cluster
   * permits listing, and relists after an outage.
   */
  async #pollLease(): Promise<void> {
    const { clock } = this.#options
    const { signal } = this.#closing
    while (!signal.aborted) {
      const startMs = clock.monotonicMs()
      const result = await this.#readLease()
      if (signal.aborted) return

      const wasResponding = this.isResponding
      this.#liveness = updateClusterLiveness(this.#liveness, result, clock.monotonicMs())

      if (result.ok && !this.#isFresh) {
        const canList = await this.#probeListAccess()
        if (canList && !this.#isWatching) {
          this.#isWatching = true
          runInBackground('reading a cluster', this.#startInformers())
        }
      }

      // While the cache is stale, each poll relists. An API server that has just started denies access at first, and
      // the informers on their own would back off for several seconds.
      const needsRelist = !wasResponding || !this.#isFresh
      if (result.ok && this.#hasSynced && needsRelist) runInBackground('reading a cluster again', this.#refresh())

      this.#notifyIfChanged()
      await sleep(clock, Math.max(0, startMs + INTERVAL_MS - clock.monotonicMs()), signal)
    }
  }

  /** Relists the cluster's objects. They may have changed while it was unreachable, and the watches may be dead. */
  async #refresh(): Promise<void> {
    if (this.#isFresh) this.#staleSinceMs = this.#options.clock.monotonicMs()
    this.#isFresh = false
    await this.#source.refresh()
    this.#isFresh = true
    this.#notifyIfChanged()
  }

  /** Streams a list or watch response, and throws KubeError if it exceeds the size limit. All pages of a list count. */
  async *#stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const { path, query } = request
    const maxBytes = path.endsWith(GLOBAL_SERVICES.plural) ? MAX_LIST_BYTES : MAX_POOL_LIST_BYTES
    const isLaterPage = Boolean(query?.['continue'])
    const bytesOfEarlierPages = isLaterPage ? (this.#bytes.get(path) ?? 0) : 0
    let bytes = PAGE_OVERHEAD_BYTES + bytesOfEarlierPages

    for await (const chunk of this.#api.stream(request)) {
      bytes += chunk.length
      this.#bytes.set(path, bytes)
      if (bytes > maxBytes) {
        this.#lastReadError = { isDenied: false, reason: `it sends more than ${maxBytes / 2 ** 20} MiB` }
        throw new KubeError({ code: 'unavailable', status: 200, retryAfterMs: null }, this.#lastReadError.reason)
      }
      yield chunk
    }
  }

  /**
   * Returns whether the cluster's GlobalServices and pools can be listed, and records the error if not. It runs before
   * the informers start, to avoid repeated errors, and while the cache is stale, to find the cause.
   */
  async #probeListAccess(): Promise<boolean> {
    const { signal } = this.#closing
    const { namespace } = this.#options
    const options = { query: { limit: '1' }, timeoutMs: TIMEOUT_MS, signal }
    try {
      await Promise.all([
        listPage(this.#api, GLOBAL_SERVICES, options),
        listPage(this.#api, IP_ADDRESS_POOLS, { ...options, namespace }),
      ])
      return true
    } catch (thrown) {
      if (!(thrown instanceof KubeError)) throw thrown
      this.#lastReadError = {
        isDenied: DENIAL_CODES.has(thrown.kind.code),
        reason: thrown.reason,
      }
      return false
    }
  }

  /**
   * Reads the Lease of the remote fleet controller, and remembers since when its leader has held it. A missing Lease
   * counts as a successful read with an empty `renewTime`, because the API server has responded.
   */
  async #readLease(): Promise<RemoteLeaderLeaseReadResult> {
    const target = { namespace: this.#options.namespace, name: FLEET_CONTROLLER_LEASE }
    const { signal } = this.#closing
    try {
      const lease: unknown = await getRequiredObject(this.#api, LEASES, { ...target, timeoutMs: TIMEOUT_MS, signal })
      const { acquireTime, renewTime } = v.parse(LeaderLease, lease).spec
      this.#leaderSince = acquireTime.slice(0, MAX_TIMESTAMP_LENGTH)
      return { ok: true, renewTime, wallMs: this.#options.clock.wallMs() }
    } catch (thrown) {
      if (!(thrown instanceof KubeError)) throw thrown
      const { code } = thrown.kind
      if (code === 'notFound') return { ok: true, renewTime: '', wallMs: 0 }
      const isDenied = code === 'unauthorized' || code === 'forbidden'
      return { ok: false, isDenied, reason: thrown.reason }
    }
  }

  #notifyIfChanged(): void {
    const state: NotifiedState = {
      isAlive: this.isAlive,
      isResponding: this.isResponding,
      problemCode: this.problem?.code,
      leaderSince: this.#leaderSince,
    }
    if (isDeepStrictEqual(state, this.#notifiedState)) return

    this.#notifiedState = state
    for (const key of this.#globalServices.keys()) this.#confirm(key)
    this.#notify(ALL_GLOBAL_SERVICES)
  }

  /**
   * Updates whether a GlobalService's status is confirmed. A confirmed status stays confirmed while the next leader
   * takes over.
   */
  #confirm(key: string): void {
    const remote = this.#globalServices.get(key)
    if (!remote || !this.isAlive) this.#confirmed.delete(key)
    else if (remote.leaderSince === '' || remote.leaderSince === this.#leaderSince) this.#confirmed.add(key)
  }

  #applyEvents(events: readonly ObjectWatchEvent[]): void {
    for (const { type, object } of events) {
      if (object.kind === IP_ADDRESS_POOLS.kind) {
        this.#applyPool(object, type === 'deleted')
        continue
      }

      const key = `${object.metadata.namespace}/${object.metadata.name}`
      if (type === 'deleted') {
        this.#globalServices.delete(key)
      } else {
        const keepsSpec = this.#globalServices.has(key) || this.#globalServices.size < MAX_STORED_SPECS
        this.#globalServices.set(key, parseRemoteGlobalService(object, keepsSpec))
      }

      this.#confirm(key)
      this.#notify(key)
    }
  }

  #applyPool(object: KubeObject, isDeleted: boolean): void {
    const { name } = object.metadata
    const before = this.#pools.get(name)
    if (isDeleted) this.#pools.delete(name)
    else this.#pools.set(name, object)

    // The status of a pool changes with each allocation, so status-only updates are ignored.
    if (!isDeleted && isDeepStrictEqual(extractComparedFields(before), extractComparedFields(object))) return
    this.#notify(ALL_GLOBAL_SERVICES)

    // The ranges have already been cut off at the limit, so a pool that reaches it may have lost some.
    if (isDeleted || v.parse(PoolSpec, object.spec).addresses.length < MAX_RANGES_PER_POOL) return
    const message = `pool ${name} of cluster ${this.#options.name} has more than ${MAX_RANGES_PER_POOL - 1} ranges; the rest are not checked for overlaps with the local pools`
    this.#options.log.warn(message, { details: { cluster: this.#options.name } })
  }

  #notify(service: string): void {
    if (!this.#closing.signal.aborted) this.#options.onChange(service)
  }
}

const DENIAL_CODES: ReadonlySet<KubeErrorCode> = new Set(['unauthorized', 'forbidden', 'notFound'])

/**
 * Trims a remote GlobalService or IPAddressPool to fields of bounded size before it is cached. A GlobalService keeps
 * its spec fingerprints. It keeps its spec only if the spec has hostnames and is small. Returns null if the object's
 * name is too long.
 */
export function trimRemoteObject(object: KubeObject): KubeObject | null {
  const { apiVersion, kind, metadata, spec, status } = object
  const { namespace, name, resourceVersion = '', annotations } = metadata
  if (`${namespace}${name}${resourceVersion}`.length > MAX_KEY_LENGTH) return null

  const isSharedPool = annotations[MULTI_CLUSTER_POOL_ANNOTATION] === 'true'
  const keptAnnotations = isSharedPool ? { [MULTI_CLUSTER_POOL_ANNOTATION]: 'true' } : {}
  const keptMetadata = { namespace, name, resourceVersion, labels: {}, annotations: keptAnnotations }
  const trimmed = { apiVersion, kind, metadata: keptMetadata }

  if (kind === GLOBAL_SERVICES.kind) {
    const hasHostnames = v.parse(SpecHostnames, spec).hostnames.length > 0
    const keepsSpec = hasHostnames && JSON.stringify(spec).length <= MAX_SPEC_LENGTH
    return {
      ...trimmed,
      spec: { fingerprints: computeSpecFingerprints(object), ...(keepsSpec && { originalSpec: spec }) },
      status: trimStatus(status),
    }
  }
  return { ...trimmed, spec: v.parse(PoolSpec, spec) }
}

/**
 * Parses a remote cluster's GlobalService that has been trimmed to fields of bounded size. Its spec is stored only if
 * `keepsSpec` is true.
 */
export function parseRemoteGlobalService(object: KubeObject, keepsSpec: boolean): RemoteGlobalService {
  const { spec, status } = object
  const { fingerprints, originalSpec } = v.parse(TrimmedSpec, spec)
  return {
    status: parseGlobalServiceStatus(status),
    leaderSince: v.parse(LeaderStatus, status).leaderSince,
    fingerprints,
    storedObject: keepsSpec && originalSpec !== undefined ? { ...object, spec: originalSpec } : null,
  }
}

/**
 * Trims a remote status to what the cluster reports about itself, plus the health that it observes for the other
 * members.
 */
function trimStatus(status: unknown): unknown {
  const parsed = parseGlobalServiceStatus(status)
  if (!parsed) return null

  const { report, addresses, problems } = parsed
  const isAboutItself = ([name]: readonly [string, unknown]) => name === report.cluster
  const observedHealth = new Map(
    [...report.observedHealth].map(([name, { health }]) => [name, { health, sinceMs: 0, reason: '' }]),
  )
  const selfReported = {
    addresses: new Map([...addresses].filter(isAboutItself)),
    problems: new Map([...problems].filter(isAboutItself)),
  }

  const since = v.parse(LeaderStatus, status).leaderSince
  const brief = serializeGlobalServiceStatus({ ...parsed, ...selfReported, report: { ...report, observedHealth } })
  return { ...brief, leaderSince: since.length <= MAX_TIMESTAMP_LENGTH ? since : '' }
}

/**
 * Returns a logger that prefixes messages with the cluster name. Everything is demoted to debug level, except errors
 * while the cluster has no known problem, because connectivity changes are logged elsewhere.
 */
function createClusterLog(name: string, log: Log, hasProblem: () => boolean): Log {
  const logAtDebug: Log['info'] = (msg, fields) => log.debug?.(`cluster ${name}: ${msg}`, fields)
  const error: Log['error'] = (msg, fields) => {
    if (hasProblem()) logAtDebug(msg, fields)
    else log.error(`cluster ${name}: ${msg}`, fields)
  }
  return { error, warn: logAtDebug, info: logAtDebug, debug: log.debug && logAtDebug }
}

function extractComparedFields(pool: KubeObject | undefined): readonly unknown[] {
  return [pool?.metadata.annotations, pool?.spec]
}
