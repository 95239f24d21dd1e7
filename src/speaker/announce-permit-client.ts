// SPDX-License-Identifier: Apache-2.0
/**
 * Client for announce leases (permits), which determine the Services of single-active (`strict`) GlobalServices that
 * this node may announce. The speaker renews each lease with the fleet controller once a second (model/fleet/announce-permit-codec.ts).
 * Leases expire by the speaker's local clock, so a partitioned cluster stops announcing without receiving any message.
 *
 * A ConfigMap in the MetalLB namespace names the issuer. A tenant can set the `permits` annotation, but that only
 * causes requests to the local fleet controller, and these are rate-limited per namespace.
 */
import { randomBytes } from 'node:crypto'
import { readPermitIssuer } from '../daemon/permit-issuer-configmap.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import { getTenantOfKey, interleaveByTenant, TenantQuota } from '../lib/tenant-fair-share.ts'
import {
  ANNOUNCE_PERMIT_PORT,
  encodePermitRequest,
  PERMIT_NONCE_BYTES,
  type PermitIssuer,
  parsePermitIssuer,
  verifyPermitResponse,
} from '../model/fleet/announce-permit-codec.ts'
import type { Ip } from '../net/ip.ts'
import { AnnouncePermitSocketPool } from './announce-permit-sockets.ts'

/**
 * Sends a request for a time-limited lease to announce a Service to the fleet controller at `to`. Pass the responses to
 * `AnnouncePermitClient.handleResponse`.
 */
type SendRequest = (request: Buffer, to: Ip) => void

type AnnounceLeaseClientOptions = Readonly<{
  /** Namespace in which MetalLB runs. */
  namespace: string
  /**
   * Whether each Service's annotation names its issuer. This is safe with --manifests, where the author of the files
   * also controls the MetalLB namespace.
   */
  trustsAnnotations: boolean
  send: SendRequest
  /** Closes idle sockets and returns the number that remain open. It is called once a second. */
  closeIdle?(): number
  clock: Clock
  /** Returns milliseconds on a monotonic clock that keeps running while the machine is suspended. */
  bootMs(): number
  log: Log
}>

type AnnounceLease = {
  annotation: string
  expiresAtMs: number
  isValid: boolean
  /** Send times of the latest request, and of the latest request that received a signed response. */
  lastRequestMs: number
  lastAnsweredRequestMs: number
}
type PendingRequest = Readonly<{ service: string; request: Buffer; issuer: PermitIssuer; sentMs: number }>

const RENEW_INTERVAL_MS = 1000
/** Responses that arrive later than this are ignored. */
const RESPONSE_TIMEOUT_MS = 3000
/**
 * Maximum number of requests for announce leases (time-limited permissions to announce a Service) per namespace and
 * second. The fleet controller accepts fewer single-active GlobalServices than this from one namespace.
 */
export const MAX_NAMESPACE_PERMIT_REQUESTS_PER_SECOND = 64
/**
 * Services that received a signed response within this time are renewed first. The window outlasts a change of the
 * fleet controller's leader.
 */
const PRIORITY_WINDOW_MS = 60_000
const NEVER_MS = Number.MIN_SAFE_INTEGER

/**
 * Requests and renews the time-limited leases that this node needs to announce a Service whose address at most one
 * cluster may announce at a time (a single-active GlobalService).
 */
export class AnnouncePermitClient {
  readonly #options: AnnounceLeaseClientOptions
  /** Leases by Service key (`namespace/name`). */
  readonly #leases = new Map<string, AnnounceLease>()
  /** Outstanding requests by nonce. */
  readonly #pending = new Map<string, PendingRequest>()
  /** Per-namespace count of the requests sent since the last tick. */
  readonly #quota = new TenantQuota(MAX_NAMESPACE_PERMIT_REQUESTS_PER_SECOND)
  /** The issuer named by the ConfigMap, or null if there is none. */
  #issuer: PermitIssuer | null = null
  #timer: Timer | null = null
  #listener: (service: string) => void = () => {}

  constructor(options: AnnounceLeaseClientOptions) {
    this.#options = options
  }

  /** Returns whether this node holds a valid announce lease for the Service. */
  has(service: string): boolean {
    return this.#leases.get(service)?.isValid ?? false
  }

  /** Sets the listener that is called with a Service's key when its lease is granted or expires. */
  onChange(listener: (service: string) => void): void {
    this.#listener = listener
  }

  /**
   * Updates the issuer from a watch event. Returns true if the event is about the issuer ConfigMap, and false for any
   * other object.
   */
  apply(event: ObjectWatchEvent): boolean {
    const text = readPermitIssuer(event, this.#options.namespace)
    if (text === null) return false
    // Leases granted by the previous fleet controller leader stay valid. The next tick renews them with the new leader.
    this.#issuer = parsePermitIssuer(text)
    return true
  }

  /**
   * Starts or stops requesting leases for a Service. `annotation` is the value of `fleet.metallb.io/permits`, or
   * undefined if the Service needs no lease or was deleted.
   */
  track(service: string, annotation: string | undefined): void {
    if (annotation === undefined) return void this.#leases.delete(service)
    const existing = this.#leases.get(service)
    if (existing) {
      existing.annotation = annotation
      return
    }
    const lease = {
      annotation,
      expiresAtMs: NEVER_MS,
      isValid: false,
      lastRequestMs: NEVER_MS,
      lastAnsweredRequestMs: NEVER_MS,
    }
    this.#leases.set(service, lease)
    this.#sendRequest(service, lease)
    this.#timer ??= this.#options.clock.after(RENEW_INTERVAL_MS, () => this.#tick())
  }

  /**
   * Handles an untrusted datagram, and extends a lease if it is a correctly signed response to an outstanding request.
   */
  handleResponse(response: Buffer): void {
    const nonce = response.toString('hex', 0, PERMIT_NONCE_BYTES)
    const pending = this.#pending.get(nonce)
    const lease = pending && this.#leases.get(pending.service)
    if (!lease) return
    this.#pending.delete(nonce) // This limits each request to one signature verification.
    const durationMs = verifyPermitResponse(pending.request, response, pending.issuer.key)
    if (durationMs === null) return
    lease.lastAnsweredRequestMs = pending.sentMs
    lease.expiresAtMs = Math.max(lease.expiresAtMs, pending.sentMs + durationMs)
    this.#updateValidity(pending.service, lease)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    const { clock, bootMs, closeIdle } = this.#options
    const openSockets = closeIdle?.() ?? 0
    this.#timer = this.#leases.size + openSockets > 0 ? clock.after(RENEW_INTERVAL_MS, () => this.#tick()) : null
    const nowMs = bootMs()
    for (const [nonce, { sentMs }] of this.#pending)
      if (nowMs - sentMs > RESPONSE_TIMEOUT_MS) this.#pending.delete(nonce)
    this.#quota.reset()
    for (const [service, lease] of this.#leases) this.#updateValidity(service, lease)
    // Requests at the end of a burst are dropped first, so the Services that the issuer is known to respond to are sent
    // first.
    const longestWaiting = [...this.#leases].toSorted(([, a], [, b]) => a.lastRequestMs - b.lastRequestMs)
    const { answered = [], unanswered = [] } = Object.groupBy(longestWaiting, ([, { lastAnsweredRequestMs }]) =>
      nowMs - lastAnsweredRequestMs < PRIORITY_WINDOW_MS ? 'answered' : 'unanswered',
    )
    for (const group of [answered, unanswered]) {
      for (const [service, lease] of interleaveByTenant(group, ([key]) => key)) this.#sendRequest(service, lease)
    }
  }

  #sendRequest(service: string, lease: AnnounceLease): void {
    if (!this.#quota.allows(getTenantOfKey(service))) return
    const issuer = this.#options.trustsAnnotations ? parsePermitIssuer(lease.annotation) : this.#issuer
    if (!issuer) return
    this.#quota.charge(getTenantOfKey(service))
    lease.lastRequestMs = this.#options.bootMs()
    const nonce = randomBytes(PERMIT_NONCE_BYTES)
    const request = encodePermitRequest(service, nonce)
    this.#pending.set(nonce.toString('hex'), { service, request, issuer, sentMs: lease.lastRequestMs })
    this.#options.send(request, issuer.ip)
  }

  #updateValidity(service: string, lease: AnnounceLease): void {
    const { bootMs, log } = this.#options
    const isValid = bootMs() < lease.expiresAtMs
    if (isValid === lease.isValid) return
    lease.isValid = isValid
    if (!isValid) log.warn('the fleet controller has not renewed the permit, so the routes are withdrawn', { service })
    this.#listener(service)
  }
}

/**
 * Creates an announce lease client that sends its requests over UDP. Sockets are opened on first use and do not keep
 * the process alive.
 */
export function createAnnouncePermitClient(
  options: Omit<AnnounceLeaseClientOptions, 'send' | 'closeIdle'>,
): AnnouncePermitClient {
  const sockets = new AnnouncePermitSocketPool({
    ...options,
    port: ANNOUNCE_PERMIT_PORT,
    onResponse: (response) => client.handleResponse(response),
  })
  const client: AnnouncePermitClient = new AnnouncePermitClient({
    ...options,
    send: (request, to) => sockets.send(request, to),
    closeIdle: () => sockets.closeIdle(),
  })
  return client
}
