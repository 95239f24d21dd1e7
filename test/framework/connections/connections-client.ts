// SPDX-License-Identifier: Apache-2.0
/**
 * Load generator that runs on the client host. It keeps connections to test/framework/cluster/echo.c open, sends two
 * requests per second on each, and replaces every connection that ends. It receives LoadClientCommands over IPC and
 * replies to each with LoadClientStats.
 *
 * A source port is reused only after several minutes, because a reused port can occasionally match stale state on a
 * node (docs/guides/connection-forwarding.md). test/integration/netns/conn-forwarding.test.ts covers port reuse.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * IPC command for the load client. `hold` closes all connections, opens `each` connections per address, and resets the
 * statistics. `forget` closes the connections to Pods on a node. `settle` waits until all connections are open and have
 * received another response.
 */
export type LoadClientCommand = Readonly<
  { type: 'hold'; ips: readonly string[]; each: number } | { type: 'forget'; node: string } | { type: 'settle' }
>

/**
 * A connection that ended without an orderly shutdown by its Pod. `sourceAddress` is the client's address as the Pod
 * saw it.
 */
export type BrokenConnection = Readonly<{
  ip: string
  node: string
  sourceAddress: string
  reason: string
  /** Unix time in milliseconds. */
  openedMs: number
  /** When the unanswered request was sent, or 0 if there was none. */
  requestSentMs: number
  brokenMs: number
}>

export type LoadClientStats = { answered: number; endedWithPod: number; broken: BrokenConnection[] }

type Connection = {
  ip: string
  socket: Socket
  node: string
  sourceAddress: string
  openedMs: number
  requestSentMs: number
  lastResponseMs: number
}

const REQUEST_INTERVAL_MS = 500
/** Timeout for the first response. A new connection may have gone to a Pod that has just died. */
const CONNECT_TIMEOUT_MS = 1500
/**
 * Timeout for later responses. Once the other nodes have given up on a dead node, TCP's backoff leaves retransmissions at
 * about 6, 13 and 25 s. The first two can be lost to the node's boot and to the disruptions that follow it.
 */
const RESPONSE_TIMEOUT_MS = 30_000
/**
 * Probability per interval that a connection is replaced. Constant churn gives every announcing node some connections.
 */
const CHURN_PROBABILITY = 0.02

const PORTS = { first: 2000, count: 62_000 }

/** Number of connections opened so far, by address. */
const opened = new Map<string, number>()
const connections = new Set<Connection>()
let wanted: Readonly<{ ips: readonly string[]; each: number }> = { ips: [], each: 0 }
let stats: LoadClientStats = { answered: 0, endedWithPod: 0, broken: [] }
let isSettling = false

function openConnection(ip: string): void {
  const count = opened.get(ip) ?? 0
  opened.set(ip, count + 1)
  const socket = connect({ host: ip, port: 80, localPort: PORTS.first + (count % PORTS.count), noDelay: true })
  const connection: Connection = {
    ip,
    socket,
    node: '',
    sourceAddress: '',
    openedMs: Date.now(),
    requestSentMs: Date.now(),
    lastResponseMs: 0,
  }
  connections.add(connection)
  socket.setEncoding('utf8').write('?')
  socket.on('data', (text: string) => {
    if (text.includes('bye')) {
      stats.endedWithPod++
      return closeConnection(connection)
    }
    const [node = '', seen = ''] = text.trim().split(/\s/)
    Object.assign(connection, { node, sourceAddress: seen, lastResponseMs: Date.now(), requestSentMs: 0 })
    stats.answered++
  })
  socket.on('error', (error: NodeJS.ErrnoException) => closeConnection(connection, error.code))
  socket.on('end', () => closeConnection(connection, 'closed'))
}

/** Closes a connection. If `reason` is given, an established connection is recorded as broken. */
function closeConnection(connection: Connection, reason?: string): void {
  const { ip, node, sourceAddress, openedMs, requestSentMs, socket } = connection
  if (connections.delete(connection) && reason && node !== '') {
    stats.broken.push({ ip, node, sourceAddress, reason, openedMs, requestSentMs, brokenMs: Date.now() })
  }
  socket.destroy()
}

function sendRequests(): void {
  for (const connection of connections) {
    if (connection.requestSentMs > 0) {
      if (Date.now() - connection.requestSentMs > (connection.node === '' ? CONNECT_TIMEOUT_MS : RESPONSE_TIMEOUT_MS)) {
        closeConnection(connection, 'silent')
      }
      // A node may die between acknowledging a request and responding to it. Only a client that keeps sending can get a
      // reset.
      else if (connection.node !== '') connection.socket.write('?')
    } else if (!isSettling && Math.random() < CHURN_PROBABILITY) closeConnection(connection)
    else {
      connection.requestSentMs = Date.now()
      connection.socket.write('?')
    }
  }
  const byIp = Map.groupBy(connections, ({ ip }) => ip)
  for (const ip of wanted.ips) {
    for (let count = byIp.get(ip)?.length ?? 0; count < wanted.each; count++) openConnection(ip)
  }
}

async function handleCommand(command: LoadClientCommand): Promise<void> {
  if (command.type === 'hold') {
    for (const connection of connections) closeConnection(connection)
    wanted = command
    stats = { answered: 0, endedWithPod: 0, broken: [] }
  }
  if (command.type === 'forget') {
    for (const connection of connections) if (connection.node === command.node) closeConnection(connection)
  }
  const sinceMs = Date.now()
  const isSettled = () =>
    connections.size === wanted.ips.length * wanted.each &&
    connections.values().every(({ lastResponseMs }) => lastResponseMs > sinceMs)
  isSettling = true
  if (command.type !== 'forget') while (!isSettled()) await sleep(50)
  isSettling = false
  process.send?.(stats)
}

setInterval(sendRequests, REQUEST_INTERVAL_MS)
process.on('message', (command: LoadClientCommand) => void handleCommand(command))
process.on('disconnect', () => process.exit())
