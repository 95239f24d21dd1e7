// SPDX-License-Identifier: Apache-2.0
/**
 * Probes one health endpoint of an API server over a persistent HTTPS connection. Keeping it open saves the server a TLS
 * handshake for each probe, and its end shows at once that the server has exited.
 */
import type { ClientRequest } from 'node:http'
import { Agent, get } from 'node:https'
import { createSecureContext, type SecureContext } from 'node:tls'
import { getErrorCode } from '../../../lib/errors.ts'
import type { ProbeOutcome } from './backend-health.ts'

export type ApiServerProbeOptions = Readonly<{
  host: string
  port: number
  path: string
  /** Not called for a probe that times out. */
  onOutcome(outcome: ProbeOutcome): void
}>

/** After this time, the next probe uses a new connection, because the old one may lead to a node that has rebooted. */
const PROBE_TIMEOUT_MS = 3000
const MAX_RESPONSE_BYTES = 64 * 1024
const UNREACHABLE_CODES: ReadonlySet<string> = new Set(['EHOSTUNREACH', 'ENETUNREACH', 'EADDRNOTAVAIL', 'ETIMEDOUT'])

/** It has no certificate authorities, which would cost several megabytes. */
let secureContext: SecureContext | undefined

/**
 * The certificate is not verified, since the cluster's CA does not exist before `kubeadm init`. The probe sends no
 * credentials, and the clients verify the server themselves.
 */
export class ApiServerProbe {
  readonly #options: ApiServerProbeOptions
  readonly #agent: Agent
  #request: ClientRequest | null = null
  /** Limits a server that closes every connection to one additional probe for each regular one. */
  #mayRepeat = false
  #isClosed = false

  constructor(options: ApiServerProbeOptions) {
    this.#options = options
    secureContext ??= createSecureContext({ ca: [] })
    this.#agent = new Agent({ keepAlive: true, maxCachedSessions: 0, secureContext, rejectUnauthorized: false })
  }

  /** Sends a probe, unless the last one is still waiting for its response. */
  send(): void {
    this.#mayRepeat = true
    this.#send()
  }

  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }

  #send(): void {
    if (this.#request || this.#isClosed) return
    const { host, port, path, onOutcome } = this.#options
    const request = get({ host, port, path, agent: this.#agent, headers: { 'User-Agent': 'metallb-control-plane' } })
    this.#request = request
    let isDecided = false
    const decide = (outcome: ProbeOutcome | null) => {
      if (outcome !== null && !isDecided && !this.#isClosed) onOutcome(outcome)
      isDecided = true
    }
    const timer = setTimeout(() => {
      decide(null)
      request.destroy()
    }, PROBE_TIMEOUT_MS)
    request.on('socket', (socket) => {
      if (!request.reusedSocket) socket.once('secureConnect', () => socket.once('close', () => this.#repeat()))
    })
    request.on('response', (response) => {
      decide(classifyStatus(response.statusCode))
      let bytes = 0
      response.on('error', () => {}) // Only the status matters.
      response.on('data', ({ length }: Buffer) => (bytes += length) > MAX_RESPONSE_BYTES && request.destroy())
    })
    // A server may close an idle connection at any time, so only the failure of a new one counts.
    request.on('error', (error) => {
      decide(request.reusedSocket ? null : UNREACHABLE_CODES.has(getErrorCode(error)) ? 'unreachable' : 'refused')
    })
    request.on('close', () => {
      clearTimeout(timer)
      this.#request = null
    })
  }

  /** Probes again when the connection has closed. A request on that connection reports its own end first. */
  #repeat(): void {
    if (this.#mayRepeat) setImmediate(() => this.#send())
    this.#mayRepeat = false
  }
}

function classifyStatus(status: number | undefined): ProbeOutcome {
  if (status === 200) return 'passed'
  return status === 401 || status === 403 ? 'unauthorized' : 'failed'
}
