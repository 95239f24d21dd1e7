// SPDX-License-Identifier: Apache-2.0
/**
 * Simulated cluster of nodes running real speakers on a fake clock. Speakers can start, crash, hang, shut down and be
 * partitioned.
 */
import assert from 'node:assert/strict'
import { LAN } from '../../src/gossip/config.ts'
import type { Link } from '../../src/lib/net.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import type { RingConfig } from '../../src/programs/speaker/ring/ring-config.ts'
import { SimClock } from './clock.ts'
import { buildLink } from './link-builder.ts'
import { MemoryObjects } from './memory-objects.ts'
import { SimNetwork } from './network.ts'
import { SpeakerNode, type SpeakerNodeOptions } from './speaker-node.ts'
import { ClientRecord } from './speaker-node-client.ts'

export const RING_PORT = 7946
const WATCH = { intervalMs: 100, detectMult: 4, port: 7947 }

export type ClusterOptions = Readonly<{
  /** Number of Node objects, whether or not they run a speaker. */
  nodes: number
  seed?: number
  /** Number of Services, each with one address. */
  services?: number
  /** Returns the annotations of the Service with the given index. */
  annotationsOf?(service: number): Readonly<Record<string, string>>
  /** Returns the namespace of the Service with the given index. */
  namespaceOf?(service: number): string
  /** Value of `spec.interfaces` in the L2Advertisement. */
  interfaces?: readonly string[]
}>

/**
 * Settings of one simulated speaker. `name` overrides the node name but keeps the address. `healthyPorts` are the ports
 * whose health checks pass from the start.
 */
export type NodeSettings = Readonly<{
  key?: Uint8Array | null
  links?: readonly LinkSketch[]
  name?: string
  healthy?: readonly number[]
  calm?: SpeakerNodeOptions['calm']
  probes?: boolean
  /** The interval of the failure detector's heartbeats; 100 ms by default. */
  heartbeatIntervalMs?: number
}>

/** A network interface, given by name or as overrides of a working interface that has the node's address. */
export type LinkSketch = string | (Partial<Link> & Pick<Link, 'name'>)

/** A host that can reply to ARP requests on the clients' network. */
export type Station = Readonly<{ name: string; answers(ip: string): boolean }>

export class SpeakerCluster {
  readonly clock = new SimClock()
  readonly network: SimNetwork
  readonly api = new MemoryObjects()
  /** Addresses of the Services. */
  readonly ips: string[]
  readonly nodes: SpeakerNode[] = []
  /** ARP responders other than the nodes. */
  readonly strangers: Station[] = []
  /** Returns a router's proxy ARP replies to a speaker's probe. */
  proxyArp: (frame: Uint8Array) => readonly Uint8Array[] = () => []
  readonly random: () => number

  constructor(options: ClusterOptions) {
    const { nodes, seed = 1, services = 8, annotationsOf = () => ({}), namespaceOf = () => 'default' } = options
    this.network = new SimNetwork(this.clock, { seed })
    this.random = randomFrom(seed + 1)
    this.ips = Array.from({ length: services }, (_, at) => `10.20.${at >> 8}.${at & 255}`)
    for (let number = 0; number < nodes; number++) this.api.put(nodeObject(number))
    for (const each of configuration(options.interfaces ?? [])) this.api.put(each)
    for (const [at, ip] of this.ips.entries()) {
      for (const each of serviceObjects(ip, annotationsOf(at))) {
        this.api.put({ ...each, metadata: { ...each.metadata, namespace: namespaceOf(at) } })
      }
    }
  }

  /** Creates a cluster, starts a speaker on every node, and waits until membership has converged. */
  static async of(options: ClusterOptions, settings: NodeSettings = {}): Promise<SpeakerCluster> {
    const cluster = new SpeakerCluster(options)
    await cluster.start(Array.from({ length: options.nodes }, () => settings))
    await cluster.advance(3_000)
    assert.deepEqual(cluster.notOwnedOnce(), [], 'each address must have exactly one owner')
    return cluster
  }

  /** Starts speakers on the first nodes at the same simulated time, and resolves once all are announcing. */
  async start(settings: readonly NodeSettings[]): Promise<void> {
    const starts: Promise<void>[] = []
    for (const [number, each] of settings.entries()) await this.add(number, each)
    for (const { speaker } of this.nodes) {
      starts.push(speaker.start())
      // Loading objects takes a varying amount of real time, so let each speaker finish before the next one starts.
      await new Promise(setImmediate)
      await speaker.settled()
    }
    await this.awaited(Promise.all(starts))
  }

  /** Creates a speaker on a node without starting it. After `crash` or `terminate`, it replaces the previous one. */
  async add(
    number: number,
    {
      key = null,
      links = ['eth0'],
      name = nameOf(number),
      healthy = [],
      calm,
      probes,
      heartbeatIntervalMs = WATCH.intervalMs,
    }: NodeSettings = {},
  ): Promise<SpeakerNode> {
    const bind = { address: addressOf(number), port: RING_PORT }
    const config: RingConfig = { gossip: LAN, bind, key, watch: { ...WATCH, intervalMs: heartbeatIntervalMs } }
    const node: SpeakerNode = await SpeakerNode.open({
      name,
      config,
      calm,
      probes,
      links: links.map((link, at) => linkOf(number, link, at)),
      api: this.api,
      clock: this.clock,
      network: this.network.host(bind.address),
      random: this.random,
      ask: (frame) => [
        ...this.nodes.flatMap((other) => (other === node ? [] : other.answersTo(frame))),
        ...this.proxyArp(frame),
      ],
    })
    for (const port of healthy) node.healthy.add(port)
    this.nodes[number] = node
    return node
  }

  /** Adds Services and returns their addresses. */
  addServices(count: number): string[] {
    const added = Array.from({ length: count }, (_, at) => `10.20.100.${at}`)
    for (const each of added.flatMap((ip) => serviceObjects(ip, {}))) this.api.put(each)
    this.ips.push(...added)
    return added
  }

  /** Sets or removes the metallb.io/drain annotation of a node. */
  drain(number: number, isDrained = true): void {
    const { metadata, ...node } = nodeObject(number)
    this.api.put({ ...node, metadata: { ...metadata, annotations: isDrained ? { 'metallb.io/drain': '' } : {} } })
  }

  /** Requests an immediate failback by setting the node's annotation to a new value. */
  settle(number: number): void {
    const { metadata, ...node } = nodeObject(number)
    const annotations = { 'metallb.io/settle': String(this.clock.monotonicMs()) }
    this.api.put({ ...node, metadata: { ...metadata, annotations } })
  }

  /** Marks a node as NotReady and adds the out-of-service taint. */
  putOutOfService(number: number): void {
    const node = nodeObject(number)
    const status = { ...Object(node.status), conditions: [{ type: 'Ready', status: 'Unknown' }] }
    this.api.put({ ...node, spec: { taints: [{ key: 'node.kubernetes.io/out-of-service' }] }, status })
  }

  /** Replaces all network interfaces of a node. */
  plug(node: SpeakerNode, links: readonly LinkSketch[]): void {
    node.links.replace(links.map((link, at) => linkOf(this.nodes.indexOf(node), link, at)))
  }

  node(number: number): SpeakerNode {
    const node = this.nodes[number]
    assert.ok(node)
    return node
  }

  /** Returns the names of the hosts that currently reply to ARP for an address. */
  answering(ip: string): string[] {
    const stations: readonly Station[] = [...this.nodes, ...this.strangers]
    return stations.flatMap((station) => (station.answers(ip) ? [station.name] : []))
  }

  /** Returns the only node that replies to ARP for an address. Fails the test unless there is exactly one. */
  ownerOf(ip: string): SpeakerNode {
    const [name, ...others] = this.answering(ip)
    assert.deepEqual(others, [])
    const node = this.nodes.find((each) => each.name === name)
    assert.ok(node, `no node replies to ARP for ${ip}`)
    return node
  }

  ownedBy(node: SpeakerNode): string[] {
    return this.ips.filter((ip) => node.answers(ip))
  }

  /** Returns the addresses that do not have exactly one responder, each with its responders. */
  notOwnedOnce(): [string, string[]][] {
    return this.ips.flatMap((ip): [string, string[]][] => {
      const names = this.answering(ip)
      return names.length === 1 ? [] : [[ip, names]]
    })
  }

  isOwnedOnce(): boolean {
    return this.notOwnedOnce().length === 0
  }

  /**
   * Checks every 2 ms until each address has exactly one responder. Returns false if that takes longer than `limitMs`.
   */
  async ownedOnceWithin(limitMs: number): Promise<boolean> {
    const untilMs = this.clock.monotonicMs() + limitMs
    while (!this.isOwnedOnce()) {
      if (this.clock.monotonicMs() >= untilMs) return false
      await this.advance(2)
    }
    return true
  }

  record(ips: readonly string[] = this.ips, everyMs = 5): ClientRecord {
    return new ClientRecord({ clock: this.clock, answering: (ip) => this.answering(ip), ips, everyMs })
  }

  /** Simulates a power failure of a node. */
  crash(node: SpeakerNode): void {
    node.halt()
    this.network.kill(node.address)
  }

  /** Starts a new speaker process on a node whose speaker has exited. */
  async restart(number: number, settings: NodeSettings = {}): Promise<SpeakerNode> {
    if (settings.name !== undefined) this.api.put(nodeObject(number, settings.name))
    const node = await this.add(number, settings)
    await this.awaited(node.speaker.start())
    return node
  }

  /** Returns how many log lines with the given event all nodes have written. */
  said(event: string): number {
    return this.nodes.reduce((sum, { log }) => sum + log.filter((line) => line.event === event).length, 0)
  }

  /** Shuts a speaker down gracefully, as on SIGTERM, and waits until it has exited. */
  async terminate(node: SpeakerNode): Promise<void> {
    await this.awaited(node.speaker.stop())
    this.crash(node)
  }

  /** Blocks only the speaker's main thread. The ARP and BFD fast path threads keep running. */
  hang(node: SpeakerNode): void {
    this.network.suspend(node.address, [WATCH.port])
    node.hang()
  }

  /** Suspends a speaker process, as with SIGSTOP. */
  stop(node: SpeakerNode): void {
    this.network.suspend(node.address)
    node.stop(this.clock.monotonicMs())
  }

  /** Puts a node into system sleep. */
  sleep(node: SpeakerNode): void {
    this.network.suspend(node.address)
    node.sleep(this.clock.monotonicMs())
  }

  /** Resumes a node after `hang`, `stop` or `sleep`. */
  goOn(node: SpeakerNode): void {
    this.network.resume(node.address)
    node.goOn(this.clock.monotonicMs())
  }

  /** Partitions the given nodes from all others on the node network. */
  cutOff(...these: readonly SpeakerNode[]): void {
    const others = this.nodes.filter((node) => !these.includes(node))
    this.network.partition(addresses(these), addresses(others))
  }

  async advance(byMs: number): Promise<void> {
    await this.until(() => false, byMs)
  }

  /**
   * Advances time until the condition holds, checking after every timer. Returns false if it does not hold within
   * `limitMs`.
   */
  async until(condition: () => boolean, limitMs: number): Promise<boolean> {
    const untilMs = this.clock.monotonicMs() + limitMs
    await new Promise(setImmediate) // First let the test's preceding actions take effect.
    while (!condition()) if (!(await this.clock.step(untilMs - this.clock.monotonicMs()))) return condition()
    return true
  }

  /** Advances simulated time until the promise settles, and returns its value. */
  async awaited<Value>(promise: Promise<Value>, limitMs = 120_000): Promise<Value> {
    let isOver = false
    const settled = promise.finally(() => {
      isOver = true
    })
    await new Promise(setImmediate) // No time passes if the promise needs no timer.
    assert.ok(await this.until(() => isOver, limitMs), 'the promise did not settle within the time limit')
    return await settled
  }
}

export function nameOf(number: number): string {
  return `node${number}`
}

export function addressOf(number: number): string {
  return `10.0.${(number + 1) >> 8}.${(number + 1) & 255}`
}

function addresses(nodes: readonly SpeakerNode[]): string[] {
  return nodes.map(({ address }) => address)
}

/** Builds the network interface with index `at` of a simulated node. */
export function linkOf(node: number, sketch: LinkSketch, at: number): Link {
  const [high, low] = [node + 1, at + 1].map((number) => number.toString(16).padStart(2, '0'))
  const mac = `02:00:00:00:${high}:${low}`
  return buildLink({
    index: at + 2,
    mac,
    addresses: [{ address: addressOf(node), prefixBits: 24 }],
    ...(typeof sketch === 'string' ? { name: sketch } : sketch),
  })
}

function object(apiVersion: string, kind: string, name: string, rest: object): KubeObject {
  const namespace = kind === 'Node' ? '' : apiVersion.startsWith('metallb.io') ? 'metallb-system' : 'default'
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} }, ...rest }
}

function nodeObject(number: number, name = nameOf(number)): KubeObject {
  const status = { addresses: [{ type: 'InternalIP', address: addressOf(number) }] }
  return object('v1', 'Node', name, { status })
}

function configuration(interfaces: readonly string[]): KubeObject[] {
  return [
    object('metallb.io/v1beta1', 'IPAddressPool', 'a', { spec: { addresses: ['10.20.0.0/16'] } }),
    object('metallb.io/v1beta1', 'L2Advertisement', 'a', { spec: interfaces.length > 0 ? { interfaces } : {} }),
  ]
}

/**
 * Builds a Service with an assigned address and one endpoint on a node. `isLocal` sets externalTrafficPolicy to Local.
 */
export function serviceObjects(
  ip: string,
  annotations: Readonly<Record<string, string>> = {},
  { node = 0, isLocal = false } = {},
): KubeObject[] {
  const name = `web-${ip.replaceAll('.', '-')}`
  const externalTrafficPolicy = isLocal ? 'Local' : 'Cluster'
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }], externalTrafficPolicy }
  const service = object('v1', 'Service', name, { spec, status: { loadBalancer: { ingress: [{ ip }] } } })
  const endpoints = [{ addresses: ['10.1.0.1'], nodeName: nameOf(node), conditions: { ready: true } }]
  const slice = object('discovery.k8s.io/v1', 'EndpointSlice', `${name}-1`, { endpoints })
  const labels = { 'kubernetes.io/service-name': name }
  return [
    { ...service, metadata: { ...service.metadata, annotations } },
    { ...slice, metadata: { ...slice.metadata, labels } },
  ]
}

/** Returns a deterministic random number generator (mulberry32) for a seed. */
export function randomFrom(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b_79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
