// SPDX-License-Identifier: Apache-2.0
/**
 * Client of test/framework/cluster/download.c, which runs on a host or in the network namespace of a Pod. Its argument
 * is a ClientJob in JSON. Its last line of output is a ClientResult in JSON. It never repeats a failed connection.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, isIPv6, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export type ClientJob = Readonly<{
  /**
   * `tcp` and `udp` send one request per connection. `hold` prints "open" when all its TCP connections are established,
   * repeats the request on each of them until SIGTERM, and then sends a last one.
   */
  type: 'tcp' | 'udp' | 'hold'
  ips: readonly string[]
  /** Number of connections to each address. */
  count: number
  /** Number of connections to each address that are open at the same time. */
  concurrency: number
  replyBytes: number
  timeoutMs: number
}>

export type ClientResult = Readonly<{
  /** Number of connections that received all their replies in full, by address. */
  successes: Readonly<Record<string, number>>
  /** The address, source port, time and error of the first TCP connections that failed. */
  failures: readonly string[]
}>

const PORT = 80
const HOLD_INTERVAL_MS = 500
const MAX_REPORTED_FAILURES = 10

const job: ClientJob = JSON.parse(process.argv[2] ?? '')

const failures: string[] = []

function openConnection(ip: string): Socket {
  const socket = connect({ host: ip, port: PORT, noDelay: true })
  let sourcePort: number | undefined
  socket.on('connect', () => (sourcePort = socket.localPort))
  const report = (reason: string) => {
    const source = sourcePort === undefined ? 'during the handshake' : `from port ${sourcePort}`
    if (failures.length < MAX_REPORTED_FAILURES) failures.push(`${new Date().toISOString()} ${ip} ${source}: ${reason}`)
  }
  return socket
    .on('error', (error) => report(error.message))
    .on('end', () => report('the server has closed the connection'))
}

/** Sends one request, and reports whether the whole reply arrived in time. */
async function request(socket: Socket): Promise<boolean> {
  if (socket.destroyed) return false
  const { promise, resolve } = Promise.withResolvers<boolean>()
  let receivedBytes = 0
  const onData = (data: Buffer) => (receivedBytes += data.length) === job.replyBytes && resolve(true)
  const fail = () => resolve(false)
  const timer = setTimeout(
    () => socket.destroy(new Error(`only ${receivedBytes} bytes arrived within ${job.timeoutMs} ms`)),
    job.timeoutMs,
  )
  socket.on('data', onData).on('close', fail).write(String(job.replyBytes))
  const isComplete = await promise
  clearTimeout(timer)
  socket.off('data', onData).off('close', fail)
  return isComplete
}

async function downloadOverTcp(ip: string): Promise<boolean> {
  const socket = openConnection(ip)
  const isComplete = await request(socket)
  socket.destroy()
  return isComplete
}

/** The socket is connected, so it accepts only a reply from the address that it sent to. */
async function downloadOverUdp(ip: string): Promise<boolean> {
  const socket = createSocket(isIPv6(ip) ? 'udp6' : 'udp4')
  socket.connect(PORT, ip, () => socket.send(String(job.replyBytes)))
  const [reply] = await once(socket, 'message', { signal: AbortSignal.timeout(job.timeoutMs) }).catch(() => [])
  socket.close()
  return reply?.length === job.replyBytes
}

let established = 0
let isStopping = false

async function holdConnection(ip: string): Promise<boolean> {
  const socket = openConnection(ip)
  let isAlive = await request(socket)
  if (isAlive && ++established === job.ips.length * job.count) process.stdout.write('open\n')
  for (let isLast = false; isAlive && !isLast;) {
    await sleep(HOLD_INTERVAL_MS)
    isLast = isStopping
    isAlive = await request(socket)
  }
  socket.destroy()
  return isAlive
}

async function countSuccesses(ip: string): Promise<number> {
  const attempt = { tcp: downloadOverTcp, udp: downloadOverUdp, hold: holdConnection }[job.type]
  let [started, succeeded] = [0, 0]
  const work = async () => {
    while (started++ < job.count) if (await attempt(ip)) succeeded++
  }
  await Promise.all(Array.from({ length: job.concurrency }, work))
  return succeeded
}

if (job.type === 'hold') process.on('SIGTERM', () => (isStopping = true))
const counts = await Promise.all(job.ips.map(async (ip) => [ip, await countSuccesses(ip)]))
const result: ClientResult = { successes: Object.fromEntries(counts), failures }
process.stdout.write(`${JSON.stringify(result)}\n`)
