// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `failback`. With `--l2-failback`, a node that has rejoined waits before it takes its Layer 2 addresses
 * back, and its failback is "pending" during that hold-down. This command ends the hold-down.
 */

import { formatList } from '../../model/message-format.ts'
import { FAILBACK_ANNOTATION } from '../../model/node/node.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { CommandContext } from '../command-context.ts'
import type { DryRunMode } from '../commands/define-command.ts'
import { createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { joinKindAndName, NODE_KIND_NAMES, parseNodeName } from '../object-arguments.ts'
import { pollUntil } from '../poll.ts'
import { annotateNode } from './drain-node.ts'
import { readFindingByNode, requireSpeakerState } from './speaker-state.ts'

/** The flags of `failback`. `timeout` is in milliseconds. */
export type FailbackOptions = Readonly<{ all?: boolean; timeout: number; dryRun: DryRunMode }>

const POLL_INTERVAL_MS = 500

/** Requests the failback of the nodes that `args` names, or of all nodes, and returns the exit status. */
export async function runFailback(
  context: CommandContext,
  args: readonly string[],
  { all = false, timeout, dryRun }: FailbackOptions,
): Promise<number> {
  const { io, clock } = context
  const named = [...new Set(joinKindAndName(args, NODE_KIND_NAMES).map(parseNodeName))]
  const hasNames = named.length > 0
  if ((all && hasNames) || (!all && !hasNames)) throw createUsageError('expected either the names of nodes or --all')

  const cluster = await context.connect()
  for (const node of named) await requireSpeakerState(cluster, node)

  const isPendingByNode = await readFindingByNode(cluster, 'failbackPending')
  const candidates = all ? [...isPendingByNode.keys()] : named
  const nodes = candidates.filter((node) => isPendingByNode.get(node))

  for (const node of named) {
    if (!nodes.includes(node)) io.print(`node ${node} has no pending failback; nothing to do`)
  }
  if (all && nodes.length === 0) io.print('no speaker reports a pending failback; nothing to do')
  if (nodes.length === 0) return EXIT_CODE.ok

  const signal = context.trapInterrupts()

  // A speaker acts on each new value of the annotation.
  const change = { annotation: FAILBACK_ANNOTATION, value: new Date(clock.wallMs()).toISOString() }
  // A client-side dry run sends nothing. A server-side dry run has the API server validate the writes.
  if (dryRun !== 'client') {
    for (const [index, node] of nodes.entries()) {
      await annotateNode(cluster, { ...change, node, isDryRun: dryRun === 'server' }).catch((error: unknown) => {
        if (dryRun === 'none') reportFailedRequest(context, nodes, index)
        throw error
      })
    }
  }

  if (dryRun === 'none') return await waitForFailback(context, cluster, { nodes, timeoutMs: timeout, signal })
  for (const node of nodes) io.print(`node ${node} would fail back (dry run)`)
  return EXIT_CODE.ok
}

/** Says which nodes have got the request and which may not, after the write to `nodes[index]` has failed. */
function reportFailedRequest({ io, formatCommand }: CommandContext, nodes: readonly string[], index: number): void {
  if (index > 0) io.warn(`The failback of ${formatList(nodes.slice(0, index))} has been requested.`)
  const remaining = nodes.slice(index)
  io.warn(`The failback of ${formatList(remaining)} may not have been requested.`)
  io.warn(`To request it again, run: ${formatCommand('failback', ...remaining)}`)
}

/** Waits until the speaker of each node no longer reports a pending failback, and returns the exit status. */
async function waitForFailback(
  { io, clock, formatCommand }: CommandContext,
  cluster: Cluster,
  { nodes, ...wait }: Readonly<{ nodes: readonly string[]; timeoutMs: number; signal: AbortSignal }>,
): Promise<number> {
  const waiting = new Set(nodes)
  const { outcome } = await pollUntil({ ...wait, clock, intervalMs: POLL_INTERVAL_MS }, async () => {
    const isPendingByNode = await readFindingByNode(cluster, 'failbackPending')
    for (const node of waiting) {
      // A node is absent from the map if its ConfigurationState has disappeared, which confirms nothing.
      const hasFailedBack = isPendingByNode.get(node) === false
      if (!hasFailedBack) continue

      waiting.delete(node)
      io.print(`node ${node} has failed back`)
    }

    if (waiting.size === 0) return true
    io.showProgress(`waiting for ${formatList([...waiting])} to fail back`)
    return undefined
  })

  if (outcome === 'done') return EXIT_CODE.ok
  const cause = outcome === 'timeout' ? 'timed out' : 'interrupted'
  io.warn(`error: ${cause} before ${formatList([...waiting])} confirmed the failback, which may still take place`)
  io.warn(`Check the speakers with: ${formatCommand('status')}`)
  io.warn(`To request it again, run: ${formatCommand('failback', ...waiting)}`)
  return EXIT_CODE.fatal
}
