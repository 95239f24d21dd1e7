// SPDX-License-Identifier: Apache-2.0
/** Replaces the speakers one node at a time, and verifies each node before it touches the next. */
import type { V1DaemonSet } from '@kubernetes/client-node'
import type { CommandContext } from '../../../cli/command-context.ts'
import { pollUntil } from '../../../cli/poll.ts'
import { hasKubeErrorCode, ignoreNotFound } from '../../../kube/api.ts'
import { BGP_SESSION_STATES, PODS } from '../../../kube/api-resources.ts'
import { deleteObject } from '../../../kube/objects.ts'
import { compareStrings } from '../../../lib/compare.ts'
import { OperationalError } from '../../../lib/errors.ts'
import type { Json } from '../../../lib/kube-json.ts'
import { type Checkpoint, type NodeBaseline, writeCheckpoint } from './checkpoint.ts'
import type { PodExec } from './pod-exec.ts'
import {
  type Installation,
  isRolledOut,
  listDaemonPods,
  listHandledServices,
  listIfServed,
  observe,
  readFrrDaemonSet,
} from './read-cluster.ts'
import type { RevertTarget } from './target.ts'
import {
  buildBaseline,
  checkController,
  evaluateNode,
  type FrrReport,
  findInvalidConfiguration,
  findReadySpeaker,
  type Observation,
  parseFrrSummary,
  restrictBaseline,
} from './verification.ts'

const POLL_INTERVAL_MS = 1000
/** How often a wait lists all Services, to stop expecting those that have been deleted. */
const SERVICE_REFRESH_MS = 15_000
const FRR_SUMMARY_COMMAND = ['vtysh', '-c', 'show bgp vrf all summary json']

export type SpeakerReplacerOptions = Readonly<{
  context: CommandContext
  installation: Installation
  /** The live speaker DaemonSet, which already has MetalLB's Pod template and the strategy OnDelete. */
  daemonSet: Json<V1DaemonSet>
  target: RevertTarget
  execInPod: PodExec
  /** Timeout of each wait in milliseconds. */
  timeoutMs: number
  /** Nodes whose speakers are replaced without verification. */
  skippedNodes: readonly string[]
  signal: AbortSignal
}>

/** Why the replacement stopped. Only `invalidConfiguration` is a finding; the others leave the outcome unknown. */
export type RevertStopped = OperationalError<{ code: 'invalidConfiguration' | 'timeout' | 'interrupted' }>

/** Throws a RevertStopped error if the user has interrupted the command. */
export function stopIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new OperationalError({ code: 'interrupted' }, 'interrupted')
}

export class SpeakerReplacer {
  /** The node whose speaker may have been deleted, and is not verified yet. */
  pendingNode: string | null = null
  /** The nodes for which something could not be verified. */
  unverifiedNodes: readonly string[] = []
  readonly #options: SpeakerReplacerOptions

  constructor(options: SpeakerReplacerOptions) {
    this.#options = options
  }

  /** Replaces all outdated speakers, starting with the node of an earlier run. Throws RevertStopped or KubeError. */
  async run({ pending, unverifiedNodes }: Checkpoint): Promise<void> {
    this.unverifiedNodes = unverifiedNodes
    this.pendingNode = pending?.node ?? null
    if (!pending && (await this.listOutdatedNodes()).length === 0) return
    await this.#waitForPrerequisites()
    if (pending) await this.#replace(pending)
    // A skipped node may be down and keep its old Pod, so each node is visited once.
    const nodes = (await this.listOutdatedNodes()).filter((node) => node !== pending?.node)
    for (const node of nodes) await this.#replace(await this.#readBaseline(node))
  }

  /** Returns the sorted names of the nodes whose speaker does not have MetalLB's current Pod template. */
  async listOutdatedNodes(): Promise<readonly string[]> {
    const pods = await listDaemonPods(this.#options.installation.api, this.#options.daemonSet)
    return [...new Set(pods.filter(({ isUpdated }) => !isUpdated).map(({ node }) => node))].toSorted(compareStrings)
  }

  async #waitForPrerequisites(): Promise<void> {
    const { installation, target, skippedNodes } = this.#options
    await this.#waitFor("MetalLB's controller", async () => checkController(await this.#observe(), target))
    if (target.bgpMode !== 'frr-k8s') return
    await this.#waitFor('frr-k8s', async () => {
      const daemonSet = await readFrrDaemonSet(installation, target)
      if (daemonSet === undefined) return 'its DaemonSet does not exist'
      if (isRolledOut(daemonSet)) return null
      const pods = await listDaemonPods(installation.api, daemonSet)
      const late = pods.filter(({ isUpdated, isReady }) => !isUpdated || !isReady)
      const isExcused = late.length > 0 && late.every(({ node }) => skippedNodes.includes(node))
      return isExcused ? null : 'its DaemonSet has not finished the rollout'
    })
  }

  async #readBaseline(node: string): Promise<NodeBaseline> {
    const { installation, target } = this.#options
    const { api, namespace } = installation
    const [observation, sessions, services] = await Promise.all([
      this.#observe(),
      listIfServed(api, BGP_SESSION_STATES, namespace),
      listHandledServices(api, target),
    ])
    return restrictBaseline(buildBaseline(node, observation, sessions), services)
  }

  async #replace(baseline: NodeBaseline): Promise<void> {
    const { context, installation, daemonSet, skippedNodes, signal } = this.#options
    const { api, namespace } = installation
    const { node } = baseline
    const name = daemonSet.metadata?.name ?? ''
    stopIfInterrupted(signal)
    // The status objects disappear with the Pod, so a rerun needs the recorded baseline.
    await writeCheckpoint(api, { namespace, name }, { pending: baseline, unverifiedNodes: this.unverifiedNodes })
    this.pendingNode = node
    for (const pod of await listDaemonPods(api, daemonSet)) {
      if (pod.node !== node || pod.isUpdated || pod.isTerminating) continue
      await ignoreNotFound(deleteObject(api, PODS, { namespace, name: pod.name }))
    }
    const { verified, unverified } = skippedNodes.includes(node)
      ? { verified: [], unverified: ['anything, because of --skip-node'] }
      : await this.#verify(baseline)
    if (unverified.length > 0) this.unverifiedNodes = [...new Set([...this.unverifiedNodes, node])]
    const findings = [...verified, ...unverified.map((text) => `could not verify ${text}`)]
    context.io.print(`${node}: ${findings.join('; ')}`)
    await writeCheckpoint(api, { namespace, name }, { pending: null, unverifiedNodes: this.unverifiedNodes })
    this.pendingNode = null
  }

  async #verify(
    recorded: NodeBaseline,
  ): Promise<Readonly<{ verified: readonly string[]; unverified: readonly string[] }>> {
    const { context, installation, target } = this.#options
    let [baseline, refreshedMs] = [recorded, -Infinity]
    let result = { verified: [] as readonly string[], unverified: [] as readonly string[] }
    await this.#waitFor(`node ${baseline.node}`, async () => {
      if (baseline.layer2Services.length > 0 && context.clock.monotonicMs() - refreshedMs >= SERVICE_REFRESH_MS) {
        baseline = restrictBaseline(recorded, await listHandledServices(installation.api, target))
        refreshedMs = context.clock.monotonicMs()
      }
      const observation = await this.#observe()
      const needsFrr =
        target.bgpMode !== 'native' && baseline.bgpPeers > 0 && findReadySpeaker(observation, baseline.node)
      const frr = needsFrr ? await this.#askFrr(baseline.node) : null
      const verdict = evaluateNode(baseline, observation, { target, frr })
      if (verdict.type === 'waiting') return verdict.reason
      const isIdle = baseline.bgpPeers === 0 && baseline.layer2Services.length === 0
      const idle = isIdle ? ['its previous speaker reported no announcements'] : []
      result = {
        verified: ["MetalLB's speaker is ready", ...verdict.verified, ...idle],
        unverified: verdict.unverified,
      }
      return null
    })
    return result
  }

  /** Reads the Pods and status objects, and stops the revert as soon as MetalLB rejects the configuration. */
  async #observe(): Promise<Observation> {
    const observation = await observe(this.#options.installation, this.#options.daemonSet)
    const reason = findInvalidConfiguration(observation)
    if (reason === null) return observation
    throw new OperationalError({ code: 'invalidConfiguration' }, `MetalLB rejects the configuration. ${reason}`)
  }

  async #askFrr(node: string): Promise<FrrReport> {
    const { installation, target, execInPod } = this.#options
    const daemonSet = await readFrrDaemonSet(installation, target)
    const pods = daemonSet === undefined ? [] : await listDaemonPods(installation.api, daemonSet)
    const pod = pods.find((candidate) => candidate.node === node && !candidate.isTerminating)
    if (!pod) return { error: 'no Pod runs FRR there' }
    const namespace = daemonSet?.metadata?.namespace ?? ''
    const result = await execInPod({ namespace, pod: pod.name, container: 'frr', command: FRR_SUMMARY_COMMAND })
    return result.ok ? parseFrrSummary(result.stdout) : { error: `vtysh failed in Pod ${pod.name}: ${result.error}` }
  }

  /** Polls until `getWaitReason` returns null instead of a reason to keep waiting. */
  async #waitFor(subject: string, getWaitReason: () => Promise<string | null>): Promise<void> {
    const { context, timeoutMs, signal } = this.#options
    let waitReason: string | null = null
    const options = { clock: context.clock, timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }
    const { outcome } = await pollUntil(options, async () => {
      waitReason = await getWaitReason().catch((thrown: unknown) => {
        // The API server itself may be behind an address that is moving.
        if (hasKubeErrorCode(thrown, 'unavailable', 'timeout', 'throttled')) return thrown.message
        throw thrown
      })
      if (waitReason === null) return true
      context.io.showProgress(`Waiting for ${subject}: ${waitReason}`)
      return undefined
    })
    if (outcome === 'done') return
    const event = outcome === 'timeout' ? `timed out after ${timeoutMs / 1000} s` : 'interrupted while'
    throw new OperationalError({ code: outcome }, `${event} waiting for ${subject}: ${waitReason}`)
  }
}
