// SPDX-License-Identifier: Apache-2.0
/**
 * Coordinates strict (single-active) GlobalServices: renews their Leases, and grants speakers time-limited permission
 * to announce over UDP (model/fleet/announce-permit-codec.ts).
 */
import { generateKeyPairSync } from 'node:crypto'
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { getTenantOfKey, TenantQuota } from '../../../../lib/tenant-fair-share.ts'
import {
  ANNOUNCE_PERMIT_PORT,
  decodePermitRequest,
  encodePermitResponse,
  formatPermitIssuer,
  LEASE_RENEW_DEADLINE_MS,
} from '../../../../model/fleet/announce-permit-codec.ts'
import { formatIp, type Ip } from '../../../../net/ip.ts'
import type { LeaseQuorumState } from '../../policy/global-service-evaluation-types.ts'
import type { MemberProblem } from '../../policy/member-problems.ts'
import {
  type MemberClustersAndLeaseIntent,
  SingleActiveLeaseRenewer,
  type SingleActiveLeaseRenewerOptions,
} from './lease-renewer.ts'

/**
 * Options of the coordinator that lets at most one cluster announce each single-active GlobalService. `podIp` is the
 * address at which speakers reach this fleet controller replica, or null if it is unknown.
 */
export type SingleActiveCoordinatorOptions = SingleActiveLeaseRenewerOptions & Readonly<{ podIp: Ip | null }>

/**
 * Rate limit of permit responses per sender and Service. A speaker sends one request a second for each Service, and
 * signing a flood of requests would delay Lease renewals.
 */
const MAX_RESPONSES_PER_SECOND = 3
const MAX_RATE_LIMIT_KEYS = 20_000
/**
 * Time for which a new leader in the serving cluster waits for the first permit request before it reports a problem.
 * After an API server outage, the speakers' watches back off for up to 30 s. Until then they query the former leader,
 * which still responds.
 */
const HANDOVER_GRACE_MS = 45_000
/**
 * Maximum number of strict GlobalServices per namespace: half of the 100 Leases that an API server allows. Each one
 * also causes requests that compete with the renewals of others.
 */
export const MAX_SINGLE_ACTIVE_SERVICES_PER_NAMESPACE = 50

/**
 * Ensures that at most one cluster announces each single-active GlobalService. The cluster must hold a quorum of
 * Leases, and its speakers need a signed, time-limited permission to announce.
 */
export class SingleActiveCoordinator {
  /** The address and public key of this replica, as `PermitIssuerPublisher` publishes them. */
  readonly issuer: string
  readonly #options: SingleActiveCoordinatorOptions
  readonly #keys = generateKeyPairSync('ed25519')
  /**
   * Lease renewers, keyed by the `namespace/name` of the GlobalService. `dueMs` is the time by which a speaker should
   * have requested a permit.
   */
  readonly #services = new Map<string, { renewer: SingleActiveLeaseRenewer; dueMs: number }>()
  readonly #quota = new TenantQuota(MAX_SINGLE_ACTIVE_SERVICES_PER_NAMESPACE)
  /** GlobalServices that get no Leases, because their namespace is at its limit. */
  readonly #overQuota = new Set<string>()
  /** UDP socket for permit requests. It is opened for the first strict GlobalService. */
  #socket: Socket | null = null
  #socketError = ''
  /** Number of responses sent in the current second, keyed by sender and Service. */
  #responseCounts = { second: 0, counts: new Map<string, number>() }

  constructor(options: SingleActiveCoordinatorOptions) {
    const { podIp } = options
    this.#options = options
    this.issuer = podIp ? formatPermitIssuer({ ip: podIp, key: this.#keys.publicKey }) : 'none'
  }

  /** Returns the state of a strict GlobalService's Leases. The first call starts polling them. */
  getQuorumState(key: string): LeaseQuorumState {
    if (!this.#admit(key)) return buildOverQuotaState(getTenantOfKey(key))
    const { clock, mayWrite } = this.#options
    const nowMs = clock.monotonicMs()
    const entry = this.#services.get(key) ?? {
      renewer: new SingleActiveLeaseRenewer(key, this.#options),
      dueMs: nowMs + LEASE_RENEW_DEADLINE_MS,
    }
    this.#services.set(key, entry)
    this.#listen()
    if (!mayWrite()) entry.dueMs = nowMs + (entry.renewer.remainingMs > 0 ? HANDOVER_GRACE_MS : LEASE_RENEW_DEADLINE_MS)
    const { view } = entry.renewer
    const noRequestProblem = nowMs >= entry.dueMs ? this.#buildNoRequestProblem() : null
    return { ...view, problem: noRequestProblem ?? view.problem }
  }

  /**
   * Sets the local cluster's intent for the Leases of a GlobalService, and how long its routers keep its routes (null
   * if unknown). It has no effect before `getQuorumState` has been called for it.
   */
  setIntent(key: string, candidacy: MemberClustersAndLeaseIntent, withdrawalMs: number | null): void {
    const entry = this.#services.get(key)
    if (!entry) return
    entry.renewer.candidacy = candidacy
    entry.renewer.setWithdrawalTime(withdrawalMs)
  }

  /**
   * Stops renewing the Leases of a GlobalService that was deleted or is no longer strict, and frees its namespace
   * quota.
   */
  forget(key: string): void {
    this.#services.get(key)?.renewer.close()
    this.#overQuota.delete(key)
    if (!this.#services.delete(key)) return
    this.#quota.charge(getTenantOfKey(key), -1)
    for (const waiting of this.#overQuota)
      if (getTenantOfKey(waiting) === getTenantOfKey(key)) this.#options.onChange(waiting)
  }

  /** Charges a new GlobalService to its namespace. Returns false if the namespace is at its limit. */
  #admit(key: string): boolean {
    if (this.#services.has(key)) return true
    if (!this.#quota.allows(getTenantOfKey(key))) {
      this.#overQuota.add(key)
      return false
    }
    this.#overQuota.delete(key)
    this.#quota.charge(getTenantOfKey(key))
    return true
  }

  close(): void {
    for (const key of this.#services.keys()) this.forget(key)
    this.#socket?.close()
  }

  #listen(): void {
    const { podIp } = this.#options
    if (this.#socket || !podIp) return
    const socket = createSocket(podIp.family === 'ipv6' ? 'udp6' : 'udp4', (request, from) => {
      const response = this.#handleRequest(request, from)
      // Send errors are ignored, because the speaker retries.
      if (response) socket.send(response, from.port, from.address, () => {})
    })
    this.#socket = socket.on('error', ({ message }) => (this.#socketError = message))
    socket.bind(ANNOUNCE_PERMIT_PORT, formatIp(podIp))
  }

  #handleRequest(request: Buffer, { address, port }: RemoteInfo): Buffer | null {
    const key = decodePermitRequest(request)
    const entry = key === null ? undefined : this.#services.get(key)
    if (!entry || port === 0) return null
    const nowMs = this.#options.clock.monotonicMs()
    const second = Math.floor(nowMs / 1000)
    if (this.#responseCounts.second !== second) this.#responseCounts = { second, counts: new Map() }
    const { counts } = this.#responseCounts
    const rateLimitKey = `${address} ${key}`
    const count = counts.get(rateLimitKey) ?? 0
    if (count >= MAX_RESPONSES_PER_SECOND || counts.size >= MAX_RATE_LIMIT_KEYS) return null
    counts.set(rateLimitKey, count + 1)
    entry.dueMs = nowMs + LEASE_RENEW_DEADLINE_MS
    return encodePermitResponse(request, entry.renewer.remainingMs, this.#keys.privateKey)
  }

  #buildNoRequestProblem(): MemberProblem {
    const { podIp } = this.#options
    const remediation = !podIp
      ? 'set --pod-ip or METALLB_POD_IP on the fleet controller'
      : this.#socketError ||
        `check that the speakers are running and ready, and that the nodes reach UDP port ${ANNOUNCE_PERMIT_PORT} of ${formatIp(podIp)}`
    return {
      code: 'permitNotRequested',
      message: `no speaker has requested a permit to announce from the fleet controller: ${remediation}`,
    }
  }
}

function buildOverQuotaState(namespace: string): LeaseQuorumState {
  const message = `this cluster cannot serve, because namespace ${namespace} already has ${MAX_SINGLE_ACTIVE_SERVICES_PER_NAMESPACE} strict GlobalServices with Leases; delete one, or move this one to another namespace`
  return { leadingHolder: null, validUntilWallMs: null, problem: { code: 'noQuorum', message } }
}
