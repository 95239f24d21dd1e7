// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the rules for dead Pods on node-1 of conn-forwarding-fixture.ts. This process is the client and the speaker.
 *
 * All addresses lead to the Pod of node-4. Each test takes its own address, for which it lists that Pod and drops
 * packets, so that the tests can wait for their timers at the same time.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { TestContext } from 'node:test'
import type { PodWithVerdict } from '../../../src/features/retry/dead-pods.ts'
import { listDeadPodEntries } from '../../../src/features/retry/speaker/nftables-entries.ts'
import { systemClock } from '../../../src/lib/clock.ts'
import type { IpFamily } from '../../../src/net/ip.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { runIpBatch } from '../netns/ip-batch.ts'
import { run } from '../netns/run-command.ts'
import {
  applyNftScript,
  buildForwardingNetwork,
  buildNetnsCommand,
  type NftablesAgentFixture,
  stopForwardingFixture,
  TIMEOUT_MS,
} from './conn-forwarding-fixture.ts'

export const NODE = 'node-1'
export const FAMILIES = ['ipv4', 'ipv6'] as const
const POD = { ipv4: '10.244.4.2', ipv6: 'fd02:4::2' } as const

/**
 * Where node-1 drops the packets of an address. `pod` loses the client's packets after all of our rules, as a dead node
 * does. The other two are the node's firewall.
 */
const FAULTS = {
  pod: { hook: 'postrouting priority 0', direction: 'original' },
  requests: { hook: 'forward priority 5000', direction: 'original' },
  replies: { hook: 'forward priority -150', direction: 'reply' },
} as const

const PROXY_RULES = `flush chain inet proxy services
add rule inet proxy services ip daddr 192.0.2.0/24 meta l4proto { tcp, udp } meta mark set 0x4000 dnat ip to ${POD.ipv4}
add rule inet proxy services ip6 daddr 2001:db8::/64 meta l4proto { tcp, udp } meta mark set 0x4000 dnat ip6 to ${POD.ipv6}`

const FAULT_RULES = Object.entries(FAULTS).map(
  ([name, { hook, direction }]) => `table inet fault_${name} {
    set ipv4 { type ipv4_addr; flags timeout; }
    set ipv6 { type ipv6_addr; flags timeout; }
    chain dropping {
      type filter hook ${hook}
      ct direction ${direction} ct original ip daddr @ipv4 drop
      ct direction ${direction} ct original ip6 daddr @ipv6 drop
    }
  }`,
)

export const runOnNode = (...command: readonly string[]) => run(buildNetnsCommand(NODE, ...command))

/** The agent of node-1, and the client with which its speaker lists Pods. */
export class DeadPodsNode {
  readonly agent: NftablesAgentFixture
  speaker: NftablesAgentClient
  #lastHost = 100

  /** Use `start`. */
  constructor(agent: NftablesAgentFixture) {
    this.agent = agent
    this.speaker = startSpeaker(agent)
  }

  /** Builds the network, and starts the agent with `command`. */
  static async start(command: readonly string[]): Promise<DeadPodsNode> {
    const [agent] = await buildForwardingNetwork()
    await runIpBatch('router', ['route add 192.0.2.0/24 via 10.0.0.1', 'route add 2001:db8::/64 via fd00::1'])
    await applyNftScript(NODE, [PROXY_RULES, ...FAULT_RULES].join('\n'))

    await agent.restart(command)
    return new DeadPodsNode(agent)
  }

  /** Returns an address that no test has used. Its Pod is listed at most until the end of the test. */
  takeAddress(t: TestContext, family: IpFamily): TestAddress {
    const host = ++this.#lastHost
    const address = new TestAddress(this, family, family === 'ipv4' ? `192.0.2.${host}` : `2001:db8::${host}`)
    t.after(() => address.close())
    return address
  }

  /** Replaces the speaker with one that lists no Pod. */
  restartSpeaker(): void {
    this.speaker.close()
    this.speaker = startSpeaker(this.agent)
  }

  /** Fails if a sanitizer has found an error in the agent. */
  async stop(): Promise<void> {
    this.speaker.close()
    await this.agent.stop().finally(stopForwardingFixture)
  }
}

function startSpeaker({ socketPath }: NftablesAgentFixture): NftablesAgentClient {
  const speaker = new NftablesAgentClient({ socketPath, tables: ['deadPods'], clock: systemClock, onChange() {} })
  speaker.start()
  return speaker
}

/** A load balancer address, or a cluster IP if its Pod is never listed. */
export class TestAddress {
  readonly ip: string
  readonly family: IpFamily
  readonly #node: DeadPodsNode
  readonly #sockets: Socket[] = []

  constructor(node: DeadPodsNode, family: IpFamily, ip: string) {
    this.#node = node
    this.family = family
    this.ip = ip
  }

  /** Gives the Pod a verdict for this address, or with null takes it back. */
  async list(verdict: PodWithVerdict['verdict'] | null): Promise<void> {
    const { speaker } = this.#node
    const pair = { ip: mustParseIp(this.ip), pod: mustParseIp(POD[this.family]) }

    speaker.setEntries('deadPods', `default/${this.ip}`, verdict ? listDeadPodEntries({ ...pair, verdict }) : [])
    await speaker.waitUntilWritten()
    assert.deepEqual(speaker.state, { code: 'writing' })
  }

  /** Drops packets until the returned function is called. */
  async drop(fault: keyof typeof FAULTS): Promise<() => Promise<unknown>> {
    const element = `element inet fault_${fault} ${this.family} { ${this.ip} }`
    await applyNftScript(NODE, `add ${element}`)
    return () => applyNftScript(NODE, `delete ${element}`)
  }

  /** Drops packets for some seconds. The kernel ends the gap, so a busy machine cannot prolong it. */
  async startGap(seconds: number): Promise<void> {
    await applyNftScript(NODE, `add element inet fault_pod ${this.family} { ${this.ip} timeout ${seconds}s }`)
  }

  /** Opens a TCP connection, and waits for an echo on it. */
  async connect(): Promise<Socket> {
    const socket = connect({ host: this.ip, port: 80, noDelay: true }).on('error', () => {})
    this.#sockets.push(socket)

    assert.equal(await request(socket), 'answered')
    return socket
  }

  /** Returns the protocols of this address's conntrack entries on node-1, sorted. */
  async listFlows(): Promise<readonly string[]> {
    const listing = await runOnNode('conntrack', '--dump', '--family', this.family, '--orig-dst', this.ip)
    return listing.match(/^(tcp|udp)/gm)?.toSorted() ?? []
  }

  /** Returns whether the timers of a connection to this address have started, and have not been stopped. */
  async isUnanswered(): Promise<boolean> {
    const table = [this.family === 'ipv4' ? 'ip' : 'ip6', 'metallb_dead_pods']
    return (await runOnNode('nft', 'list', 'set', ...table, 'unanswered')).includes(`${this.ip} `)
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    await this.list(null)
  }
}

/** Sends a byte, and returns `answered` or the code of the error. */
export async function request(socket: Socket): Promise<string> {
  if (socket.destroyed) return 'closed'

  socket.write('?')
  return await once(socket, 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) }).then(
    () => 'answered',
    (error: NodeJS.ErrnoException) => error.code ?? error.message,
  )
}
