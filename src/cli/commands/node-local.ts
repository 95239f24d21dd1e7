// SPDX-License-Identifier: Apache-2.0
/**
 * Defines `vtysh`, which runs in a speaker's container or on its host. The kubectl plugin does not list such commands.
 */
import { type Command, Option } from 'commander'
import type { VtyshOptions } from '../vtysh/main.ts'
import { appendValue, DocumentedCommand, runCommand } from './define-command.ts'

export function defineVtyshCommand(): DocumentedCommand {
  return new DocumentedCommand('vtysh', {
    summary: "Run a subset of FRR's vtysh commands",
    description: "Run FRR's show commands for BGP and BFD against the local speaker. There is no interactive mode.",
    exitStatus: '0 on success, 1 if a command fails, as in FRR, 2 for invalid arguments.',
    examples: [{ comment: 'List the BGP sessions of this node', args: 'vtysh -c "show bgp summary"' }],
    globalFlags: [],
  })
    .option('-c, --command <command>', 'command to run; may be repeated', appendValue, [])
    .addOption(
      new Option('--run-dir <directory>', "directory that contains the daemon's admin socket")
        .default('/run/metallb')
        .env('METALLB_RUN_DIR'),
    )
    .action((options: VtyshOptions, command: Command) =>
      runCommand(command, async ({ io }) => {
        const { main } = await import('../vtysh/main.ts')
        return main(io, options)
      }),
    )
}
