// SPDX-License-Identifier: Apache-2.0
/** Moves one GlobalService for `fleet switch`, either completely or not at all. */

import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import type { NamespacedName } from '../../../cli/object-arguments.ts'
import { pollUntil } from '../../../cli/poll.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { isClusterDrained, SWITCHED_TO_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { describeExpectedError, type FleetMember } from './fleet-members.ts'
import { annotateGlobalService, formatOutcomeLine, getGlobalService } from './global-services.ts'
import { isServedOnlyBy, type SwitchMove } from './switch-plan.ts'

export type SwitchSession = Readonly<{
  context: CommandContext
  members: readonly FleetMember[]
  /** Time limit for each GlobalService. */
  timeoutMs: number
  signal: AbortSignal
}>

type MoveCluster = SwitchMove['clusters'][number] & Readonly<{ api: KubeApi }>
/** Why a move ended early. */
type MoveFailure = Readonly<{ exitStatus: number; reason: string }>

const POLL_INTERVAL_MS = 300
const INTERRUPTED: MoveFailure = { exitStatus: EXIT_CODE.fatal, reason: 'interrupted' }

export class GlobalServiceMover {
  readonly #session: SwitchSession
  readonly #move: SwitchMove
  readonly #key: string
  readonly #name: NamespacedName
  readonly #clusters: readonly MoveCluster[]
  readonly #deadlineMs: number
  /** The clusters whose annotation may have changed, in the order of their first write. */
  readonly #changed = new Set<MoveCluster>()
  #lastMessage = ''

  constructor(session: SwitchSession, move: SwitchMove & Readonly<{ key: string }>) {
    this.#session = session
    this.#move = move
    this.#key = move.key
    this.#name = splitKey(move.key)
    this.#clusters = move.clusters.flatMap((one) =>
      session.members.flatMap(({ name, cluster }) => (name === one.name ? { ...one, api: cluster.api } : [])),
    )
    this.#deadlineMs = session.context.clock.monotonicMs() + session.timeoutMs
  }

  /** Sends the annotations to the API servers as a dry run. Throws KubeError. */
  async validate(): Promise<void> {
    for (const cluster of this.#clusters) await this.#annotate(cluster, this.#getWantedValue(cluster), 'server')
  }

  /** Moves the GlobalService, prints the result and returns the exit status. Any failure restores the annotations. */
  async run(): Promise<number> {
    const { io } = this.#session.context
    const failure = await this.#apply().catch((error: unknown) => ({ error }))
    if (failure === null) {
      io.print(formatOutcomeLine('moved', this.#key, this.#lastMessage))
      return EXIT_CODE.ok
    }
    const unrestored = await this.#rollBack()
    const { exitStatus, reason } =
      'error' in failure ? { exitStatus: EXIT_CODE.fatal, reason: describeExpectedError(failure.error) } : failure
    io.print(formatOutcomeLine('failed', this.#key, reason))
    for (const problem of unrestored) io.print(formatOutcomeLine('failed', this.#key, problem))
    if (unrestored.length > 0) return EXIT_CODE.fatal
    if (this.#changed.size > 0) io.print(formatOutcomeLine('restored', this.#key, 'its annotations are as before'))
    return exitStatus
  }

  async #apply(): Promise<MoveFailure | null> {
    const { target, isPreferredTarget } = this.#move
    const all = this.#clusters
    const steps = [
      ...all.map((cluster) => ({ cluster, value: this.#getWantedValue(cluster), servedBy: null })),
      ...all.map((cluster) => ({ cluster, value: null, servedBy: target })),
      ...(isPreferredTarget ? all : []).map((cluster) => ({ cluster, value: '', servedBy: target })),
    ]
    for (const { cluster, value, servedBy } of steps) {
      if (this.#session.signal.aborted) return INTERRUPTED
      if (value !== null) {
        // A write whose response is lost may still take effect.
        this.#changed.add(cluster)
        await this.#annotate(cluster, value, 'none')
      }
      const failure = await this.#waitForStatus(cluster, servedBy)
      if (failure) return failure
    }
    return null
  }

  /** Waits until a cluster's status reflects its annotations and, unless that is null, only `servedBy` serves. */
  async #waitForStatus({ name, api }: MoveCluster, servedBy: string | null): Promise<MoveFailure | null> {
    const { context, signal, timeoutMs } = this.#session
    const { clock, io } = context
    io.showProgress(`Moving ${this.#key}`)
    const poll = { clock, signal, timeoutMs: this.#deadlineMs - clock.monotonicMs(), intervalMs: POLL_INTERVAL_MS }
    const { outcome } = await pollUntil(poll, async () => {
      try {
        const copy = await getGlobalService(api, this.#name)
        this.#lastMessage = copy?.status?.message ?? 'the GlobalService or its status is missing'
        const isApplied = copy?.status?.isDrained === isClusterDrained(copy?.annotations ?? {}, name)
        return isApplied && (servedBy === null || isServedOnlyBy(copy.status, servedBy)) ? true : undefined
      } catch (error) {
        this.#lastMessage = describeExpectedError(error)
        return undefined
      }
    })
    if (outcome !== 'timeout') return outcome === 'done' ? null : INTERRUPTED
    const reason = `timed out after ${timeoutMs / 1000} s waiting for cluster ${name}: ${this.#lastMessage}`
    return { exitStatus: EXIT_CODE.problemsFound, reason }
  }

  /** Restores the annotations in reverse order. Returns a message for each cluster in which that failed. */
  async #rollBack(): Promise<readonly string[]> {
    const problems: string[] = []
    for (const cluster of [...this.#changed].toReversed()) {
      try {
        await this.#annotate(cluster, cluster.previous, 'none')
      } catch (error) {
        const cause = describeExpectedError(error)
        problems.push(`cannot restore the annotation ${SWITCHED_TO_ANNOTATION} in cluster ${cluster.name}: ${cause}`)
      }
    }
    return problems
  }

  #getWantedValue({ name }: MoveCluster): string {
    return name === this.#move.target ? '' : (this.#move.target ?? '')
  }

  async #annotate({ api }: MoveCluster, value: string, dryRun: DryRunMode): Promise<void> {
    await annotateGlobalService(api, this.#name, { annotation: SWITCHED_TO_ANNOTATION, value, dryRun })
  }
}

/** Splits a validated `namespace/name`. */
export function splitKey(key: string): NamespacedName {
  const [namespace = '', name = ''] = key.split('/')
  return { namespace, name }
}
