// SPDX-License-Identifier: Apache-2.0
/** Reads the three Leases of one strict GlobalService every two seconds, and writes those that fleet/quorum.ts chooses. */
import {
  API_SERVERS,
  afterAnswer,
  frontRunner,
  isOfOthers,
  LEASE_MS,
  leasesToWrite,
  type StrictLease,
  sureUntilMs,
  type Vote,
  type Wish,
} from '../../../fleet/quorum.ts'
import { isName } from '../../../fleet/report.ts'
import { type LeaseView, leaseProblem } from '../../../fleet/strict.ts'
import { KubeFault, type KubeRequest, orNull } from '../../../kube/api.ts'
import { LEASES, pathOf } from '../../../kube/resource.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import { supervise } from '../../../lib/supervise.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { withoutRequest } from '../../daemon/fault-log.ts'
import type { LeaseServer } from './lease-servers.ts'

/** As in deploy/manifests/leases.yaml. */
const NAMESPACE = 'metallb-leases'
const API_SERVERS_ANNOTATION = 'fleet.metallb.io/api-servers'
const ROUND_MS = 2000
const TIMEOUT_MS = 1500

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

export class LeaseRounds {
  candidacy: Candidacy = { members: [], wish: 'leave' }
  /** What the last round found. */
  view: LeaseView = { first: null, sureUntilWallMs: null, problem: null }
  readonly #service: string
  readonly #options: LeaseRoundsOptions
  /** By API server, also if it does not answer any more. */
  readonly #votes = new Map<string, Vote>()
  /** By API server: why the last request failed, and whether a request failed in the round before, too. */
  #failures = new Map<string, Readonly<{ why: string; isLasting: boolean }>>()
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
    const { clock, onChange } = this.#options
    const { signal } = this.#closing
    while (!signal.aborted) {
      const beganMs = clock.monotonicMs()
      await this.#round()
      if (!signal.aborted) onChange(this.#service)
      await sleep(clock, beganMs + ROUND_MS - clock.monotonicMs(), signal)
    }
  }

  async #round(): Promise<void> {
    const { self, servers, writes, clock, bootMs } = this.#options
    const names = servers.all.map(({ name }) => name)
    const apiServers = names.join(',')
    // Of four API servers, each of two clusters could hold two.
    const asked = names.length === API_SERVERS ? servers.all : []
    for (const name of this.#votes.keys()) if (!names.includes(name)) this.#votes.delete(name)
    const failed = new Map<string, string>()
    const read = { method: 'GET', path: this.#path } as const
    await Promise.all(asked.map((server) => this.#send(server, read, failed)))
    const answering = asked.filter(({ name }) => !failed.has(name))
    const poll = () => {
      const votes = answering.flatMap(({ name }) => this.#votes.get(name) ?? [])
      return { members: this.candidacy.members, votes, nowMs: bootMs() }
    }
    const due = writes() ? leasesToWrite(poll(), { self, wish: this.candidacy.wish, apiServers }) : []
    await Promise.all(
      answering.flatMap((server) => {
        const over = due.find((vote) => vote === this.#votes.get(server.name))
        return over ? this.#send(server, this.#write(over, apiServers), failed) : []
      }),
    )
    this.#failures = new Map([...failed].map(([name, why]) => [name, { why, isLasting: this.#failures.has(name) }]))
    const lasting = [...this.#failures].flatMap(([name, { why, isLasting }]) => (isLasting ? { name, why } : []))
    const { votes } = poll()
    const strangers = votes.filter((vote) => vote.holder !== self && isOfOthers(vote, apiServers))
    const uids = votes.flatMap(({ uid }) => uid || [])
    const { leftMs } = this
    this.view = {
      first: frontRunner(poll()),
      sureUntilWallMs: leftMs > 0 ? clock.wallMs() + leftMs : null,
      problem: leaseProblem({ names, failures: lasting, strangers, hasTwins: new Set(uids).size < uids.length }),
    }
  }

  /** Takes the Lease of the answer, or notes in `failed` why there is no answer. */
  async #send({ name, api }: LeaseServer, request: KubeRequest, failed: Map<string, string>): Promise<void> {
    if (typeof api === 'string') return void failed.set(name, api)
    const { bootMs } = this.#options
    const sentMs = bootMs()
    try {
      const sending = api.request({ ...request, timeoutMs: TIMEOUT_MS, signal: this.#closing.signal })
      const lease = leaseIn(await (request.method === 'GET' ? orNull(sending) : sending))
      this.#votes.set(name, afterAnswer(this.#votes.get(name), lease, { sentMs, answeredMs: bootMs() }))
    } catch (thrown) {
      if (!(thrown instanceof KubeFault)) throw thrown
      // Somebody else was faster, and the next round shows who.
      if (!['conflict', 'alreadyExists'].includes(thrown.kind.code)) failed.set(name, withoutRequest(thrown.message))
    }
  }

  /** The API server refuses this request if the Lease is not `over` any more. */
  #write({ version }: Vote, apiServers: string): KubeRequest {
    const { self, clock } = this.#options
    const annotations = { [API_SERVERS_ANNOTATION]: apiServers }
    const renewTime = new Date(clock.wallMs()).toISOString().replace('Z', '000Z') // MicroTime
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

  get #name(): string {
    return this.#service.replace('/', '.')
  }

  get #path(): string {
    return pathOf(LEASES, { namespace: NAMESPACE, name: this.#name })
  }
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
