// SPDX-License-Identifier: Apache-2.0
/**
 * Coordinates strict (single-active) GlobalServices: runs their Lease renewers and serves announce permits to speakers
 * over UDP (fleet/announce-permit.ts).
 */
import { generateKeyPairSync } from 'node:crypto'
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import type { LeaseView } from '../../../fleet/outcome-types.ts'
import { issuerText, PERMIT_PORT, permitAnswer, serviceAskedFor } from '../../../fleet/permit.ts'
import type { MemberProblem } from '../../../fleet/problems.ts'
import { SURE_MS, type Wish } from '../../../fleet/quorum.ts'
import { getTenant, TenantQuota } from '../../../lib/fair-share.ts'
import { formatIp, type Ip } from '../../../lib/ip.ts'
import { LeaseRounds, type LeaseRoundsOptions } from './lease-rounds.ts'

/**
 * Options of the single-active coordinator. `podIp` is the address at which speakers reach this replica, or null if it
 * is unknown.
 */
export type StrictOptions = LeaseRoundsOptions & Readonly<{ podIp: Ip | null }>

/**
 * Rate limit of permit responses per sender and Service. A speaker sends one request a second for each Service, and
 * signing a flood of requests would delay Lease renewals.
 */
const MOST_ANSWERS_PER_SERVICE = 3
const MOST_ASKERS = 20_000
/**
 * Time for which a new leader in the serving cluster waits for the first permit request before it reports a problem.
 * After an API server outage, the speakers' watches back off for up to 30 s. Until then they query the former leader,
 * which still responds.
 */
const HANDOVER_MS = 45_000
/**
 * Maximum number of strict GlobalServices per namespace: half of the 100 Leases that an API server allows. Each one
 * also causes requests that compete with the renewals of others.
 */
export const MAX_STRICT_PER_NAMESPACE = 50

/**
 * Ensures that at most one cluster announces each strict GlobalService, using a quorum of Leases and signed permits for
 * the speakers.
 */
export class Strict {
  /** The address and public key of this replica, as `PermitIssuerPublisher` publishes them. */
  readonly issuer: string
  readonly #options: StrictOptions
  readonly #keys = generateKeyPairSync('ed25519')
  /**
   * Lease renewers, keyed by the `namespace/name` of the GlobalService. `dueMs` is the time by which a speaker should
   * have requested a permit.
   */
  readonly #services = new Map<string, { rounds: LeaseRounds; dueMs: number }>()
  readonly #quota = new TenantQuota(MAX_STRICT_PER_NAMESPACE)
  /** GlobalServices that get no Leases, because their namespace is at its limit. */
  readonly #overQuota = new Set<string>()
  /** UDP socket for permit requests. It is opened for the first strict GlobalService. */
  #socket: Socket | null = null
  #socketError = ''
  /** Number of responses sent in the current second, keyed by sender and Service. */
  #answered = { second: 0, counts: new Map<string, number>() }

  constructor(options: StrictOptions) {
    const { podIp } = options
    this.#options = options
    this.issuer = podIp ? issuerText({ ip: podIp, key: this.#keys.publicKey }) : 'none'
  }

  /** Returns the state of a strict GlobalService's Leases. The first call starts polling them. */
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

  /**
   * Sets the local cluster's intent for the Leases of a GlobalService. It has no effect before `getQuorumState` has
   * been called for it.
   */
  want(key: string, members: readonly string[], wish: Wish): void {
    const known = this.#services.get(key)
    if (known) known.rounds.candidacy = { members, wish }
  }

  /**
   * Stops renewing the Leases of a GlobalService that was deleted or is no longer strict, and frees its namespace
   * quota.
   */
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
      // Send errors are ignored, because the speaker retries.
      if (answer) socket.send(answer, from.port, from.address, () => {})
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
