// SPDX-License-Identifier: Apache-2.0
/**
 * Agent process that runs inside a host's network namespace and sends network requests on behalf of the test. It is
 * started once per host, so that request latency does not include process startup.
 */
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns'
import http from 'node:http'
import type { LookupFunction } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * `interruption` is set if an HTTP request failed on an established connection. It is `reset` if the other side reset
 * or closed the connection, and `stalled` if the request timed out. It is absent if no connection was established, and
 * for HTTP errors.
 */
export type AgentResponse =
  { ok: true; body: string } | { ok: false; reason: string; interruption?: 'reset' | 'stalled' }
export type AgentRequest =
  | { id: number; type: 'fetch'; url: string; timeoutMs: number; localPort: number }
  /**
   * Starts the download if it is not running, and responds with the total byte count once `moreBytes` more have
   * arrived.
   */
  | { id: number; type: 'download'; url: string; moreBytes: number }
  /** Sends one UDP datagram to the discard port, only to make the kernel send an ARP request for the address. */
  | { id: number; type: 'resolveNeighbor'; ip: string }
  /** Responds at once, without using the network. */
  | { id: number; type: 'ping' }

const DISCARD_PORT = 9
/** Node also reports ECONNRESET, with the message "socket hang up", if a proxy closes the connection without a response. */
const RESET_CODES: ReadonlySet<string | undefined> = new Set(['ECONNRESET', 'EPIPE'])

/** Resolves hostnames through the DNS resolver that runs on this host. */
const resolver = new Resolver({ timeout: 300, tries: 2 })
resolver.setServers(['127.0.0.1'])
const lookup: LookupFunction = (name, _options, callback) => {
  resolver.resolve4(name, (error, addresses) => {
    callback(
      error,
      (addresses ?? []).map((address) => ({ address, family: 4 })),
    )
  })
}

function fetchOnce(url: string, timeoutMs: number, localPort: number): Promise<AgentResponse> {
  const { promise, resolve } = Promise.withResolvers<AgentResponse>()
  const fail = ({ code, message: reason }: NodeJS.ErrnoException) =>
    resolve({ ok: false, reason, ...(RESET_CODES.has(code) && { interruption: 'reset' }) })

  const request = http.get(url, { agent: false, timeout: timeoutMs, lookup, localPort }, (response) => {
    let body = ''
    response.on('error', fail)
    response.setEncoding('utf8').on('data', (text: string) => {
      body += text
    })
    response.on('end', () => {
      if (response.statusCode === 200) resolve({ ok: true, body })
      else resolve({ ok: false, reason: `HTTP ${response.statusCode}` })
    })
  })

  request.on('timeout', () => {
    const isEstablished = request.socket?.connecting === false
    resolve({
      ok: false,
      reason: `no response within ${timeoutMs} ms`,
      ...(isEstablished && { interruption: 'stalled' }),
    })
    request.destroy()
  })

  request.on('error', fail)
  return promise
}

/** Progress of a download. `error` is the first error, or null while the download runs. */
type DownloadState = { bytes: number; error: string | null }

const STALL_TIMEOUT_MS = 5000
const downloads = new Map<string, DownloadState>()

function startDownload(url: string): DownloadState {
  const state: DownloadState = { bytes: 0, error: null }
  downloads.set(url, state)

  const fail = (error: Error) => {
    state.error ??= error.message
  }
  const request = http.get(url, { agent: false, timeout: STALL_TIMEOUT_MS }, (response) => {
    response.on('data', (bytes: Buffer) => {
      state.bytes += bytes.length
    })
    response.on('error', fail)
    response.on('end', () => fail(new Error('the server ended the download')))
  })
  request.on('timeout', () => request.destroy(new Error(`no data received for ${STALL_TIMEOUT_MS} ms`)))
  request.on('error', fail)

  return state
}

async function download(url: string, moreBytes: number): Promise<AgentResponse> {
  const state = downloads.get(url) ?? startDownload(url)

  const targetBytes = state.bytes + moreBytes
  while (state.error === null && state.bytes < targetBytes) await sleep(10)
  return state.error === null ? { ok: true, body: String(state.bytes) } : { ok: false, reason: state.error }
}

function triggerNeighborLookup(ip: string): Promise<AgentResponse> {
  const { promise, resolve } = Promise.withResolvers<AgentResponse>()
  const socket = createSocket('udp4')
  socket.send('', DISCARD_PORT, ip, (error) => {
    socket.close()
    resolve(error ? { ok: false, reason: error.message } : { ok: true, body: '' })
  })
  return promise
}

function handleRequest(request: AgentRequest): Promise<AgentResponse> {
  if (request.type === 'ping') return Promise.resolve({ ok: true, body: '' })
  if (request.type === 'download') return download(request.url, request.moreBytes)
  if (request.type === 'fetch') return fetchOnce(request.url, request.timeoutMs, request.localPort)
  return triggerNeighborLookup(request.ip)
}

process.on('message', (request: AgentRequest) => {
  void handleRequest(request).then((result) => process.send?.({ id: request.id, ...result }))
})
process.on('disconnect', () => process.exit())
