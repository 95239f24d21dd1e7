// SPDX-License-Identifier: Apache-2.0
/**
 * Runs 30 random, routine disruptions while connections are open. An event does not wait for the cluster to recover
 * from the previous one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { fieldAt } from '../../lab/cluster/field.ts'
import { readText } from '../../lab/read-text.ts'
import { until } from '../../lab/wait.ts'
import type { ClusterNode } from '../../lab/whole-cluster/cluster-node.ts'
import { processesOf } from '../../lab/whole-cluster/machine.ts'
import { isPodReady, kubectl, speakerOn } from '../../lab/whole-cluster/scene.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { randomOf } from '../fuzz/mutations.ts'
import type { BrokenConnection } from './connections-client.ts'
import type { ConnectionScene } from './connections-scene.ts'
import { SYSTEM } from './guide-cluster.ts'

const EVENTS = 30
/** Delay between events. Every connection sends at least one request in this time. */
const BETWEEN_MS = 600
/** Duration of a power outage, which exceeds the router's BGP hold time. */
const OFF_MS = 4000
const BACK_MS = 120_000

export class RandomEvents {
  /** Timestamped log of the events, for assertion messages. */
  readonly story: string[] = []
  readonly #scene: ConnectionScene
  readonly #random: () => number
  readonly #containers: readonly string[]
  #drained: ClusterNode | null = null
  #unrouted: number | null = null
  /** The pending recovery of a speaker Pod or a node. There is only one at a time, as in a rollout. */
  #recovery: Promise<void> | null = null
  #outage: Readonly<{ node: ClusterNode; fromMs: number; untilMs: number }> | null = null

  /** `containers` are the containers of a speaker Pod that may be killed. */
  constructor(scene: ConnectionScene, seed: number, containers: readonly string[] = ['speaker', 'connections']) {
    this.#containers = containers
    this.#scene = scene
    this.#random = randomOf(seed)
  }

  /** Runs all events and resolves when the cluster has recovered. One of the first events cuts a node's power. */
  async play(): Promise<void> {
    const outageAt = Math.floor(this.#random() * 8)
    const gentle = [() => this.#drain(), () => this.#drain(), () => this.#reroute(), () => this.#replacePod()]
    const harsh = this.#containers.map((container) => async () => this.#recover(this.#kill(container)))
    for (let event = 0; event < EVENTS; event++) {
      if (event === outageAt) this.#recover(this.#cutPower())
      else await this.#pick(this.#recovery || event < outageAt ? gentle : [...gentle, ...harsh])()
      await sleep(BETWEEN_MS)
    }
    if (this.#drained) await this.#drain()
    if (this.#unrouted !== null) await this.#reroute()
    await this.#recovery
  }

  /** Name of the node that lost power. */
  get deadNode(): string | undefined {
    return this.#outage?.node.name
  }

  /** Reports whether a connection was open when its Pod's node or its ingress node lost power. */
  diedWithNode({ node, seen, openedMs, brokenMs }: BrokenConnection): boolean {
    if (!this.#outage || openedMs > this.#outage.untilMs || brokenMs < this.#outage.fromMs) return false
    // With policy Cluster, a Pod on another node sees the address of the connection's ingress node.
    return node === this.#outage.node.name || seen === this.#outage.node.host.plan.address
  }

  #recover(work: Promise<void>): void {
    this.#recovery = work.then(() => void (this.#recovery = null))
  }

  async #drain(): Promise<void> {
    const node = this.#drained ?? this.#pick(this.#scene.nodes)
    this.#drained = this.#drained ? null : node
    this.#tell(`${node.name} is ${this.#drained ? 'drained' : 'undrained'}`)
    await kubectl(this.#scene, 'annotate', 'node', node.name, `metallb.io/drain${this.#drained ? '=test' : '-'}`)
  }

  /** Disables or re-enables one of the router's next hops, which rehashes all flows. */
  async #reroute(): Promise<void> {
    const index = this.#unrouted ?? Math.floor(this.#random() * this.#scene.nodes.length)
    this.#unrouted = this.#unrouted === null ? index : null
    const verb = this.#unrouted === null ? 'enable' : 'disable'
    this.#tell(`the router ${verb}s its session with node-${index + 1}`)
    await this.#scene.router.command(`${verb} n${index}`)
  }

  async #replacePod(): Promise<void> {
    const { client } = this.#scene.server
    const { items } = await client.list('/api/v1/namespaces/default/pods')
    const serving = items.filter((pod) => isPodReady(pod) && !fieldAt(pod, 'metadata', 'deletionTimestamp'))
    if (serving.length < 4) return await this.#drain()
    const pod = this.#pick(serving)
    this.#tell(`a Pod on ${textAt(pod, 'spec', 'nodeName')} is deleted`)
    await client.request('DELETE', `/api/v1/namespaces/default/pods/${pod.metadata.name}`)
  }

  /**
   * Kills a container of a speaker Pod. A Pod that has restarted before is deleted instead, to avoid the kubelet's
   * growing restart backoff.
   */
  async #kill(container: string): Promise<void> {
    const node = this.#pick(this.#scene.nodes)
    const before = await this.#speakerPod(node)
    if (restartsOf(before) > 0) {
      this.#tell(`the speaker Pod of ${node.name} is deleted`)
      await kubectl(this.#scene, 'delete', 'pod', ...SYSTEM, textAt(before, 'metadata', 'name'), '--wait=false')
    } else {
      this.#tell(`the ${container} of ${node.name} is killed`)
      const isIt = (pid: number) =>
        readText(`/proc/${pid}/cmdline`)
          ?.split('\0')
          .some((word) => word === container || word === `/${container}`)
      const pids = processesOf(node.plan.cgroup).filter(isIt)
      if (pids.length !== 1) throw new Error(`${node.name} has ${pids.length} processes of ${container}`)
      for (const pid of pids) process.kill(pid, 'SIGKILL')
    }
    await this.#isBack(node, before)
  }

  async #cutPower(): Promise<void> {
    const node = this.#pick(this.#scene.nodes)
    const before = await this.#speakerPod(node)
    this.#tell(`${node.name} loses power`)
    const fromMs = Date.now()
    await node.powerOff()
    this.#outage = { node, fromMs, untilMs: Date.now() }
    await this.#scene.order({ type: 'forget', node: node.name })
    await sleep(OFF_MS)
    this.#tell(`${node.name} boots`)
    await node.powerOn()
    await this.#isBack(node, before)
  }

  async #speakerPod({ name }: ClusterNode): Promise<unknown> {
    const pod = await speakerOn(this.#scene, name, isPodReady)
    return await this.#scene.server.client.get(`/api/v1/namespaces/metallb-system/pods/${pod}`)
  }

  async #isBack(node: ClusterNode, before: unknown): Promise<void> {
    const isNew = async () => {
      await sleep(200)
      const pod = await this.#speakerPod(node).catch(() => before)
      return (
        textAt(pod, 'metadata', 'uid') !== textAt(before, 'metadata', 'uid') ||
        restartsOf(pod) > restartsOf(before) ||
        undefined
      )
    }
    await until(isNew, () => `the speaker of ${node.name} did not restart`, BACK_MS)
    this.#tell(`the speaker of ${node.name} is ready`)
  }

  #tell(what: string): void {
    this.story.push(`${new Date().toISOString().slice(11, 23)} ${what}`)
  }

  #pick<One>(some: readonly One[]): One {
    const one = some[Math.floor(this.#random() * some.length)]
    if (one === undefined) throw new RangeError('cannot pick from an empty list')
    return one
  }
}

function restartsOf(pod: unknown): number {
  const containers = ['containerStatuses', 'initContainerStatuses'].flatMap((kind) => listAt(pod, 'status', kind))
  return containers.reduce((sum: number, one) => sum + Number(fieldAt(one, 'restartCount')), 0)
}
