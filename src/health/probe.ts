// SPDX-License-Identifier: Apache-2.0
/** Health probes over HTTP, HTTPS or TCP. They use plain sockets, because `node:http` needs twice the CPU time. */
import { connect, isIP, isIPv6, type Socket } from 'node:net'
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls'
import type { HealthCheckTarget, HealthProbeResult } from './scheduler.ts'

export type HttpProbeOptions = Readonly<{
  /** Returns this node's IP address, or null if it is not known yet. */
  address(): string | null
}>

export type HealthProbeRequestConfig = Readonly<{
  /** IP address of the server. Host names are not resolved. */
  host: string
  port: number
  /**
   * Path of the HTTP request. If null, no request is sent and the probe succeeds when the server accepts the
   * connection.
   */
  path: string | null
  /** Name for the `Host` header and for SNI. By default, the `Host` header contains the address and port. */
  serverName?: string | null
  /** Whether to send the request over TLS. */
  isHttps?: boolean
  /** Timeout from the start of the connection attempt to the end of the response. */
  timeoutMs: number
}>

type HealthProbeOutcome = Readonly<{
  /** Why the probe failed, or '' if it succeeded. */
  reason: string
  /** Whether the host neither accepted nor refused the connection. */
  isUnresponsive: boolean
}>

/** Timeout of one health check probe in milliseconds. */
export const HEALTH_PROBE_TIMEOUT_MS = 1000
/** Maximum number of response bytes that a health probe reads. */
export const MAX_PROBE_RESPONSE_BYTES = 64 * 1024
/** Value of `HealthProbeOutcome.reason` for a successful probe. */
const NO_FAILURE = ''
/** Read buffer shared by all probes. Response data is parsed on arrival and not retained. */
const READ_BUFFER = Buffer.alloc(16 * 1024)

/**
 * Returns a function that probes a health check target on this node's address. The function's promise never rejects.
 */
export function createHttpProbe({
  address,
}: HttpProbeOptions): (target: HealthCheckTarget) => Promise<HealthProbeResult> {
  return async ({ port, path }) => {
    const host = address()
    if (host === null) return { ok: false, reason: 'the address of this node is not known yet' }

    const { reason } = await new Promise<HealthProbeOutcome>((resolve) =>
      sendHealthProbe({ host, port, path, timeoutMs: HEALTH_PROBE_TIMEOUT_MS }, resolve),
    )
    return reason === NO_FAILURE ? { ok: true } : { ok: false, reason }
  }
}

/**
 * Probes a server with one request on a new connection. An HTTP probe succeeds only if the headers of a response with
 * status 200 arrive in time. The body is ignored, but is read up to a limit so that the server can finish. A TCP probe
 * (`path` is null) sends no request, and succeeds as soon as the server accepts the connection.
 *
 * An HTTP probe fails if there is no connection, no response, a non-HTTP response, or another status. Redirects are
 * not followed. kube-proxy sends status 503 if the node has no local endpoints.
 *
 * When the connection has closed, `onEnd` receives the outcome. A probe never keeps the process alive.
 */
export function sendHealthProbe(server: HealthProbeRequestConfig, onEnd: (outcome: HealthProbeOutcome) => void): void {
  const { host, path, timeoutMs } = server
  // Reject host names, so that a probe never triggers a DNS lookup.
  if (isIP(host) === 0) {
    onEnd({ reason: `'${host}' is not an IP address`, isUnresponsive: false })
    return
  }

  // The verdict is null while undecided, then NO_FAILURE or the reason for the failure. The first verdict is final.
  let verdict: string | null = null
  const parser = new HttpStatusParser()
  let receivedBytes = 0
  let isUnresponsive = true
  const socket = dial(server, onData).unref()

  function finish(reason: string): void {
    verdict ??= reason
    socket.destroy()
  }

  /** Handles the `length` bytes that the socket has just read into READ_BUFFER. */
  function onData(length: number): boolean {
    if (verdict === null) {
      // The parser returns null until the headers are complete.
      const statusOrError = parser.read(READ_BUFFER.subarray(0, length))
      if (statusOrError === 200) verdict = NO_FAILURE
      else if (typeof statusOrError === 'number') verdict = `HTTP status ${statusOrError}`
      else if (statusOrError !== null) finish(HEADER_ERRORS[statusOrError])
    }

    receivedBytes += length
    if (receivedBytes > MAX_PROBE_RESPONSE_BYTES) socket.destroy()
    return true // Returning false would pause the socket.
  }

  const timer = setTimeout(() => finish(`no response within ${timeoutMs} ms`), timeoutMs).unref()
  socket.on('connect', () => {
    isUnresponsive = false
    const isTcpProbe = path === null
    if (isTcpProbe) finish(NO_FAILURE)
    else socket.write(formatRequest(server, path), 'latin1')
  })
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'ECONNREFUSED') isUnresponsive = false
    // Errors that occur after the response headers do not affect the result.
    verdict ??= formatSocketError(error)
  })
  socket.on('close', () => {
    clearTimeout(timer)
    onEnd({ reason: verdict ?? CONNECTION_CLOSED_REASON, isUnresponsive })
  })
}

/** TLS context shared by all probes. It contains no certificate authorities. */
let tlsContext: SecureContext | undefined

/**
 * Connects to the server without verifying its certificate, as kubelet probes do. A probe sends no secrets, and a
 * certificate that expires in all clusters at once is no reason to move traffic.
 */
function dial(
  { host, port, serverName, isHttps }: HealthProbeRequestConfig,
  read: (length: number) => boolean,
): Socket {
  const options = { host, port, onread: { buffer: READ_BUFFER, callback: read } }
  if (!isHttps) return connect(options)

  tlsContext ??= createSecureContext({ ca: [] })
  // SNI does not allow IP addresses (RFC 6066 §3).
  const servername = serverName && isIP(serverName) === 0 ? serverName : ''
  return connectTls({ ...options, servername, secureContext: tlsContext, rejectUnauthorized: false })
}

function formatRequest({ host, port, serverName }: HealthProbeRequestConfig, path: string): string {
  const uriHost = isIPv6(host) ? `[${host}]` : host
  const authority = serverName ?? `${uriHost}:${port}`
  // Escape the path, because a line break would end the request line and inject a header.
  const target = path.replaceAll(/[^!-~]+/g, (text) => encodeURIComponent(text.toWellFormed()))
  return `GET ${target} HTTP/1.1\r\nHost: ${authority}\r\nUser-Agent: metallb\r\nConnection: close\r\n\r\n`
}

const HEADER_ERRORS = { notHttp: 'the response is not HTTP', tooLarge: 'the response headers are too large' }
const CONNECTION_CLOSED_REASON = 'the connection was closed without a response'
const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: CONNECTION_CLOSED_REASON,
  EPIPE: CONNECTION_CLOSED_REASON,
}

const NOT_TLS_REASON = 'the response is not TLS'
/** Failure messages by OpenSSL reason string. */
const TLS_REASONS: Readonly<Record<string, string>> = {
  'wrong version number': NOT_TLS_REASON,
  'packet length too long': NOT_TLS_REASON,
  'tlsv1 unrecognized name': 'the server rejects TLS for this host name, or without a host name',
}

function formatSocketError(error: Error): string {
  const code: unknown = Reflect.get(error, 'code')
  if (typeof code !== 'string') return error.message

  // A TLS error during a write has the code EPROTO, and its reason appears only in the message.
  const [, tlsReason] = /:SSL routines:[^:]*:([^:]+)/.exec(error.message) ?? []
  if (tlsReason !== undefined) return TLS_REASONS[tlsReason] ?? `TLS error: ${tlsReason}`
  return REASONS[code] ?? `socket error ${code}`
}

/** Maximum total size of all response headers in bytes, including those of interim responses. */
const MAX_HEADER_BYTES = 16 * 1024
const PROTOCOL = 'HTTP/1.'
const STATUS = /^HTTP\/1\.\d (\d{3})[ \r\n]$/
const STATUS_CHARACTERS = 'HTTP/1.1 200 '.length
const CR = 13
const LF = 10
/** The only 1xx status that is final. All others are followed by another response (RFC 9110 §15.2). */
const SWITCHING_PROTOCOLS = 101

export type HttpHeaderError = 'notHttp' | 'tooLarge'

/**
 * Incrementally parses an HTTP response (RFC 9112 §4) as far as a health probe needs it: the status code and the end of
 * the headers.
 *
 *     HTTP/1.1 200 OK CRLF
 *     field: value CRLF      any number
 *     CRLF
 *
 * Regardless of the input, it stores only a few characters and examines each byte once.
 */
export class HttpStatusParser {
  /** The first characters of the current response, up to the end of its status code. */
  #statusLineStart = ''
  #headerBytes = 0
  /** Length of the current line so far, without CR. */
  #lineBytes = 0

  /**
   * Consumes a chunk. Returns the final status code once the headers are complete, an error code for invalid input, or
   * null if more bytes are needed.
   */
  read(bytes: Uint8Array): number | HttpHeaderError | null {
    for (const byte of bytes) {
      this.#headerBytes++
      if (this.#headerBytes > MAX_HEADER_BYTES) return 'tooLarge'

      // Keep only the part of the status line that ends with the status code, such as `HTTP/1.1 200 `.
      if (this.#statusLineStart.length < STATUS_CHARACTERS) {
        this.#statusLineStart += String.fromCharCode(byte)
        if (!this.#isHttp()) return 'notHttp'
      }

      if (byte !== LF) {
        if (byte !== CR) this.#lineBytes++
        continue
      }

      // An empty line ends the headers.
      if (this.#lineBytes === 0) {
        const status = Number(STATUS.exec(this.#statusLineStart)?.[1] ?? 0)
        const hasStatusCode = status !== 0
        if (!hasStatusCode) return 'notHttp'
        if (status >= 200 || status === SWITCHING_PROTOCOLS) return status
        this.#statusLineStart = '' // This was an interim (1xx) response, so another one follows.
      }
      this.#lineBytes = 0
    }
    return null
  }

  /** Returns whether the characters received so far can be the start of an HTTP/1.x status line. */
  #isHttp(): boolean {
    const received = this.#statusLineStart
    if (received.length === STATUS_CHARACTERS) return STATUS.test(received)
    return received.startsWith(PROTOCOL) || PROTOCOL.startsWith(received)
  }
}
