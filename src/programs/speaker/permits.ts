// SPDX-License-Identifier: Apache-2.0
/**
 * Client for announce leases (permits), which determine the Services of single-active (`strict`) GlobalServices that
 * this node may announce. The speaker renews each lease with the fleet controller once a second (fleet/permit.ts).
 * Leases expire by the speaker's local clock, so a partitioned cluster stops announcing without receiving any message.
 *
 * A ConfigMap in the MetalLB namespace names the issuer. A tenant can set the `permits` annotation, but that only
 * causes requests to the local fleet controller, and these are rate-limited per namespace.
 */
import { randomBytes } from 'node:crypto'
import { type Issuer, NONCE_BYTES, PERMIT_PORT, parseIssuer, permitQuestion, permittedMs } from '../../fleet/permit.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { getTenant, interleave, TenantQuota } from '../../lib/fair-share.ts'
import type { Ip } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import { readIssuer } from '../daemon/permit-issuer.ts'
import { PermitSockets } from './permit-sockets.ts'

/**
 * Sends a lease request to the fleet controller at `to`. Pass the responses to `AnnounceLeaseClient.handleResponse`.
 */
type Send = (question: Buffer, to: Ip) => void

type PermitsOptions = Readonly<{
  /** Namespace in which MetalLB runs. */
  namespace: string
  /**
   * Whether each Service's annotation names its issuer. This is safe with --manifests, where the author of the files
   * also controls the MetalLB namespace.
   */
  trustsAnnotations: boolean
  send: Send
  /** Closes idle sockets and returns the number that remain open. It is called once a second. */
  closeIdle?(): number
  clock: Clock
  /** Returns milliseconds on a monotonic clock that keeps running while the machine is suspended. */
  bootMs(): number
  log: Log
}>

type Permit = {
  annotation: string
  untilMs: number
  isValid: boolean
  /** Send times of the latest request, and of the latest request that received a signed response. */
  askedMs: number
  answeredMs: number
}
type Question = Readonly<{ service: string; question: Buffer; issuer: Issuer; sentMs: number }>

const ASK_MS = 1000
/** Responses that arrive later than this are ignored. */
const PATIENCE_MS = 3000
/**
 * Maximum number of announce lease requests per namespace and second. The fleet controller accepts fewer single-active
 * GlobalServices than this from one namespace.
 */
export const MAX_REQUESTS_PER_NAMESPACE = 64
/**
 * Services that received a signed response within this time are renewed first. The window outlasts a change of the
 * fleet controller's leader.
 */
const PRIORITY_MS = 60_000
const NEVER_MS = Number.MIN_SAFE_INTEGER

/**
 * Requests and renews the time-limited leases that allow this node to announce Services of single-active
 * GlobalServices.
 */
export class Permits {
  readonly #options: PermitsOptions
  /** Leases by Service key (`namespace/name`). */
  readonly #permits = new Map<string, Permit>()
  /** Outstanding requests by nonce. */
  readonly #open = new Map<string, Question>()
  /** Per-namespace count of the requests sent since the last tick. */
  readonly #requests = new TenantQuota(MAX_REQUESTS_PER_NAMESPACE)
  /** The issuer named by the ConfigMap, or null if there is none. */
  #issuer: Issuer | null = null
  #timer: Timer | null = null
  #listener: (service: string) => void = () => {}

  constructor(options: PermitsOptions) {
    this.#options = options
  }

  /** Returns whether this node holds a valid announce lease for the Service. */
  has(service: string): boolean {
    return this.#permits.get(service)?.isValid ?? false
  }

  /** Sets the listener that is called with a Service's key when its lease is granted or expires. */
  onChange(listener: (service: string) => void): void {
    this.#listener = listener
  }

  /**
   * Updates the issuer from a watch event. Returns true if the event is about the issuer ConfigMap, and false for any
   * other object.
   */
  apply(event: ObjectEvent): boolean {
    const text = readIssuer(event, this.#options.namespace)
    if (text === null) return false
    // Leases granted by the previous fleet controller leader stay valid. The next tick renews them with the new leader.
    this.#issuer = parseIssuer(text)
    return true
  }

  /**
   * Starts or stops requesting leases for a Service. `annotation` is the value of `fleet.metallb.io/permits`, or
   * undefined if the Service needs no lease or was deleted.
   */
  follow(service: string, annotation: string | undefined): void {
    if (annotation === undefined) return void this.#permits.delete(service)
    const known = this.#permits.get(service)
    if (known) {
      known.annotation = annotation
      return
    }
    const permit = { annotation, untilMs: NEVER_MS, isValid: false, askedMs: NEVER_MS, answeredMs: NEVER_MS }
    this.#permits.set(service, permit)
    this.#ask(service, permit)
    this.#timer ??= this.#options.clock.after(ASK_MS, () => this.#tick())
  }

  /**
   * Handles an untrusted datagram, and extends a lease if it is a correctly signed response to an outstanding request.
   */
  take(answer: Buffer): void {
    const nonce = answer.toString('hex', 0, NONCE_BYTES)
    const asked = this.#open.get(nonce)
    const permit = asked && this.#permits.get(asked.service)
    if (!permit) return
    this.#open.delete(nonce) // This limits each request to one signature verification.
    const ms = permittedMs(asked.question, answer, asked.issuer.key)
    if (ms === null) return
    permit.answeredMs = asked.sentMs
    permit.untilMs = Math.max(permit.untilMs, asked.sentMs + ms)
    this.#judge(asked.service, permit)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    const { clock, bootMs, closeIdle } = this.#options
    const openSockets = closeIdle?.() ?? 0
    this.#timer = this.#permits.size + openSockets > 0 ? clock.after(ASK_MS, () => this.#tick()) : null
    const nowMs = bootMs()
    for (const [nonce, { sentMs }] of this.#open) if (nowMs - sentMs > PATIENCE_MS) this.#open.delete(nonce)
    this.#requests.reset()
    for (const [service, permit] of this.#permits) this.#judge(service, permit)
    // Requests at the end of a burst are dropped first, so the Services that the issuer is known to respond to are sent
    // first.
    const longestWaiting = [...this.#permits].toSorted(([, a], [, b]) => a.askedMs - b.askedMs)
    const { answered = [], unanswered = [] } = Object.groupBy(longestWaiting, ([, { answeredMs }]) =>
      nowMs - answeredMs < PRIORITY_MS ? 'answered' : 'unanswered',
    )
    for (const group of [answered, unanswered]) {
      for (const [service, permit] of interleave(group, ([key]) => key)) this.#ask(service, permit)
    }
  }

  #ask(service: string, permit: Permit): void {
    if (!this.#requests.allows(getTenant(service))) return
    const issuer = this.#options.trustsAnnotations ? parseIssuer(permit.annotation) : this.#issuer
    if (!issuer) return
    this.#requests.charge(getTenant(service))
    permit.askedMs = this.#options.bootMs()
    const nonce = randomBytes(NONCE_BYTES)
    const question = permitQuestion(service, nonce)
    this.#open.set(nonce.toString('hex'), { service, question, issuer, sentMs: permit.askedMs })
    this.#options.send(question, issuer.ip)
  }

  #judge(service: string, permit: Permit): void {
    const { bootMs, log } = this.#options
    const isValid = bootMs() < permit.untilMs
    if (isValid === permit.isValid) return
    permit.isValid = isValid
    if (!isValid) log.warn('the fleet controller has not renewed the permit, so the routes are withdrawn', { service })
    this.#listener(service)
  }
}

/**
 * Creates an announce lease client that sends its requests over UDP. Sockets are opened on first use and do not keep
 * the process alive.
 */
export function openPermits(options: Omit<PermitsOptions, 'send' | 'closeIdle'>): Permits {
  const sockets = new PermitSockets({ ...options, port: PERMIT_PORT, onAnswer: (answer) => permits.take(answer) })
  const permits: Permits = new Permits({
    ...options,
    send: (question, to) => sockets.send(question, to),
    closeIdle: () => sockets.closeIdle(),
  })
  return permits
}
