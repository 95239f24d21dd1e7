// SPDX-License-Identifier: Apache-2.0
/**
 * Which Services of strict GlobalServices this node may announce now. The speaker asks the fleet controller once a second
 * (fleet/permit.ts), and a permit ends by the speaker's own clock. So a cluster stops although nobody can tell it to.
 */
import { randomBytes } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { type Issuer, NONCE_BYTES, PERMIT_PORT, parseIssuer, permitQuestion, permittedMs } from '../../fleet/permit.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { type Family, formatIp, type Ip } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'

/** Sends a question to the fleet controller at `to`. Its answers go to `Permits.take`. */
type Send = (question: Buffer, to: Ip) => void

type PermitsOptions = Readonly<{
  send: Send
  clock: Clock
  /** Milliseconds on a clock that also runs while the machine sleeps. */
  bootMs(): number
  log: Log
}>

type Permit = { text: string; issuer: Issuer | null; untilMs: number; isValid: boolean }
type Question = Readonly<{ service: string; question: Buffer; issuer: Issuer; sentMs: number }>

const ASK_MS = 1000
/** A later answer does not count. */
const PATIENCE_MS = 3000

export class Permits {
  readonly #options: PermitsOptions
  /** By Service, `namespace/name`. */
  readonly #permits = new Map<string, Permit>()
  /** By nonce. */
  readonly #open = new Map<string, Question>()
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

  /** `text` is the annotation that names the fleet controller; undefined: the Service needs no permit, or is gone. */
  follow(service: string, text: string | undefined): void {
    if (text === undefined) return void this.#permits.delete(service)
    const known = this.#permits.get(service)
    if (known?.text === text) return
    // What the former leader of the fleet controllers has permitted stays valid.
    const permit = { untilMs: Number.NEGATIVE_INFINITY, isValid: false, ...known, text, issuer: parseIssuer(text) }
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
    permit.untilMs = Math.max(permit.untilMs, asked.sentMs + ms)
    this.#judge(asked.service, permit)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    const { clock, bootMs } = this.#options
    this.#timer = this.#permits.size > 0 ? clock.after(ASK_MS, () => this.#tick()) : null
    for (const [nonce, { sentMs }] of this.#open) if (bootMs() - sentMs > PATIENCE_MS) this.#open.delete(nonce)
    for (const [service, permit] of this.#permits) {
      this.#judge(service, permit)
      this.#ask(service, permit)
    }
  }

  #ask(service: string, { issuer }: Permit): void {
    if (!issuer) return
    const nonce = randomBytes(NONCE_BYTES)
    const question = permitQuestion(service, nonce)
    this.#open.set(nonce.toString('hex'), { service, question, issuer, sentMs: this.#options.bootMs() })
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
export function openPermits(options: Omit<PermitsOptions, 'send'>): Permits {
  const sockets = new Map<Family, Socket>()
  const send: Send = (question, to) => {
    const socket = sockets.get(to.family) ?? open(to.family)
    socket.send(question, PERMIT_PORT, formatIp(to), () => {}) // a lost question is asked again
  }
  const open = (family: Family) => {
    const socket = createSocket(family === 'ipv6' ? 'udp6' : 'udp4', (answer) => permits.take(answer)).unref()
    socket.on('error', ({ message }) => options.log.warn('permits cannot be asked for', { error: message }))
    sockets.set(family, socket)
    return socket
  }
  const permits = new Permits({ ...options, send })
  return permits
}
