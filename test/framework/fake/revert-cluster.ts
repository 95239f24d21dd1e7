// SPDX-License-Identifier: Apache-2.0
/**
 * Fake cluster for `revert-to-metallb`: two nodes that run metallb-ts, with fakes of Helm, the DaemonSet controller,
 * MetalLB's status objects, its log and FRR. Each node announces one Service on Layer 2, and has two BGP peers with
 * routes, one without routes, and one that is down.
 */
import { stringify } from 'yaml'
import { type RevertOptions, runRevert } from '../../../src/features/revert/cli/main.ts'
import type { PodExecResult } from '../../../src/features/revert/cli/pod-exec.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  PODS,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../../src/kube/api-resources.ts'
import { OperationalError } from '../../../src/lib/errors.ts'
import { FakeCommandContext } from './cli-context.ts'

const namespace = 'metallb-system'
export const SPEAKERS = { namespace, name: 'lb-speaker' }
const NODE_NAMES = ['n1', 'n2']
const SESSIONS = { a: 'Established', b: 'Established', unused: 'Established', down: 'Active' }
const READY = { conditions: [{ type: 'Ready', status: 'True' }] }
const POD_START_MS = 2000
const HEALTHY_PEER = { state: 'Established', pfxSnt: 3 }

/** Formats a line like those that MetalLB's speaker logs in native BGP mode. */
export function formatSessionEvent(event: string, host: number, fields: object = {}): string {
  return JSON.stringify({ event, localASN: 64500, peer: `192.0.2.${host}:179`, ts: '2026-12-01T12:00:00Z', ...fields })
}

export const SESSIONS_UP = [1, 2, 3].map((host) => formatSessionEvent('sessionUp', host))

/** How MetalLB behaves. Tests change the fields between runs. */
type Behavior = {
  version: string
  bgpMode: string
  /** MetalLB's verdict on the configuration in each speaker, or null if it writes no ConfigurationState. */
  configuration: 'Valid' | 'Invalid' | null
  announcesLayer2: boolean
  /** FRR's summary of the second peer. */
  secondPeer: object
  logLevel?: string
  speakerFlags?: readonly string[]
  /** Returns the log lines of a new speaker. The default is SESSIONS_UP. */
  readLog?: () => readonly string[]
  /** Why vtysh cannot be run. */
  execError?: string
  /** Whether the chart applies the value speaker.updateStrategy.type. */
  honorsStrategy: boolean
  /** Helm fails when `log` has this length. */
  helmFailsAt: number | null
  /** The status of the release's last revision. */
  releaseStatus?: string
  /** What the chart renders besides the speakers. */
  otherManifests?: readonly object[]
}

export class FakeRevertCluster {
  readonly context = new FakeCommandContext()
  readonly api = this.context.cluster.api
  readonly behavior: Behavior
  /** The Helm upgrades and Pod deletions so far. */
  readonly log: string[] = []

  constructor(behavior: Partial<Behavior> = {}) {
    const defaults = { version: '0.16.1', bgpMode: 'frr', configuration: 'Valid', announcesLayer2: true } as const
    this.behavior = { ...defaults, secondPeer: HEALTHY_PEER, honorsStrategy: true, helmFailsAt: null, ...behavior }

    const spec = {
      selector: { matchLabels: { component: 'speaker' } },
      template: { spec: { containers: [{ name: 'speaker', image: 'localhost/metallb-ts/speaker:v0.2.0' }] } },
    }
    this.api.put(DAEMON_SETS, { metadata: { ...SPEAKERS, uid: 'speakers' }, spec })
    for (const node of NODE_NAMES) this.#addNode(node)

    this.api.onWrite(({ verb, name }) => {
      if (verb !== 'delete' || !name.startsWith('old-')) return
      this.log.push(`delete ${name}`)

      const node = name.replace('old-', '')
      for (const resource of [SERVICE_L2_STATUSES, SERVICE_BGP_STATUSES]) {
        this.api.delete(resource, { namespace, name: node })
      }
      this.context.clock.after(POD_START_MS, () => this.startUpstreamSpeaker(node))
    })
  }

  run(options: Partial<RevertOptions> = {}): Promise<number> {
    const upgrade = { release: 'lb', chart: 'chart', flags: ['--values=old'] }
    const defaults = {
      connection: {},
      upgrade,
      timeoutMs: 30_000,
      skippedNodes: [],
      isDryRun: false,
      isConfirmed: false,
    }

    const tools = {
      runHelm: async (args: readonly string[]) => await Promise.resolve(this.#runHelm(args)),
      execInPod: () => {
        const error = this.behavior.execError
        const result: PodExecResult = error ? { ok: false, error } : { ok: true, stdout: this.#buildFrrSummary() }
        return Promise.resolve(result)
      },
    }

    return this.context.run((context) => runRevert(context, { ...defaults, ...options }, tools))
  }

  /** Creates the Pod and the status objects of MetalLB's speaker on a node, or updates them to the current behavior. */
  startUpstreamSpeaker(node: string): void {
    const { configuration, announcesLayer2 } = this.behavior
    this.#putSpeaker(node, { name: `new-${node}`, generation: '2', announcesLayer2 })

    if (configuration === null) return
    const status = { result: configuration, errorSummary: 'configuration error: no \u001B[2J' }
    this.api.put(CONFIGURATION_STATES, { metadata: buildOwnedMetadata(`speaker-${node}`, `new-${node}`), status })
  }

  /** Applies MetalLB's DaemonSet and starts its controller, as Helm or `kubectl apply` would. */
  applyMetallb(strategy: string): void {
    const metadata = { annotations: { 'deprecated.daemonset.template.generation': '2' } }
    const { spec } = this.#buildSpeakers(strategy)
    this.api.patch(DAEMON_SETS, SPEAKERS, { metadata, spec })

    const labels = { component: 'controller' }
    this.api.put(DEPLOYMENTS, {
      metadata: { namespace, name: 'lb-controller' },
      spec: { selector: { matchLabels: labels } },
      status: { replicas: 1, updatedReplicas: 1, readyReplicas: 1 },
    })
    this.api.put(PODS, { metadata: { namespace, name: 'controller', uid: 'controller', labels }, status: READY })
    const state = { metadata: buildOwnedMetadata('controller', 'controller'), status: { result: 'Valid' } }
    this.api.put(CONFIGURATION_STATES, state)
  }

  #addNode(node: string): void {
    this.api.intercept({ name: `new-${node}`, subresource: 'log' }, () =>
      (this.behavior.readLog?.() ?? SESSIONS_UP).join('\n'),
    )

    this.#putSpeaker(node, { name: `old-${node}`, generation: '1', announcesLayer2: true })
    const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } }
    this.api.put(SERVICES, { metadata: { namespace: 'default', name: `web-${node}` }, status })

    for (const [bgpPeer, bgpStatus] of Object.entries(SESSIONS)) {
      const metadata = { namespace, name: `${node}-${bgpPeer}` }
      this.api.put(BGP_SESSION_STATES, { metadata, status: { node, bgpPeer, bgpStatus } })
    }
  }

  #putSpeaker(node: string, pod: Readonly<{ name: string; generation: string; announcesLayer2: boolean }>): void {
    const labels = { component: 'speaker', 'pod-template-generation': pod.generation }
    const creationTimestamp = new Date(this.context.clock.wallMs()).toISOString()
    this.api.put(PODS, {
      metadata: { ...buildOwnedMetadata(pod.name, 'speakers'), uid: pod.name, labels, creationTimestamp },
      spec: { nodeName: node },
      status: READY,
    })

    const metadata = buildOwnedMetadata(node, pod.name)
    const status = { node, serviceNamespace: 'default', serviceName: `web-${node}` }
    if (pod.announcesLayer2) this.api.put(SERVICE_L2_STATUSES, { metadata, status })
    this.api.put(SERVICE_BGP_STATUSES, { metadata, status: { ...status, peers: ['a', 'b', 'down'] } })
  }

  #buildSpeakers(strategy: string) {
    const { version, bgpMode, logLevel = 'info', speakerFlags = [] } = this.behavior
    const env = [{ name: 'METALLB_BGP_TYPE', value: bgpMode }]
    const speaker = {
      name: 'speaker',
      image: `quay.io/metallb/speaker:v${version}`,
      env,
      args: [`--log-level=${logLevel}`, ...speakerFlags],
    }
    const containers = bgpMode === 'frr' ? [speaker, { name: 'frr' }] : [speaker]
    return {
      kind: 'DaemonSet',
      metadata: SPEAKERS,
      spec: { template: { spec: { containers } }, updateStrategy: { type: strategy } },
    }
  }

  #runHelm(args: readonly string[]): string {
    if (args[0] === 'get') return JSON.stringify({ applyMethod: 'csa', status: this.behavior.releaseStatus })

    const isOnDelete = this.behavior.honorsStrategy && args.some((arg) => arg.endsWith('=OnDelete'))
    const strategy = isOnDelete ? 'OnDelete' : 'RollingUpdate'
    if (args.includes('--dry-run=server')) {
      const manifests = [this.#buildSpeakers(strategy), ...(this.behavior.otherManifests ?? [])]
      return JSON.stringify({ manifest: manifests.map((manifest) => stringify(manifest)).join('---\n') })
    }

    if (this.behavior.helmFailsAt === this.log.length) throw new OperationalError({ code: 'helmFailed' }, 'Helm failed')
    this.log.push(args.join(' '))
    this.applyMetallb(strategy)
    return ''
  }

  #buildFrrSummary(): string {
    const family = { peers: { '192.0.2.1': HEALTHY_PEER, '192.0.2.2': this.behavior.secondPeer } }
    return JSON.stringify({ default: { ipv4Unicast: family, ipv6Unicast: family } })
  }
}

function buildOwnedMetadata(name: string, ownerUid: string): object {
  return { namespace, name, ownerReferences: [{ uid: ownerUid }] }
}
