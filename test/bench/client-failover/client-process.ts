// SPDX-License-Identifier: Apache-2.0
/**
 * A client of test/framework/cluster/echo.c. Its argument is ClientSettings as JSON. It opens connections at a fixed rate,
 * whether or not earlier ones were answered, and holds some of them open. It sends an IPC message when it has started.
 * When it receives one, it waits for the outcome of all connections, and replies with their records, in Unix time.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { ANSWER_TIMEOUT_MS, type ConnectionRecord, parsePath } from './connections.ts'

export type ClientSettings = Readonly<{
  /** The connections to each `ip` are recorded as the series `name`. */
  targets: readonly Readonly<{ name: string; ip: string }>[]
  /**
   * Which connections are held, and the pauses between requests, of which they take one each in turn. They are held from
   * all moments, because those that begin during a failover move when the address returns.
   */
  holding: Readonly<{ everyNth: number; pausesMs: readonly number[] }>
  nodesByAddress: Readonly<Record<string, string>>
}>

const CONNECT_INTERVAL_MS = 50
const HOLD_MS = 30_000
/** Longer than the 16 s within which connection forwarding resets a lost connection. */
const HANG_TIMEOUT_MS = 20_000
const RESET_CODES: ReadonlySet<unknown> = new Set(['ECONNRESET', 'ECONNREFUSED', 'EPIPE'])

const { targets, holding, nodesByAddress }: ClientSettings = JSON.parse(process.argv[2] ?? '')
const stop = new AbortController()

/** Sends a request and returns its answer. Throws after the timeout, or if the socket has failed. */
async function sendRequest(socket: Socket, timeoutMs: number): Promise<string> {
  if (socket.errored) throw socket.errored
  socket.write('?')
  const [answer] = await once(socket, 'data', { signal: AbortSignal.timeout(timeoutMs) })
  return String(answer)
}

/** Holds the connection if `pauseMs` is set. */
async function runConnection(series: string, host: string, pauseMs: number | undefined): Promise<ConnectionRecord> {
  const record: ConnectionRecord = { series, openedMs: Date.now(), closedMs: 0, latencyMs: null }
  const socket = connect({ host, port: 80, noDelay: true })
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (RESET_CODES.has(error.code)) record.broken = { kind: 'reset', atMs: Date.now() }
  })
  let hasPodEnded = false
  socket.on('data', (data) => {
    hasPodEnded = data.includes('bye')
    if (hasPodEnded) socket.destroy()
  })
  try {
    record.path = parsePath(await sendRequest(socket, ANSWER_TIMEOUT_MS), nodesByAddress)
    record.latencyMs = Date.now() - record.openedMs
    const holdMs = pauseMs === undefined ? 0 : HOLD_MS
    while (!stop.signal.aborted && Date.now() < record.openedMs + holdMs) {
      await sleep(pauseMs)
      if (hasPodEnded) break
      await sendRequest(socket, HANG_TIMEOUT_MS)
    }
  } catch {
    if (record.latencyMs !== null) record.broken ??= { kind: 'hung', atMs: Date.now() }
  }
  socket.destroy()
  return { ...record, closedMs: Date.now() }
}

process.on('message', () => stop.abort())
process.on('disconnect', () => process.exit())
process.send?.('started')

const connections: Promise<ConnectionRecord>[] = []
const startMs = performance.now()
for (let tick = 0; !stop.signal.aborted; tick++) {
  const { everyNth, pausesMs } = holding
  const pauseMs = tick % everyNth === 0 ? pausesMs[(tick / everyNth) % pausesMs.length] : undefined
  for (const { name, ip } of targets) connections.push(runConnection(name, ip, pauseMs))
  await sleep(Math.max(0, startMs + (tick + 1) * CONNECT_INTERVAL_MS - performance.now()))
}
process.send?.(await Promise.all(connections))
