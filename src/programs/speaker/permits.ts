// SPDX-License-Identifier: Apache-2.0
/**
 * Which Services of strict GlobalServices this node may announce now. The speaker asks the fleet controller once a second
 * (fleet/permit.ts), and a permit ends by the speaker's own clock. So a cluster stops although nobody can tell it to.
 *
 * The issuer is named by a ConfigMap in our namespace. A tenant can set the annotation `permits`, but that only causes requests
 * to our own fleet controller, and each namespace has a limit of them.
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

/** Sends a question to the fleet controller at `to`. Its answers go to `Permits.take`. */
type Send = (question: Buffer, to: Ip) => void

type PermitsOptions = Readonly<{
  /** Our namespace. */
  namespace: string
  /** With --manifests, the annotation of each Service names its issuer: whoever writes the files writes our namespace too. */
  trustsAnnotations: boolean
  send: Send
  /** Called once a second. Returns the number of sockets that are still open. */
  closeIdle?(): number
  clock: Clock
  /** Milliseconds on a clock that also runs while the machine sleeps. */
  bootMs(): number
  log: Log
}>

type Permit = {
  annotation: string
  untilMs: number
  isValid: boolean
  /** When the last request was sent, and when the last one was sent that got a signed answer. */
  askedMs: number
  answeredMs: number
}
type Question = Readonly<{ service: string; question: Buffer; issuer: Issuer; sentMs: number }>

const ASK_MS = 1000
/** A later answer does not count. */
const PATIENCE_MS = 3000
/** Per namespace and second. The fleet controller accepts fewer strict GlobalServices than this from one namespace. */
export const MAX_REQUESTS_PER_NAMESPACE = 64
/** A Service that got a signed answer within this time is asked for before the others. It outlasts a change of the leader. */
const PRIORITY_MS = 60_000
const NEVER_MS = Number.MIN_SAFE_INTEGER

export class Permits {
  readonly #options: PermitsOptions
  /** By Service, `namespace/name`. */
  readonly #permits = new Map<string, Permit>()
  /** By nonce. */
  readonly #open = new Map<string, Question>()
  /** The requests since the last tick. */
  readonly #requests = new TenantQuota(MAX_REQUESTS_PER_NAMESPACE)
  /** From the ConfigMap; null if there is none. */
  #issuer: Issuer | null = null
  #timer: Timer | null = null
  #listener: (service: string) => void = () => {}

  constructor(options: PermitsOptions) {
    this.#options = options
  }

  /** Whether this node may announce the Service now. */
  has(service: string): boolean {
    return this.#permits.get(service)?.isValid ?? false
  }

  /** The listener hears of each Service whose permit begins or ends. */
  onChange(listener: (service: string) => void): void {
    this.#listener = listener
  }

  /** Takes an event about any object. Returns whether it is about the ConfigMap that names the issuer. */
  apply(event: ObjectEvent): boolean {
    const text = readIssuer(event, this.#options.namespace)
    if (text === null) return false
    // What the former leader of the fleet controllers has permitted stays valid. The next tick asks the new one.
    this.#issuer = parseIssuer(text)
    return true
  }

  /** `annotation` is the value of `fleet.metallb.io/permits`; undefined: the Service needs no permit, or is gone. */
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

  /** Takes a datagram from anybody. */
  take(answer: Buffer): void {
    const nonce = answer.toString('hex', 0, NONCE_BYTES)
    const asked = this.#open.get(nonce)
    const permit = asked && this.#permits.get(asked.service)
    if (!permit) return
    this.#open.delete(nonce) // each question costs one signature at most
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
    // Requests at the end of a burst are the first to be dropped, so those that the issuer is known to answer go first.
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

/** Permits that ask by UDP. A socket is opened for the first question, and does not keep the process alive. */
export function openPermits(options: Omit<PermitsOptions, 'send' | 'closeIdle'>): Permits {
  const sockets = new PermitSockets({ ...options, port: PERMIT_PORT, onAnswer: (answer) => permits.take(answer) })
  const permits: Permits = new Permits({
    ...options,
    send: (question, to) => sockets.send(question, to),
    closeIdle: () => sockets.closeIdle(),
  })
  return permits
}
