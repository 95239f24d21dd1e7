// SPDX-License-Identifier: Apache-2.0
/** Implements `drain` and `undrain`. */
import { hasKubeErrorCode } from '../../kube/api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { escapeForTerminal } from '../../lib/terminal-escape.ts'
import { DRAIN_ANNOTATION } from '../../model/node/node.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { CommandContext } from '../command-context.ts'
import type { DryRunMode } from '../commands/define-command.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { CLI_FEATURES } from '../features.ts'
import { joinKindAndName, NODE_KIND_NAMES, parseNodeName } from '../object-arguments.ts'
import {
  type DrainResult,
  describeUnconfirmedDrain,
  prepareDrain,
  requestDrain,
  undrainNode,
  waitForBootDelays,
  waitForDrain,
} from './drain-node.ts'
import { reportOpenConnections } from './open-connections.ts'
import { formatAnnouncement, formatDrainOutcome, formatDrainSummary } from './outcomes.ts'
import { requireNode } from './speaker-state.ts'

/** The flags of `drain`. Durations are in milliseconds. */
export type DrainOptions = Readonly<{
  reason?: string
  force?: boolean
  timeout: number
  waitForConnections?: number
  dryRun: DryRunMode
}>

/** Keeps the annotation well below the 1,024 characters of `status.drain.id`, which repeats it. */
const MAX_REASON_LENGTH = 500

/** Drains the node that `args` names, prints what became of each announcement, and returns the exit status. */
export async function runDrain(
  context: CommandContext,
  args: readonly string[],
  options: DrainOptions,
): Promise<number> {
  const { io, formatCommand } = context
  const node = parseSingleNode(args)
  const reason = parseReason(options.reason)

  const cluster = await context.connect()
  if (options.dryRun === 'none') await waitForBootDelays(context, cluster, node)

  const before = await prepareDrain(cluster, { node })
  const announcesOverLayer2 = before.some(({ protocol }) => protocol === 'layer2')
  if (announcesOverLayer2) {
    const isApproved = await approveSuccessors(context, cluster, { ...options, node })
    if (!isApproved) return EXIT_CODE.problemsFound
  }

  if (options.dryRun !== 'none') {
    if (options.dryRun === 'server') await requestDrain(context, cluster, { node, reason, isDryRun: true })
    const announced = before.length === 0 ? 'it announces nothing' : 'it announces:'
    io.print(`node ${node} would be drained (dry run); ${announced}`)
    for (const announcement of before.map(formatAnnouncement).toSorted()) io.print(announcement)
    return EXIT_CODE.ok
  }

  const request = { node, reason, timeoutMs: options.timeout, signal: context.trapInterrupts() }
  const id = await requestDrain(context, cluster, request).catch((error: unknown) => {
    // After a timeout or a lost connection, the write may have succeeded. Other errors mean that it was rejected.
    if (hasKubeErrorCode(error, 'timeout', 'unavailable')) {
      io.warn(`The annotation ${DRAIN_ANNOTATION} may have been set on node ${node}. To drain it, repeat this command.`)
      io.warn(`To make sure that it is not drained, run: ${formatCommand('undrain', node)}`)
    }
    throw error
  })

  // The status stays `fatal` if an error is thrown, so that the `finally` block prints its hints in that case too.
  let status: number = EXIT_CODE.fatal
  try {
    const result = await waitForDrain(context, cluster, { ...request, id, before })
    status = await reportDrain(context, cluster, { ...request, result, waitMs: options.waitForConnections })
    return status
  } finally {
    if (status !== EXIT_CODE.ok) {
      io.warn(`Node ${node} keeps the annotation ${DRAIN_ANNOTATION}. To wait again, repeat this command.`)
      io.warn(`To undo the drain, run: ${formatCommand('undrain', node)}`)
    }
  }
}

/** Removes the drain annotation from the node that `args` names, and returns the exit status. */
export async function runUndrain(
  { io, connect }: CommandContext,
  args: readonly string[],
  { dryRun }: Readonly<{ dryRun: DryRunMode }>,
): Promise<number> {
  const node = parseSingleNode(args)
  const cluster = await connect()
  const object = await requireNode(cluster, node)

  if (object.metadata?.annotations?.[DRAIN_ANNOTATION] === undefined) {
    io.print(`node ${node} has no annotation ${DRAIN_ANNOTATION}; nothing to do`)
  } else {
    if (dryRun !== 'client') await undrainNode(cluster, node, { isDryRun: dryRun === 'server' })
    io.print(dryRun === 'none' ? `node ${node} undrained` : `node ${node} would be undrained (dry run)`)
  }

  if (object.spec?.unschedulable) {
    io.warn(
      `Warning: node ${node} is cordoned; a speaker with --drain-on-cordon keeps it drained until you uncordon it`,
    )
  }
  return EXIT_CODE.ok
}

/** Prints what is wrong with the nodes that would take over, and returns whether the drain may go ahead. */
async function approveSuccessors(
  { io }: CommandContext,
  cluster: Cluster,
  { node, force = false }: Readonly<{ node: string; force?: boolean }>,
): Promise<boolean> {
  const checkDrain = CLI_FEATURES.find((feature) => feature.checkDrain)?.checkDrain
  if (!checkDrain) return true

  io.showProgress(`probing through the nodes that would take over from ${node}`)
  const { problems, notChecked } = await checkDrain(cluster, node).catch((error: unknown) => {
    if (!(error instanceof OperationalError)) throw error
    return { problems: [], notChecked: [`the nodes that would take over: ${error.message}`] }
  })

  for (const text of notChecked) io.warn(`Warning: not checked: ${text}`)
  for (const problem of problems) io.warn(`${force ? 'Warning' : 'error'}: ${problem}`)

  if (problems.length === 0 || force) return true
  io.warn(`Nothing was changed, because clients would fail. To drain ${node} anyway, add --force.`)
  return false
}

/**
 * Prints the outcomes and the open connections, or an error if the speaker has not confirmed the drain. Returns the
 * exit status, which is 0 only if the node announces nothing.
 */
async function reportDrain(
  context: CommandContext,
  cluster: Cluster,
  drain: Readonly<{ node: string; result: DrainResult; waitMs: number | undefined; signal: AbortSignal }>,
): Promise<number> {
  const { node, result } = drain
  if (result.outcome !== 'drained') {
    context.io.warn(`error: ${describeUnconfirmedDrain(node, result)}`)
    return EXIT_CODE.fatal
  }

  for (const drainOutcome of result.drainOutcomes) context.io.print(formatDrainOutcome(drainOutcome))
  context.io.print(formatDrainSummary(node, result.report, result.drainOutcomes))

  const connectionStatus = await reportOpenConnections(context, cluster, drain)
  const drainStatus = result.report.remaining === 0 ? EXIT_CODE.ok : EXIT_CODE.problemsFound
  // The higher exit code is the more severe one.
  return Math.max(connectionStatus, drainStatus)
}

function parseSingleNode(args: readonly string[]): string {
  const [name, ...others] = joinKindAndName(args, NODE_KIND_NAMES)
  if (name === undefined || others.length > 0) throw createUsageError('expected exactly one node, as NAME or node/NAME')
  return parseNodeName(name)
}

function parseReason(reason: string | undefined): string {
  if (reason === undefined) return ''

  if (reason === '' || reason.includes('\n') || escapeForTerminal(reason) !== reason) {
    throw createUsageError('--reason must be one line of text without control characters')
  }
  if (reason.length > MAX_REASON_LENGTH) {
    throw createUsageError(`--reason must not be longer than ${MAX_REASON_LENGTH} characters`)
  }
  return reason
}
