// SPDX-License-Identifier: Apache-2.0
/**
 * Runs redispatch on node-1 of conn-forwarding-fixture.ts. This process is the client and the speaker.
 *
 * The stand-in for kube-proxy chooses a Pod by the packet's TTL, so that each test knows the choice for an original and
 * for its copies. All three Pods count the first packets that reach them, and the router counts the copies that leave
 * the node.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, isIPv6 } from 'node:net'
import type { TestContext } from 'node:test'
import { toRedispatchEntry } from '../../../src/features/retry/speaker/nftables-entries.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { eventually } from '../netns/poll.ts'
import { run } from '../netns/run-command.ts'
import {
  AGENT_BINARY,
  applyNftScript,
  buildForwardingNetwork,
  buildNetnsCommand,
  buildSanitizedAgent,
  listNftObjects,
  type NftablesAgentFixture,
  routeServicesToNode,
  SERVICE_IPS,
  stopForwardingFixture,
  TIMEOUT_MS,
} from './conn-forwarding-fixture.ts'

export const NODE = 'node-1'
/** The Services' port for TCP and UDP. The Pods have another, so a copy works only if its port is restored. */
export const PORT = 90
export const POD_PORT = 80
/** The network namespace of each Pod, and its addresses in the order of SERVICE_IPS. */
const PODS = {
  local: { host: 'pod-1', ips: ['10.244.1.2', 'fd02:1::2'] },
  remote: { host: 'pod-4', ips: ['10.244.4.2', 'fd02:4::2'] },
  hostNetwork: { host: NODE, ips: ['10.0.0.1', 'fd00::1'] },
} as const
const FIRST_COPY_TTL = 35

export type Pod = keyof typeof PODS
export type Arrivals = Readonly<Partial<Record<Pod | 'router', number>>>

/** Runs a shell script on node-1, and returns its output. */
export const runOnNode = (script: string) => run(buildNetnsCommand(NODE, 'sh', '-ec', script))

export const listFilters = () => runOnNode('tc filter show dev lo ingress')

/** Returns the sorted names of the interfaces to which the filters on `lo` redirect packets. */
export async function listRedirectTargets(): Promise<readonly string[]> {
  return (await listFilters()).match(/(?<=to device )\w+/g)?.toSorted() ?? []
}

export async function countTables(): Promise<number> {
  return (await listNftObjects(NODE, 'tables')).match(/metallb_redispatch/g)?.length ?? 0
}

/** The agent of node-1, and the client with which its speaker lists Pods. */
export class RedispatchNode {
  readonly agent: NftablesAgentFixture
  readonly command: readonly string[]
  readonly speaker: NftablesAgentClient

  /** Use `start`. */
  constructor(agent: NftablesAgentFixture, command: readonly string[]) {
    this.agent = agent
    this.command = command

    const { socketPath } = agent
    const tables = ['retry', 'redispatch'] as const
    this.speaker = new NftablesAgentClient({ socketPath, tables, clock: systemClock, onChange() {} })
    this.speaker.start()
  }

  /** Builds the network, in which node-1 has this kind of uplink, and starts the agent. */
  static async start(uplink = 'cable'): Promise<RedispatchNode> {
    const [agent] = await buildForwardingNetwork([uplink, 'cable', 'cable', 'cable'])
    await routeServicesToNode(1)
    await Promise.all(Object.values(PODS).map(({ host, ips }) => addArrivalCounter(host, ips)))
    await addEscapeCounter()

    // A packet that waits for ARP or NDP could arrive during the next test.
    for (const pod of ['local', 'remote'] as const) {
      await choosePods({ original: pod, copy: pod })
      for (const ip of SERVICE_IPS) await assertEchoes(ip)
    }
    await takeArrivals()

    const command = [process.env['METALLB_EMULATED'] ? AGENT_BINARY : await buildSanitizedAgent()]
    await agent.restart(command)
    return new RedispatchNode(agent, command)
  }

  /** Replaces the list of avoided Pods, by default in both IP families. */
  async avoid(pods: readonly Pod[], ips: readonly string[] = SERVICE_IPS): Promise<void> {
    const entries = pods.flatMap((pod) =>
      ips.map((ip) => toRedispatchEntry({ ip: mustParseIp(ip), pod: mustParseIp(PODS[pod].ips[isIPv6(ip) ? 1 : 0]) })),
    )

    this.speaker.setEntries('redispatch', 'default/web', entries)
    await this.speaker.waitUntilWritten()
  }

  /**
   * Sets the usual scene, in which kube-proxy first chooses the remote Pod, which is avoided, and then the local one.
   * It returns once that works in both IP families, whatever an earlier test has left behind.
   */
  async avoidRemotePod(): Promise<void> {
    await choosePods({ original: 'remote', copy: 'local' })
    await this.avoid(['remote'])

    for (const ip of SERVICE_IPS) {
      await eventually(async () => assert.deepEqual(await sendFlows(ip, { count: 1 }), { local: 1 }), TIMEOUT_MS)
    }
  }

  /** Keeps the agent from repairing anything until the end of a test. */
  pauseAgent(t: TestContext): void {
    this.agent.process.signal('SIGSTOP')
    t.after(() => this.agent.process.signal('SIGCONT'))
  }

  /** Fails if a sanitizer has found an error in the agent. */
  async stop(): Promise<void> {
    this.speaker.close()
    await this.agent.stop().finally(stopForwardingFixture)
  }
}

/** Makes the stand-in for kube-proxy choose. Without a Pod for `copy`, it leaves the copies untranslated. */
export async function choosePods(choice: Readonly<{ original: Pod; copy?: Pod; lastCopy?: Pod }>): Promise<void> {
  const podsByTtl = [
    [`> ${FIRST_COPY_TTL}`, choice.original],
    [`${FIRST_COPY_TTL - 2}`, choice.lastCopy],
    [`<= ${FIRST_COPY_TTL}`, choice.copy],
  ] as const

  const prefix = `add rule inet proxy services meta l4proto { tcp, udp } th dport { ${PORT}, ${POD_PORT} }`
  const rules = podsByTtl.flatMap(([ttl, pod]) => {
    if (!pod) return []
    const [ipv4, ipv6] = PODS[pod].ips
    const masquerade = pod === 'remote' ? 'meta mark set 0x4000' : ''
    return [
      `${prefix} ip ttl ${ttl} ${masquerade} dnat ip to ${ipv4}:${POD_PORT}`,
      `${prefix} ip6 hoplimit ${ttl} ${masquerade} dnat ip6 to [${ipv6}]:${POD_PORT}`,
    ]
  })

  await applyNftScript(NODE, ['flush chain inet proxy services', ...rules].join('\n'))
}

/** Adds a table to node-1 until the end of a test. `header` is its family and name. */
export async function addTable(t: TestContext, contents: string, header = 'inet firewall'): Promise<void> {
  await applyNftScript(NODE, `table ${header} {\n${contents}\n}`)
  t.after(() => runOnNode(`nft delete table ${header}`))
}

/** Returns a base chain with one rule, for `addTable`. The chain is named after its hook. */
export function buildChain(hook: string, rule: string, type = 'filter'): string {
  const device = hook === 'ingress' ? 'device uplink' : ''
  return `chain ${hook} { type ${type} hook ${hook} ${device} priority 0; ${rule}; }`
}

export type FlowOptions = Readonly<{ count?: number; bytes?: number; ttl?: number; sourcePort?: number }>

/** Each flow has its own port, so that it meets no conntrack entry of an earlier one. */
let nextSourcePort = 10_000
export const takeSourcePort = () => nextSourcePort++

/**
 * Sends one datagram in each of `count` flows, and returns how many have reached each Pod. A veth pair delivers a packet
 * within the sender's system call, so no waiting is needed.
 */
export async function sendFlows(ip: string, options: FlowOptions = {}): Promise<Arrivals> {
  const { count = 20, bytes = 10, ttl = 64 } = options

  for (let flow = 0; flow < count; flow++) {
    const socket = createSocket(isIPv6(ip) ? 'udp6' : 'udp4')
    await once(socket.bind(options.sourcePort ?? takeSourcePort()), 'listening')
    socket.setTTL(ttl)
    await new Promise((resolve) => socket.send(Buffer.alloc(bytes), PORT, ip, resolve))
    socket.close()
  }

  return await takeArrivals()
}

/** Returns how many datagrams and SYNs have reached each receiver since the last call. Those without any are left out. */
export async function takeArrivals(): Promise<Arrivals> {
  const receivers = { ...PODS, router: { host: 'router' } }
  const counts = Object.entries(receivers).map(async ([receiver, { host }]) => {
    const listing = await run(buildNetnsCommand(host, 'nft', 'reset', 'counter', 'inet', 'observer', 'arrivals'))
    return [receiver, Number(/packets (\d+)/.exec(listing)?.[1])] as const
  })

  return Object.fromEntries((await Promise.all(counts)).filter(([, count]) => count !== 0))
}

/** Opens a TCP connection, and waits for an echo on it. */
export async function assertEchoes(ip: string, port = PORT): Promise<void> {
  const socket = connect({ host: ip, port, localPort: takeSourcePort() })
  socket.write('?')
  await once(socket, 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) }).finally(() => socket.destroy())
}

/** On node-1, the counter also sees a packet that reaches a socket without having been translated. */
async function addArrivalCounter(host: string, [ipv4, ipv6]: readonly string[]): Promise<void> {
  const isFirstPacket = ['meta l4proto udp', 'tcp flags == syn']
  const isForPod = [`ip daddr ${ipv4} th dport 80`, `ip6 daddr ${ipv6} th dport 80`, `th dport ${PORT}`]
  const rules = isFirstPacket.flatMap((first) => isForPod.map((match) => `${first} ${match} counter name arrivals`))

  await applyNftScript(host, `table inet observer {\ncounter arrivals {}\n${buildChain('input', rules.join('; '))}\n}`)
}

/** kube-proxy translates the port of every packet that it sends on, so only a copy can leave the node with PORT. */
async function addEscapeCounter(): Promise<void> {
  const chain = buildChain('prerouting', `iifname switch th dport ${PORT} counter name arrivals`)

  await applyNftScript('router', `table inet observer {\ncounter arrivals {}\n${chain}\n}`)
}
