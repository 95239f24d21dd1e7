// SPDX-License-Identifier: Apache-2.0
/** Withdraws a requested move, for `move --cancel` and after a rejection. This needs no controller. */
import { formatServiceArgument } from '../../model/message-format.ts'
import type { CommandContext } from '../command-context.ts'
import type { DryRunMode } from '../commands/define-command.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { type MoveClient, retryOnConflict } from './move-client.ts'
import type { Move } from './move-request.ts'
import { findMoveStage, hasTargetTakenOver, type MoveStage } from './plan-move.ts'

/**
 * `cancelled` means that the reservation was restored to its state before the request. `overtaken` means that the
 * reservation was restored too late: the controller had already given the address to the target. With any other
 * outcome, nothing was written.
 */
export type CancelOutcome = 'cancelled' | 'overtaken' | Exclude<MoveStage['stage'], 'requested'>

/** Cancels the move unless the controller has begun to write the Services. Throws KubeError. */
export async function cancelMove(client: MoveClient, dryRun: DryRunMode = 'none'): Promise<CancelOutcome> {
  return await retryOnConflict(async () => {
    const state = await client.readState()
    const current = findMoveStage(state)
    if (current.stage !== 'requested') return current.stage
    if (dryRun !== 'client') await client.undoRequest(current.reservation, { isDryRun: dryRun === 'server' })

    // The undo succeeds only if the reservation is unchanged. But the controller writes the Services before it updates
    // the reservation's status, so it may have given the address to the target in the meantime.
    const target = await client.readService(client.move.to)
    return hasTargetTakenOver({ ...state, target }, current.reservation.addresses) ? 'overtaken' : 'cancelled'
  })
}

/** Implements `move --cancel`, and returns the exit status. */
export async function runCancel(context: CommandContext, client: MoveClient, dryRun: DryRunMode): Promise<number> {
  const { from, to } = client.move
  const outcome = await cancelMove(client, dryRun)

  if (outcome === 'none') {
    context.io.print(`no move from ${from} to ${to} is pending; nothing to do`)
    return EXIT_CODE.ok
  }

  if (outcome === 'cancelled') {
    const result = dryRun === 'none' ? 'is cancelled' : 'would be cancelled (dry run)'
    context.io.print(`the move from ${from} to ${to} ${result}`)
    return EXIT_CODE.ok
  }

  reportTooLate(context, client.move, outcome)
  return EXIT_CODE.problemsFound
}

/** Says that a move can no longer be cancelled, and how to get the address back. */
export function reportTooLate(
  context: CommandContext,
  { from, to }: Move,
  outcome: 'started' | 'completed' | 'overtaken',
): void {
  const { io } = context
  const progress = outcome === 'started' ? 'begun to move' : 'already moved'
  io.warn(`error: the move cannot be cancelled, because the controller has ${progress} the address to ${to}`)
  if (outcome === 'started') io.warn(`To finish the move, run: ${formatMoveCommand(context, { from, to })}`)
  io.warn(`To move the address back, run: ${formatMoveCommand(context, { from: to, to: from })}`)
}

/** Formats a `move` command that the user can copy. */
export function formatMoveCommand(context: CommandContext, { from, to }: Move, ...flags: readonly string[]): string {
  return context.formatCommand('move', formatServiceArgument(from), formatServiceArgument(to), ...flags)
}
