// SPDX-License-Identifier: Apache-2.0
/** Thirty ordinary events under open connections. The next one does not wait until the cluster has got over the last. */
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
/** All connections are asked at least once in this time. */
const BETWEEN_MS = 600
/** Longer than the router waits for a session. */
const OFF_MS = 4000
const BACK_MS = 120_000

export class RandomEvents {
  /** What happened, with its time, for the message of a failure. */
  readonly story: string[] = []
  readonly #scene: ConnectionScene
  readonly #random: () => number
  readonly #containers: readonly string[]
  #drained: ClusterNode | null = null
  #unrouted: number | null = null
  /** A speaker Pod or a node that is on its way back. One at a time, as in a rollout. */
  #recovery: Promise<void> | null = null
  #outage: Readonly<{ node: ClusterNode; fromMs: number; untilMs: number }> | null = null

  /** `containers`: those of a speaker Pod that may be killed. */
  constructor(scene: ConnectionScene, seed: number, containers: readonly string[] = ['speaker', 'connections']) {
    this.#containers = containers
    this.#scene = scene
    this.#random = randomOf(seed)
  }

  /** Resolves when all is as before. One of the first events is a node without power. */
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

  /** The name of the node that lost its power. */
  get deadNode(): string | undefined {
    return this.#outage?.node.name
  }

  /** Whether the connection was open when its Pod's node, or the node at which it began, lost its power. */
  diedWithNode({ node, seen, openedMs, brokenMs }: BrokenConnection): boolean {
    if (!this.#outage || openedMs > this.#outage.untilMs || brokenMs < this.#outage.fromMs) return false
    // With policy Cluster, a Pod on another node sees the address of the node at which the connection began.
    return node === this.#outage.node.name || seen === this.#outage.node.host.plan.address
  }

  #recover(work: Promise<void>): void {
    this.#recovery = work.then(() => void (this.#recovery = null))
  }

  async #drain(): Promise<void> {
    const node = this.#drained ?? this.#pick(this.#scene.nodes)
    this.#drained = this.#drained ? null : node
    this.#tell(`${node.name} is ${this.#drained ? 'drained' : 'taken back'}`)
    await kubectl(this.#scene, 'annotate', 'node', node.name, `metallb.io/drain${this.#drained ? '=test' : '-'}`)
  }

  /** The router loses a next hop, or gets it back, and spreads all flows anew. */
  async #reroute(): Promise<void> {
    const index = this.#unrouted ?? Math.floor(this.#random() * this.#scene.nodes.length)
    this.#unrouted = this.#unrouted === null ? index : null
    const verb = this.#unrouted === null ? 'enable' : 'disable'
    this.#tell(`the router is told to ${verb} its session with node-${index + 1}`)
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

  /** The kubelet waits ever longer with a container that has ended before, so such a Pod is replaced instead. */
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
    this.#tell(`${node.name} loses its power`)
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
    await until(isNew, () => `the speaker of ${node.name} does not come back`, BACK_MS)
    this.#tell(`the speaker of ${node.name} is ready`)
  }

  #tell(what: string): void {
    this.story.push(`${new Date().toISOString().slice(11, 23)} ${what}`)
  }

  #pick<One>(some: readonly One[]): One {
    const one = some[Math.floor(this.#random() * some.length)]
    if (one === undefined) throw new RangeError('there is nothing to choose from')
    return one
  }
}

function restartsOf(pod: unknown): number {
  const containers = ['containerStatuses', 'initContainerStatuses'].flatMap((kind) => listAt(pod, 'status', kind))
  return containers.reduce((sum: number, one) => sum + Number(fieldAt(one, 'restartCount')), 0)
}
