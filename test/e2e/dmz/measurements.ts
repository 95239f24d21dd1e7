// SPDX-License-Identifier: Apache-2.0
/** Measures what the clients of the DMZ fixture see, and reads the state of its nodes. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { ClusterNode } from '../../framework/cluster/cluster-node.ts'
import { E2E_TIMEOUT_MS } from '../../framework/cluster/e2e-fixture.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import type { ClientJob, ClientResult } from './client.ts'
import { type DmzFixture, METRICS_PORT } from './fixture.ts'

export const CONNECTIONS = 200
/** Timeout of a connection that is expected to fail. It covers one retransmission of the SYN. */
export const FAILURE_TIMEOUT_MS = 1500
const DEFAULT_JOB = { type: 'tcp', count: CONNECTIONS, concurrency: 10, replyBytes: 1000, timeoutMs: 10_000 } as const

export type ClientOptions = Partial<ClientJob> & Pick<ClientJob, 'ips'>

function formatClientCommand(options: ClientOptions): string[] {
  return [process.execPath, join(import.meta.dirname, 'client.ts'), JSON.stringify({ ...DEFAULT_JOB, ...options })]
}

const enterNamespace = (namespace: string) => ['ip', 'netns', 'exec', namespace]

/** Returns the `successes` of a result in which each address has `count` successful connections. */
export function expectEach(ips: readonly string[], count: number): ClientResult['successes'] {
  return Object.fromEntries(ips.map((ip) => [ip, count]))
}

/** Runs client.ts in a network namespace. By default, it opens 200 TCP connections to each address. */
export async function runClient(namespace: string, options: ClientOptions): Promise<ClientResult> {
  return JSON.parse(await run([...enterNamespace(namespace), ...formatClientCommand(options)]))
}

/** Waits until small requests to all addresses succeed, so that a measurement does not start during a change. */
export async function waitUntilReachable(namespace: string, ips: readonly string[]): Promise<void> {
  let result: ClientResult | undefined
  const isReachable = async () => {
    result = await runClient(namespace, { ips, count: 10, replyBytes: 1, timeoutMs: FAILURE_TIMEOUT_MS })
    return isDeepStrictEqual(result.successes, expectEach(ips, 10)) || undefined
  }
  await pollUntil(isReachable, () => `of 10 connections from ${namespace}: ${JSON.stringify(result)}`, E2E_TIMEOUT_MS)
}

/** Returns whether a TCP connection to a port without a Service is refused. A routing loop ends in another error. */
export async function isUnusedPortRefused(namespace: string, ip: string): Promise<boolean> {
  const script = `net.connect(81, '${ip}').setTimeout(${FAILURE_TIMEOUT_MS}, process.exit).on('error', ({ code }) => console.log(code))`
  const errorCode = await run([...enterNamespace(namespace), process.execPath, '--eval', script])
  return errorCode.trim() === 'ECONNREFUSED'
}

let processes = 0

function startProcess({ cluster }: DmzFixture, namespace: string, command: readonly string[]): LoggedProcess {
  const options = { name: `${namespace}-${processes++}`, command: [...enterNamespace(namespace), ...command] }
  return new LoggedProcess(options, cluster.directory)
}

/** Runs `work`, and then stops the processes with a signal and waits for them, even if `work` has failed. */
async function stopAfter(all: readonly LoggedProcess[], signal: NodeJS.Signals, work: () => Promise<unknown>) {
  try {
    await work()
  } finally {
    for (const child of all) child.signal(signal)
    for (const child of all) await child.waitForExit()
  }
}

/** Keeps 200 connections from `outside` to each address busy during `work`, and returns how many have survived. */
export async function holdConnections(
  fixture: DmzFixture,
  options: ClientOptions,
  work: () => Promise<unknown>,
): Promise<ClientResult> {
  const command = formatClientCommand({ type: 'hold', concurrency: CONNECTIONS, timeoutMs: 20_000, ...options })
  const client = startProcess(fixture, 'outside', command)
  await stopAfter([client], 'SIGTERM', () => client.waitForLog('open\n', E2E_TIMEOUT_MS).then(work))
  return JSON.parse(client.log.trim().split('\n').at(-1) ?? '')
}

/** Sends five echo requests, and returns the number of replies. */
export async function countPingReplies(namespace: string, ip: string): Promise<number> {
  const output = await run([...enterNamespace(namespace), 'sh', '-c', `ping -n -c 5 -i 0.05 -W 1 ${ip} || true`])
  return Number(/(\d+) received/.exec(output)?.[1] ?? 0)
}

const listReplyTimes = ({ log }: LoggedProcess) =>
  [...log.matchAll(/^\[([\d.]+)\] \d+ bytes from/gm)].map(([, seconds]) => Number(seconds) * 1000)

/**
 * Pings each address from `outside` every 50 ms from before `work` until ten replies have arrived after it. Returns the longest time
 * between two replies for each address, in milliseconds.
 */
export async function measurePingPauses(
  fixture: DmzFixture,
  ips: readonly string[],
  work: () => Promise<unknown>,
): Promise<number[]> {
  const pings = ips.map((ip) => startProcess(fixture, 'outside', ['ping', '-nD', '-i', '0.05', ip]))
  const waitForReplies = async () => {
    const sinceMs = Date.now()
    for (const ping of pings) {
      const isAnswered = () => listReplyTimes(ping).filter((atMs) => atMs > sinceMs).length >= 10 || undefined
      await pollUntil(isAnswered, () => `no replies to ${ping.log.split('\n')[0]}`, E2E_TIMEOUT_MS)
    }
  }
  await stopAfter(pings, 'SIGINT', () => waitForReplies().then(work).then(waitForReplies))
  return pings
    .map(listReplyTimes)
    .map((times) => Math.round(Math.max(...times.map((atMs, index) => atMs - (times[index - 1] ?? atMs)))))
}

export const COUNTERS = ['packetsIn', 'packetsOut', 'bytesIn', 'bytesOut', 'connections'] as const
export type Traffic = Record<(typeof COUNTERS)[number], number>

export function buildTraffic(getValue: (counter: keyof Traffic) => number): Traffic {
  return {
    packetsIn: getValue('packetsIn'),
    packetsOut: getValue('packetsOut'),
    bytesIn: getValue('bytesIn'),
    bytesOut: getValue('bytesOut'),
    connections: getValue('connections'),
  }
}

const ETHERNET_HEADER_BYTES = 14

const sumBytes = (lines: readonly string[]) =>
  lines.reduce((sum, line) => sum + Number(/length (\d+):/.exec(line)?.[1]) - ETHERNET_HEADER_BYTES, 0)

/** Captures the TCP and UDP packets of `outside` during `work`, and returns a function that sums those of some addresses. */
export async function captureTraffic(
  fixture: DmzFixture,
  work: () => Promise<unknown>,
): Promise<(ips: readonly string[]) => Promise<Traffic>> {
  const file = join(fixture.cluster.directory, 'outside.pcap')
  const flags = ['-n', '-i', 'eth0', '-s', '96', '-B', '65536', '--immediate-mode', '-Z', 'root', '-w', file]
  const capture = startProcess(fixture, 'outside', ['tcpdump', ...flags, 'port 80'])
  await stopAfter([capture], 'SIGINT', () => capture.waitForLog('listening on', E2E_TIMEOUT_MS).then(work))
  assert.match(capture.log, /^0 packets dropped by kernel/m)
  return async (ips) => {
    const readPackets = async (direction: 'src' | 'dst') => {
      const filter = ips.map((ip) => `${direction} host ${ip}`).join(' or ')
      return (await run(['tcpdump', '-Z', 'root', '-net', '-r', file, filter])).split('\n').filter(Boolean)
    }
    const [incoming, outgoing] = [await readPackets('dst'), await readPackets('src')]
    // A retransmitted SYN has the same addresses, ports and sequence number.
    const flows = incoming.flatMap((line) => /\S+ > \S+: (?:Flags \[S\], seq \d+|UDP)/.exec(line) ?? [])
    return {
      packetsIn: incoming.length,
      packetsOut: outgoing.length,
      bytesIn: sumBytes(incoming),
      bytesOut: sumBytes(outgoing),
      connections: new Set(flows).size,
    }
  }
}

const scrapeNode = async ({ host }: ClusterNode) =>
  await (await fetch(`http://${host.config.address}:${METRICS_PORT}/metrics`)).text()

/** Returns the traffic metrics of a Service in the default namespace, summed over all nodes. */
export async function scrapeTraffic({ cluster }: DmzFixture, service: string): Promise<Traffic> {
  const lines = (await Promise.all(cluster.nodes.map(scrapeNode))).join('\n').split('\n')
  const sum = (name: string, direction: string) =>
    lines
      .filter((line) => line.startsWith(`metallb_service_${name}_total{`))
      .filter((line) => line.includes(`service="default/${service}"`) && line.includes(`direction="${direction}"`))
      .reduce((total, line) => total + Number(line.split(' ').at(-1)), 0)
  return {
    packetsIn: sum('packets', 'in'),
    packetsOut: sum('packets', 'out'),
    bytesIn: sum('bytes', 'in'),
    bytesOut: sum('bytes', 'out'),
    connections: sum('connections', 'in'),
  }
}

/** The tables of kube-proxy. In iptables mode, it writes to the standard tables of iptables-nft. */
const KUBE_PROXY_TABLE = /^table ip6? (?:kube-proxy|filter|nat|mangle) /
/** Counters, and the settings and routes of the Pods' interfaces, which come and go with the Pods. */
const VOLATILE_LINE = /\bveth|nf_conntrack_count/

/** Returns the lines of a node's nftables rules, routing rules, routes, permanent neighbors and network sysctls. */
export async function readNodeState({ host }: ClusterNode): Promise<string[]> {
  const tables = (await host.run(['nft', 'list', 'ruleset'])).split(/^(?=table )/m)
  const listings = ['rule', 'route show table all', 'neighbor show nud permanent']
  const script = [...listings.flatMap((listing) => [`ip -4 ${listing}`, `ip -6 ${listing}`]), "sysctl -a -r '^net\\.'"]
  const text = [
    ...tables.filter((table) => !KUBE_PROXY_TABLE.test(table)),
    await host.run(['sh', '-ec', script.join('\n')]),
  ]
  return text
    .flatMap((part) => part.split('\n'))
    .filter((line) => line !== '' && !VOLATILE_LINE.test(line))
    .map((line) => `${host.name}: ${line}`)
}
