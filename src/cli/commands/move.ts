// SPDX-License-Identifier: Apache-2.0
/** Defines the command that moves an address between Services. */
import type { MoveOptions } from '../move/main.ts'
import {
  type CommandHelp,
  createDryRunOption,
  createDurationOption,
  DocumentedCommand,
  runOperatorCommand,
} from './define-command.ts'

const MOVE_HELP: CommandHelp = {
  summary: 'Move the address of one Service to another',
  isAlpha: true,
  description:
    'Give the addresses of the source Service to the target Service, and reserve them for it with an ' +
    'AddressReservation. The target gives up its own addresses. The source may already be deleted, if its address ' +
    'is still retained or reserved.\n\n' +
    'Without --force, the command refuses a target that lacks a port of the source, has no ready endpoint of an IP ' +
    'family that moves, or seems to belong to another load balancer. It requests nothing unless a controller leads, ' +
    'and withdraws a request that the controller rejects.\n\n' +
    'If the command is interrupted or times out, the request stays, and a controller can carry it out at any time. ' +
    'Repeat the command to finish the move, or add --cancel to withdraw it. Cancelling needs no controller.',
  exitStatus:
    '0 if the address has moved or the move is cancelled, 1 if the move is refused or rejected or it is too late to ' +
    'cancel it, and 2 if it could not be requested or its result is unknown.',
  examples: [
    { comment: 'Move an address within a namespace', args: 'move svc/old svc/new -n shop' },
    { comment: 'Move it to another namespace', args: 'move ingress-nginx/ingress-nginx-controller edge/gateway' },
    { comment: 'Print the AddressReservation, for simulate --then', args: 'move shop/old shop/new --dry-run' },
    { comment: 'Withdraw a move that was interrupted', args: 'move shop/old shop/new --cancel' },
  ],
  completes: ['service'],
}

export function defineMoveCommands(): DocumentedCommand[] {
  const move = new DocumentedCommand('move', MOVE_HELP)
    .argument('<source>', 'Service that has the address, as NAME, svc/NAME or NAMESPACE/NAME')
    .argument('<target>', 'Service that gets the address')
    .option('--force', 'move the address even if clients would fail at the target')
    .option('--cancel', 'withdraw a move between these Services that is still pending')
    .addOption(createDurationOption('--timeout <duration>', 'how long to wait for the controller', '60s'))
    .addOption(createDryRunOption('check the target and print the AddressReservation without storing it'))

  move.action((source: string, target: string, options: MoveOptions) =>
    runOperatorCommand(move, async (context) => {
      const { runMove } = await import('../move/main.ts')
      return runMove(context, { source, target }, options)
    }),
  )
  return [move]
}
