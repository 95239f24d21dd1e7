// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the ConfigurationState `speaker-<node>` (see metallb-crds) up to date with the configuration problems, the
 * findings of the node checks, and the drain status.
 */

import { isDeepStrictEqual } from 'node:util'
import { formatConfigErrorSummary } from '../../daemon/config-problem-logger.ts'
import { buildConfigurationStateStatus } from '../../daemon/configuration-state-status.ts'
import type { AccessProblem } from '../../findings/access-problems.ts'
import {
  buildCordonedDuringDrainCondition,
  CORDONED_DURING_DRAIN_CONDITION,
  UNDRAINED_CONDITION,
} from '../../findings/drain-report.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import type { ObjectWatchEvent, StatusWrite } from '../../lib/kube-object.ts'
import { formatApiTime } from '../../lib/time-format.ts'
import { type ExactStatus, STOPPED_CONDITION, type StatusFields } from '../../model/configuration-state.ts'
import type { Node } from '../../model/node/node.ts'
import { EMPTY_NODE_NETWORK_INFO, type NodeNetworkInfo } from '../../model/node/node-network.ts'
import type { ConfigurationStateStatus } from '../../model/resources.generated.ts'
import type { DrainResult } from './drain-status.ts'

export type ConfigurationStateReporterOptions = Readonly<{
  clock: Clock
  namespace: string
  node: string
  /** Writes the status. `isUrgent` is true if a user or the controller may be waiting for it. */
  write(write: StatusWrite, isUrgent: boolean): void
}>

/** Computes and writes the status of this speaker's ConfigurationState. */
export class ConfigurationStateReporter {
  readonly #options: ConfigurationStateReporterOptions
  readonly #name: string
  /** The summary of the configuration errors, or null until the first configuration has been checked. */
  #summary: string | null = null
  /** Findings by topic. */
  readonly #findings = new Map<string, readonly Finding[]>()
  /** Additional status fields by topic. */
  readonly #fields = new Map<string, StatusFields>()
  #accessProblems: readonly AccessProblem[] = []
  #drained: DrainResult | null = null
  #isUndrained = false
  #node: Pick<Node, 'drain' | 'cordoned'> | null = null
  /** Whether the node has been cordoned during its current drain. While null, the stored status decides. */
  #wasCordoned: boolean | null = null
  #networkInfo: NodeNetworkInfo = EMPTY_NODE_NETWORK_INFO
  /** The status that the object has or that is being written. */
  #current: ConfigurationStateStatus | null = null
  #isStarted = false

  constructor(options: ConfigurationStateReporterOptions) {
    this.#options = options
    this.#name = `speaker-${options.node}`
  }

  /**
   * Handles a watch event and returns whether it concerns this ConfigurationState. Rewrites the object if another
   * client changed or deleted it.
   */
  onEvent({ type, object }: ObjectWatchEvent): boolean {
    if (object.kind !== 'ConfigurationState' || object.metadata.name !== this.#name) return false

    this.#current = type === 'applied' ? (object.status ?? {}) : null
    this.#sync()
    return true
  }

  /** Replaces the list of configuration problems. */
  setProblems(problems: readonly Problem[]): void {
    const summary = formatConfigErrorSummary(problems)
    if (summary === this.#summary) return

    this.#summary = summary
    this.#sync()
  }

  /**
   * Replaces the access problems. They are written even before `start`, because an access problem may keep `start` from
   * ever being called.
   */
  setAccessProblems(problems: readonly AccessProblem[]): void {
    if (problems === this.#accessProblems) return

    this.#accessProblems = problems
    this.#sync({ isUrgent: true })
  }

  /**
   * Replaces the findings (at most one per code) and the additional status fields of a topic. The node checks use the
   * default topic, and each other component has a separate one.
   */
  setFindings<Fields extends StatusFields>(
    findings: readonly Finding[],
    topic = 'node',
    fields?: ExactStatus<Fields>,
  ): void {
    this.#findings.set(topic, findings)
    this.#fields.set(topic, fields ?? {})
    this.#sync()
  }

  /** Sets the networks that this speaker reports and the external hosts found in them. */
  setNetworkInfo(networkInfo: NodeNetworkInfo): void {
    if (isDeepStrictEqual(networkInfo, this.#networkInfo)) return

    // The controller delays allocations from a new pool until it reads that the pool has been probed.
    const isAwaited = networkInfo.probedPools.some((id) => !this.#networkInfo.probedPools.includes(id))
    this.#networkInfo = networkInfo
    this.#sync({ isUrgent: isAwaited })
  }

  /**
   * Sets what the drained node still announces, or null if it is not drained. `kubectl metallb drain` relies solely on
   * this status.
   */
  setDrainResult(result: DrainResult | null): void {
    const isDrained = result !== null
    const wasDrained = this.#drained !== null
    if (isDrained) this.#isUndrained = false
    else if (wasDrained) this.#isUndrained = true

    this.#drained = result
    this.#sync()
  }

  /**
   * Records whether the Node is drained and cordoned, so that a forgotten `undrain` can be reported. `drain` is the
   * value of the drain annotation, which identifies one drain request, or null if the Node has none.
   */
  setNode({ drain: drainId, cordoned }: Pick<Node, 'drain' | 'cordoned'>): void {
    const before = this.#node
    if (before?.drain === drainId && before.cordoned === cordoned) return

    // A cordon is remembered for the rest of its drain, even after the Node has been uncordoned.
    const isDrainRequested = drainId !== null
    const isNewDrain = before !== null && before.drain !== drainId
    if (!isDrainRequested || isNewDrain) this.#wasCordoned = false
    if (isDrainRequested && cordoned) this.#wasCordoned = true

    this.#node = { drain: drainId, cordoned }
    this.#sync()
  }

  /** Enables writes. Must be called after the existing object has been read. */
  start(): void {
    this.#isStarted = true
    this.#sync()
  }

  /** Returns the last status, which says that the speaker has stopped. Returns null if it has never reported. */
  buildStopWrite(): StatusWrite | null {
    if (!this.#isStarted || !this.#current) return null

    const { clock, namespace } = this.#options
    const others = this.#current.conditions?.filter(({ type }) => type !== STOPPED_CONDITION.type) ?? []
    const conditions = [...others, { ...STOPPED_CONDITION, lastTransitionTime: formatApiTime(clock.wallMs()) }]
    const object = { kind: 'ConfigurationState', namespace, name: this.#name } as const
    return { object, status: { ...this.#current, conditions }, annotations: {} }
  }

  #buildCordonConditions() {
    if (!this.#node || !this.#isStarted) return []

    // After a restart, only the stored condition tells whether the Node was cordoned earlier in this drain.
    this.#wasCordoned ??=
      this.#current?.conditions?.some(({ type }) => type === CORDONED_DURING_DRAIN_CONDITION) ?? false
    return this.#wasCordoned ? [buildCordonedDuringDrainCondition(this.#node.cordoned)] : []
  }

  /** Builds the status from all inputs, and writes it if it differs from the current one. */
  #sync({ isUrgent = false } = {}): void {
    const { clock, namespace, node, write } = this.#options

    // Access problems are written early, because they may be why the speaker never gets ready.
    const isConfigChecked = this.#summary !== null
    const isReady = this.#isStarted && isConfigChecked
    if (!isReady && this.#accessProblems.length === 0) return

    const findings = [...this.#findings.values()].flat()
    if (this.#drained) findings.push(createFinding('nodeDrained', this.#drained.message))

    const otherConditions = this.#buildCordonConditions()
    const topicFields = Object.fromEntries([...this.#fields.values()].flatMap((fields) => Object.entries(fields)))
    const { externalHosts, ...networkLists } = this.#networkInfo

    const status = buildConfigurationStateStatus({
      type: 'configReconcilerValid',
      summary: this.#summary ?? '',
      access: { component: 'speaker', node, problems: this.#accessProblems },
      findings,
      otherConditions: this.#isUndrained ? [...otherConditions, UNDRAINED_CONDITION] : otherConditions,
      fields: { ...topicFields, ...networkLists, externalHosts, drain: this.#drained?.status },
      currentStatus: this.#current,
      wallMs: clock.wallMs(),
    })
    if (!status) return // The status is unchanged.

    this.#current = status
    const object = { kind: 'ConfigurationState', namespace, name: this.#name } as const
    const isDrained = this.#drained !== null // `kubectl metallb drain` may be waiting for this status.

    // If a boot delay were reported late, `status --wait` would end too soon.
    const hasBootDelay = findings.some(({ code }) => code === 'bootDelay')
    write({ object, status, annotations: {} }, isUrgent || isDrained || hasBootDelay)
  }
}
