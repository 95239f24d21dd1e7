// SPDX-License-Identifier: Apache-2.0
/**
 * Writes a DNSEndpoint for each GlobalService with hostnames, for ExternalDNS to publish. After each change, and once a
 * minute, all DNSEndpoints are listed and compared, which repairs modified or deleted ones and detects conflicts.
 */
import { isDeepStrictEqual } from 'node:util'
import { type DnsRecord, recordsOf } from '../../../fleet/dns-endpoint.ts'
import {
  annotationProblem,
  endpointProblem,
  type FoundEndpoint,
  GLOBAL_SERVICE_LABEL,
} from '../../../fleet/dns-rivals.ts'
import { type HostnameClaim, ownersOf, takenProblem } from '../../../fleet/hostnames.ts'
import type { FleetOutcome } from '../../../fleet/outcome-types.ts'
import type { ServiceProblem } from '../../../fleet/service-problems.ts'
import { APPLY_PATCH, hasCode, isThere, type KubeApi, KubeFault } from '../../../kube/api.ts'
import { DNS_ENDPOINTS, GLOBAL_SERVICES, pathOf } from '../../../kube/resource.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { OwnCluster } from '../own-cluster.ts'
import type { Publisher } from '../publisher.ts'
import { type EndpointIndex, listEndpoints } from './list-endpoints.ts'

export type DnsEndpointsOptions = Readonly<{
  api: KubeApi
  own: Pick<OwnCluster, 'globalServices' | 'service'>
  /** Prefix of the annotations that ExternalDNS reads. */
  annotationPrefix: string
  hasWitness: boolean
  /** Returns whether this replica is the leader and may write. */
  leads(): boolean
  clock: Clock
  log: Log
  /** Called when the result of `getProblem` changes for the GlobalService `namespace/name`. */
  onChange(service: string): void
}>

type Wanted = Readonly<{ service: HostnameClaim; records: readonly DnsRecord[] | null }>

const FIELD_MANAGER = 'fleetController'
const ALL = 'all'
const AGAIN_MS = 60_000
/**
 * Delay before this cluster takes over as the writer. The first member may just not have written its status yet, and
 * two ExternalDNS instances that write at once leave the addresses of both.
 */
const TAKE_OVER_MS = 5000
/**
 * Time after which a DNSEndpoint that ExternalDNS has not processed is reported. ExternalDNS polls once a minute by
 * default.
 */
const READ_MS = 150_000

/** Publishes the hostnames of GlobalServices by maintaining DNSEndpoint objects for ExternalDNS. */
export class DnsEndpoints implements Publisher {
  readonly #options: DnsEndpointsOptions
  readonly #queue: WorkQueue
  /** Desired hostnames and records, keyed by GlobalService. */
  readonly #wanted = new Map<string, Wanted>()
  readonly #problems = new Map<string, ServiceProblem>()
  /** GlobalServices for which this cluster is taking over as the writer from the first member. */
  readonly #turns = new Map<string, { hasBegun: boolean }>()
  /**
   * Monotonic time since which each GlobalService's DNSEndpoint has been up to date but not processed by ExternalDNS.
   */
  readonly #unreadMs = new Map<string, number>()
  readonly #closing = new AbortController()
  #timer: Timer | null = null

  constructor(options: DnsEndpointsOptions) {
    const { clock, log } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'writing DNSEndpoints',
      workers: 1,
      work: () => this.#compare(),
      onFault: (_, { message }) => log.debug?.('DNSEndpoints will be written again', { error: message }),
      clock,
      random: Math.random,
    })
  }

  take(key: string, outcome: FleetOutcome | null): void {
    if (!outcome || !this.#options.leads()) {
      // Start from scratch when this replica next becomes the leader, because other replicas may have written in the
      // meantime.
      for (const known of [this.#wanted, this.#problems, this.#turns, this.#unreadMs]) known.delete(key)
      return
    }
    const { createdMs, hostnames } = outcome.service
    const wanted = { service: { createdMs, hostnames }, records: this.#recordsOf(key, outcome) }
    if (isDeepStrictEqual(this.#wanted.get(key), wanted)) return
    this.#wanted.set(key, wanted)
    this.#unreadMs.delete(key)
    this.#queue.add(ALL)
  }

  problemOf(key: string): ServiceProblem | null {
    const { own, annotationPrefix } = this.#options
    const wanted = this.#wanted.get(key)
    if (!wanted) return null
    return this.#problems.get(key) ?? annotationProblem(wanted.service, own.service(key), annotationPrefix)
  }

  close(): void {
    this.#timer?.cancel()
    this.#queue.close()
    this.#closing.abort()
  }

  /**
   * Returns the records to write for a GlobalService, or null to keep the existing ones, as during the takeover delay.
   */
  #recordsOf(key: string, outcome: FleetOutcome): readonly DnsRecord[] | null {
    const { hasWitness, clock, onChange } = this.#options
    const records = recordsOf(outcome, hasWitness)
    if (records?.length === 0) this.#turns.delete(key)
    if (!records?.length || outcome.members[0] === outcome.status.report.cluster) return records
    const turn = this.#turns.get(key)
    if (turn) return turn.hasBegun ? records : null
    const next = { hasBegun: false }
    this.#turns.set(key, next)
    clock.after(TAKE_OVER_MS, () => {
      next.hasBegun = true
      onChange(key)
    })
    return null
  }

  async #compare(): Promise<void> {
    const { clock, leads } = this.#options
    this.#timer?.cancel()
    this.#timer = clock.after(AGAIN_MS, () => this.#queue.add(ALL))
    if (!leads()) return
    const services = new Map([...this.#wanted].map(([key, { service }]) => [key, service]))
    await this.#follow(services, await this.#find(services))
  }

  async #find(services: ReadonlyMap<string, HostnameClaim>): Promise<EndpointIndex> {
    try {
      return await listEndpoints(this.#options.api, services, this.#closing.signal)
    } catch (thrown) {
      if (!(thrown instanceof Fault) || this.#closing.signal.aborted) throw thrown
      // The API server's message may name a DNSEndpoint of any namespace, so it appears only in the log.
      const problem = failure(thrown, 'DNSEndpoints cannot be listed; the log of the fleet controller has the reason')
      const named = [...this.#wanted].filter(([, { service }]) => service.hostnames.length > 0)
      for (const [key] of named) this.#report(key, problem, thrown.message)
      throw thrown
    }
  }

  /**
   * Writes the DNSEndpoints that differ from the desired state. A GlobalService that is missing from `listed` was added
   * during the list and has already queued the next sync. Throws the first KubeError after trying all writes.
   */
  async #follow(listed: ReadonlyMap<string, unknown>, found: EndpointIndex): Promise<void> {
    const wanted = [...this.#wanted] // Iterate over a copy, because entries may be added during the writes.
    const owners = ownersOf(new Map(wanted.map(([key, { service }]) => [key, service])))
    let first: KubeFault | null = null
    for (const [key, { service, records }] of wanted) {
      if (!listed.has(key)) continue
      const ours = found.ours.get(key)
      const own = records?.filter(({ dnsName }) => owners.get(dnsName) === key)
      const fault = own ? await faultOf(this.#write(key, own, ours)) : null
      first ??= fault
      const taken = service.hostnames.find((hostname) => owners.get(hostname) !== key)
      const older = taken === undefined ? null : takenProblem(taken, { key, owner: owners.get(taken) }, new Set())
      const other = older ?? endpointProblem({ ...service, key }, found.rivals) ?? this.#readProblem(key, ours)
      this.#report(key, fault ? failure(fault, fault.message) : other)
    }
    if (first) throw first
  }

  /** Applies these records to the DNSEndpoint of a GlobalService, or deletes it if there are none. */
  async #write(key: string, records: readonly DnsRecord[], found: FoundEndpoint | undefined): Promise<void> {
    const { api, own, leads } = this.#options
    const global = own.globalServices.get(key)
    if (!global || !leads() || isDeepStrictEqual(found?.records ?? [], records)) return
    const { namespace, name, uid } = global.metadata
    const metadata = { namespace, name: found?.name ?? `metallb-${name}` }
    const path = pathOf(DNS_ENDPOINTS, metadata)
    if (records.length === 0) return void (await isThere(api.request({ method: 'DELETE', path })))
    const { group, version, kind } = GLOBAL_SERVICES
    const owner = { apiVersion: `${group}/${version}`, kind, name, uid }
    await api.request({
      method: 'PATCH',
      path,
      query: { fieldManager: FIELD_MANAGER, force: 'true' },
      contentType: APPLY_PATCH,
      body: {
        apiVersion: `${DNS_ENDPOINTS.group}/${DNS_ENDPOINTS.version}`,
        kind: DNS_ENDPOINTS.kind,
        metadata: { ...metadata, labels: { [GLOBAL_SERVICE_LABEL]: name }, ownerReferences: [owner] },
        spec: { endpoints: records },
      },
    })
  }

  #readProblem(key: string, ours: FoundEndpoint | undefined): ServiceProblem | null {
    const nowMs = this.#options.clock.monotonicMs()
    if (!ours || ours.isRead) this.#unreadMs.delete(key)
    else if (!this.#unreadMs.has(key)) this.#unreadMs.set(key, nowMs)
    if (nowMs - (this.#unreadMs.get(key) ?? nowMs) < READ_MS) return null
    const message = `ExternalDNS does not read DNSEndpoint ${ours?.namespace}/${ours?.name}; look whether it runs with --source=crd`
    return { code: 'dnsEndpointNotRead', message }
  }

  #report(key: string, problem: ServiceProblem | null, error?: string): void {
    if (isDeepStrictEqual(this.#problems.get(key) ?? null, problem)) return
    const { log, onChange } = this.#options
    if (problem) log.warn(problem.message, { code: problem.code, service: key, ...(error !== undefined && { error }) })
    if (problem) this.#problems.set(key, problem)
    else this.#problems.delete(key)
    onChange(key)
  }
}

/** Awaits a write and returns its KubeError, or null if it succeeded. Rethrows other errors. */
async function faultOf(write: Promise<void>): Promise<KubeFault | null> {
  try {
    await write
    return null
  } catch (thrown) {
    if (thrown instanceof KubeFault) return thrown
    throw thrown
  }
}

function failure(fault: unknown, message: string): ServiceProblem {
  const { plural, group } = DNS_ENDPOINTS
  const why = hasCode(fault, 'notFound')
    ? `there is no definition ${plural}.${group}; install that of ExternalDNS`
    : message
  return { code: 'dnsEndpointNotWritten', message: `the addresses cannot be handed to ExternalDNS: ${why}` }
}
