// SPDX-License-Identifier: Apache-2.0
/**
 * Adds slow links and bulk transfers to the forwarding fixture. Nodes 1 to 3 forward to each other. No search visits
 * node-4, so its connections stand for those of a dead node.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { IpFamily } from '../../src/net/ip.ts'
import { formatEcmpHashSysctls } from '../framework/netns/ecmp-hash.ts'
import { runIpBatch } from '../framework/netns/ip-batch.ts'
import { run } from '../framework/netns/run-command.ts'
import {
  applyNftScript,
  buildForwardingList,
  buildNetnsCommand,
  buildNetworkWithOffload,
  getNodeAddress,
  listNftObjects,
  SERVICE_IPS,
  startOnHost,
} from '../framework/nftables/conn-forwarding-fixture.ts'
import { buildStraySegments, startFlood } from '../framework/nftables/conn-forwarding-forged-packets.ts'

/** `scale` divides the speed of gigabit links and the default `packetsPerSecond`, so that the CPU is no bottleneck. */
export type Network = Readonly<{ mode: keyof typeof MODES; family: IpFamily; scale: number }>
export type Direction = keyof typeof PORTS

/** The nodes that announce, and the first, next and owner target that the speakers plan for each node. 0 means none. */
// biome-ignore format: one line for each mode
const MODES = {
  'Layer 2': { announcers: [1], targets: [[3, 2, 0], [1, 3, 1], [1, 1, 1]] },
  ECMP: { announcers: [1, 2, 3], targets: [[3, 2, 0], [1, 3, 0], [2, 1, 0]] },
}
const PORTS = { download: 82, upload: 83 }
const LINK_BITS_PER_S = 1e9
const DEFAULT_PACKETS_PER_S = 100_000
const ETHERNET_HEADER_BYTES = 14
/** The preamble, the checksum and the gap between frames. */
const FRAMING_BYTES = 24
const MIN_FRAME_BYTES = 84
/** The server confirms an upload with one byte for this many. */
const RECEIPT_BYTES = 16_384
const SERVER = `const chunk = Buffer.alloc(65536)
  const serve = (port, handle) => net.createServer({ noDelay: true }, (socket) => handle(socket.on('error', () => {}))).listen(port)
  serve(${PORTS.download}, (socket) => socket.once('data', function send() { socket.write(chunk, (error) => error || send()) }))
  serve(${PORTS.upload}, (socket) => socket.on('data', () => socket.write(Buffer.alloc(Math.floor(socket.bytesRead / ${RECEIPT_BYTES}) - socket.bytesWritten))))
    .on('listening', () => console.log('ready'))`

export const agents = (await buildNetworkWithOffload()).slice(0, 3)
// A large GSO packet would take a slow link for too long, and BBR would hide the loss of packets.
const TUNE_TCP = [
  'sh',
  '-ec',
  `ip link set $0 gso_max_segs 2
  for ip in 'ip -4' 'ip -6'; do $ip route change $($ip route show default) congctl reno; done`,
]
await run(['ip', 'netns', 'attach', 'client', String(process.pid)])
await run([...TUNE_TCP, 'out'])
await run(
  buildNetnsCommand('router', 'sysctl', '-w', ...formatEcmpHashSysctls('ipv4'), ...formatEcmpHashSysctls('ipv6')),
)
for (const [at, { host }] of agents.entries()) {
  const node = at + 1
  await run(buildNetnsCommand(`pod-${node}`, ...TUNE_TCP, 'eth0'))
  await startOnHost(`pod-${node}`, [process.execPath, '--eval', SERVER], `bulk-${node}`).waitForLog('ready')
  const ports = `tcp dport { ${Object.values(PORTS).join()} }`
  const strays = 'ip saddr 198.18.0.0/15 goto stray; ip6 saddr 2001:2::/48 goto stray'
  await applyNftScript(
    host,
    `add rule inet proxy services ip daddr ${SERVICE_IPS[0]} ${ports} dnat ip to 10.244.${node}.2
    add rule inet proxy services ip6 daddr ${SERVICE_IPS[1]} ${ports} dnat ip6 to fd02:${node}::2
    table inet strays {
      counter sent {}; counter copied {}
      chain stray { ip ttl > 24 counter name sent accept; ip6 hoplimit > 24 counter name sent accept; counter name copied; }
      chain in { type filter hook prerouting priority -500; ${strays}; }
    }`,
  )
}

/** Sets the speed of the links, and removes the forwarding rules and the conntrack entries. */
export async function resetNetwork({ scale }: Network): Promise<void> {
  const queue = `root stab overhead ${FRAMING_BYTES} linklayer ethernet mpu ${MIN_FRAME_BYTES} tbf rate ${LINK_BITS_PER_S / scale} burst 64k latency 20ms`
  for (const [at, agent] of agents.entries()) {
    await run(['tc', '-n', agent.host, '-batch', '-'], `qdisc replace dev uplink ${queue}`)
    await run(['tc', '-n', 'router', '-batch', '-'], `qdisc replace dev port${at + 1}0 ${queue}`)
    await agent.reset(DEFAULT_PACKETS_PER_S / scale)

    // A flood breaks moved connections, whose entries stay on their former node. Such an entry would capture the packets
    // of a later client that happens to get the same source port.
    await run(buildNetnsCommand(agent.host, 'conntrack', '--flush'))
  }
}

export async function installRules({ mode }: Network): Promise<void> {
  for (const [at, agent] of agents.entries()) {
    const forwards = buildForwardingList(at + 1).forwards.flatMap((entry) => {
      const targets =
        MODES[mode].targets[at]?.map((node) => (node ? getNodeAddress(node, entry.ip.family) : undefined)) ?? []
      const ports = entry.port === 80 ? [80, ...Object.values(PORTS)] : [entry.port]
      return ports.map((port) => Object.assign({}, entry, { port, targets }))
    })
    await agent.sendList({ forwards, rejects: [] })
  }
}

export const getServiceIp = ({ family }: Network) => SERVICE_IPS[family === 'ipv4' ? 0 : 1]

export async function routeToAnnouncers(network: Network): Promise<void> {
  const prefix = network.family === 'ipv4' ? '10.0.0.' : 'fd00::'
  const hops = MODES[network.mode].announcers.map((node) => `nexthop via ${prefix}${node}`)
  await runIpBatch('router', [`route replace ${getServiceIp(network)} ${hops.join(' ')}`])
}

/** Fills a share (0 to 1) of each announcer's link with stray packets. Returns a function that ends the flood. */
export function floodLinks({ mode, family, scale }: Network, dataBytes: number, share: number): () => void {
  const packets = buildStraySegments(4000, family, { dataBytes })
  const frameBytes = Math.max(MIN_FRAME_BYTES, (packets[0]?.length ?? 0) + ETHERNET_HEADER_BYTES + FRAMING_BYTES)
  const bitsPerS = (share * MODES[mode].announcers.length * LINK_BITS_PER_S) / scale
  return startFlood('client', packets, bitsPerS / 8 / frameBytes)
}

/** Returns the bytes of the stray packets, or of their copies, that the nodes have received so far. */
export async function countStrayBytes(counter: 'sent' | 'copied'): Promise<number> {
  const listings = await Promise.all(
    agents.map(({ host }) => listNftObjects(host, 'counter', 'inet', 'strays', counter)),
  )
  return listings.reduce((sum, listing) => sum + Number(/bytes (\d+)/.exec(listing)?.[1]), 0)
}

/** Opens a connection for `measureSpeed`, which is idle until then. */
export async function openTransfer(network: Network, direction: Direction): Promise<Socket> {
  const socket = connect({ host: getServiceIp(network), port: PORTS[direction] }).on('error', () => {})
  await once(socket, 'connect')
  return socket
}

/** Runs a transfer for 5 s and aborts it. Returns its speed after the first second in Mbit/s, or 0 if it was reset. */
export async function measureSpeed(socket: Socket): Promise<number> {
  const isUpload = socket.remotePort === PORTS.upload
  socket.resume().write(Buffer.alloc(isUpload ? 64_000_000 : 1))
  await sleep(1000)
  const [before, startMs] = [socket.bytesRead, performance.now()]
  await sleep(4000)
  if (socket.destroyed) return 0
  const bytes = (socket.bytesRead - before) * (isUpload ? RECEIPT_BYTES : 1)
  socket.resetAndDestroy()
  return (8 * bytes) / 1000 / (performance.now() - startMs)
}
