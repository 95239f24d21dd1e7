// SPDX-License-Identifier: Apache-2.0
/**
 * Testbed in a sandbox, with an API server, a client and three speakers, of which the first announces 5,000 addresses.
 * The speakers share one CPU. The API server and this process use another one.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import {
  applyCrds,
  applyManifests,
  forEachConcurrently,
  readInstallManifests,
} from '../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { putEtcdValues } from '../../framework/apiserver/etcd.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import {
  API_SERVER_ADDRESS,
  buildSpeakerPod,
  MEMBERLIST_SECRET,
  SPEAKER_LABEL_SELECTOR,
} from '../../framework/apiserver/speaker-memberlist-fixture.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../framework/netns/arp-prober.ts'
import { buildNetwork } from '../../framework/netns/bridge-network.ts'
import { buildHostConfig } from '../../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import type { HostConfig } from '../../framework/netns/netns-host.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

const ADDRESSES = generateServiceAddresses(5000)
const OWNER = buildHostConfig('node-1', 11)
const NODES = [OWNER, buildHostConfig('node-2', 12), buildHostConfig('node-3', 13)]
const NODE_NAMES = NODES.map(({ name }) => name)
const CPUS = /^Cpus_allowed_list:(.*)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]?.match(/\d+/g) ?? []
/** Speakers turn off V8's optimizing compilers 5 s after their start. */
const WARM_UP_MS = 6000
/** Longer than the pause between two rounds of gratuitous ARP. */
const QUIET_MS = 1500
const API_CLIENTS = 8
const BUSY_LEAD_MS = 5000
const POLLING = { timeoutMs: 60_000, intervalMs: 200 }

export class MassFailoverTestbed {
  /** The running speakers, beginning with the owner's. */
  speakers: readonly LoggedProcess[] = []
  readonly #launcher: string
  readonly #server: ApiServer
  readonly #prober: ArpProber
  #startedMs = 0

  /** Use `build` instead of calling the constructor. */
  constructor(launcher: string, server: ApiServer, prober: ArpProber) {
    this.#launcher = launcher
    this.#server = server
    this.#prober = prober
  }

  /** Creates everything but the Services and the speakers. */
  static async build(launcher: string): Promise<MassFailoverTestbed> {
    assert(CPUS.length > 1, 'this benchmark needs two CPUs')
    await run(['taskset', '--all-tasks', '--cpu-list', '--pid', String(CPUS.at(-1)), String(process.pid)])

    const [client] = await buildNetwork([buildHostConfig('client', 200), ...NODES])
    assert(client)
    await run(['ip', 'address', 'add', `${API_SERVER_ADDRESS}/24`, 'dev', 'switch'])
    const server = await startApiServer({ address: API_SERVER_ADDRESS, audit: false })

    const preference = { weight: 100, preference: { matchLabels: { 'kubernetes.io/hostname': OWNER.name } } }
    await applyCrds(server.client)
    await applyManifests(server.client, [
      buildNamespace(),
      ...readInstallManifests('rbac'),
      buildPool('benchmark', '198.18.0.0/16'),
      buildMetallbObject('L2Advertisement', 'benchmark', { preferredNodeSelectors: [preference] }),
    ])
    for (const { name, address } of NODES) {
      await createNode(server.client, name, { address })
      await server.client.create(buildSpeakerPod(name))
      await server.client.patchStatus(buildSpeakerPod(name), { phase: 'Running', podIP: address })
    }

    // The client sends no requests, and only records the gratuitous ARP.
    const prober = new ArpProber(client, [], 1_000_000)
    await prober.waitUntilReady()
    return new MassFailoverTestbed(launcher, server, prober)
  }

  /** Starts all speakers, and resolves when they have warmed up. */
  async startSpeakers(): Promise<void> {
    this.#startedMs = monotonicMs()

    // The owner starts first. The others would otherwise announce its addresses for a while, and so rehearse the failover.
    const owner = await this.#startSpeaker(OWNER)
    const successors = await Promise.all(NODES.slice(1).map((node) => this.#startSpeaker(node)))
    this.speakers = [owner, ...successors]

    await sleep(WARM_UP_MS)
  }

  /**
   * Writes the Services into etcd, with their addresses, endpoints and ServiceL2Status objects. The controller and the
   * owner would need ten minutes for that.
   */
  async storeServices(): Promise<void> {
    await forEachConcurrently(ADDRESSES.entries(), API_CLIENTS, ([index, ip]) =>
      putEtcdValues(this.#server.etcdUrl, buildStoredObjects(`service-${index}`, ip)),
    )
  }

  /** Resolves when the owner has announced each address, and the announcements have ended. */
  async waitUntilAnnounced(): Promise<void> {
    const isSettled = (ip: string) => {
      const { record } = this.#prober
      const isAnnounced = record.listClaims(ip, this.#startedMs).some(({ mac }) => mac === OWNER.mac)
      return isAnnounced && record.listClaims(ip, monotonicMs() - QUIET_MS).length === 0
    }
    await waitUntil(() => ADDRESSES.every(isSettled), `${OWNER.name} has announced all addresses`, POLLING)
  }

  /** Runs `work` while clients change the Services' endpoints as fast as the API server allows. */
  async withBusyApiServer<T>(work: () => Promise<T>): Promise<T> {
    const stop = new AbortController()
    let changes = 0
    const changeEndpoints = async () => {
      while (!stop.signal.aborted) {
        changes++
        // Each round over all Services moves their Pods to the next node.
        const node = NODE_NAMES[(1 + Math.floor(changes / ADDRESSES.length)) % NODES.length] ?? ''
        const slice = buildEndpointSlice(`service-${changes % ADDRESSES.length}`, [node])
        await this.#server.client.request('PUT', await this.#server.client.resolvePath(slice), { body: slice })
      }
    }

    const clients = Promise.all(Array.from({ length: API_CLIENTS }, changeEndpoints))
    const working = sleep(BUSY_LEAD_MS).then(work)
    const [result] = await Promise.all([working.finally(() => stop.abort()), clients])
    return result
  }

  /**
   * Kills the owner's speaker, and returns the milliseconds from the first address that another node announces to the
   * last. It then kills the other speakers too.
   */
  async measureFailover(): Promise<number> {
    const killedMs = monotonicMs()
    this.speakers[0]?.signal('SIGKILL')

    const findTakeover = (ip: string) => this.#prober.record.findFirstClaimFromOther(ip, OWNER.mac, killedMs)
    await waitUntil(() => ADDRESSES.every(findTakeover), 'other nodes have announced all addresses', POLLING)

    for (const speaker of this.speakers) speaker.signal('SIGKILL')
    await Promise.all(this.speakers.map((speaker) => speaker.waitForExit()))

    const timesMs = ADDRESSES.map((ip) => findTakeover(ip)?.atMs ?? Number.NaN)
    return Math.max(...timesMs) - Math.min(...timesMs)
  }

  async close(): Promise<void> {
    await this.#prober.stop()
    await this.#server.stop()
  }

  async #startSpeaker({ name, address }: HostConfig): Promise<LoggedProcess> {
    const directory = createScratchDirectory(name)
    writeFileSync(join(directory, 'secretkey'), MEMBERLIST_SECRET)

    const flags = {
      kubeconfig: this.#server.createKubeconfig('speaker'),
      namespace: NAMESPACE,
      'node-name': name,
      'pod-name': buildSpeakerPod(name).metadata.name,
      'run-dir': createScratchDirectory(`run-${name}`),
      'ml-bindaddr': address,
      'ml-labels': SPEAKER_LABEL_SELECTOR,
      'ml-secret-key-path': directory,
    }
    const wrapper = ['taskset', '--cpu-list', String(CPUS[0]), 'ip', 'netns', 'exec', name]
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
    const speaker = new LoggedProcess({ name, command: [...wrapper, this.#launcher, 'speaker', ...args] }, directory)

    await speaker.waitForLog('"msg":"ready"', POLLING.timeoutMs)
    return speaker
  }
}

/** Returns the keys and values in etcd of a Service that the owner announces. */
function buildStoredObjects(name: string, ip: string): (readonly [key: string, value: string])[] {
  // The nodes have no kube-proxy, so the data path probes of a TCP port would fail.
  const service = buildService(name, { ports: [{ name: 'dns', protocol: 'UDP', port: 53 }] })
  const l2Status = buildMetallbObject('ServiceL2Status', name, {})
  const labels = {
    'metallb.io/node': OWNER.name,
    'metallb.io/service-name': name,
    'metallb.io/service-namespace': 'default',
  }

  return [
    buildStoredObject('services/specs', { ...service, status: { loadBalancer: { ingress: [{ ip }] } } }),
    buildStoredObject('endpointslices', buildEndpointSlice(name, [OWNER.name])),
    buildStoredObject('metallb.io/servicel2statuses', {
      ...l2Status,
      metadata: { ...l2Status.metadata, labels },
      status: { node: OWNER.name, serviceName: name, serviceNamespace: 'default', lastMove: {} },
    }),
  ]
}

function buildStoredObject(prefix: string, object: Manifest): readonly [key: string, value: string] {
  const metadata = { ...object.metadata, uid: randomUUID(), creationTimestamp: '2026-01-01T00:00:00Z' }
  return [`/registry/${prefix}/${metadata.namespace}/${metadata.name}`, JSON.stringify({ ...object, metadata })]
}
