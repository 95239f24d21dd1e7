// SPDX-License-Identifier: Apache-2.0
/**
 * The API client that runs on each host of the failover tests. It starts a request on a new connection every 50 ms,
 * without waiting for earlier ones, and keeps a watch open. It reports to its parent process over IPC.
 */
import { readFileSync } from 'node:fs'
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { connect, createSecureContext } from 'node:tls'

/** Starts the requests for `path` and the watch of `watchPath`, if any. The message `stop` ends both. */
export type ClientCommand = Readonly<{ address: string; port: number; path: string; watchPath: string | null }>

/**
 * `outcome` is `ok` for status 200, `draining` if /readyz only reports that the server has received SIGTERM, and
 * otherwise the reason of the failure.
 */
export type RequestReport = Readonly<{
  type: 'request'
  index: number
  startMs: number
  endMs: number
  outcome: string
}>
/** `stopped` follows the reports of all requests. */
export type ClientReport = RequestReport | Readonly<{ type: 'event'; atMs: number }> | Readonly<{ type: 'stopped' }>

const REQUEST_INTERVAL_MS = 50
const REQUEST_TIMEOUT_MS = 5000
/**
 * A watch sends nothing, so only a keepalive tells it that the node at the other end is gone. client-go sends one after
 * 30 s, which would only add a constant to the measurement.
 */
const KEEPALIVE_MS = 1000

/** Returns the time of the monotonic clock that all processes share. */
export function readClockMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

type Sender = (path: string, onResponse: (response: IncomingMessage) => void) => ClientRequest

function report(message: ClientReport): void {
  process.send?.(message)
}

function classifyResponse(status: number | undefined, body: string): string {
  if (status === 200) return 'ok'
  const failedChecks = body.match(/(?<=^\[-\])\S+/gm)?.join(',') ?? ''
  return failedChecks === 'shutdown' ? 'draining' : `status ${status}`
}

async function sendRequest(send: Sender, path: string, index: number): Promise<void> {
  const startMs = readClockMs()
  const { promise, resolve } = Promise.withResolvers<string>()
  const fail = (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message)
  const sent = send(path, (response) => {
    let body = ''
    response.setEncoding('utf8').on('data', (text: string) => (body += text))
    response.on('error', fail).on('end', () => resolve(classifyResponse(response.statusCode, body)))
  }).on('error', fail)
  const timer = setTimeout(resolve, REQUEST_TIMEOUT_MS, 'timeout')
  const outcome = await promise
  clearTimeout(timer)
  sent.destroy()
  report({ type: 'request', index, startMs, endMs: readClockMs(), outcome })
}

/** Watches until the signal aborts. It has no timeout, so it hangs unless the other side closes or resets it. */
function keepWatching(send: Sender, path: string, signal: AbortSignal): void {
  if (signal.aborted) return
  const sent = send(path, (response) => {
    const lines = createInterface({ input: response }).on('error', () => {})
    lines.on('line', (line) => {
      // A new watch starts with an ADDED event for the current state, which is not a change.
      if (line.startsWith('{"type":"MODIFIED"')) report({ type: 'event', atMs: readClockMs() })
    })
  })
  const abort = () => sent.destroy()
  signal.addEventListener('abort', abort)
  sent.on('error', () => {}) // The close event follows.
  sent.on('close', () => {
    signal.removeEventListener('abort', abort)
    setTimeout(keepWatching, REQUEST_INTERVAL_MS, send, path, signal)
  })
}

/** Starts the requests and the watch, and returns a function that stops them. */
function startTraffic(send: Sender, { path, watchPath }: ClientCommand): () => Promise<void> {
  const requests: Promise<void>[] = []
  const timer = setInterval(() => requests.push(sendRequest(send, path, requests.length)), REQUEST_INTERVAL_MS)
  const watch = new AbortController()
  if (watchPath !== null) keepWatching(send, watchPath, watch.signal)
  return async () => {
    clearInterval(timer)
    watch.abort()
    await Promise.all(requests)
    report({ type: 'stopped' })
  }
}

if (import.meta.main) {
  const [caFile = '', token = ''] = process.argv.slice(2)
  const secureContext = createSecureContext({ ca: readFileSync(caFile), allowPartialTrustChain: true })
  const headers = { Authorization: `Bearer ${token}` }
  let stop: (() => Promise<void>) | undefined
  process.on('message', (command: ClientCommand | 'stop') => {
    if (command === 'stop') return void stop?.()
    const createConnection = () => {
      const socket = connect({ host: command.address, port: command.port, secureContext })
      return socket.setNoDelay().setKeepAlive(true, KEEPALIVE_MS)
    }
    stop = startTraffic((path, onResponse) => request({ path, headers, createConnection }, onResponse).end(), command)
  })
}
