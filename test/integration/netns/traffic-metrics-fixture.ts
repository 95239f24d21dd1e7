// SPDX-License-Identifier: Apache-2.0
/** Generates traffic in the network of conn-forwarding-fixture.ts, and measures it with tcpdump. */
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import type { ServiceTraffic } from '../../../src/features/traffic/speaker/traffic-totals.ts'
import { TRAFFIC_COUNTERS } from '../../../src/nftables-agent/traffic-protocol.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { buildNetnsCommand, startOnHost, TIMEOUT_MS } from '../../framework/nftables/conn-forwarding-fixture.ts'

export type Traffic = Omit<ServiceTraffic, 'service'>

export const NO_TRAFFIC: Traffic = { packetsIn: 0, packetsOut: 0, bytesIn: 0, bytesOut: 0, connections: 0 }
const PEER = [process.execPath, join(import.meta.dirname, 'traffic-metrics-peer.ts')]
const ETHERNET_HEADER_BYTES = 14
const CAPTURED_PACKET = /length (\d+): \S+ > \S+\.(\d+): /g

/** Returns the sum of two amounts of traffic, or with a factor of -1 their difference. */
export function addTraffic(first: Traffic, second: Traffic, factor = 1): Traffic {
  const sum = { ...NO_TRAFFIC }
  for (const name of TRAFFIC_COUNTERS) sum[name] = first[name] + factor * second[name]
  return sum
}

export async function startEchoServer(host: string, port: number): Promise<void> {
  await startOnHost(host, [...PEER, 'serve', String(port)], `${host}-${port}`).waitForLog('ready', TIMEOUT_MS)
}

/** Opens one connection from the host to each address, and resolves when its data has been echoed. */
export async function exchangeData(host: string, protocol: string, port: number, addresses: readonly string[]) {
  await run(buildNetnsCommand(host, ...PEER, protocol, String(port), ...addresses))
}

/** Returns the traffic of all Services in a speaker's /metrics, as soon as it has current counters. */
export async function scrapeTraffic(socketPath: string): Promise<Traffic> {
  const scrape = async () => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath, path: '/metrics', agent: false }, resolve).on('error', reject)
    })
    return parseTraffic(await text(response))
  }
  return await pollUntil(scrape, () => `${socketPath} serves no traffic metrics`, TIMEOUT_MS)
}

/** Sums the series of the Services that match the pattern `service`. Returns undefined without current counters. */
export function parseTraffic(metrics: string, service = '.*'): Traffic | undefined {
  if (!metrics.includes('\nmetallb_traffic_metrics_up 1')) return undefined
  const sum = (name: string, direction: string) =>
    metrics
      .matchAll(
        new RegExp(`^metallb_service_${name}_total{service="${service}",direction="${direction}"} (\\d+)`, 'gm'),
      )
      .reduce((total, [, value]) => total + Number(value), 0)
  return {
    packetsIn: sum('packets', 'in'),
    packetsOut: sum('packets', 'out'),
    bytesIn: sum('bytes', 'in'),
    bytesOut: sum('bytes', 'out'),
    connections: sum('connections', 'in'),
  }
}

/**
 * Starts tcpdump. The returned function adds up the IP packets seen so far. Those whose destination is one of `ports`
 * count as incoming.
 */
export async function startCapture(host: string, link: string, ports: readonly number[]): Promise<() => Traffic> {
  const filter = ports.map((port) => `port ${port}`).join(' or ')
  const flags = ['-nnqel', '--immediate-mode', '--snapshot-length=128', '--buffer-size=8192', '-Z', 'root']
  const capture = startOnHost(host, ['tcpdump', ...flags, '-i', link, filter], `${host}-${link}`)
  await capture.waitForLog('listening on', TIMEOUT_MS)
  return () =>
    capture.log.matchAll(CAPTURED_PACKET).reduce((sum, [, length, port]) => {
      const bytes = Number(length) - ETHERNET_HEADER_BYTES
      const packet = ports.includes(Number(port))
        ? { packetsIn: 1, bytesIn: bytes }
        : { packetsOut: 1, bytesOut: bytes }
      return addTraffic(sum, { ...NO_TRAFFIC, ...packet })
    }, NO_TRAFFIC)
}

/**
 * Runs `send`, and waits until the counters have increased by exactly the captured packets and bytes, and by
 * `connections`. Both may lag behind the packets.
 */
export async function assertCountersMatchCapture(
  sources: Readonly<{ readCounters(): Promise<Traffic>; readCapture(): Traffic; connections: number }>,
  send: () => Promise<unknown>,
): Promise<void> {
  const before = { counted: await sources.readCounters(), captured: sources.readCapture() }
  await send()
  let [counted, captured] = [NO_TRAFFIC, NO_TRAFFIC]
  await pollUntil(
    async () => {
      counted = addTraffic(await sources.readCounters(), before.counted, -1)
      captured = { ...addTraffic(sources.readCapture(), before.captured, -1), connections: sources.connections }
      return (captured.packetsIn > 0 && isDeepStrictEqual(counted, captured)) || undefined
    },
    () => `counted ${JSON.stringify(counted)}, but captured ${JSON.stringify(captured)}`,
    TIMEOUT_MS,
  )
}
