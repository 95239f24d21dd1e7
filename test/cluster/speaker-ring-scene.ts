// SPDX-License-Identifier: Apache-2.0
/**
 * Provides two nodes, a client and an API server on one switch, with speakers that have the permissions and environment
 * of their Pods.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, installation } from '../../lab/cluster/apply.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { createNode, endpointSlice, metallb, namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observedAll } from '../../lab/cluster/observe.ts'
import { ClusterProgram, type LogLine } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import type { Host, HostPlan } from '../../lab/host.ts'
import { buildNetwork } from '../../lab/network.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { ip } from '../lab/wire-namespace.ts'

const STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
export const LABELS = 'app=metallb,component=speaker'
export const NODES = ['node-1', 'node-2'] as const
export type NodeName = (typeof NODES)[number]

const hostPlan = (name: string, last: number): HostPlan => ({
  name,
  address: `192.168.1.${last}`,
  mac: `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`,
  ownAddresses: [],
  routes: [],
  settings: {},
})
const PLANS = { 'node-1': hostPlan('node-1', 11), 'node-2': hostPlan('node-2', 12), client: hostPlan('client', 200) }
const SERVER = '192.168.1.1'

export class RingScene {
  readonly server: ApiServer
  readonly client: Host
  readonly #key = scratchDirectory('secret')
  readonly #served = new Set<string>()
  readonly #speakers = new Map<NodeName, ClusterProgram>()
  readonly #runDirectories = new Map(NODES.map((node) => [node, scratchDirectory(`run-${node}`)]))

  /** Use `create` to build a fixture. */
  constructor(server: ApiServer, client: Host) {
    this.server = server
    this.client = client
    writeFileSync(join(this.#key, 'secretkey'), 'a-secret-of-22-letters')
  }

  /**
   * Creates everything except Services and speakers. The Nodes get addresses in another network, so only the Pod IPs
   * are reachable.
   */
  static async open(flags: Readonly<Record<string, string>> = {}): Promise<RingScene> {
    ip('link', 'set', 'lo', 'up')
    const [client] = await buildNetwork([PLANS.client, PLANS['node-1'], PLANS['node-2']])
    assert.ok(client)
    ip('address', 'add', `${SERVER}/24`, 'dev', 'switch')
    const server = await startApiServer({ address: SERVER, flags })
    await applyCrds(server.client)
    await apply(server.client, [namespace(), ...installation('rights')])
    await apply(server.client, [pool('lan', '192.0.2.0/24'), metallb('L2Advertisement', 'lan', {})])
    const scene = new RingScene(server, client)
    for (const [at, node] of NODES.entries()) {
      await createNode(server.client, node, { address: `10.9.9.${at + 1}` })
      await scene.addPod(node, PLANS[node].address)
    }
    return scene
  }

  async close(): Promise<void> {
    await Promise.all([...this.#speakers.values()].map((speaker) => speaker.kill()))
    await this.server.stop()
  }

  /** Creates the Pod object of a node's speaker with the given Pod IP. */
  async addPod(node: string, podIP: string): Promise<Manifest> {
    const pod = podOf(node)
    await this.server.client.create(pod)
    await this.server.client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }] })
    return pod
  }

  /** Sets the Nodes' addresses to those on which their speakers are reachable. */
  async correctNodes(): Promise<void> {
    for (const node of NODES) {
      const addresses = [{ type: 'InternalIP', address: PLANS[node].address }]
      const object = await this.server.client.get(`/api/v1/nodes/${node}`)
      await this.server.client.patchStatus({ ...object, apiVersion: 'v1', kind: 'Node' }, { addresses })
    }
  }

  /** Starts a node's speaker as its DaemonSet would, and resolves when it is ready. */
  async start(node: NodeName, flags: readonly string[] = []): Promise<ClusterProgram> {
    const place = ['--kubeconfig', this.server.kubeconfigFor('speaker'), '--run-dir', this.runDirectory(node)]
    const env = {
      METALLB_NODE_NAME: node,
      METALLB_NAMESPACE: 'metallb-system',
      METALLB_POD_NAME: podOf(node).metadata.name,
      METALLB_ML_BIND_ADDR: PLANS[node].address,
      METALLB_ML_LABELS: LABELS,
      METALLB_ML_SECRET_KEY_PATH: this.#key,
    }
    const within = ['ip', 'netns', 'exec', node]
    const speaker = new ClusterProgram(['speaker', '--log-level=debug', ...place, ...flags], { env, within })
    this.#speakers.set(node, speaker)
    await speaker.said('ready')
    return speaker
  }

  /** Waits until both running speakers have logged that their BFD mesh session is up. */
  async watching(): Promise<void> {
    await Promise.all([this.on('node-1').said(watches('node-2')), this.on('node-2').said(watches('node-1'))])
  }

  on(node: NodeName): ClusterProgram {
    const speaker = this.#speakers.get(node)
    assert.ok(speaker, `no speaker was started on ${node}`)
    return speaker
  }

  macOf(node: NodeName): string {
    return PLANS[node].mac
  }

  runDirectory(node: NodeName): string {
    return this.#runDirectories.get(node) ?? ''
  }

  /**
   * Creates a Service and assigns it, in place of the controller, the first free pool address for which `node` wins the
   * election. Returns the address.
   */
  async serve(name: string, node: NodeName): Promise<string> {
    const { client } = this.server
    const all = Array.from({ length: 200 }, (_, at) => `192.0.2.${at + 1}`)
    const free = all.filter((each) => !this.#served.has(each))
    const address = free.find((each) => rankingOf({ candidates: NODES, ads: [], ip: each })[0] === node)
    assert.ok(address)
    this.#served.add(address)
    await apply(client, [service(name), endpointSlice(name, NODES)])
    await client.patchStatus(service(name), { loadBalancer: { ingress: [{ ip: address }] } })
    return address
  }

  /** Waits until the Service has exactly one ServiceL2Status, for this node, and returns it. */
  async statusNames(name: string, node: NodeName): Promise<Manifest | undefined> {
    const found = await observedAll(this.server.client, `${STATUSES}?labelSelector=metallb.io/service-name%3D${name}`, {
      holds: (all) => [...all.values()].map((one) => String(fieldAt(one, 'status', 'node'))).join() === node,
      what: `the one ServiceL2Status of ${name} names ${node}`,
    })
    return [...found.values()][0]
  }
}

/** Returns a predicate for the log line that reports the BFD mesh session with this node as up. */
function watches(name: string): (line: LogLine) => boolean {
  return ({ event, node }) => event === 'watchUp' && node === name
}

function podOf(node: string): Manifest {
  const labels = { app: 'metallb', component: 'speaker' }
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid: 'speaker' }]
  const metadata = { name: `speaker-of-${node}`, namespace: 'metallb-system', labels, ownerReferences }
  const spec = { nodeName: node, containers: [{ name: 'speaker', image: 'none' }] }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec }
}
