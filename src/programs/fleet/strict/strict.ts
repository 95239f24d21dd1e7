// SPDX-License-Identifier: Apache-2.0
/** All that strict GlobalServices need: their Leases, and the port at which speakers ask for permits (fleet/permit.ts). */
import { generateKeyPairSync } from 'node:crypto'
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import type { LeaseView } from '../../../fleet/outcome-types.ts'
import { issuerText, PERMIT_PORT, permitAnswer, serviceAskedFor } from '../../../fleet/permit.ts'
import type { MemberProblem } from '../../../fleet/problems.ts'
import { SURE_MS, type Wish } from '../../../fleet/quorum.ts'
import { getTenant, TenantQuota } from '../../../lib/fair-share.ts'
import { formatIp, type Ip } from '../../../lib/ip.ts'
import { LeaseRounds, type LeaseRoundsOptions } from './lease-rounds.ts'

/** `podIp` is where speakers reach this replica; null: not known. */
export type StrictOptions = LeaseRoundsOptions & Readonly<{ podIp: Ip | null }>

/** A speaker asks once a second for each Service. Signing for one who floods us would delay the Leases. */
const MOST_ANSWERS_PER_SERVICE = 3
const MOST_ASKERS = 20_000
/**
 * How long a new leader of the cluster that serves waits for the first question. After an outage of the API server, the watches of
 * speakers pause for up to 30 s. Until then they ask the former leader, which still answers.
 */
const HANDOVER_MS = 45_000
/** Half of the 100 Leases in an API server. Each strict GlobalService also causes requests that compete with the renewals of others. */
export const MAX_STRICT_PER_NAMESPACE = 50

export class Strict {
  /** The address and key of this replica, as `IssuerPublisher` publishes them. */
  readonly issuer: string
  readonly #options: StrictOptions
  readonly #keys = generateKeyPairSync('ed25519')
  /** By GlobalService, `namespace/name`. `dueMs`: by when a speaker should ask. */
  readonly #services = new Map<string, { rounds: LeaseRounds; dueMs: number }>()
  readonly #quota = new TenantQuota(MAX_STRICT_PER_NAMESPACE)
  /** GlobalServices that get no Leases, because their namespace is at its limit. */
  readonly #overQuota = new Set<string>()
  /** Opened for the first strict GlobalService. */
  #socket: Socket | null = null
  #socketError = ''
  /** By sender and Service: the answers in this second. */
  #answered = { second: 0, counts: new Map<string, number>() }

  constructor(options: StrictOptions) {
    const { podIp } = options
    this.#options = options
    this.issuer = podIp ? issuerText({ ip: podIp, key: this.#keys.publicKey }) : 'none'
  }

  /** What is known of the Leases of this GlobalService. The first call begins to read them. */
  view(key: string): LeaseView {
    if (!this.#admit(key)) return overQuotaView(getTenant(key))
    const { clock, writes } = this.#options
    const nowMs = clock.monotonicMs()
    const known = this.#services.get(key) ?? { rounds: new LeaseRounds(key, this.#options), dueMs: nowMs + SURE_MS }
    this.#services.set(key, known)
    this.#listen()
    if (!writes()) known.dueMs = nowMs + (known.rounds.leftMs > 0 ? HANDOVER_MS : SURE_MS)
    const { view } = known.rounds
    const unasked = nowMs >= known.dueMs ? this.#unasked() : null
    return { ...view, problem: unasked ?? view.problem }
  }

  /** Says what our cluster wants of a GlobalService that has a `view`. */
  want(key: string, members: readonly string[], wish: Wish): void {
    const known = this.#services.get(key)
    if (known) known.rounds.candidacy = { members, wish }
  }

  /** The GlobalService is gone, or not strict. */
  forget(key: string): void {
    this.#services.get(key)?.rounds.close()
    this.#overQuota.delete(key)
    if (!this.#services.delete(key)) return
    this.#quota.charge(getTenant(key), -1)
    for (const waiting of this.#overQuota) if (getTenant(waiting) === getTenant(key)) this.#options.onChange(waiting)
  }

  /** Charges a new GlobalService to its namespace. Returns false if the namespace is at its limit. */
  #admit(key: string): boolean {
    if (this.#services.has(key)) return true
    if (!this.#quota.allows(getTenant(key))) {
      this.#overQuota.add(key)
      return false
    }
    this.#overQuota.delete(key)
    this.#quota.charge(getTenant(key))
    return true
  }

  close(): void {
    for (const key of this.#services.keys()) this.forget(key)
    this.#socket?.close()
  }

  #listen(): void {
    const { podIp } = this.#options
    if (this.#socket || !podIp) return
    const socket = createSocket(podIp.family === 'ipv6' ? 'udp6' : 'udp4', (question, from) => {
      const answer = this.#answer(question, from)
      if (answer) socket.send(answer, from.port, from.address, () => {}) // the speaker asks again
    })
    this.#socket = socket.on('error', ({ message }) => (this.#socketError = message))
    socket.bind(PERMIT_PORT, formatIp(podIp))
  }

  #answer(question: Buffer, { address, port }: RemoteInfo): Buffer | null {
    const key = serviceAskedFor(question)
    const known = key === null ? undefined : this.#services.get(key)
    if (!known || port === 0) return null
    const nowMs = this.#options.clock.monotonicMs()
    const second = Math.floor(nowMs / 1000)
    if (this.#answered.second !== second) this.#answered = { second, counts: new Map() }
    const { counts } = this.#answered
    const asker = `${address} ${key}`
    const count = counts.get(asker) ?? 0
    if (count >= MOST_ANSWERS_PER_SERVICE || counts.size >= MOST_ASKERS) return null
    counts.set(asker, count + 1)
    known.dueMs = nowMs + SURE_MS
    return permitAnswer(question, known.rounds.leftMs, this.#keys.privateKey)
  }

  #unasked(): MemberProblem {
    const { podIp } = this.#options
    const cure = !podIp
      ? 'give the fleet controller --pod-ip or METALLB_POD_IP'
      : this.#socketError ||
        `upgrade the speakers, and let the nodes reach UDP port ${PERMIT_PORT} of ${formatIp(podIp)}`
    return { code: 'noSpeakerAsks', message: `no speaker asks the fleet controller whether it may announce: ${cure}` }
  }
}

function overQuotaView(namespace: string): LeaseView {
  const message = `this cluster cannot serve, because namespace ${namespace} already has ${MAX_STRICT_PER_NAMESPACE} strict GlobalServices with Leases; delete one, or move this one to another namespace`
  return { first: null, sureUntilWallMs: null, problem: { code: 'noQuorum', message } }
}
