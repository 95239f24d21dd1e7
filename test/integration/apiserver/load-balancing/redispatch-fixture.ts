// SPDX-License-Identifier: Apache-2.0
/** Runs three nodes, of which the third fails, and observes what becomes of the first packets of new flows. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { FlowTarget } from '../../../framework/load-balancing/client-process.ts'
import { type BalancingCluster, createBalancingCluster } from '../../../framework/load-balancing/cluster.ts'
import { formatAddresses, formatNodeAddresses, runIn } from '../../../framework/load-balancing/network.ts'
import { type BalancingNode, POLLING } from '../../../framework/load-balancing/node.ts'
import type { TestService } from '../../../framework/load-balancing/workload.ts'
import { eventually, type PollTiming, waitUntil } from '../../../framework/netns/poll.ts'
import { applyNftScript } from '../../../framework/nftables/conn-forwarding-fixture.ts'

export type ProxyMode = 'nftables' | 'iptables'

/** What a burst of new flows has caused. Each flow has sent its first packet once. */
export type Burst = Readonly<{
  /** For each IP family and protocol, the Pod of each flow that was answered. */
  results: readonly Readonly<{ target: FlowTarget; pods: readonly string[] }>[]
  /** The number of first packets that have reached the Pods of each node, from node 1 on. */
  arrivals: readonly number[]
  /** The number of copies that the survivors have made in IPv4 and IPv6. */
  copies: readonly number[]
}>

/** A Service without load balancing, with one Pod on each node. */
export const ORDINARY = { podCounts: [1, 1, 1], isBalanced: false, spec: { externalTrafficPolicy: 'Cluster' } } as const
/** A Pod's socket can queue this many datagrams, and their copies stay within the burst of the agent's rate limit. */
export const FLOWS_PER_TARGET = 150
/**
 * An avoided Pod gets 1/81 of the flows, and any other at least a third. With a probability below 1e-9, chance puts
 * either on the wrong side of this number.
 */
export const MAX_AVOIDED_FLOWS = 15
const FAST_POLLING: PollTiming = { ...POLLING, intervalMs: 200 }

/** The DSCP tells the clients' packets from the speakers' probes of the data path, even after masquerading. */
const CLIENT_RULES = `table inet observer {
  chain output {
    type filter hook output priority 0
    ip dscp set cs1
    ip6 dscp set cs1
  }
}`
const SKIP_OTHER_PACKETS = 'ip dscp != cs1 accept; ip6 dscp != cs1 accept'
/** Only copies have these TTLs. They are counted on any interface, before any other rule. */
const NODE_COUNTERS = `table inet observer {
  counter ipv4 {}
  counter ipv6 {}
  chain prerouting {
    type filter hook prerouting priority -600
    ${SKIP_OTHER_PACKETS}
    ip ttl 33-35 counter name ipv4
    ip6 hoplimit 33-35 counter name ipv6
  }
}`
const POD_COUNTERS = `table inet observer {
  counter datagrams {}
  counter syns {}
  chain input {
    type filter hook input priority 0
    ${SKIP_OTHER_PACKETS}
    udp dport 8080 counter name datagrams
    tcp dport 8080 tcp flags == syn counter name syns
  }
}`

export class RedispatchCluster {
  readonly cluster: BalancingCluster
  readonly proxyMode: ProxyMode
  readonly victim: BalancingNode
  readonly survivors: readonly BalancingNode[]

  /** Use `start`. */
  constructor(cluster: BalancingCluster, proxyMode: ProxyMode) {
    this.cluster = cluster
    this.proxyMode = proxyMode
    this.victim = cluster.getNode(3)
    this.survivors = cluster.nodes.filter((node) => node !== this.victim)
  }

  /** Starts the nodes with connection forwarding, the return path and traffic metrics. */
  static async start(proxyMode: ProxyMode): Promise<RedispatchCluster> {
    const cluster = await createBalancingCluster('redispatch', { nodeCount: 3, proxyMode })
    const fixture = new RedispatchCluster(cluster, proxyMode)

    for (const { host } of [cluster.clients.lan, cluster.clients.routed]) await applyNftScript(host, CLIENT_RULES)
    for (const { name } of fixture.survivors) await applyNftScript(name, NODE_COUNTERS)
    for (const { number } of cluster.nodes) await applyNftScript(`pods-${number}`, POD_COUNTERS)

    await fixture.waitForMembers(3)
    return fixture
  }

  /** Waits until the memberlist of each survivor has `count` live members. */
  async waitForMembers(count: number): Promise<void> {
    for (const node of this.survivors) {
      const hasCount = async () => (await readMetric(node, 'metallb_speaker_memberlist_members')) === count
      await waitUntil(hasCount, `${count} members on ${node.name}`, FAST_POLLING)
    }
  }

  /** Boots the victim if it is off, and waits until the survivors know it and have no rules for its Pods. */
  async restoreVictim(): Promise<void> {
    if (!this.victim.isOn) await this.victim.boot()
    await this.waitForMembers(3)
    await this.waitForRemoval()
  }

  /** Stops the victim's speaker and then cuts its power, as a reboot does. */
  async shutDownVictim(): Promise<void> {
    await this.victim.stopSpeakerPod()
    await this.victim.powerOff()
  }

  /** Waits until the survivors avoid the victim's Pod for these Services. */
  async waitUntilAvoided(services: readonly TestService[]): Promise<void> {
    const pod = formatAddresses(this.victim.number, 1)
    const expected = services.flatMap(({ ips }) => ips.map((ip, family) => `${ip} . ${pod[family]}`))

    for (const node of this.survivors) {
      const hasAll = async () => {
        const listing = await listAvoidedPods(node)
        return expected.every((entry) => listing.includes(entry))
      }
      await waitUntil(hasAll, `the entries ${expected.join(', ')} on ${node.name}`, FAST_POLLING)
    }
  }

  /** Waits until no node has a table or a filter of redispatch. It gives up long before the entries expire after 90 s. */
  async waitForRemoval(): Promise<void> {
    await eventually(async () => {
      for (const { name } of this.cluster.nodes) {
        assert.doesNotMatch(await runIn(name, 'nft list tables'), /metallb_redispatch/, name)
        assert.equal(await runIn(name, 'tc filter show dev lo ingress'), '', name)
      }
    }, 45_000)
  }

  /** Waits until the router or the client sends all packets for these Services to a survivor. */
  async waitForFailover(services: readonly TestService[]): Promise<void> {
    const victimMacs = await runIn(this.victim.name, 'ip link show')

    for (const { pool, ips } of services) {
      const hasMoved = async (ip: string, family: number) => {
        if (pool === 'routed') {
          const route = await runIn('router', `ip -${family === 0 ? 4 : 6} route show ${ip}`)
          return route.includes('via') && !route.includes(`via ${formatNodeAddresses(this.victim.number)[family]} `)
        }

        const neighbor = await runIn(pool === 'lan' ? 'client' : 'router', `ip neighbor show ${ip}`)
        const mac = /lladdr (\S+)/.exec(neighbor)?.[1]
        return mac !== undefined && !victimMacs.includes(mac)
      }

      for (const [family, ip] of ips.entries()) {
        await waitUntil(() => hasMoved(ip, family), `the failover of ${ip}`, FAST_POLLING)
      }
    }
  }

  /** Opens new flows to a Service with TCP and UDP in both IP families. Fails if a flow is answered twice. */
  async sendBurst(t: TestContext, { client, ips }: Pick<TestService, 'client' | 'ips'>): Promise<Burst> {
    const targets = ips.flatMap((ip, family) =>
      (['TCP', 'UDP'] as const).map((protocol) => ({ ip, protocol, source: client.addresses[family] ?? '' })),
    )
    const flows = Array.from({ length: FLOWS_PER_TARGET }, () => targets).flat()

    await this.#takeCounters()
    await client.call('tryOnce', flows)
    const { datagrams, arrivals, copies } = await this.#takeCounters()

    // The Pods' counters tell how many replies are due, so no timeout has to decide which datagrams were lost.
    const repliers = await eventually(async () => {
      const all = await client.call('listRepliers')
      const udpReplies = all.filter((_, at) => flows[at]?.protocol === 'UDP').flat()
      assert.equal(udpReplies.length, datagrams, 'the client must get one reply for each datagram that a Pod got')
      return all
    })
    assert.equal(repliers.filter(({ length }) => length > 1).length, 0, 'flows were answered twice')

    const results = targets.map((target) => ({ target, pods: repliers.filter((_, at) => flows[at] === target).flat() }))
    const losses = results.map(({ target, pods }) => `${target.protocol} ${FLOWS_PER_TARGET - pods.length}`)
    const counts = `arrivals ${arrivals.join()}; copies ${copies.join()}`
    t.diagnostic(`${ips[0]}: lost ${losses.join(', ')} of ${FLOWS_PER_TARGET}; ${counts}`)

    return { results, arrivals, copies }
  }

  async #takeCounters() {
    const pods = await Promise.all(this.cluster.nodes.map(({ number }) => resetCounters(`pods-${number}`)))
    const nodes = await Promise.all(this.survivors.map(({ name }) => resetCounters(name)))

    return {
      datagrams: sum(pods.map(([datagrams = 0]) => datagrams)),
      arrivals: pods.map(sum),
      copies: [0, 1].map((family) => sum(nodes.map((counts) => counts[family] ?? 0))),
    }
  }
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** Resets the counters of a host, and returns their packets in the order of their declaration. */
async function resetCounters(host: string): Promise<readonly number[]> {
  const listing = await runIn(host, 'nft reset counters table inet observer')
  return [...listing.matchAll(/packets (\d+)/g)].map(([, packets]) => Number(packets))
}

/** Returns the listing of a node's sets of avoided Pods, which is empty without the tables. */
export async function listAvoidedPods({ name }: BalancingNode): Promise<string> {
  return await runIn(name, 'for family in ip ip6; do nft list set $family metallb_redispatch avoided || true; done')
}

/** Returns the value of the first series of a speaker that starts with `prefix`, or 0 if there is none. */
export async function readMetric({ number }: BalancingNode, prefix: string): Promise<number> {
  const response = await fetch(`http://${formatNodeAddresses(number)[0]}:7472/metrics`)
  const lines = (await response.text()).split('\n')

  const series = lines.find((line) => line.startsWith(prefix))
  return Number(series?.split(' ').at(-1) ?? 0)
}

/** Asserts that at most `maxLost` flows to each target were not answered at their first attempt. */
export function assertLosses({ results }: Burst, maxLost: number): void {
  for (const { target, pods } of results) {
    const lost = FLOWS_PER_TARGET - pods.length
    assert(lost <= maxLost, `${lost} ${target.protocol} flows to ${target.ip} were lost; expected at most ${maxLost}`)
  }
}

/** Asserts that copies were made in both IP families. At least a third of the flows to a Service cause one. */
export function assertCopied({ copies }: Burst): void {
  assert(Math.min(...copies) > 2 * MAX_AVOIDED_FLOWS, `too few copies were made in IPv4 and IPv6: ${copies.join()}`)
}
