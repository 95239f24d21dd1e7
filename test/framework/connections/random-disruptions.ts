// SPDX-License-Identifier: Apache-2.0
/**
 * Runs 30 random, routine disruptions while connections are open. An event does not wait for the cluster to recover
 * from the previous one. The lifecycle test (../lifecycle/) shares the functions that cause the disruptions.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { runKubectl } from '../apiserver/kubectl.ts'
import { getNestedField } from '../apiserver/nested-field.ts'
import { type ClusterNode, LATE_BOOT_UPTIME_SECONDS } from '../cluster/cluster-node.ts'
import type { E2eCluster } from '../cluster/e2e-cluster.ts'
import { isPodReady, METALLB_NAMESPACE_ARGS, waitForSpeakerPod } from '../cluster/e2e-fixture.ts'
import { listCgroupPids } from '../cluster/host-isolation.ts'
import { pollUntil } from '../netns/poll.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { createSeededRandom } from '../seeded-random.ts'
import type { BrokenConnection } from './connections-client.ts'
import type { ConnectionForwardingFixture } from './connections-fixture.ts'

const EVENT_COUNT = 30
/** Delay between events. Every connection sends at least one request in this time. */
const EVENT_INTERVAL_MS = 600
/**
 * Duration of a power outage. Like a real reboot, it exceeds the router's BGP hold time, and the 5 s for which a silent
 * node stays a forwarding target.
 */
export const POWER_OFF_MS = 7000
const RECOVERY_TIMEOUT_MS = 120_000

export class RandomDisruptionRunner {
  /** Timestamped log of the events, for assertion messages. */
  readonly eventLog: string[] = []
  readonly #fixture: ConnectionForwardingFixture
  readonly #random: () => number
  readonly #containers: readonly string[]
  #drained: ClusterNode | null = null
  #unrouted: number | null = null
  /** The pending recovery of a speaker Pod or a node. There is only one at a time, as in a rollout. */
  #recovery: Promise<void> | null = null
  #outage: Readonly<{ node: ClusterNode; fromMs: number; untilMs: number }> | null = null

  /** `containers` are the containers of a speaker Pod that may be killed. */
  constructor(
    fixture: ConnectionForwardingFixture,
    seed: number,
    containers: readonly string[] = ['speaker', 'nftables-agent'],
  ) {
    this.#containers = containers
    this.#fixture = fixture
    this.#random = createSeededRandom(seed)
  }

  /** Runs all events and resolves when the cluster has recovered. One of the first events cuts a node's power. */
  async run(): Promise<void> {
    const outageAt = Math.floor(this.#random() * 8)
    const mildEvents = [() => this.#drain(), () => this.#drain(), () => this.#reroute(), () => this.#replacePod()]
    const crashEvents = this.#containers.map((container) => async () => this.#recover(this.#kill(container)))
    for (let event = 0; event < EVENT_COUNT; event++) {
      if (event === outageAt) this.#recover(this.#cutPower())
      else await this.#pick(this.#recovery || event < outageAt ? mildEvents : [...mildEvents, ...crashEvents])()
      await sleep(EVENT_INTERVAL_MS)
    }
    if (this.#drained) await this.#drain()
    if (this.#unrouted !== null) await this.#reroute()
    await this.#recovery

    // The node takes its addresses back during this wait. A rollout before the end of the wait would start another boot
    // delay, which withdraws the node's routes.
    await this.#outage?.node.waitUntilBootIsPast()
  }

  /** Name of the node that lost power. */
  get deadNode(): string | undefined {
    return this.#outage?.node.name
  }

  /** Reports whether a connection was open when its Pod's node or its ingress node lost power. */
  diedWithNode({ node, sourceAddress, openedMs, brokenMs }: BrokenConnection): boolean {
    if (!this.#outage || openedMs > this.#outage.untilMs || brokenMs < this.#outage.fromMs) return false
    // With policy Cluster, a Pod on another node sees the address of the connection's ingress node.
    return node === this.#outage.node.name || sourceAddress === this.#outage.node.host.config.address
  }

  #recover(work: Promise<void>): void {
    this.#recovery = work.then(() => void (this.#recovery = null))
  }

  async #drain(): Promise<void> {
    const node = this.#drained ?? this.#pick(this.#fixture.nodes)
    this.#drained = this.#drained ? null : node
    this.#log(`${node.name} is ${this.#drained ? 'drained' : 'undrained'}`)
    await setNodeDrain(this.#fixture, node, { isDrained: this.#drained !== null })
  }

  /** Disables or re-enables one of the router's next hops, which rehashes all flows. */
  async #reroute(): Promise<void> {
    const index = this.#unrouted ?? Math.floor(this.#random() * this.#fixture.nodes.length)
    this.#unrouted = this.#unrouted === null ? index : null
    const verb = this.#unrouted === null ? 'enable' : 'disable'
    this.#log(`the router ${verb}s its session with node-${index + 1}`)
    await this.#fixture.router.runCommand(`${verb} n${index}`)
  }

  async #replacePod(): Promise<void> {
    const { client } = this.#fixture.server
    const { items } = await client.list('/api/v1/namespaces/default/pods')
    const serving = items.filter((pod) => isPodReady(pod) && !getNestedField(pod, 'metadata', 'deletionTimestamp'))
    if (serving.length < 4) return await this.#drain()
    const pod = this.#pick(serving)
    this.#log(`a Pod on ${getNestedString(pod, 'spec', 'nodeName')} is deleted`)
    await client.request('DELETE', `/api/v1/namespaces/default/pods/${pod.metadata.name}`)
  }

  /**
   * Kills a container of a speaker Pod. A Pod that has restarted before is deleted instead, to avoid the kubelet's
   * growing restart backoff.
   */
  async #kill(container: string): Promise<void> {
    const node = this.#pick(this.#fixture.nodes)
    const before = await this.#getSpeakerPod(node)
    if (countRestarts(before) > 0) {
      this.#log(`the speaker Pod of ${node.name} is deleted`)
      await runKubectl(
        this.#fixture,
        'delete',
        'pod',
        ...METALLB_NAMESPACE_ARGS,
        getNestedString(before, 'metadata', 'name'),
        '--wait=false',
      )
    } else {
      this.#log(`the ${container} of ${node.name} is killed`)
      const pids = listContainerPids(node, container)
      if (pids.length !== 1) throw new Error(`${node.name} has ${pids.length} processes of ${container}`)
      for (const pid of pids) process.kill(pid, 'SIGKILL')
    }
    await this.#waitForSpeakerRestart(node, before)
  }

  async #cutPower(): Promise<void> {
    const node = this.#pick(this.#fixture.nodes)
    const before = await this.#getSpeakerPod(node)
    this.#log(`${node.name} loses power`)
    const fromMs = Date.now()
    await node.powerOff()
    this.#outage = { node, fromMs, untilMs: Date.now() }
    await this.#fixture.sendCommand({ type: 'forget', node: node.name })
    await sleep(POWER_OFF_MS)
    this.#log(`${node.name} boots`)
    await node.powerOn({ uptimeSeconds: LATE_BOOT_UPTIME_SECONDS })
    await this.#waitForSpeakerRestart(node, before)
  }

  async #getSpeakerPod({ name }: ClusterNode): Promise<unknown> {
    const pod = await waitForSpeakerPod(this.#fixture, name, isPodReady)
    return await this.#fixture.server.client.get(`/api/v1/namespaces/metallb-system/pods/${pod}`)
  }

  async #waitForSpeakerRestart(node: ClusterNode, before: unknown): Promise<void> {
    const isNew = async () => {
      await sleep(200)
      const pod = await this.#getSpeakerPod(node).catch(() => before)
      return (
        getNestedString(pod, 'metadata', 'uid') !== getNestedString(before, 'metadata', 'uid') ||
        countRestarts(pod) > countRestarts(before) ||
        undefined
      )
    }
    await pollUntil(isNew, () => `the speaker of ${node.name} did not restart`, RECOVERY_TIMEOUT_MS)
    this.#log(`the speaker of ${node.name} is ready`)
  }

  #log(message: string): void {
    this.eventLog.push(`${new Date().toISOString().slice(11, 23)} ${message}`)
  }

  #pick<One>(choices: readonly One[]): One {
    const item = choices[Math.floor(this.#random() * choices.length)]
    if (item === undefined) throw new RangeError('cannot pick from an empty list')
    return item
  }
}

/** Sets or removes the annotation with which `kubectl metallb drain` moves a node's announcements. */
export async function setNodeDrain(
  cluster: E2eCluster,
  { name }: ClusterNode,
  { isDrained }: Readonly<{ isDrained: boolean }>,
): Promise<void> {
  await runKubectl(cluster, 'annotate', 'node', name, `metallb.io/drain${isDrained ? '=test' : '-'}`)
}

/** Returns the PIDs of a container of the node's speaker Pod: one, or none while it restarts. */
export function listContainerPids(node: ClusterNode, container: string): number[] {
  const isContainerProcess = (pid: number) =>
    readFileIfExists(`/proc/${pid}/cmdline`)
      ?.split('\0')
      .some((arg) => arg === container || arg === `/${container}`)
  return listCgroupPids(node.config.cgroup).filter(isContainerProcess)
}

function countRestarts(pod: unknown): number {
  const containers = ['containerStatuses', 'initContainerStatuses'].flatMap((kind) =>
    getNestedList(pod, 'status', kind),
  )
  return containers.reduce((sum: number, item) => sum + Number(getNestedField(item, 'restartCount')), 0)
}
