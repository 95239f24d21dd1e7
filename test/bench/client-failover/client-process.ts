// SPDX-License-Identifier: Apache-2.0
/**
 * A client of test/framework/cluster/echo.c. Each argument is `SERIES=ADDRESS`. It opens connections at a fixed rate,
 * whether or not earlier ones were answered, and holds some of them open. It sends an IPC message when it has started.
 * When it receives one, it waits for the outcome of all connections, and replies with their records, in Unix time.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { ANSWER_TIMEOUT_MS, type ConnectionRecord } from './connections.ts'

const CONNECT_INTERVAL_MS = 50
/** Connections are held from all moments, because those that begin during a failover move when the address returns. */
const HOLD_EVERY_NTH = 5
const HOLD_MS = 30_000
const REQUEST_INTERVAL_MS = 500
/** Longer than the 16 s within which connection forwarding resets a lost connection. */
const HANG_TIMEOUT_MS = 20_000
const RESET_CODES: ReadonlySet<unknown> = new Set(['ECONNRESET', 'ECONNREFUSED', 'EPIPE'])

const stop = new AbortController()

/** Sends a request and waits for its answer. Throws after the timeout, or if the socket has failed. */
async function sendRequest(socket: Socket, timeoutMs: number): Promise<void> {
  if (socket.errored) throw socket.errored
  socket.write('?')
  await once(socket, 'data', { signal: AbortSignal.timeout(timeoutMs) })
}

async function runConnection(series: string, host: string, holdMs: number): Promise<ConnectionRecord> {
  const record: ConnectionRecord = { series, openedMs: Date.now(), latencyMs: null }
  const socket = connect({ host, port: 80, noDelay: true })
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (RESET_CODES.has(error.code)) record.broken = { kind: 'reset', atMs: Date.now() }
  })
  try {
    await sendRequest(socket, ANSWER_TIMEOUT_MS)
    record.latencyMs = Date.now() - record.openedMs
    while (!stop.signal.aborted && Date.now() < record.openedMs + holdMs) {
      await sleep(REQUEST_INTERVAL_MS)
      await sendRequest(socket, HANG_TIMEOUT_MS)
    }
  } catch {
    if (record.latencyMs !== null) record.broken ??= { kind: 'hung', atMs: Date.now() }
  }
  socket.destroy()
  return record
}

process.on('message', () => stop.abort())
process.on('disconnect', () => process.exit())
process.send?.('started')

const targets = process.argv.slice(2).map((argument) => argument.split('='))
const connections: Promise<ConnectionRecord>[] = []
const startMs = performance.now()
for (let tick = 0; !stop.signal.aborted; tick++) {
  const holdMs = tick % HOLD_EVERY_NTH === 0 ? HOLD_MS : 0
  for (const [series = '', host = ''] of targets) connections.push(runConnection(series, host, holdMs))
  await sleep(Math.max(0, startMs + (tick + 1) * CONNECT_INTERVAL_MS - performance.now()))
}
process.send?.(await Promise.all(connections))
