// SPDX-License-Identifier: Apache-2.0
/** Defines the commands that move announcements off a node and back. */
import type { Command } from 'commander'
import type { FailbackOptions } from '../drain/failback.ts'
import type { DrainOptions } from '../drain/main.ts'
import { createDryRunOption, createDurationOption, DocumentedCommand, runCommand } from './define-command.ts'

export function defineNodeCommands(): DocumentedCommand[] {
  return [defineDrainCommand(), defineUndrainCommand(), defineFailbackCommand()]
}

function defineDrainCommand(): DocumentedCommand {
  return new DocumentedCommand('drain', {
    summary: "Move a node's announcements to other nodes before maintenance",
    description:
      'Set the annotation metallb.io/drain on a node, wait until its speaker has handed over, and print what became ' +
      'of each Service. A Service that no other node can announce stays on the node.\n\n' +
      'If another node is in its boot delay, first wait up to 45 s for that delay to end. --timeout does not cover ' +
      'this wait.\n\n' +
      'Before the drain, probe through the nodes that would take over the Layer 2 addresses. If a Service fails there ' +
      'but works now, change nothing. If it cannot probe, for example without a controller, print a warning and ' +
      'continue.\n\n' +
      'With connection forwarding, also print how many open connections still pass through the node.\n\n' +
      'The node stays drained until you run undrain, even if this command is interrupted or times out.',
    exitStatus:
      '0 if the node announces nothing, 1 if the probe fails, a Service stays or connections outlast ' +
      '--wait-for-connections, and 2 if the speaker did not confirm the drain or cannot count the connections to wait for.',
    examples: [
      { comment: 'Drain a node before a reboot', args: "drain worker-1 --reason 'new kernel'" },
      { comment: 'Also wait for its open connections', args: 'drain node/worker-1 --wait-for-connections 10m' },
      { comment: 'List what the node announces, and change nothing', args: 'drain worker-1 --dry-run' },
    ],
    completes: ['node'],
  })
    .argument('<node...>', 'one node, as NAME or node/NAME') // Variadic, to accept the two words `node NAME`.
    .usage('[options] <node>')
    .option('--reason <text>', 'reason to record in the annotation')
    .option('--force', 'drain even if clients would fail at the node that takes over')
    .addOption(createDurationOption('--timeout <duration>', 'how long to wait for the speaker', '60s'))
    .addOption(
      createDurationOption('--wait-for-connections <duration>', 'how long to wait for open connections to end'),
    )
    .addOption(createDryRunOption('only probe, and list what the node announces'))
    .action((args: string[], options: DrainOptions, command: Command) =>
      runCommand(command, async (context) => {
        const { runDrain } = await import('../drain/main.ts')
        return runDrain(context, args, options)
      }),
    )
}

function defineUndrainCommand(): DocumentedCommand {
  return new DocumentedCommand('undrain', {
    summary: 'Let a drained node announce again',
    description:
      'Remove the annotation metallb.io/drain from a node. Its speaker then takes its addresses back. The command ' +
      'does not wait for that, so it also works while the node is still down.',
    examples: [{ comment: 'End the maintenance of a node', args: 'undrain worker-1' }],
    completes: ['node'],
  })
    .argument('<node...>', 'one node, as NAME or node/NAME') // Variadic, to accept the two words `node NAME`.
    .usage('[options] <node>')
    .addOption(createDryRunOption('only print whether the node would be undrained'))
    .action((args: string[], options: Pick<DrainOptions, 'dryRun'>, command: Command) =>
      runCommand(command, async (context) => {
        const { runUndrain } = await import('../drain/main.ts')
        return runUndrain(context, args, options)
      }),
    )
}

function defineFailbackCommand(): DocumentedCommand {
  return new DocumentedCommand('failback', {
    summary: 'Return Layer 2 addresses to nodes that have rejoined',
    description:
      'With --l2-failback, a node that rejoins leaves its Layer 2 addresses on other nodes. This command lets it ' +
      'take them back now, and waits until its speaker confirms that. Nodes without a pending failback are not changed.',
    exitStatus: '0 if none of the nodes has a pending failback afterwards, and 2 if a speaker did not confirm it.',
    examples: [
      { comment: 'Return the addresses of one node', args: 'failback worker-1' },
      { comment: 'Spread the addresses again after a rolling update', args: 'failback --all' },
    ],
    completes: ['node'],
  })
    .argument('[node...]', 'nodes, each as NAME or node/NAME')
    .option('--all', 'select every node whose failback is pending')
    .addOption(createDurationOption('--timeout <duration>', 'how long to wait for the speakers', '30s'))
    .addOption(createDryRunOption('only list the nodes that would fail back'))
    .action((args: string[], options: FailbackOptions, command: Command) =>
      runCommand(command, async (context) => {
        const { runFailback } = await import('../drain/failback.ts')
        return runFailback(context, args, options)
      }),
    )
}
