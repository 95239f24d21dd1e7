// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for L2 failover tests: nodes with one speaker each and two clients on one switch, inside the current sandbox.
 * Tests can start, signal and replace speakers, take links down and partition the switch.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rankingOf } from '../src/plan/election.ts'
import { run } from './command.ts'
import { type ObjectsPlan, objectsOf, servicesOf, someAddresses } from './failover-objects.ts'
import type { Host, HostPlan } from './host.ts'
import { buildNetwork, cutSwitch, healSwitch, ISLAND } from './network.ts'
import { Program } from './program.ts'

export type ScenePlan = Readonly<{
  /** Working directory of the sandbox. */
  directory: string
  /** Node names. Defaults to node-1 to node-3. */
  nodes?: readonly string[]
  /** Service addresses. Defaults to 30 generated addresses. */
  addresses?: readonly string[]
  /** Node that announces all addresses while it is eligible. */
  preferred?: string
  /**
   * Directory of manifests to use instead of the generated ones. Its Nodes must match the fixture's node names and
   * addresses.
   */
  example?: string
  /** Command that runs `metallb`. Defaults to bin/metallb of this checkout. */
  launcher?: readonly string[]
}> &
  Pick<ObjectsPlan, 'interfaces' | 'outOfService'>

export type SpeakerPlan = Readonly<{
  /** Value of `--node-name`. Defaults to the host's name. */
  as?: string
  /** Memberlist bind address. Defaults to the host's address. */
  address?: string
  /** If false, the speaker runs without memberlist and treats every Node as alive. */
  isInRing?: boolean
  /** Directory that contains the memberlist secret key. */
  secret?: string
  /**
   * Command prefix that limits the speaker's resources, for example with a cgroup. It runs outside the node's
   * namespaces.
   */
  within?: readonly string[]
  /** Keeps /sys/fs/cgroup visible, as in a container. `ip netns exec` hides it. */
  seesCgroups?: boolean
  /** Additional speaker flags. */
  flags?: readonly string[]
}>

const LAUNCHER = [join(import.meta.dirname, '../bin/metallb')]
const THREE = ['node-1', 'node-2', 'node-3']
/** Startup is slow with 2,000 Services and a CPU limit of 0.2 cores. */
const READY_MS = 60_000
const CLIENTS = ['client', 'visitor']
/** Command prefix that drops all capabilities except CAP_NET_RAW, even for root. */
const NARROW = ['setpriv', '--bounding-set', '-all,+net_raw', '--inh-caps', '-all,+net_raw']

export class FailoverScene {
  readonly nodes: readonly string[]
  readonly addresses: readonly string[]
  readonly #plan: ScenePlan
  readonly #hosts: ReadonlyMap<string, Host>
  readonly #directory: string
  readonly #speakers = new Map<string, Program>()
  readonly #started: Program[] = []

  /** Writes the manifests for existing hosts. Use `build` to create a fixture together with its network. */
  constructor(plan: ScenePlan, hosts: readonly Host[]) {
    const { nodes = THREE, addresses = someAddresses(30), example } = plan
    this.#plan = plan
    this.nodes = nodes
    this.addresses = addresses
    this.#hosts = new Map(hosts.map((host) => [host.name, host]))
    this.#directory = mkdtempSync(join(plan.directory, 'scene-'))
    mkdirSync(this.manifests)
    if (example !== undefined) {
      cpSync(example, this.manifests, { recursive: true })
      return
    }
    const known = nodes.map((name) => ({ name, address: this.host(name).plan.address }))
    const objects = objectsOf({ ...plan, nodes: known, addresses })
    writeFileSync(join(this.manifests, 'objects.json'), objects)
  }

  /** Creates the network and the manifests, without starting any speaker. */
  static async build(plan: ScenePlan): Promise<FailoverScene> {
    const nodes = (plan.nodes ?? THREE).map((name, index) => hostPlan(name, 11 + index))
    const clients = CLIENTS.map((name, index) => hostPlan(name, 200 + index))
    return new FailoverScene(plan, await buildNetwork([...clients, ...nodes]))
  }

  get manifests(): string {
    return join(this.#directory, 'manifests')
  }

  /** Adds one Service for each address. Call it only once, because it always writes the same file. */
  add(addresses: readonly string[]): void {
    writeFileSync(join(this.manifests, 'added.json'), servicesOf(addresses))
  }

  host(name: string): Host {
    const host = this.#hosts.get(name)
    assert(host, `there is no host ${name}`)
    return host
  }

  /** Returns the most recently started speaker of a node, whether or not it is still running. */
  speaker(node: string): Program {
    const speaker = this.#speakers.get(node)
    assert(speaker, `there was no speaker on ${node}`)
    return speaker
  }

  /** Returns the directory that contains the admin socket of a node's speaker. */
  runDirectoryOf(node: string): string {
    return join(this.#directory, `run-${node}`)
  }

  macOf(node: string): string {
    return this.host(node).plan.mac
  }

  /** Starts a node's speaker and waits until it is ready. */
  async start(node: string, plan: SpeakerPlan = {}): Promise<Program> {
    const speaker = this.launch(node, plan)
    await speaker.said('"msg":"ready"', READY_MS)
    return speaker
  }

  /** Starts a node's speaker without waiting for it to become ready. */
  launch(node: string, plan: SpeakerPlan = {}): Program {
    const host = this.host(node)
    const name = `${node}-${this.#started.length}`
    const namespace = plan.seesCgroups ? ['nsenter', `--net=/run/netns/${node}`] : ['ip', 'netns', 'exec', node]
    const enter = [...(plan.within ?? []), ...namespace]
    const speaker = new Program({ name, command: [...enter, ...this.#command(host, plan)] }, this.#directory)
    this.#speakers.set(node, speaker)
    this.#started.push(speaker)
    return speaker
  }

  async startAll(plan: SpeakerPlan = {}): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.start(node, plan)))
  }

  /** Starts another process on a node, such as a third-party memberlist member. It logs to NAME.log. */
  startOther(node: string, name: string, command: readonly string[]): Program {
    const program = new Program({ name, command, host: this.host(node) }, this.#directory)
    this.#started.push(program)
    return program
  }

  /** Returns the first `count` addresses whose election ranking starts with the nodes in `order`. */
  addressesOf(order: readonly string[], count: number): string[] {
    const found = this.addresses.filter((ip) => {
      const ranking = rankingOf({ candidates: this.nodes, ads: [], ip })
      return order.every((node, place) => ranking[place] === node)
    })
    assert(found.length >= count, `${found.length} addresses would go to ${order.join(', ')}; ${count} are wanted`)
    return found.slice(0, count)
  }

  /** Sets a host's switch port down or up, which simulates unplugging or reconnecting its cable. */
  async setCable(name: string, state: 'up' | 'down'): Promise<void> {
    await run(['ip', 'link', 'set', name, state])
  }

  /** Partitions the network by moving the given hosts to a separate switch. */
  async cut(names: readonly string[]): Promise<void> {
    await cutSwitch(names)
  }

  /** Heals the partition by moving the given hosts back to the main switch. */
  async heal(names: readonly string[]): Promise<void> {
    await healSwitch(names)
  }

  /** Kills all started processes and deletes the network, so that another fixture can be built. */
  async dismantle(): Promise<void> {
    for (const program of this.#started) program.signal('SIGKILL')
    await Promise.all(this.#started.map((program) => program.ended()))
    const names = [...this.#hosts.keys()]
    await run(
      ['ip', '-force', '-batch', '-'],
      [...names, ISLAND, 'switch'].map((name) => `link del ${name}`).join('\n'),
    ).catch(() => {
      // The second switch exists only while the network is partitioned.
    })
    await run(['ip', '-batch', '-'], names.map((name) => `netns del ${name}`).join('\n'))
  }

  #command(
    { name, plan }: Host,
    { as = name, address = plan.address, isInRing = true, secret, flags = [] }: SpeakerPlan,
  ): string[] {
    const { launcher = LAUNCHER } = this.#plan
    const place = ['--node-name', as, '--run-dir', this.runDirectoryOf(name)]
    const ring = isInRing ? ['--ml-bindaddr', address] : []
    const key = secret === undefined ? [] : ['--ml-secret-key-path', secret]
    return [...NARROW, ...launcher, 'speaker', '--manifests', this.manifests, ...place, ...ring, ...key, ...flags]
  }
}

function hostPlan(name: string, last: number): HostPlan {
  const mac = `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`
  return { name, address: `192.168.1.${last}`, mac, ownAddresses: [], routes: [], settings: {} }
}
