// SPDX-License-Identifier: Apache-2.0
/** Implements `fleet drain` and `fleet undrain`, which set and remove an annotation on a cluster's GlobalServices. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import type { DryRunMode } from '../../../cli/commands/define-command.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { pollUntil } from '../../../cli/poll.ts'
import { ignoreNotFound } from '../../../kube/api.ts'
import { DRAIN_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { type DrainOutcome, evaluateDrain, getDrainExitStatus } from './drain-report.ts'
import { withErrorContext } from './fleet-members.ts'
import {
  assertClusterName,
  createCommandError,
  findReportedClusterName,
  formatDryRunSuffix,
  formatOutcomeLine,
  type GlobalServiceCopy,
  listGlobalServices,
  setDrainAnnotation,
} from './global-services.ts'

export type FleetDrainOptions = Readonly<{ dryRun: DryRunMode; timeout?: number }>

type DrainedCluster = Readonly<{ name: string; cluster: Cluster; copies: readonly GlobalServiceCopy[] }>

const DEFAULT_TIMEOUT_MS = 10_000
const POLL_INTERVAL_MS = 500
/** Values of the drain annotation. The empty string stands for its absence. */
const DRAIN_VALUES = { drained: 'true', absent: '' } as const

/** Drains the cluster `name`, waits until other clusters serve, and prints what became of each GlobalService. */
export async function runFleetDrain(
  context: CommandContext,
  name: string,
  { dryRun, timeout: timeoutMs = DEFAULT_TIMEOUT_MS }: FleetDrainOptions,
): Promise<number> {
  const { io, clock } = context
  const drained = await readCluster(context, name)
  const { cluster, copies } = drained

  const signal = context.trapInterrupts()
  const drainCommand = context.formatCommand('fleet', 'drain', name)
  const undrainCommand = context.formatCommand('fleet', 'undrain', name)
  const advice = `To continue, run ${drainCommand}. To undo it, run ${undrainCommand}`
  const consequence = dryRun === 'none' ? `Cluster ${name} may be partly drained. ${advice}` : 'Nothing was changed'

  await withErrorContext(
    annotateAll(drained, { value: DRAIN_VALUES.drained, dryRun }, signal),
    (cause) => `${cause}. ${consequence}`,
  )
  if (dryRun !== 'none') return printDrainPreview(context, drained, dryRun)

  io.showProgress(`Waiting for other clusters to take over from ${name}`)
  let outcomes: readonly DrainOutcome[] = []
  const checkOutcomes = async () => {
    outcomes = evaluateDrain(name, copies, await listGlobalServices(cluster.api))
    const hasAllTrafficMoved = getDrainExitStatus(outcomes) === EXIT_CODE.ok
    return hasAllTrafficMoved ? true : undefined // `pollUntil` continues while the result is undefined.
  }
  const waited = await withErrorContext(
    pollUntil({ clock, timeoutMs, intervalMs: POLL_INTERVAL_MS, signal }, checkOutcomes),
    (cause) => `${cause}. Cluster ${name} is marked as drained, but may still serve. ${advice}`,
  )

  for (const { outcome, key, message } of outcomes) io.print(formatOutcomeLine(outcome, key, message))
  if (outcomes.length === 0) io.print(`Cluster ${name} is drained. It was not serving any GlobalService`)
  if (waited.outcome !== 'done') io.warn(`Cluster ${name} remains marked as drained. ${advice}`)
  return waited.outcome === 'interrupted' ? EXIT_CODE.fatal : getDrainExitStatus(outcomes)
}

/** Ends the drain of the cluster `name`. */
export async function runFleetUndrain(
  context: CommandContext,
  name: string,
  { dryRun }: FleetDrainOptions,
): Promise<number> {
  const drained = await readCluster(context, name)
  await withErrorContext(
    annotateAll(drained, { value: DRAIN_VALUES.absent, dryRun }, context.trapInterrupts()),
    (cause) => `${cause}. Cluster ${name} may still be drained. Run the command again`,
  )

  context.io.print(`Cluster ${name} is no longer drained${formatDryRunSuffix(dryRun)}`)
  return EXIT_CODE.ok
}

async function readCluster(context: CommandContext, name: string): Promise<DrainedCluster> {
  const cluster = await context.connect()
  const copies = await listGlobalServices(cluster.api)
  assertClusterName(cluster, findReportedClusterName(cluster, copies), name)
  return { name, cluster, copies }
}

/** Sets or removes the drain annotation on each GlobalService of the cluster. Throws if the user interrupts it. */
async function annotateAll(
  { cluster, copies }: DrainedCluster,
  change: Readonly<{ value: string; dryRun: DryRunMode }>,
  signal: AbortSignal,
): Promise<void> {
  for (const copy of copies) {
    if (signal.aborted) throw createCommandError('interrupted')
    const currentValue = copy.annotations[DRAIN_ANNOTATION] ?? DRAIN_VALUES.absent
    if (currentValue === change.value) continue
    await ignoreNotFound(setDrainAnnotation(cluster.api, copy, change))
  }
}

function printDrainPreview({ io }: CommandContext, { name, copies }: DrainedCluster, dryRun: DryRunMode): number {
  for (const { key, status } of copies) {
    if (status?.serving.includes(name)) io.print(formatOutcomeLine('drain', key, status.message))
  }
  io.print(`Cluster ${name} would be drained${formatDryRunSuffix(dryRun)}`)
  return EXIT_CODE.ok
}
