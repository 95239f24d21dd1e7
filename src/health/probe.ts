// SPDX-License-Identifier: Apache-2.0
/** Probes a server by HTTP, HTTPS or TCP. A plain socket does it, because `node:http` takes twice the processor time. */
import { connect, isIP, isIPv6, type Socket } from 'node:net'
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls'
import type { ProbeResult, ProbeTarget } from './gates.ts'

export type HttpProbeOptions = Readonly<{
  /** The node's own IP address; null: not known yet. */
  address(): string | null
}>

export type ProbedServer = Readonly<{
  /** An IP address. */
  host: string
  port: number
  /** Of the HTTP request; null: none is sent, and a connection that the server accepts is good. */
  path: string | null
  /** For the field `Host` of the request, and for SNI. Without it, the request names the address and the port. */
  serverName?: string | null
  /** The request is sent by TLS. */
  isHttps?: boolean
  /** From the dial to the end of the answer. */
  timeoutMs: number
}>

/** The limit for a probe of a gate. */
export const TIMEOUT_MS = 1000
/** More of an answer is not read. */
export const MOST_ANSWER_BYTES = 64 * 1024
/** All probes read into it: an answer is looked at when it arrives, and not kept. */
const ARRIVED = Buffer.alloc(16 * 1024)

/** Probes gates at the node's own address. The promise never rejects. */
export function openHttpProbe({ address }: HttpProbeOptions): (gate: ProbeTarget) => Promise<ProbeResult> {
  return async ({ port, path }) => {
    const host = address()
    if (host === null) return { ok: false, reason: 'the address of this node is not known yet' }
    const why = await new Promise<string>((resolve) => probe({ host, port, path, timeoutMs: TIMEOUT_MS }, resolve))
    return why === '' ? { ok: true } : { ok: false, reason: why }
  }
}

/**
 * Sends one request on a connection of its own. The probe succeeds only if the head of an answer with status 200 arrives
 * in time. The body does not count; it is read up to MOST_ANSWER_BYTES so that the server can finish. Everything else
 * fails: another status (redirects are not followed; kube-proxy sends 503 without local endpoints), no answer, no HTTP,
 * no connection. `onEnd` gets the reason in words, or '' for a success, when the connection is closed. `isSilent`: nobody
 * accepted or refused the connection. A probe never keeps the process alive.
 */
export function probe(server: ProbedServer, onEnd: (why: string, isSilent: boolean) => void): void {
  const { host, path, timeoutMs } = server
  // No name server is asked: a name is no address.
  if (isIP(host) === 0) return onEnd(`'${host}' is no IP address`, false)
  let why: string | null = null
  const finish = (reason: string): void => {
    why ??= reason
    socket.destroy()
  }
  const answer = new AnswerHead()
  let [bytes, isSilent] = [0, true]
  const read = (length: number): boolean => {
    const head = why === null ? answer.read(ARRIVED.subarray(0, length)) : null
    if (typeof head === 'number') why = head === 200 ? '' : `the answer has status ${head}`
    else if (head !== null) finish(HEAD_ERRORS[head])
    bytes += length
    if (bytes > MOST_ANSWER_BYTES) socket.destroy()
    return true
  }
  const socket: Socket = dial(server, read).unref()
  const timer = setTimeout(() => finish(`no answer within ${timeoutMs} ms`), timeoutMs).unref()
  socket.on('connect', () => {
    isSilent = false
    if (path === null) finish('')
    else socket.write(requestFor(server, path), 'latin1')
  })
  // After the head, errors say nothing about the health of the server.
  socket.on('error', (error) => (why ??= reasonFor(error)))
  socket.on('close', () => {
    clearTimeout(timer)
    onEnd(why ?? CLOSED, isSilent && why !== REFUSED)
  })
}

/** One for all probes, and without authorities. */
let tlsContext: SecureContext | undefined

/**
 * Any certificate is good, as for the probes of a kubelet. A probe sends no secret, and a certificate that expires in all
 * clusters at once is no reason to move traffic.
 */
function dial({ host, port, serverName, isHttps }: ProbedServer, read: (length: number) => boolean): Socket {
  const options = { host, port, onread: { buffer: ARRIVED, callback: read } }
  if (!isHttps) return connect(options)
  tlsContext ??= createSecureContext({ ca: [] })
  // SNI has no addresses (RFC 6066, section 3).
  const servername = serverName && isIP(serverName) === 0 ? serverName : ''
  return connectTls({ ...options, servername, secureContext: tlsContext, rejectUnauthorized: false })
}

function requestFor({ host, port, serverName }: ProbedServer, path: string): string {
  const place = serverName ?? `${isIPv6(host) ? `[${host}]` : host}:${port}`
  // A line break would end the line, and begin a field.
  const target = path.replaceAll(/[^!-~]+/g, (text) => encodeURIComponent(text.toWellFormed()))
  return `GET ${target} HTTP/1.1\r\nHost: ${place}\r\nUser-Agent: metallb\r\nConnection: close\r\n\r\n`
}

const HEAD_ERRORS = { notHttp: 'the answer is not HTTP', tooLarge: 'the head of the answer is too large' }
/** The reason where a host refuses the connection. */
export const REFUSED = 'nobody listens there'
const CLOSED = 'the connection was closed without an answer'
const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: REFUSED,
  ECONNRESET: CLOSED,
  EPIPE: CLOSED,
}

const NO_TLS = 'the answer is not TLS'
/** By the words of OpenSSL. */
const TLS_REASONS: Readonly<Record<string, string>> = {
  'wrong version number': NO_TLS,
  'packet length too long': NO_TLS,
  'tlsv1 unrecognized name': 'the server refuses TLS for this host name, or without one',
}

function reasonFor(error: Error): string {
  const code: unknown = Reflect.get(error, 'code')
  if (typeof code !== 'string') return error.message
  // An error of TLS that a write meets has the code EPROTO, and its reason only in the message.
  const [, tlsReason] = /:SSL routines:[^:]*:([^:]+)/.exec(error.message) ?? []
  if (tlsReason !== undefined) return TLS_REASONS[tlsReason] ?? `TLS fails: ${tlsReason}`
  return REASONS[code] ?? `the kernel says ${code}`
}

/** For all heads of an answer together. */
const MOST_BYTES = 16 * 1024
const PROTOCOL = 'HTTP/1.'
const STATUS = /^HTTP\/1\.\d (\d{3})[ \r\n]$/
const STATUS_CHARACTERS = 'HTTP/1.1 200 '.length
const [CR, LF] = [13, 10]
/** It follows after answers with other 1xx statuses (RFC 9110 §15.2). */
const SWITCHING_PROTOCOLS = 101

export type HeadError = 'notHttp' | 'tooLarge'

/**
 * Reads the head of an HTTP answer (RFC 9112 §4) as far as a probe needs it: the status, and where the head ends.
 *
 *     HTTP/1.1 200 OK CRLF
 *     field: value CRLF      any number
 *     CRLF
 *
 * Whatever a server sends, this keeps a few characters, and looks at each byte once.
 */
export class AnswerHead {
  #start = ''
  #bytes = 0
  #lineBytes = 0

  /** Takes the next bytes. Returns the status when its head is complete, or what is wrong; null: more has to come. */
  read(bytes: Uint8Array): number | HeadError | null {
    for (const byte of bytes) {
      if (++this.#bytes > MOST_BYTES) return 'tooLarge'
      if (this.#start.length < STATUS_CHARACTERS) {
        this.#start += String.fromCharCode(byte)
        if (!this.#isHttp()) return 'notHttp'
      }
      if (byte === LF) {
        if (this.#lineBytes === 0) {
          const status = Number(STATUS.exec(this.#start)?.[1] ?? 0)
          if (status === 0) return 'notHttp'
          if (status >= 200 || status === SWITCHING_PROTOCOLS) return status
          this.#start = ''
        }
        this.#lineBytes = 0
      } else if (byte !== CR) this.#lineBytes++
    }
    return null
  }

  #isHttp(): boolean {
    if (this.#start.length === STATUS_CHARACTERS) return STATUS.test(this.#start)
    return this.#start.startsWith(PROTOCOL) || PROTOCOL.startsWith(this.#start)
  }
}
