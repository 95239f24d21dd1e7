// SPDX-License-Identifier: Apache-2.0
/**
 * Polls the three Leases of one strict GlobalService every two seconds, and writes those that fleet/quorum.ts chooses.
 *
 * A round never waits for an earlier one, or for another API server, and a renewal is a single request. So a lost renewal is
 * repeated after 2 s, and a late answer still counts. If every answer takes 5 s, the next renewal is confirmed 7 s after the last
 * one was sent, which leaves 3 s of SURE_MS.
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

/** As in deploy/manifests/leases.yaml. */
const NAMESPACE = 'metallb-leases'
const API_SERVERS_ANNOTATION = 'fleet.metallb.io/api-servers'
/** Unique for each write, so that the API server never skips a renewal because another replica wrote the same content. */
const WRITE_ID_ANNOTATION = 'fleet.metallb.io/write-id'
const ROUND_MS = 2000
/** For reading a Lease and for taking it. */
const TIMEOUT_MS = 4000
/**
 * A renewal waits for as long as its answer is of use, so at most five are in progress for each Lease. A timeout closes the
 * connection, and the TLS handshake of the next one would make a slow API server slower still.
 */
const RENEWAL_TIMEOUT_MS = SURE_MS
/** A renewal that is refused like this is followed by a read, which shows what has become of the Lease. */
const REFUSALS: ReadonlySet<KubeFaultCode> = new Set(['invalid', 'notFound', 'conflict', 'forbidden'])

export type LeaseRoundsOptions = Readonly<{
  /** Name of our own cluster. */
  self: string
  servers: Readonly<{ all: readonly LeaseServer[] }>
  /** Whether this replica writes the Leases. All replicas read them. */
  writes(): boolean
  clock: Clock
  /** Milliseconds on a clock that also runs while the machine sleeps. */
  bootMs(): number
  /** A round has ended. `service` is `namespace/name`. */
  onChange(service: string): void
}>

/** What our cluster wants of a GlobalService with these members. */
export type Candidacy = Readonly<{ members: readonly string[]; wish: Wish }>

type UsableServer = Readonly<{ name: string; api: Pick<KubeApi, 'request'> }>

export class LeaseRounds {
  candidacy: Candidacy = { members: [], wish: 'leave' }
  /** What the last round found. */
  view: LeaseView = { first: null, sureUntilWallMs: null, problem: null }
  readonly #service: string
  readonly #options: LeaseRoundsOptions
  /** By API server, also if it does not answer any more. */
  readonly #votes = new Map<string, Vote>()
  /** By API server: why the last request failed, and whether a request failed in the round before, too. */
  readonly #failures = new Map<string, Readonly<{ why: string; isLasting: boolean }>>()
  /** By API server: the number of the latest round that has ended. The result of an earlier round is out of date. */
  readonly #lastRounds = new Map<string, number>()
  /** API servers whose Lease is being read or taken. `afterAnswer` needs reads that do not overlap. */
  readonly #busy = new Set<string>()
  readonly #closing = new AbortController()

  /** `service` is `namespace/name`. */
  constructor(service: string, options: LeaseRoundsOptions) {
    this.#service = service
    this.#options = options
    supervise(`the Leases of ${service}`, this.#run())
  }

  /** How much longer our cluster surely holds two Leases, in ms; 0 or less: it does not. */
  get leftMs(): number {
    const { self, bootMs } = this.#options
    return sureUntilMs(self, [...this.#votes.values()]) - bootMs()
  }

  /** The Leases end by themselves. */
  close(): void {
    this.#closing.abort()
  }

  async #run(): Promise<void> {
    const { clock, servers, onChange } = this.#options
    const { signal } = this.#closing
    for (let round = 0; !signal.aborted; round++) {
      // Of four API servers, each of two clusters could hold two.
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
   * Renews the Lease in one API server, or reads it and writes it if that is due. Returns why that failed, or null if it
   * succeeded, or undefined if an earlier round is still reading or taking the Lease.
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
      // Somebody else was faster, and the next round shows who.
      return ['conflict', 'alreadyExists'].includes(thrown.kind.code) ? null : withoutRequest(thrown.message)
    }
  }

  /** A cluster that no longer serves reads first after a failure. Renewals that it never sees confirmed would block the others. */
  #isRenewalDue(name: string): boolean {
    return this.#findDueVote(name)?.holder === this.#options.self && (this.leftMs > 0 || !this.#failures.has(name))
  }

  async #readAndWrite(server: UsableServer): Promise<void> {
    await this.#send(server, { method: 'GET', path: this.#path })
    const over = this.#findDueVote(server.name)
    if (over) await this.#send(server, this.#write(over))
  }

  /**
   * Renews the Lease if our cluster still holds it, and returns whether it did. The condition is the holder and not the
   * resourceVersion, so neither a renewal whose answer was lost nor one by another replica causes a conflict.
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

  /** Returns the last known Lease of this API server, if this replica has to write it now. */
  #findDueVote(name: string): Vote | undefined {
    const { self, writes } = this.#options
    if (!writes()) return undefined
    const due = leasesToWrite(this.#poll(name), { self, wish: this.candidacy.wish, apiServers: this.#names.join(',') })
    return due.find((vote) => vote === this.#votes.get(name))
  }

  /** The Leases of the API servers whose last round succeeded, and that of `answered`, which is in a round now. */
  #poll(answered?: string): Poll {
    const names = this.#names.length === API_SERVERS ? this.#names : []
    const answering = names.filter((name) => name === answered || !this.#failures.has(name))
    const votes = answering.flatMap((name) => this.#votes.get(name) ?? [])
    return { members: this.candidacy.members, votes, nowMs: this.#options.bootMs() }
  }

  /** Returns whether the view has changed in a way that routes, DNS servers or the status show. */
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

  /** Records the Lease of the answer, unless a later request has been answered already. Throws KubeFault. */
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

  /** The API server refuses this request if the Lease is not `over` any more. */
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
      renewTime: new Date(this.#options.clock.wallMs()).toISOString().replace('Z', '000Z'), // MicroTime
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

/** Another cluster wrote the Lease, and its names go into our status. */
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
