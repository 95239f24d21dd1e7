// SPDX-License-Identifier: Apache-2.0
/**
 * Load generator that runs on the client host. It keeps connections to lab/whole-cluster/echo.c open, sends two
 * requests per second on each, and replaces every connection that ends. It receives LoadClientCommands over IPC and
 * replies to each with LoadClientStats.
 *
 * A source port is reused only after several minutes, because a reused port can occasionally match stale state on a
 * node (docs/guides/connections.md). test/lab/connections-cases.ts covers port reuse.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * IPC command for the load client. `hold` closes all connections, opens `each` connections per address, and resets the
 * statistics. `forget` closes the connections to Pods on a node. `settle` waits until all connections are open and have
 * received another response.
 */
export type ClientOrder = Readonly<
  { type: 'hold'; ips: readonly string[]; each: number } | { type: 'forget'; node: string } | { type: 'settle' }
>

/**
 * A connection that ended without an orderly shutdown by its Pod. `sourceAddress` is the client's address as the Pod
 * saw it.
 */
export type BrokenConnection = Readonly<{
  ip: string
  node: string
  seen: string
  why: string
  /** Unix time in milliseconds. */
  openedMs: number
  brokenMs: number
}>

export type ClientTally = { answered: number; endedWithPod: number; broken: BrokenConnection[] }

type Line = {
  ip: string
  socket: Socket
  node: string
  seen: string
  openedMs: number
  askedMs: number
  heardMs: number
}

const ASK_MS = 500
/** Timeout for the first response. A new connection may have gone to a Pod that has just died. */
const OPEN_MS = 1500
/**
 * Timeout for later responses. It exceeds the time that routers need to detect a dead node, plus a TCP retransmission.
 */
const SILENT_MS = 20_000
/**
 * Probability per interval that a connection is replaced. Constant churn gives every announcing node some connections.
 */
const TURNOVER = 0.02

const PORTS = { first: 2000, count: 62_000 }

/** Number of connections opened so far, by address. */
const opened = new Map<string, number>()
const lines = new Set<Line>()
let wanted: Readonly<{ ips: readonly string[]; each: number }> = { ips: [], each: 0 }
let tally: ClientTally = { answered: 0, endedWithPod: 0, broken: [] }
let isSettling = false

function open(ip: string): void {
  const count = opened.get(ip) ?? 0
  opened.set(ip, count + 1)
  const socket = connect({ host: ip, port: 80, localPort: PORTS.first + (count % PORTS.count), noDelay: true })
  const line: Line = { ip, socket, node: '', seen: '', openedMs: Date.now(), askedMs: Date.now(), heardMs: 0 }
  lines.add(line)
  socket.setEncoding('utf8').write('?')
  socket.on('data', (text: string) => {
    if (text.includes('bye')) {
      tally.endedWithPod++
      return end(line)
    }
    const [node = '', seen = ''] = text.trim().split(/\s/)
    Object.assign(line, { node, seen, heardMs: Date.now(), askedMs: 0 })
    tally.answered++
  })
  socket.on('error', (error: NodeJS.ErrnoException) => end(line, error.code))
  socket.on('end', () => end(line, 'closed'))
}

/** Closes a connection. If `reason` is given, an established connection is recorded as broken. */
function end(line: Line, why?: string): void {
  const { ip, node, seen, openedMs, socket } = line
  if (lines.delete(line) && why && node !== '')
    tally.broken.push({ ip, node, seen, why, openedMs, brokenMs: Date.now() })
  socket.destroy()
}

function askAll(): void {
  for (const line of lines) {
    if (line.askedMs > 0) {
      if (Date.now() - line.askedMs > (line.node === '' ? OPEN_MS : SILENT_MS)) end(line, 'silent')
      // A node may die between acknowledging a request and responding to it. Only a client that keeps sending can get a
      // reset.
      else if (line.node !== '') line.socket.write('?')
    } else if (!isSettling && Math.random() < TURNOVER) end(line)
    else {
      line.askedMs = Date.now()
      line.socket.write('?')
    }
  }
  const byIp = Map.groupBy(lines, ({ ip }) => ip)
  for (const ip of wanted.ips) for (let count = byIp.get(ip)?.length ?? 0; count < wanted.each; count++) open(ip)
}

async function obey(order: ClientOrder): Promise<void> {
  if (order.type === 'hold') {
    for (const line of lines) end(line)
    wanted = order
    tally = { answered: 0, endedWithPod: 0, broken: [] }
  }
  if (order.type === 'forget') for (const line of lines) if (line.node === order.node) end(line)
  const sinceMs = Date.now()
  const isSettled = () =>
    lines.size === wanted.ips.length * wanted.each && lines.values().every(({ heardMs }) => heardMs > sinceMs)
  isSettling = true
  if (order.type !== 'forget') while (!isSettled()) await sleep(50)
  isSettling = false
  process.send?.(tally)
}

setInterval(askAll, ASK_MS)
process.on('message', (order: ClientOrder) => void obey(order))
process.on('disconnect', () => process.exit())
