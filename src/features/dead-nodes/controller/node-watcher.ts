// SPDX-License-Identifier: Apache-2.0
/** Probes all nodes, and marks the Pods of a dead one. Every replica does so, because the leader may be on that node. */
import type { ReplicaContext } from '../../../controller/feature.ts'
import { RetryErrorLogger } from '../../../daemon/retry-error-logger.ts'
import { isNewerRevisionUnready } from '../../../daemon/speaker-pods.ts'
import type { ControllerFinding } from '../../../findings/controller-findings.ts'
import { KubeError } from '../../../kube/api.ts'
import { EventRecorder } from '../../../kube/event-recorder.ts'
import { runInBackground } from '../../../lib/background-task.ts'
import { sleep } from '../../../lib/clock.ts'
import type { Node } from '../../../model/node/node.ts'
import { isSuspect, listFindings, type NodeState, type ProbeResult, recordRound } from '../node-state.ts'
import { type Backends, hasCondition, type Pod, planWrites } from '../plan.ts'
import { confirmSilence, listBackends, listPods, listSpeakers, reachSpeaker, toggleMark } from './requests.ts'

type ProbedNode = Pick<Node, 'name' | 'addresses'>
type NodeWatcherOptions = Omit<ReplicaContext, 'controller' | 'metrics'> &
  Readonly<{
    listNodes(): readonly ProbedNode[]
    probe(node: ProbedNode): Promise<ProbeResult>
    publish(findings: readonly ControllerFinding[]): void
  }>

const ROUND_MS = 500
/** Large clusters get longer rounds, which limits a replica to 200 probes a second. */
const ROUND_MS_PER_NODE = 5
/** Rounds between two checks of a speaker, and until a check is repeated after an error of the API server. */
const CHECK_ROUNDS = 120
const CHECK_RETRY_ROUNDS = 10
/** Rounds between two reconciles while the probes show no change. */
const RESYNC_ROUNDS = 10
/** Until a suspect has been silent for this many rounds, the second opinion is requested in every round. */
const NEW_SUSPECT_ROUNDS = 20
const MAX_PARALLEL_REQUESTS = 8

export class NodeWatcher {
  /** The number of marks that this replica has set. */
  markedPods = 0
  readonly #options: NodeWatcherOptions
  readonly #errorLog: RetryErrorLogger
  readonly #events: EventRecorder
  readonly #states = new Map<string, NodeState>()
  readonly #runningTasks = new Set<string>()
  #round = 0
  #nextReconcileRound = 0
  /** After this time, the results of the probes are outdated, because the process has stalled. */
  #resultsExpireMs = 0

  constructor(options: NodeWatcherOptions) {
    const { api, clock, log } = options
    this.#options = options
    this.#errorLog = new RetryErrorLogger(log, 'failed to check the nodes or to mark their Pods')
    this.#events = new EventRecorder({ clock, component: 'metallb-controller', host: '', send: api.request.bind(api) })
  }

  /** Runs rounds of probes until the signal aborts. No round waits for the API server. */
  async run(): Promise<void> {
    const { listNodes, probe, publish, clock, signal } = this.#options

    for (; !signal.aborted; this.#round++) {
      const nodes = listNodes()
      const roundMs = Math.max(ROUND_MS, nodes.length * ROUND_MS_PER_NODE)
      const roundEnd = sleep(clock, roundMs, signal)

      const results = await Promise.all(nodes.map(async (node) => [node.name, await probe(node)] as const))
      if (recordRound(this.#states, new Map(results))) this.#nextReconcileRound = 0
      this.#resultsExpireMs = clock.monotonicMs() + 2 * roundMs

      this.#startTask('checking the speakers', () => this.#checkSpeakers())
      this.#startTask('marking Pods', () => this.#reconcile())
      publish(listFindings(this.#states))
      await roundEnd
    }
  }

  /** Checks that the probes and the second opinion work, for the nodes that are due. */
  async #checkSpeakers(): Promise<void> {
    const due = this.#filterNodes(({ roundsUntilCheck }) => roundsUntilCheck <= 0)
    if (due.size === 0) return

    for (const state of due.values()) state.roundsUntilCheck = CHECK_RETRY_ROUNDS
    const speakers = groupByNode(await listSpeakers(this.#options))
    this.#errorLog.reset()

    await this.#forEach(due, async ([node, state]) => {
      const pods = speakers.get(node) ?? []
      const isOpen = state.result === 'open'
      // During a migration, MetalLB's speaker has the port.
      if (isOpen && pods.length === 0) return

      const isReached = isOpen && pods[0] !== undefined && (await reachSpeaker(pods[0], this.#options))
      // A node without a working speaker is not expected to answer.
      const hasFailed = !isReached && (isOpen || pods.some(isReady))

      state.isVerified ||= isReached
      state.failedChecks = hasFailed ? state.failedChecks + 1 : 0
      state.roundsUntilCheck = hasFailed ? Math.min(2 ** state.failedChecks, CHECK_ROUNDS) : CHECK_ROUNDS
    })
  }

  async #reconcile(): Promise<void> {
    const suspects = this.#filterNodes(isSuspect)
    const hasNewSuspect = suspects.values().some(({ silentRounds }) => silentRounds < NEW_SUSPECT_ROUNDS)
    if (!hasNewSuspect && this.#round < this.#nextReconcileRound) return

    this.#nextReconcileRound = this.#round + RESYNC_ROUNDS
    const marked: Pod[] = []
    if (suspects.size > 0) await this.#confirmSuspects(suspects, marked)
    await this.#updateMarks(marked)

    await this.#forEach(groupByNode(marked), async ([name, pods]) => {
      const message = `marked ${pods.length} of the Pods of node ${name} as not ready, because the node is silent`
      this.#options.log.warn(message, {})
      // The kubelet also uses the name as the UID, so `kubectl describe node` looks for it.
      const object = { kind: 'Node', namespace: '', name }
      await this.#events.write({ object, uid: name, type: 'Warning', reason: 'podsMarked', message })
    })
  }

  /** Declares the suspects dead that the API server cannot reach either, and marks their speakers. */
  async #confirmSuspects(suspects: ReadonlyMap<string, NodeState>, marked: Pod[]): Promise<void> {
    const speakers = await listSpeakers(this.#options)
    const speakersByNode = groupByNode(speakers)
    const answering = this.#filterNodes(({ isVerified, result }) => isVerified && result === 'open')
    const witnesses = speakers.filter((pod) => answering.has(getNodeName(pod)))
    // The witness changes, so that a stalled one does not block the verdict.
    const witness = witnesses[this.#round % witnesses.length]

    await this.#forEach(suspects, async ([node, state]) => {
      const pods = speakersByNode.get(node)
      const isConfirmed = witness && pods?.[0] && (await confirmSilence(pods[0], witness, this.#options))
      if (!isConfirmed || !this.#isSilent(node)) return

      // Kubernetes replaces an outdated speaker as soon as it is not ready, so a mark would spread a failing version.
      state.isHeldBack = pods.some((pod) => isNewerRevisionUnready(pod, speakers))
      if (state.isHeldBack) return

      const written = await Promise.all(pods.filter(isReady).map((pod) => this.#write(pod, marked)))
      if (written.every(Boolean)) state.verdict = 'dead'
    })
  }

  /** Brings the marks of the nodes that were declared dead up to date. */
  async #updateMarks(marked: Pod[]): Promise<void> {
    const declared = this.#filterNodes(({ verdict }) => verdict === 'dead')
    if (declared.size === 0) return

    // This list must be read after the speakers were marked. See NodeRoles.
    const speakers = await listSpeakers(this.#options)
    const withReadySpeaker = new Set(speakers.filter(isReady).map(getNodeName))
    const live = withReadySpeaker.intersection(this.#filterNodes(({ result }) => result !== 'timeout'))
    const open = this.#filterNodes(({ result }) => result === 'open')
    const returned = withReadySpeaker.union(open).intersection(declared)
    const dead = new Set(declared.keys()).difference(returned)

    const pods: Pod[] = []
    const hasListed = await this.#forEach(declared.keys(), async (node) => {
      pods.push(...(await listPods(node, this.#options)))
    })

    const backends: Backends[] = []
    const namespaces = pods.filter((pod) => dead.has(getNodeName(pod))).map(({ metadata }) => metadata?.namespace)
    await this.#forEach(new Set(namespaces), async (namespace) => {
      backends.push(await listBackends(namespace, this.#options))
    })

    const writes = planWrites(pods, backends, { dead, live, returned })
    const hasWritten = await this.#forEach(writes, (pod) => this.#write(pod, marked))
    if (!hasListed || !hasWritten) return

    for (const [node, state] of declared) {
      if (!returned.has(node)) continue
      state.verdict = open.has(node) ? 'none' : 'refuted'
      this.#options.log.info(`node ${node} is alive, so it no longer counts as dead`)
    }
  }

  /** Toggles the mark of a Pod, and reports whether it did. Adds the Pod to `marked` if it got a mark. */
  async #write(pod: Pod, marked: Pod[]): Promise<boolean> {
    if (isReady(pod) && !this.#isSilent(getNodeName(pod))) return false

    const isWritten = await toggleMark(pod, this.#options)
    if (isWritten && isReady(pod)) {
      marked.push(pod)
      this.markedPods++
    }
    return isWritten
  }

  #isSilent(node: string): boolean {
    const { clock, signal } = this.#options
    const isCurrent = clock.monotonicMs() < this.#resultsExpireMs && !signal.aborted
    if (!isCurrent) this.#nextReconcileRound = 0
    return isCurrent && this.#states.get(node)?.result === 'timeout'
  }

  #filterNodes(predicate: (state: NodeState) => boolean): ReadonlyMap<string, NodeState> {
    return new Map(this.#states.entries().filter(([, state]) => predicate(state)))
  }

  /** Starts a task, unless it is still running. */
  #startTask(name: string, task: () => Promise<void>): void {
    if (this.#runningTasks.has(name)) return

    this.#runningTasks.add(name)
    const done = this.#forEach([name], task).then(() => this.#runningTasks.delete(name))
    runInBackground(name, done)
  }

  /**
   * Works on a few items at a time, in their order, and reports whether all succeeded. A failed request does not keep the
   * other items from being tried, so one tenant's objects cannot block those of another.
   */
  async #forEach<T>(items: Iterable<T>, work: (item: T) => Promise<unknown>): Promise<boolean> {
    const queue = Iterator.from(items)
    let isComplete = true

    const runWorker = async () => {
      for (const item of queue) {
        await work(item).catch((thrown: unknown) => {
          if (!(thrown instanceof KubeError)) throw thrown
          this.#errorLog.report(thrown)
          this.#nextReconcileRound = 0
          isComplete = false
        })
      }
    }

    await Promise.all(Array.from({ length: MAX_PARALLEL_REQUESTS }, runWorker))
    return isComplete
  }
}

const getNodeName = (pod: Pod) => pod.spec?.nodeName ?? ''
const groupByNode = (pods: readonly Pod[]) => Map.groupBy(pods, getNodeName)
const isReady = (pod: Pod) => hasCondition(pod, 'Ready')
