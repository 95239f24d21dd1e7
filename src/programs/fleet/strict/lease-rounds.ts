// SPDX-License-Identifier: Apache-2.0
/**
 * Polls the three Leases of one strict GlobalService every two seconds, and writes those that fleet/lease-quorum.ts
 * selects.
 *
 * A round never waits for an earlier round or for another API server, and a renewal is a single request. A lost renewal
 * is therefore retried after 2 s, and a late response is still used. If every response takes 5 s, the next renewal is
 * confirmed 7 s after the previous one was sent, which leaves 3 s of RENEW_DEADLINE_MS.
 */
import { randomUUID } from 'node:crypto'
import type { LeaseView } from '../../../fleet/outcome-types.ts'
import {
  API_SERVERS,
  afterAnswer,
  frontRunner,
  isOfOthers,
  LEASE_MS,
  leasesToWrite,
  type Poll,
  recordWrite,
  type StrictLease,
  SURE_MS,
  sureUntilMs,
  type Vote,
  type Wish,
} from '../../../fleet/quorum.ts'
import { isName } from '../../../fleet/report.ts'
import { leaseProblem } from '../../../fleet/strict.ts'
import { JSON_PATCH, type KubeApi, KubeFault, type KubeFaultCode, type KubeRequest, orNull } from '../../../kube/api.ts'
import { LEASES, pathOf } from '../../../kube/resource.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import { supervise } from '../../../lib/supervise.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { withoutRequest } from '../../daemon/fault-log.ts'
import type { LeaseServer } from './lease-servers.ts'

/** Namespace of the Leases. It must match deploy/manifests/leases.yaml. */
const NAMESPACE = 'metallb-leases'
const API_SERVERS_ANNOTATION = 'fleet.metallb.io/api-servers'
/**
 * Annotation that is unique for each write, so that the API server never skips a renewal because another replica wrote
 * the same content.
 */
const WRITE_ID_ANNOTATION = 'fleet.metallb.io/write-id'
const ROUND_MS = 2000
/** Timeout for reading or acquiring a Lease. */
const TIMEOUT_MS = 4000
/**
 * Timeout of a renewal. It waits for as long as the response is useful, so at most five renewals per Lease are in
 * flight. A timeout closes the connection, and the next TLS handshake would slow a slow API server further.
 */
const RENEWAL_TIMEOUT_MS = SURE_MS
/** Error codes of a renewal after which the Lease is read to find out its current state. */
const REFUSALS: ReadonlySet<KubeFaultCode> = new Set(['invalid', 'notFound', 'conflict', 'forbidden'])

export type LeaseRoundsOptions = Readonly<{
  /** Name of the local cluster. */
  self: string
  servers: Readonly<{ all: readonly LeaseServer[] }>
  /** Returns whether this replica writes the Leases. All replicas read them. */
  writes(): boolean
  clock: Clock
  /** Returns the time in ms on a monotonic clock that keeps running during suspend. */
  bootMs(): number
  /** Called after each round for the GlobalService `namespace/name`. */
  onChange(service: string): void
}>

/** The member clusters of a strict GlobalService and the local cluster's intent for its Leases. */
export type Candidacy = Readonly<{ members: readonly string[]; wish: Wish }>

type UsableServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> }>

/** Acquires and renews the three Leases of one strict GlobalService. */
export class LeaseRounds {
  candidacy: Candidacy = { members: [], wish: 'leave' }
  /** State of the Leases after the last round. */
  view: LeaseView = { first: null, sureUntilWallMs: null, problem: null }
  readonly #service: string
  readonly #options: LeaseRoundsOptions
  /** Last observed Lease of each API server, including servers that no longer respond. */
  readonly #votes = new Map<string, Vote>()
  /** The error of each API server's last request, and whether the round before also failed. */
  readonly #failures = new Map<string, Readonly<{ why: string; isLasting: boolean }>>()
  /** Number of the latest completed round for each API server. The result of an earlier round is stale. */
  readonly #lastRounds = new Map<string, number>()
  /** API servers whose Lease is being read or acquired. `recordLeaseRead` requires that reads do not overlap. */
  readonly #busy = new Set<string>()
  readonly #closing = new AbortController()

  /** Starts polling the Leases of the GlobalService `service`, given as `namespace/name`. */
  constructor(service: string, options: LeaseRoundsOptions) {
    this.#service = service
    this.#options = options
    supervise(`the Leases of ${service}`, this.#run())
  }

  /**
   * Time in ms for which the local cluster is still guaranteed to hold two Leases. It is 0 or less if it has no quorum.
   */
  get leftMs(): number {
    const { self, bootMs } = this.#options
    return sureUntilMs(self, [...this.#votes.values()]) - bootMs()
  }

  /** Stops renewing. The Leases are not released and expire by themselves. */
  close(): void {
    this.#closing.abort()
  }

  async #run(): Promise<void> {
    const { clock, servers, onChange } = this.#options
    const { signal } = this.#closing
    for (let round = 0; !signal.aborted; round++) {
      // Exactly three API servers are required: with four, two clusters could each hold two Leases.
      for (const server of servers.all.length === API_SERVERS ? servers.all : []) {
        supervise(`the Leases of ${this.#service}`, this.#round(server, round))
      }
      await sleep(clock, ROUND_MS, signal)
      this.#updateView()
      if (!signal.aborted) onChange(this.#service)
    }
  }

  async #round({ name, api }: LeaseServer, round: number): Promise<void> {
    const why = typeof api === 'string' ? api : await this.#reconcile({ name, api })
    if (why !== undefined && round > (this.#lastRounds.get(name) ?? -1)) {
      this.#lastRounds.set(name, round)
      if (why === null) this.#failures.delete(name)
      else this.#failures.set(name, { why, isLasting: this.#failures.has(name) })
    }
    if (this.#updateView() && !this.#closing.signal.aborted) this.#options.onChange(this.#service)
  }

  /**
   * Renews the Lease in one API server, or reads it and writes it if a write is due. Returns the error message, null on
   * success, or undefined if an earlier round is still reading or acquiring the Lease.
   */
  async #reconcile(server: UsableServer): Promise<string | null | undefined> {
    try {
      if (this.#isRenewalDue(server.name) && (await this.#renew(server))) return null
      if (this.#busy.has(server.name)) return undefined
      this.#busy.add(server.name)
      await this.#readAndWrite(server).finally(() => this.#busy.delete(server.name))
      return null
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      // Another writer won the race, and the next round shows which.
      return ['conflict', 'alreadyExists'].includes(thrown.kind.code) ? null : withoutRequest(thrown.message)
    }
  }

  /**
   * Returns whether to renew a Lease without reading it first. A cluster without a quorum reads first after a failure,
   * because renewals that it never sees confirmed would block the other clusters.
   */
  #isRenewalDue(name: string): boolean {
    return this.#findDueVote(name)?.holder === this.#options.self && (this.leftMs > 0 || !this.#failures.has(name))
  }

  async #readAndWrite(server: UsableServer): Promise<void> {
    await this.#send(server, { method: 'GET', path: this.#path })
    const over = this.#findDueVote(server.name)
    if (over) await this.#send(server, this.#write(over))
  }

  /**
   * Renews the Lease if the local cluster still holds it, and returns whether it did. The precondition is the holder
   * and not the resourceVersion, so neither a renewal whose response was lost nor one by another replica causes a
   * conflict.
   */
  async #renew(server: UsableServer): Promise<boolean> {
    const { annotations, renewTime } = this.#stamp()
    const body = [
      { op: 'test', path: '/spec/holderIdentity', value: this.#options.self },
      { op: 'add', path: '/spec/renewTime', value: renewTime },
      { op: 'add', path: '/metadata/annotations', value: annotations },
    ]
    try {
      await this.#send(server, {
        method: 'PATCH',
        path: this.#path,
        contentType: JSON_PATCH,
        body,
        timeoutMs: RENEWAL_TIMEOUT_MS,
      })
      return true
    } catch (thrown) {
      if (thrown instanceof KubeFault && REFUSALS.has(thrown.kind.code)) return false
      throw thrown
    }
  }

  /** Returns the last observed Lease of an API server if this replica must write it now. */
  #findDueVote(name: string): Vote | undefined {
    const { self, writes } = this.#options
    if (!writes()) return undefined
    const due = leasesToWrite(this.#poll(name), { self, wish: this.candidacy.wish, apiServers: this.#names.join(',') })
    return due.find((vote) => vote === this.#votes.get(name))
  }

  /**
   * Returns the Leases of the API servers whose last round succeeded, and of `currentServer`, whose round is in
   * progress.
   */
  #poll(answered?: string): Poll {
    const names = this.#names.length === API_SERVERS ? this.#names : []
    const answering = names.filter((name) => name === answered || !this.#failures.has(name))
    const votes = answering.flatMap((name) => this.#votes.get(name) ?? [])
    return { members: this.candidacy.members, votes, nowMs: this.#options.bootMs() }
  }

  /** Recomputes `view`. Returns whether it has changed in a way that affects routes, DNS or the status. */
  #updateView(): boolean {
    const { self, clock } = this.#options
    const names = this.#names
    for (const byServer of [this.#votes, this.#failures, this.#lastRounds]) {
      for (const name of byServer.keys()) if (!names.includes(name)) byServer.delete(name)
    }
    const failures = names.flatMap((name) => {
      const failure = this.#failures.get(name)
      return failure?.isLasting ? { name, why: failure.why } : []
    })
    const poll = this.#poll()
    const strangers = poll.votes.filter((vote) => vote.holder !== self && isOfOthers(vote, names.join(',')))
    const uids = poll.votes.flatMap(({ uid }) => uid || [])
    const { leftMs, view: before } = this
    this.view = {
      first: frontRunner(poll),
      sureUntilWallMs: leftMs > 0 ? clock.wallMs() + leftMs : null,
      problem: leaseProblem({ names, failures, strangers, hasTwins: new Set(uids).size < uids.length }),
    }
    return summarizeView(before) !== summarizeView(this.view)
  }

  /**
   * Sends a request and records the Lease in the response, unless a later request has already completed. Throws
   * KubeError.
   */
  async #send({ name, api }: UsableServer, request: KubeRequest): Promise<void> {
    const { bootMs } = this.#options
    const sentMs = bootMs()
    const isRead = request.method === 'GET'
    const sending = api.request({ timeoutMs: TIMEOUT_MS, ...request, signal: this.#closing.signal })
    const lease = leaseIn(await (isRead ? orNull(sending) : sending))
    const trip = { sentMs, answeredMs: bootMs() }
    const before = this.#votes.get(name)
    if (before && sentMs < before.askedMs) return
    this.#votes.set(name, isRead ? afterAnswer(before, lease, trip) : recordWrite(lease, trip))
  }

  /**
   * Builds the request that creates or acquires a Lease. The API server rejects it if the Lease has changed since it
   * was observed.
   */
  #write({ version }: Vote): KubeRequest {
    const { self } = this.#options
    const { annotations, renewTime } = this.#stamp()
    const body = {
      apiVersion: `${LEASES.group}/${LEASES.version}`,
      kind: LEASES.kind,
      metadata: { name: this.#name, annotations, ...(version !== '' && { resourceVersion: version }) },
      spec: { holderIdentity: version === '' ? '' : self, leaseDurationSeconds: LEASE_MS / 1000, renewTime },
    }
    return version === ''
      ? { method: 'POST', path: pathOf(LEASES, { namespace: NAMESPACE }), body }
      : { method: 'PUT', path: this.#path, body }
  }

  /** Returns the fields that every write sets. */
  #stamp(): Readonly<{ annotations: Readonly<Record<string, string>>; renewTime: string }> {
    return {
      annotations: { [API_SERVERS_ANNOTATION]: this.#names.join(','), [WRITE_ID_ANNOTATION]: randomUUID() },
      // Kubernetes MicroTime has six fractional digits.
      renewTime: new Date(this.#options.clock.wallMs()).toISOString().replace('Z', '000Z'),
    }
  }

  get #names(): readonly string[] {
    return this.#options.servers.all.map(({ name }) => name)
  }

  get #name(): string {
    return this.#service.replace('/', '.')
  }

  get #path(): string {
    return pathOf(LEASES, { namespace: NAMESPACE, name: this.#name })
  }
}

function summarizeView({ first, sureUntilWallMs, problem }: LeaseView): string {
  return `${first} ${Math.floor((sureUntilWallMs ?? 0) / 1000)} ${problem?.message}`
}

/**
 * Parses a Lease. Its names are validated, because another cluster wrote them and they are copied into the local
 * status.
 */
function leaseIn(answer: unknown): StrictLease {
  const holder = textAt(answer, 'spec', 'holderIdentity')
  const apiServers = textAt(answer, 'metadata', 'annotations', API_SERVERS_ANNOTATION).split(',', API_SERVERS)
  return {
    holder: holder === '' || isName(holder) ? holder : '?',
    uid: textAt(answer, 'metadata', 'uid'),
    version: textAt(answer, 'metadata', 'resourceVersion'),
    apiServers: apiServers.filter(isName).join(','),
  }
}
