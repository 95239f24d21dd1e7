// SPDX-License-Identifier: Apache-2.0
/**
 * A client of test/framework/cluster/echo.c. Its argument is ClientSettings as JSON. It opens connections at a fixed rate,
 * whether or not earlier ones were answered, and holds some of them open. It can send UDP queries at the same rate,
 * and keep UDP sessions. To an HTTP target, it sends one request on each connection, and holds none.
 * It sends an IPC message when it has started. When it receives one, it waits for the outcome of all connections and
 * queries, and replies with ClientRecords, in Unix time.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { get } from 'node:http'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { ANSWER_TIMEOUT_MS, type ConnectionRecord, parsePath } from '../../framework/connections/connections.ts'
import { type OpenFlowRecord, type OpenFlowSettings, runOpenFlows } from './open-flows.ts'
import { hasClusterPolicy } from './outage-figures.ts'
import type { QueryRecord, SessionRecord } from './queries.ts'

/** The connections to `ip` are recorded as the series `name`. */
type Target = Readonly<{ name: string; ip: string; isHttp?: boolean }>

export type ClientSettings = Readonly<{
  targets: readonly Target[]
  /**
   * Which connections are held, and the pauses between requests, of which they take one each in turn. They are held from
   * all moments, because those that begin during a failover move when the address returns.
   */
  holding: Readonly<{ everyNth: number; pausesMs: readonly number[] }>
  /** Whether each target also gets UDP queries. */
  sendsQueries: boolean
  /** The number of UDP sessions with each target, none by default. */
  sessionCount?: number
  /** Set to open flows to the Pod of a failing node, for each target with the policy Cluster. */
  openFlows?: OpenFlowSettings
  nodesByAddress: Readonly<Record<string, string>>
}>

export type ClientRecords = Readonly<{
  connections: readonly ConnectionRecord[]
  queries: readonly QueryRecord[]
  sessions: readonly SessionRecord[]
  flows: readonly OpenFlowRecord[]
}>

const CONNECT_INTERVAL_MS = 50
const HOLD_MS = 30_000
/** Longer than the 16 s within which connection forwarding resets a lost connection. */
const HANG_TIMEOUT_MS = 20_000
/** A query's socket stays open for this time even after an answer, so that a duplicate is noticed. */
const QUERY_LISTEN_MS = 5000
const SESSION_PAUSE_MS = 500
const RESET_CODES: ReadonlySet<unknown> = new Set(['ECONNRESET', 'ECONNREFUSED', 'EPIPE'])

const {
  targets,
  holding,
  sendsQueries,
  sessionCount = 0,
  openFlows,
  nodesByAddress,
}: ClientSettings = JSON.parse(process.argv[2] ?? '')
const stop = new AbortController()
/** Each pair of a Service's address and a source port that a connection has had. The kernel chooses the ports. */
const usedPorts = new Set<string>()

/** Sends a request and returns its answer. Throws after the timeout, or if the socket has failed. */
async function sendRequest(socket: Socket, timeoutMs: number): Promise<string> {
  if (socket.errored) throw socket.errored
  socket.write('?')
  const [answer] = await once(socket, 'data', { signal: AbortSignal.timeout(timeoutMs) })
  return String(answer)
}

/** Holds the connection if `pauseMs` is set. */
async function runConnection(
  { name: series, ip: host }: Target,
  pauseMs: number | undefined,
): Promise<ConnectionRecord> {
  const record: ConnectionRecord = { series, openedMs: Date.now(), closedMs: 0, latencyMs: null }
  if (pauseMs !== undefined) record.pauseMs = pauseMs
  const socket = connect({ host, port: 80, noDelay: true })

  // The socket has its port only after the current tick.
  setImmediate(() => {
    if (socket.localPort === undefined) return
    const key = `${host} ${socket.localPort}`
    if (usedPorts.has(key)) record.hasReusedPort = true
    usedPorts.add(key)
  })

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

/** Only the status 200 counts as an answer, because a proxy reports a dead backend with another one. */
async function runHttpRequest({ name: series, ip: host }: Target): Promise<ConnectionRecord> {
  const openedMs = Date.now()
  const isAnswered = await new Promise<boolean>((resolve) => {
    const options = { host, agent: false, signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) }
    const request = get(options, (response) => resolve(response.resume().statusCode === 200))
    request.on('error', () => resolve(false))
  })

  const closedMs = Date.now()
  return { series, openedMs, closedMs, latencyMs: isAnswered ? closedMs - openedMs : null }
}

async function runSession({ ip: host }: Target): Promise<SessionRecord> {
  const socket = createSocket('udp4')
  socket.connect(80, host)
  await once(socket, 'connect')

  const answers = new Set<string>()
  let answeredMs = Date.now()
  socket.on('message', (answer) => {
    answers.add(String(answer))
    answeredMs = Date.now()
  })
  socket.on('error', () => {}) // An ICMP error is no answer.

  const isSilent = () => Date.now() - answeredMs > ANSWER_TIMEOUT_MS
  while (!stop.signal.aborted && !isSilent()) {
    socket.send('?')
    await sleep(SESSION_PAUSE_MS)
  }

  socket.close()
  return { isBroken: answers.size !== 1 || isSilent() }
}

async function runQuery({ name: series, ip: host }: Target): Promise<QueryRecord> {
  const socket = createSocket('udp4')
  // A connected socket accepts only answers from the Service's address and port.
  socket.connect(80, host)
  await once(socket, 'connect')

  const record: QueryRecord = { series, sentMs: Date.now(), latenciesMs: [] }
  socket.on('message', () => record.latenciesMs.push(Date.now() - record.sentMs))
  socket.on('error', () => {}) // An ICMP error is no answer, so the query counts as lost.
  socket.send('?')

  await sleep(QUERY_LISTEN_MS)
  socket.close()
  return record
}

process.on('message', () => stop.abort())
process.on('disconnect', () => process.exit())
process.send?.('started')

const sessions = targets.flatMap((target) => Array.from({ length: sessionCount }, () => runSession(target)))
const flows = targets.flatMap((target) =>
  openFlows && hasClusterPolicy(target.name) ? runOpenFlows(target, openFlows) : [],
)
const connections: Promise<ConnectionRecord>[] = []
const queries: Promise<QueryRecord>[] = []
const startMs = performance.now()
for (let tick = 0; !stop.signal.aborted; tick++) {
  const { everyNth, pausesMs } = holding
  const pauseMs = tick % everyNth === 0 ? pausesMs[(tick / everyNth) % pausesMs.length] : undefined
  for (const target of targets) {
    connections.push(target.isHttp ? runHttpRequest(target) : runConnection(target, pauseMs))
    if (sendsQueries) queries.push(runQuery(target))
  }
  await sleep(Math.max(0, startMs + (tick + 1) * CONNECT_INTERVAL_MS - performance.now()))
}

const records: ClientRecords = {
  connections: await Promise.all(connections),
  queries: await Promise.all(queries),
  sessions: await Promise.all(sessions),
  flows: (await Promise.all(flows)).flat(),
}
process.send?.(records)
