// SPDX-License-Identifier: Apache-2.0
/**
 * Provides two nodes, a client and an API server on one switch, with speakers that have the permissions and environment
 * of their Pods.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { buildNetwork } from '../netns/bridge-network.ts'
import type { HostConfig, NetnsHost } from '../netns/netns-host.ts'
import { runIp } from '../netns/network-namespace.ts'
import type { Manifest } from './api-client.ts'
import { type ApiServer, startApiServer } from './api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from './apply-manifests.ts'
import { type LogLine, MetallbProcess } from './metallb-process.ts'
import { getNestedField } from './nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from './object-builders.ts'
import { createScratchDirectory } from './scratch-directory.ts'
import { waitForObjects } from './wait-for-objects.ts'

const STATUSES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/servicel2statuses'
export const SPEAKER_LABEL_SELECTOR = 'app=metallb,component=speaker'
export const MEMBERLIST_SECRET = 'a-secret-of-22-letters'
export const NODE_NAMES = ['node-1', 'node-2'] as const
export type NodeName = (typeof NODE_NAMES)[number]

const buildHostPlan = (name: string, last: number): HostConfig => ({
  name,
  address: `192.168.1.${last}`,
  mac: `02:00:00:00:00:${last.toString(16).padStart(2, '0')}`,
  loopbackAddresses: [],
  routes: [],
  sysctls: {},
})
const HOST_PLANS = {
  'node-1': buildHostPlan('node-1', 11),
  'node-2': buildHostPlan('node-2', 12),
  client: buildHostPlan('client', 200),
}
export const API_SERVER_ADDRESS = '192.168.1.1'

export class MemberlistFixture {
  readonly server: ApiServer
  readonly client: NetnsHost
  readonly #keyDirectory = createScratchDirectory('secret')
  readonly #assignedAddresses = new Set<string>()
  readonly #speakers = new Map<NodeName, MetallbProcess>()
  readonly #runDirectories = new Map(NODE_NAMES.map((node) => [node, createScratchDirectory(`run-${node}`)]))

  /** Use `create` to build a fixture. */
  constructor(server: ApiServer, client: NetnsHost) {
    this.server = server
    this.client = client
    writeFileSync(join(this.#keyDirectory, 'secretkey'), MEMBERLIST_SECRET)
  }

  /**
   * Creates everything except Services and speakers. The Nodes get addresses in another network, so only the Pod IPs
   * are reachable.
   */
  static async create(flags: Readonly<Record<string, string>> = {}): Promise<MemberlistFixture> {
    runIp('link', 'set', 'lo', 'up')
    const [client] = await buildNetwork([HOST_PLANS.client, HOST_PLANS['node-1'], HOST_PLANS['node-2']])
    assert.ok(client)
    runIp('address', 'add', `${API_SERVER_ADDRESS}/24`, 'dev', 'switch')
    const server = await startApiServer({ address: API_SERVER_ADDRESS, flags })
    await applyCrds(server.client)
    await applyManifests(server.client, [buildNamespace(), ...readInstallManifests('rbac')])
    await applyManifests(server.client, [
      buildPool('lan', '192.0.2.0/24'),
      buildMetallbObject('L2Advertisement', 'lan', {}),
    ])
    const fixture = new MemberlistFixture(server, client)
    for (const [at, node] of NODE_NAMES.entries()) {
      await createNode(server.client, node, { address: `10.9.9.${at + 1}` })
      await fixture.addPod(node, HOST_PLANS[node].address)
    }
    return fixture
  }

  async close(): Promise<void> {
    await Promise.all([...this.#speakers.values()].map((speaker) => speaker.kill()))
    await this.server.stop()
  }

  /** Creates the Pod object of a node's speaker with the given Pod IP. */
  async addPod(node: string, podIP: string): Promise<Manifest> {
    const pod = buildSpeakerPod(node)
    await this.server.client.create(pod)
    await this.server.client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }] })
    return pod
  }

  /** Sets the Nodes' addresses to those on which their speakers are reachable. */
  async fixNodeAddresses(): Promise<void> {
    for (const node of NODE_NAMES) {
      const addresses = [{ type: 'InternalIP', address: HOST_PLANS[node].address }]
      const object = await this.server.client.get(`/api/v1/nodes/${node}`)
      await this.server.client.patchStatus({ ...object, apiVersion: 'v1', kind: 'Node' }, { addresses })
    }
  }

  /** Starts a node's speaker as its DaemonSet would, and resolves when it is ready. */
  async startSpeaker(node: NodeName, flags: readonly string[] = []): Promise<MetallbProcess> {
    const commonFlags = [
      '--kubeconfig',
      this.server.createKubeconfig('speaker'),
      '--run-dir',
      this.getRunDirectory(node),
    ]
    const env = {
      METALLB_NODE_NAME: node,
      METALLB_NAMESPACE: 'metallb-system',
      METALLB_POD_NAME: buildSpeakerPod(node).metadata.name,
      METALLB_ML_BIND_ADDR: HOST_PLANS[node].address,
      METALLB_ML_LABELS: SPEAKER_LABEL_SELECTOR,
      METALLB_ML_SECRET_KEY_PATH: this.#keyDirectory,
    }
    const within = ['ip', 'netns', 'exec', node]
    const speaker = new MetallbProcess(['speaker', '--log-level=debug', ...commonFlags, ...flags], {
      env,
      wrapperCommand: within,
    })
    this.#speakers.set(node, speaker)
    await speaker.waitForLog('ready')
    return speaker
  }

  /** Waits until both running speakers have logged that their BFD mesh session is up. */
  async waitForBfdMesh(): Promise<void> {
    await Promise.all([
      this.getSpeaker('node-1').waitForLog(isBfdMeshUpLine('node-2')),
      this.getSpeaker('node-2').waitForLog(isBfdMeshUpLine('node-1')),
    ])
  }

  getSpeaker(node: NodeName): MetallbProcess {
    const speaker = this.#speakers.get(node)
    assert.ok(speaker, `no speaker was started on ${node}`)
    return speaker
  }

  getMac(node: NodeName): string {
    return HOST_PLANS[node].mac
  }

  getRunDirectory(node: NodeName): string {
    return this.#runDirectories.get(node) ?? ''
  }

  /**
   * Creates a Service and assigns it, in place of the controller, the first free pool address for which `node` wins the
   * election. Returns the address.
   */
  async createServiceOwnedBy(name: string, node: NodeName): Promise<string> {
    const { client } = this.server
    const all = Array.from({ length: 200 }, (_, at) => `192.0.2.${at + 1}`)
    const free = all.filter((each) => !this.#assignedAddresses.has(each))
    const address = free.find((each) => rankL2Candidates({ candidates: NODE_NAMES, ads: [], ip: each })[0] === node)
    assert.ok(address)
    this.#assignedAddresses.add(address)
    await applyManifests(client, [buildService(name), buildEndpointSlice(name, NODE_NAMES)])
    await client.patchStatus(buildService(name), { loadBalancer: { ingress: [{ ip: address }] } })
    return address
  }

  /** Waits until the Service has exactly one ServiceL2Status, for this node, and returns it. */
  async waitForL2Status(name: string, node: NodeName): Promise<Manifest | undefined> {
    const found = await waitForObjects(
      this.server.client,
      `${STATUSES}?labelSelector=metallb.io/service-name%3D${name}`,
      {
        holds: (all) => [...all.values()].map((one) => String(getNestedField(one, 'status', 'node'))).join() === node,
        what: `the one ServiceL2Status of ${name} names ${node}`,
      },
    )
    return [...found.values()][0]
  }
}

/** Returns a predicate for the log line that reports the BFD mesh session with this node as up. */
function isBfdMeshUpLine(name: string): (line: LogLine) => boolean {
  return ({ event, node }) => event === 'speakerBfdUp' && node === name
}

/** Builds the Pod object of the speaker on a node. */
export function buildSpeakerPod(node: string): Manifest {
  const labels = { app: 'metallb', component: 'speaker' }
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid: 'speaker' }]
  const metadata = { name: `speaker-of-${node}`, namespace: 'metallb-system', labels, ownerReferences }
  const ports = [{ name: 'metricshttps', containerPort: 9120 }]
  const spec = { nodeName: node, containers: [{ name: 'speaker', image: 'none', ports }] }
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec }
}
