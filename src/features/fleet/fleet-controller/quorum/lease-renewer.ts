// SPDX-License-Identifier: Apache-2.0
/**
 * Polls the three Leases of one strict GlobalService every two seconds, and writes those that features/fleet/policy/single-active-lease-election.ts
 * selects.
 *
 * A round never waits for an earlier round or for another API server, and a renewal is a single request. A lost renewal
 * is therefore retried after 2 s, and a late response is still used. If every response takes 5 s, the next renewal is
 * confirmed 7 s after the previous one was sent, which leaves 3 s of LEASE_RENEW_DEADLINE_MS.
 */

import { randomUUID } from 'node:crypto'
import * as v from 'valibot'
import { JSON_PATCH_CONTENT_TYPE, type KubeApi, KubeError, type KubeErrorCode } from '../../../../kube/api.ts'
import { LEASES } from '../../../../kube/api-resources.ts'
import { createObject, getObject, patchObject, updateObject } from '../../../../kube/objects.ts'
import { runInBackground } from '../../../../lib/background-task.ts'
import { type Clock, sleep } from '../../../../lib/clock.ts'
import { formatApiMicroTime } from '../../../../lib/time-format.ts'
import { LEASE_RENEW_DEADLINE_MS } from '../../../../model/fleet/announce-permit-codec.ts'
import { Count, lenientObject, RawText } from '../../../../model/schema.ts'
import type { LeaseQuorumState } from '../../policy/global-service-evaluation-types.ts'
import { isValidClusterName } from '../../policy/global-service-status-codec.ts'
import { computeLeaseDurationMs } from '../../policy/route-withdrawal-check.ts'
import { checkLeaseApiServerQuorum } from '../../policy/single-active.ts'
import {
  clampLeaseDurationMs,
  computeLeaseQuorumExpiryMs,
  findClusterHoldingMostLeases,
  LEASE_API_SERVER_COUNT,
  LEASE_DURATION_MS,
  type LeaseElectionInput,
  type LeaseIntent,
  type LeaseWithWriteTimeBounds,
  recordLeaseRead,
  recordLeaseWrite,
  type SingleActiveLeaseRecord,
  selectLeasesToWrite,
  usesDifferentLeaseApiServers,
} from '../../policy/single-active-lease-election.ts'
import type { LeaseApiServer } from './lease-api-servers.ts'

/** Namespace of the Leases. It must match deploy/manifests/leases.yaml. */
const NAMESPACE = 'metallb-leases'
const API_SERVERS_ANNOTATION = 'fleet.metallb.io/api-servers'
/**
 * Annotation that is unique for each write, so that the API server never skips a renewal because another replica wrote
 * the same content.
 */
const WRITE_ID_ANNOTATION = 'fleet.metallb.io/write-id'
const ROUND_INTERVAL_MS = 2000
/** Timeout for reading or acquiring a Lease. */
const TIMEOUT_MS = 4000
/**
 * Timeout of a renewal. It waits for as long as the response is useful, so at most five renewals per Lease are in
 * flight. A timeout closes the connection, and the next TLS handshake would slow a slow API server further.
 */
const RENEWAL_TIMEOUT_MS = LEASE_RENEW_DEADLINE_MS
/** Error codes of a renewal after which the Lease is read to find out its current state. */
const RENEWAL_REJECTION_CODES: ReadonlySet<KubeErrorCode> = new Set(['invalid', 'notFound', 'conflict', 'forbidden'])

export type SingleActiveLeaseRenewerOptions = Readonly<{
  /** Name of the local cluster. */
  self: string
  servers: Readonly<{ all: readonly LeaseApiServer[] }>
  /** Returns whether this replica writes the Leases. All replicas read them. */
  mayWrite(): boolean
  clock: Clock
  /** Returns the time in ms on a monotonic clock that keeps running during suspend. */
  bootMs(): number
  /** Called after each round for the GlobalService `namespace/name`. */
  onChange(service: string): void
}>

/**
 * The member clusters of a single-active GlobalService, and whether the local cluster wants to acquire, renew or
 * release its Leases.
 */
export type MemberClustersAndLeaseIntent = Readonly<{ members: readonly string[]; intent: LeaseIntent }>

type UsableServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> }>

/** Acquires and renews the three Leases of one strict GlobalService. */
export class SingleActiveLeaseRenewer {
  candidacy: MemberClustersAndLeaseIntent = { members: [], intent: 'release' }
  /** State of the Leases after the last round. */
  view: LeaseQuorumState = { leadingHolder: null, validUntilWallMs: null, problem: null }
  readonly #service: string
  readonly #options: SingleActiveLeaseRenewerOptions
  /** Last observed Lease of each API server, including servers that no longer respond. */
  readonly #leases = new Map<string, LeaseWithWriteTimeBounds>()
  /** The error of each API server's last request, and whether the round before also failed. */
  readonly #failures = new Map<string, Readonly<{ reason: string; isPersistent: boolean }>>()
  /** Number of the latest completed round for each API server. The result of an earlier round is stale. */
  readonly #lastRounds = new Map<string, number>()
  /** API servers whose Lease is being read or acquired. `recordLeaseRead` requires that reads do not overlap. */
  readonly #busy = new Set<string>()
  readonly #closing = new AbortController()
  /** The Lease duration for the last known withdrawal time. */
  #durationMs: number | undefined

  /** Starts polling the Leases of the GlobalService `service`, given as `namespace/name`. */
  constructor(service: string, options: SingleActiveLeaseRenewerOptions) {
    this.#service = service
    this.#options = options
    runInBackground(`the Leases of ${service}`, this.#run())
  }

  /**
   * Time in ms for which the local cluster is still guaranteed to hold two Leases. It is 0 or less if it has no quorum.
   */
  get remainingMs(): number {
    const { self, bootMs } = this.#options
    return computeLeaseQuorumExpiryMs(self, [...this.#leases.values()]) - bootMs()
  }

  /** Sets how long routers keep the routes of a frozen speaker of this cluster. With null, the last value stays. */
  setWithdrawalTime(withdrawalMs: number | null): void {
    if (withdrawalMs !== null) this.#durationMs = computeLeaseDurationMs(withdrawalMs)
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
      for (const server of servers.all.length === LEASE_API_SERVER_COUNT ? servers.all : []) {
        runInBackground(`the Leases of ${this.#service}`, this.#runRound(server, round))
      }
      await sleep(clock, ROUND_INTERVAL_MS, signal)
      this.#updateView()
      if (!signal.aborted) onChange(this.#service)
    }
  }

  async #runRound({ name, api }: LeaseApiServer, round: number): Promise<void> {
    const reason = typeof api === 'string' ? api : await this.#reconcile({ name, api })
    if (reason !== undefined && round > (this.#lastRounds.get(name) ?? -1)) {
      this.#lastRounds.set(name, round)
      if (reason === null) this.#failures.delete(name)
      else this.#failures.set(name, { reason, isPersistent: this.#failures.has(name) })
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
    } catch (error) {
      if (!(error instanceof KubeError)) throw error
      // Another writer won the race, and the next round shows which.
      return ['conflict', 'alreadyExists'].includes(error.kind.code) ? null : error.reason
    }
  }

  /**
   * Returns whether to renew a Lease without reading it first. A cluster without a quorum reads first after a failure,
   * because renewals that it never sees confirmed would block the other clusters.
   */
  #isRenewalDue(name: string): boolean {
    return (
      this.#findDueLease(name)?.holder === this.#options.self && (this.remainingMs > 0 || !this.#failures.has(name))
    )
  }

  async #readAndWrite(server: UsableServer): Promise<void> {
    await this.#send(server, 'read', (api) => getObject(api, LEASES, this.#target))
    const previous = this.#findDueLease(server.name)
    if (previous) await this.#send(server, 'write', (api) => this.#write(api, previous))
  }

  /**
   * Renews the Lease if the local cluster still holds it, and returns whether it did. The precondition is the holder
   * and not the resourceVersion, so neither a renewal whose response was lost nor one by another replica causes a
   * conflict.
   */
  async #renew(server: UsableServer): Promise<boolean> {
    const { annotations, renewTime } = this.#buildRenewalFields()
    const body = [
      { op: 'test', path: '/spec/holderIdentity', value: this.#options.self },
      { op: 'add', path: '/spec/renewTime', value: renewTime },
      { op: 'add', path: '/spec/leaseDurationSeconds', value: this.#durationSeconds },
      { op: 'add', path: '/metadata/annotations', value: annotations },
    ]
    try {
      const options = {
        ...this.#target,
        contentType: JSON_PATCH_CONTENT_TYPE,
        patch: body,
        timeoutMs: RENEWAL_TIMEOUT_MS,
      }
      await this.#send(server, 'write', (api) => patchObject(api, LEASES, options))
      return true
    } catch (error) {
      if (error instanceof KubeError && RENEWAL_REJECTION_CODES.has(error.kind.code)) return false
      throw error
    }
  }

  /** Returns the last observed Lease of an API server if this replica must write it now. */
  #findDueLease(name: string): LeaseWithWriteTimeBounds | undefined {
    const { self, mayWrite } = this.#options
    if (!mayWrite()) return undefined
    const due = selectLeasesToWrite(this.#buildQuorumInput(name), {
      self,
      intent: this.candidacy.intent,
      apiServers: this.#names.join(','),
    })
    return due.find((observed) => observed === this.#leases.get(name))
  }

  /**
   * Returns the Leases of the API servers whose last round succeeded, and of `currentServer`, whose round is in
   * progress.
   */
  #buildQuorumInput(currentServer?: string): LeaseElectionInput {
    const names = this.#names.length === LEASE_API_SERVER_COUNT ? this.#names : []
    const responding = names.filter((name) => name === currentServer || !this.#failures.has(name))
    const leases = responding.flatMap((name) => this.#leases.get(name) ?? [])
    return { members: this.candidacy.members, leases, nowMs: this.#options.bootMs() }
  }

  /** Recomputes `view`. Returns whether it has changed in a way that affects routes, DNS or the status. */
  #updateView(): boolean {
    const { self, clock } = this.#options
    const names = this.#names
    for (const byServer of [this.#leases, this.#failures, this.#lastRounds]) {
      for (const name of byServer.keys()) if (!names.includes(name)) byServer.delete(name)
    }
    const failures = names.flatMap((name) => {
      const failure = this.#failures.get(name)
      return failure?.isPersistent ? { name, reason: failure.reason } : []
    })
    const input = this.#buildQuorumInput()
    const foreignLeases = input.leases.filter(
      (observed) => observed.holder !== self && usesDifferentLeaseApiServers(observed, names.join(',')),
    )
    const uids = input.leases.flatMap(({ uid }) => uid || [])
    const { remainingMs, view: before } = this
    // A holder that no longer renews has stopped serving, however long its Leases keep the others waiting.
    const leases = input.leases.map((observed) => ({ ...observed, durationMs: LEASE_DURATION_MS }))
    this.view = {
      leadingHolder: findClusterHoldingMostLeases({ ...input, leases }),
      validUntilWallMs: remainingMs > 0 ? clock.wallMs() + remainingMs : null,
      problem: checkLeaseApiServerQuorum({
        names,
        failures,
        foreignLeases,
        hasDuplicateServer: new Set(uids).size < uids.length,
      }),
    }
    return summarizeView(before) !== summarizeView(this.view)
  }

  /**
   * Sends a request and records the Lease in the response, unless a later request has already completed. Throws
   * KubeError.
   */
  async #send(
    { name, api }: UsableServer,
    verb: 'read' | 'write',
    send: (api: UsableServer['api']) => Promise<unknown>,
  ): Promise<void> {
    const { bootMs } = this.#options
    const sentMs = bootMs()
    const response = await send(api)
    const timing = { sentMs, receivedMs: bootMs() }
    const before = this.#leases.get(name)
    if (before && sentMs < before.requestedMs) return
    const lease = parseLease(response, before)
    this.#leases.set(name, verb === 'read' ? recordLeaseRead(before, lease, timing) : recordLeaseWrite(lease, timing))
  }

  /**
   * Creates or acquires a Lease. The API server rejects it if the Lease has changed since it
   * was observed.
   */
  #write(api: UsableServer['api'], { version }: LeaseWithWriteTimeBounds): Promise<unknown> {
    const { self } = this.#options
    const { annotations, renewTime } = this.#buildRenewalFields()
    const { name, ...options } = this.#target
    const object = {
      metadata: { name, annotations, ...(version !== '' && { resourceVersion: version }) },
      spec: { holderIdentity: version === '' ? '' : self, leaseDurationSeconds: this.#durationSeconds, renewTime },
    }
    return version === ''
      ? createObject(api, LEASES, { ...options, object })
      : updateObject(api, LEASES, { ...options, name, object })
  }

  /** Returns the fields that every write sets. */
  #buildRenewalFields(): Readonly<{ annotations: Readonly<Record<string, string>>; renewTime: string }> {
    return {
      annotations: { [API_SERVERS_ANNOTATION]: this.#names.join(','), [WRITE_ID_ANNOTATION]: randomUUID() },
      renewTime: formatApiMicroTime(this.#options.clock.wallMs()),
    }
  }

  /** The duration to write. After a restart, only the cluster's own Leases may have the last known value. */
  get #durationSeconds(): number {
    const own = this.#leases.values().filter(({ holder }) => holder === this.#options.self)
    return Math.ceil((this.#durationMs ?? Math.max(LEASE_DURATION_MS, ...own.map((one) => one.durationMs))) / 1000)
  }

  get #names(): readonly string[] {
    return this.#options.servers.all.map(({ name }) => name)
  }

  get #target() {
    const name = this.#service.replace('/', '.')
    return { namespace: NAMESPACE, name, timeoutMs: TIMEOUT_MS, signal: this.#closing.signal }
  }
}

function summarizeView({ leadingHolder, validUntilWallMs, problem }: LeaseQuorumState): string {
  return `${leadingHolder} ${Math.floor((validUntilWallMs ?? 0) / 1000)} ${problem?.message}`
}

const Lease = lenientObject({
  metadata: lenientObject({
    uid: RawText,
    resourceVersion: RawText,
    annotations: lenientObject({ [API_SERVERS_ANNOTATION]: RawText }),
  }),
  spec: lenientObject({ holderIdentity: RawText, leaseDurationSeconds: Count }),
})

/**
 * Parses a Lease. Its names are validated, because another cluster wrote them and they are copied into the local
 * status. A Lease without a holder keeps the duration that it had `before` it was deleted.
 */
function parseLease(response: unknown, before?: SingleActiveLeaseRecord): SingleActiveLeaseRecord {
  const { metadata, spec } = v.parse(Lease, response)
  const holder = spec.holderIdentity
  const apiServers = metadata.annotations[API_SERVERS_ANNOTATION].split(',', LEASE_API_SERVER_COUNT)
  return {
    holder: holder === '' || isValidClusterName(holder) ? holder : '?',
    uid: metadata.uid,
    version: metadata.resourceVersion,
    apiServers: apiServers.filter(isValidClusterName).join(','),
    durationMs: clampLeaseDurationMs(holder === '' ? (before?.durationMs ?? 0) : spec.leaseDurationSeconds * 1000),
  }
}
