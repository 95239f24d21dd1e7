// SPDX-License-Identifier: Apache-2.0
/**
 * Sandbox fixture for the HAProxy tests: the Services of three clusters behind a balancer, and clients of the balancer.
 */
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import type { HaproxyBackendTargets } from '../../../src/features/fleet/policy/haproxy-backend.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { run } from '../../framework/netns/run-command.ts'

/** Address of each cluster's Service. */
const ADDRESSES: Readonly<Record<string, string>> = { a: '192.0.2.1', b: '192.0.2.2', c: '2001:db8::3' }
const PORT = 8000
/** Address and port on which the balancer listens. */
export const BALANCER_ENDPOINT = `127.0.0.1:${PORT}`
/** Timeout after which a client that polls for a change retries. */
const POLL_TIMEOUT_MS = 500
/** Timeout that exceeds any response time on a loaded machine. */
export const RESPONSE_TIMEOUT_MS = 5000

/**
 * Starts each cluster's Service, which responds with the cluster's name. The connection stays open if the client sends
 * `stay`.
 */
export async function startClusterBackends(): Promise<void> {
  for (const [name, address] of Object.entries(ADDRESSES)) {
    await run(['ip', 'address', 'add', address, 'dev', 'lo', ...(address.includes(':') ? ['nodad'] : [])])
    const server = createServer((socket) => {
      socket
        .on('error', () => undefined)
        .on('data', (data) => {
          socket.write(name)
          if (String(data) !== 'stay') socket.end()
        })
    })
    await once(server.listen(80, address).unref(), 'listening')
  }
}

/** Drops all packets to the given clusters and restores traffic to all others. */
export async function blackholeClusters(...clusters: readonly string[]): Promise<void> {
  const table = 'table inet lost { chain out { type filter hook output priority 0; }; }'
  const rules = clusters.map((name) => {
    const address = ADDRESSES[name] ?? ''
    return `add rule inet lost out ${address.includes(':') ? 'ip6' : 'ip'} daddr ${address} drop`
  })
  await run(['nft', '-f', '-'], [table, 'delete table inet lost', table, ...rules, ''].join('\n'))
}

/** Opens a client connection to the balancer. */
export function connectToBalancer(): Socket {
  return connect({ host: '127.0.0.1', port: PORT, noDelay: true }).on('error', () => undefined)
}

/** Sends the given number of sequential requests and returns the name of the cluster that served each. */
export async function queryBalancerRepeatedly(clients: number): Promise<readonly string[]> {
  const names: string[] = []
  while (names.length < clients) names.push(await queryBalancer(RESPONSE_TIMEOUT_MS))
  return names
}

/** Returns the name of the cluster that serves a new connection, or an empty string on timeout. */
export async function queryBalancer(timeoutMs: number = POLL_TIMEOUT_MS): Promise<string> {
  const socket = connectToBalancer().setEncoding('utf8')
  socket.setTimeout(timeoutMs, () => socket.destroy())
  let response = ''
  socket.on('data', (text: string) => (response += text)).write('who?')
  const { promise, resolve } = Promise.withResolvers<string>()
  socket.on('close', () => resolve(response))
  return await promise
}

/** Parses a target list such as `a70 b20 | c`: the serving clusters with their weights, then the backups. */
export function parseDestinations(text: string): HaproxyBackendTargets {
  const [serving = '', backups = ''] = text.split('|')
  const targets = [serving, backups].flatMap((part, index) => {
    return [...part.matchAll(/([abc])(\d*)/g)].map(([, cluster = '', weight]) => ({
      cluster,
      ips: [parseIp(ADDRESSES[cluster] ?? '')].flatMap((ip) => ip ?? []),
      weight: Number(weight || 1),
      isServing: index === 0,
    }))
  })
  return { members: Object.keys(ADDRESSES), targets }
}
