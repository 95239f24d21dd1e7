// SPDX-License-Identifier: Apache-2.0
/**
 * `node rolling-update-client.ts PORT_OFFSET IP...` opens 50 connections per second to test/framework/cluster/echo.c at each
 * address. Most of them send one request. Every tenth stays open for 10 s, or until its Pod closes it gracefully, and
 * sends five requests per second. When stdin ends, the client waits for the open connections, and prints a
 * ConnectionCounts for each address as JSON.
 *
 * A source port is reused only after ten minutes, because it could match an old conntrack entry
 * (docs/guides/connection-forwarding.md). PORT_OFFSET is the number of ports that earlier runs have used.
 */
import { connect } from 'node:net'

export type ConnectionCounts = {
  opened: number
  /** Long-lived connections that their Pod ended in an orderly way, so they were open during its whole termination. */
  drained: number
  /** The SYN was answered with a reset, or with ICMP port unreachable. */
  refused: number
  /** connect() failed in another way, for example because there was no route. */
  unreachable: number
  /** The handshake did not complete within TIMEOUT_MS. */
  connectTimeouts: number
  /** The handshake completed, but took long enough for the SYN to be retransmitted. */
  delayed: number
  /** An established connection was reset or closed. */
  resets: number
  /** An established connection got no response within TIMEOUT_MS. */
  timeouts: number
}

const CONNECT_INTERVAL_MS = 20
const REQUEST_INTERVAL_MS = 200
const LONG_LIVED_MS = 10_000
const LONG_LIVED_EVERY = 10
const SYN_RETRANSMIT_MS = 1000
const TIMEOUT_MS = 5000
/** These source ports lie below the ephemeral range, where the host's other sockets would cause EADDRINUSE. */
const FIRST_PORT = 2000
const PORT_COUNT = 30_000

const [portOffset = '', ...ips] = process.argv.slice(2)

function openConnection(ip: string, counts: ConnectionCounts): void {
  const index = counts.opened++
  const openedMs = performance.now()
  const untilMs = index % LONG_LIVED_EVERY === 0 ? openedMs + LONG_LIVED_MS : 0
  const localPort = FIRST_PORT + ((Number(portOffset) + index) % PORT_COUNT)
  const socket = connect({ host: ip, port: 80, localPort, noDelay: true })
  let isEstablished = false
  let timer: NodeJS.Timeout | undefined
  const close = (outcome?: keyof ConnectionCounts) => {
    if (outcome) counts[outcome]++
    clearTimeout(timer)
    socket.destroy()
  }
  const schedule = (delayMs: number, action: () => void) => {
    clearTimeout(timer)
    timer = setTimeout(action, delayMs)
  }
  const sendRequest = () => {
    socket.write('?')
    schedule(TIMEOUT_MS, () => close('timeouts'))
  }
  schedule(TIMEOUT_MS, () => close('connectTimeouts'))
  socket.on('connect', () => {
    isEstablished = true
    if (performance.now() - openedMs >= SYN_RETRANSMIT_MS) counts.delayed++
    sendRequest()
  })
  socket.on('data', (data) => {
    if (data.includes('bye')) close('drained')
    else if (performance.now() < untilMs) schedule(REQUEST_INTERVAL_MS, sendRequest)
    else close()
  })
  socket.on('end', () => close('resets'))
  // A reset that follows the handshake at once is reported by connect(), too.
  socket.on('error', ({ code }: NodeJS.ErrnoException) => {
    if (isEstablished || code === 'ECONNRESET') return close('resets')
    console.error(`${new Date().toISOString()} connecting to ${ip} failed: ${code}`)
    close(code === 'ECONNREFUSED' ? 'refused' : 'unreachable')
  })
}

const counts = new Map(
  ips.map((ip) => [
    ip,
    { opened: 0, drained: 0, refused: 0, unreachable: 0, connectTimeouts: 0, delayed: 0, resets: 0, timeouts: 0 },
  ]),
)
const startMs = performance.now()
// The rate follows the clock, so that a late timer does not lower it.
const opening = setInterval(() => {
  const due = (performance.now() - startMs) / CONNECT_INTERVAL_MS
  for (const [ip, ipCounts] of counts) while (ipCounts.opened < due) openConnection(ip, ipCounts)
}, CONNECT_INTERVAL_MS)
process.stdin.on('end', () => clearInterval(opening)).resume()
process.once('beforeExit', () => process.stdout.write(JSON.stringify([...counts.values()])))
