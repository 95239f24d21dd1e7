// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the NodeWatchers of two controller replicas against a model of Kubernetes: kubelets, EndpointSlices that lag, and
 * an API server for each replica. The invariants that apply to each write are checked here.
 */
import assert from 'node:assert/strict'
import { NodeWatcher } from '../../../src/features/dead-nodes/controller/node-watcher.ts'
import { MARK_REASON } from '../../../src/features/dead-nodes/plan.ts'
import type { ControllerFinding } from '../../../src/findings/controller-findings.ts'
import { KubeError, type KubeErrorCode, type KubeRequest } from '../../../src/kube/api.ts'
import { runInBackground } from '../../../src/lib/background-task.ts'
import { awaitWithTimeout, type Clock, sleep } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { buildBackends, buildWorkloadPod } from '../../framework/builders/workloads.ts'
import { createSeededRandomInt } from '../../framework/seeded-random.ts'
import type { HistoryContext } from './history.ts'

export type DeadNodesSetup = Readonly<{ nodeCount: number; latencyMs: number }>
type SimPod = { name: string; node: string; owner: string; ready: true | string; version: number; revision?: number }
type SimService = Readonly<{ name: string; pods: readonly SimPod[]; spec?: object }>

const KUBELET_SYNC_MS = 10_000
const SLICE_LAG_MS = 200
const PROBE_TIMEOUT_MS = 300
const FIRST_HANDSHAKE_MS = 1500
const SLOW_LIST_MS = 3000
const NEVER = new Promise<never>(() => {})

export class DeadNodesCluster {
  readonly context: HistoryContext
  readonly nodes: readonly string[]
  readonly pods: SimPod[] = []
  readonly services: SimService[] = []
  /** The invariants that a write has broken. */
  readonly violations: string[] = []
  /** The nodes that both a replica and its API server have been unable to reach. */
  readonly markable = new Set<string>()
  /** The latest findings of each replica. */
  readonly findings: (readonly ControllerFinding[])[] = []
  readonly events: unknown[] = []
  maxParallelWrites = 0
  readonly #setup: DeadNodesSetup
  readonly #randomInt: (bound: number) => number
  readonly #conditions: string[] = []
  readonly #stoppers: AbortController[] = []
  /** The speakers that have made their first TLS handshake, which is slow. */
  readonly #warmSpeakers = new Set<string>()
  #backends = buildBackends([])
  #parallelWrites = 0

  /** Replica 0 runs on node0, and replica 1 on node1. */
  constructor(setup: DeadNodesSetup, context: HistoryContext) {
    this.context = context
    this.#setup = setup
    this.#randomInt = createSeededRandomInt(context.seed)
    this.nodes = Array.from({ length: setup.nodeCount }, (_, index) => `node${index}`)

    for (const node of this.nodes) {
      this.pods.push({ name: `speaker-${node}`, node, owner: 'DaemonSet', ready: true, version: 0 })
      this.addService(`sole-${node}`, [node])
      for (const other of this.nodes.filter((one) => one > node)) this.addService(`web-${node}-${other}`, [node, other])
      this.#scheduleKubelet(node, this.#randomInt(KUBELET_SYNC_MS))
    }
    this.addService('web', this.nodes)
    this.addService('stateful', this.nodes, { owner: 'StatefulSet' })
    this.addService('local', this.nodes, { spec: { externalTrafficPolicy: 'Local' } })

    for (const replica of [0, 1]) this.startReplica(replica)
  }

  addService(name: string, nodes: readonly string[], { owner = 'ReplicaSet', spec = {} } = {}): void {
    const pods = nodes.map((node): SimPod => ({ name: `${name}-on-${node}`, node, owner, ready: true, version: 0 }))
    this.pods.push(...pods)
    this.services.push({ name, pods, spec })
    this.#updateSlices()
  }

  /**
   * Applies conditions for a while. They are `node0 is cut off`, `node0 has no speaker`, `replica 0 misses node1`,
   * `API server 0 misses node1`, `replica 0 stalls`, `the API servers stall` and `Pods are listed slowly`.
   */
  async impose(conditions: readonly string[], durationMs: number): Promise<void> {
    this.context.note(`begins: ${conditions.join(', ')}`)
    this.#conditions.push(...conditions)
    for (const node of this.nodes) {
      const isLost = (replica: number) => !this.#replicaReaches(replica, node) && !this.#serverReaches(replica, node)
      if (isLost(0) || isLost(1)) this.markable.add(node)
    }

    await sleep(this.context.clock, durationMs)
    for (const condition of conditions) this.#conditions.splice(this.#conditions.indexOf(condition), 1)
    this.context.note(`ends: ${conditions.join(', ')}`)
  }

  getPod(name: string): SimPod {
    return this.pods.find((pod) => pod.name === name) ?? assert.fail(`there is no Pod ${name}`)
  }

  listMarked(): string[] {
    return this.pods.filter(({ ready }) => ready === MARK_REASON).map(({ name }) => name)
  }

  setReady(pod: SimPod, ready: true | string): void {
    pod.ready = ready
    pod.version++
    this.#updateSlices()
  }

  /** Kills a replica, which then neither sends a request nor gets a response. */
  killReplica(replica: number): void {
    this.#stoppers[replica]?.abort()
  }

  /** Starts a replica without any state, in place of the one that runs. */
  startReplica(replica: number): void {
    this.killReplica(replica)
    const stopper = new AbortController()
    this.#stoppers[replica] = stopper

    const waitForCpu = () => (stopper.signal.aborted ? NEVER : this.#waitWhile(`replica ${replica} stalls`))
    const { clock: realClock } = this.context
    const clock: Clock = {
      monotonicMs: () => realClock.monotonicMs(),
      wallMs: () => realClock.wallMs(),
      after: (delayMs, fire) => realClock.after(delayMs, () => runInBackground('a timer', waitForCpu().then(fire))),
    }

    const request = async (sent: KubeRequest) => {
      const served = awaitWithTimeout(realClock, sent.timeoutMs ?? 10_000, this.#serve(replica, sent))
      const response = (await served) ?? 'timeout'
      await waitForCpu()
      if (typeof response === 'string') throw new KubeError({ code: response, status: 0, retryAfterMs: null }, response)
      return response
    }

    const watcher = new NodeWatcher({
      api: { request, stream: () => assert.fail('nothing is streamed'), close() {} },
      namespace: 'metallb-system',
      httpsPort: 9120,
      clock,
      log: createLog('error'),
      signal: stopper.signal,
      listNodes: () => this.nodes.map((name) => ({ name, addresses: [] })),
      probe: async ({ name }) => {
        if (this.#replicaReaches(replica, name)) return this.#has(`${name} has no speaker`) ? 'refused' : 'open'
        await sleep(clock, PROBE_TIMEOUT_MS)
        return 'timeout'
      },
      publish: (findings) => {
        this.findings[replica] = findings
      },
    })
    runInBackground('a replica', watcher.run())
  }

  async #serve(replica: number, { method, path, query, body }: KubeRequest): Promise<object | KubeErrorCode> {
    if (this.#has(`node${replica} is cut off`)) await NEVER

    const { clock } = this.context
    const [, proxied] = /https:speaker-(\w+):9120\/proxy\//.exec(path) ?? []
    const isWrite = method === 'PATCH' && path.endsWith('/status')
    if (isWrite) this.maxParallelWrites = Math.max(this.maxParallelWrites, ++this.#parallelWrites)

    // The latency varies, so that the requests of the two replicas interleave in different ways.
    await sleep(clock, this.#setup.latencyMs + (proxied ? 0 : this.#randomInt(this.#setup.latencyMs)))
    await this.#waitWhile('the API servers stall')

    if (proxied) {
      if (!this.#serverReaches(replica, proxied)) await NEVER
      if (!this.#warmSpeakers.has(proxied)) await sleep(clock, FIRST_HANDSHAKE_MS)
      this.#warmSpeakers.add(proxied)
      return this.#has(`${proxied} has no speaker`) ? 'unavailable' : 'unauthorized'
    }
    if (isWrite) {
      this.#parallelWrites--
      return this.#patch(path, body)
    }
    if (path.includes('/events')) {
      this.events.push(body)
      return {}
    }
    if (path.endsWith('/services')) return { items: this.#backends.services }
    if (path.endsWith('/endpointslices')) return { items: this.#backends.slices }

    if (query?.['fieldSelector'] && this.#has('Pods are listed slowly')) await sleep(clock, SLOW_LIST_MS)

    const isSelected = ({ name, node }: SimPod) =>
      query?.['labelSelector'] ? name.startsWith('speaker-') : query?.['fieldSelector'] === `spec.nodeName=${node}`
    return { items: this.pods.filter(isSelected).map(renderPod) }
  }

  #patch(path: string, body: unknown): object | KubeErrorCode {
    const pod = this.pods.find(({ name }) => path.endsWith(`/pods/${name}/status`))
    assert.ok(pod, path)
    if (getNestedField(body, 'metadata', 'resourceVersion') !== String(pod.version)) return 'conflict'

    const isMark = JSON.stringify(body).includes(MARK_REASON)
    if (pod.ready !== (isMark ? true : MARK_REASON)) this.violations.push(`${pod.name} is written in the wrong state`)
    this.context.note(`${pod.name} ${isMark ? 'is marked' : 'loses its mark'}`)
    this.setReady(pod, isMark ? MARK_REASON : true)
    if (!isMark) return {}

    if (!this.markable.has(pod.node)) this.violations.push(`${pod.name} is marked, although its node was reachable`)
    if (/^(?:sole|stateful|local)/.test(pod.name)) this.violations.push(`${pod.name} must never be marked`)
    for (const { name } of this.services.filter(({ pods }) => pods.every(({ ready }) => ready !== true))) {
      this.violations.push(`the Service ${name} has no ready endpoint`)
    }
    return {}
  }

  /** A kubelet that reaches the API server restores what it has reported. */
  #scheduleKubelet(node: string, delayMs: number): void {
    this.context.clock.after(delayMs, () => {
      this.#scheduleKubelet(node, KUBELET_SYNC_MS)
      if (this.#has(`${node} is cut off`) || this.#has('the API servers stall')) return

      for (const pod of this.pods) if (pod.node === node && pod.ready === MARK_REASON) this.setReady(pod, true)
    })
  }

  #updateSlices(): void {
    const states = this.services.map((service) => ({ ...service, pods: service.pods.map((pod) => ({ ...pod })) }))
    this.context.clock.after(SLICE_LAG_MS, () => {
      this.#backends = buildBackends(states.map((service) => ({ ...service, pods: service.pods.map(renderPod) })))
    })
  }

  #replicaReaches(replica: number, node: string): boolean {
    if (node === `node${replica}`) return true
    const causes = [`${node} is cut off`, `node${replica} is cut off`, `replica ${replica} misses ${node}`]
    return !causes.some((cause) => this.#has(cause))
  }

  #serverReaches(replica: number, node: string): boolean {
    return !this.#has(`${node} is cut off`) && !this.#has(`API server ${replica} misses ${node}`)
  }

  #has(condition: string): boolean {
    return this.#conditions.includes(condition)
  }

  async #waitWhile(condition: string): Promise<void> {
    while (this.#has(condition)) await sleep(this.context.clock, 100)
  }
}

function renderPod({ name, node, owner, ready, version, revision = 1 }: SimPod) {
  const pod = buildWorkloadPod(name, node, { owner, ready })
  const labels = { 'controller-revision-hash': String(revision) }
  const creationTimestamp = `2027-01-0${revision}T00:00:00Z`
  return { ...pod, metadata: { ...pod.metadata, labels, creationTimestamp, resourceVersion: String(version) } }
}
