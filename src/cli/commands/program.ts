// SPDX-License-Identifier: Apache-2.0
/** Assembles the CLI from its command definitions. Implementations are imported on demand, so that `--help` is fast. */
import { Command, Option } from 'commander'
import { createDurationOption, DocumentedCommand } from './define-command.ts'
import { defineDiagnosticCommands } from './diagnostics.ts'
import { defineFleetMembershipCommands } from './fleet-membership.ts'
import { defineFleetTrafficCommands } from './fleet-traffic.ts'
import { defineLiveCommands } from './live.ts'
import { defineMoveCommands } from './move.ts'
import { defineNodeCommands } from './node.ts'
import { defineRevertCommands } from './revert.ts'

/** Creates the command tree. `name` is `metallb` or `kubectl metallb`. */
export function createProgram(name: string): Command {
  const fleet = new DocumentedCommand('fleet', {
    summary: 'Manage several clusters that serve the same GlobalServices',
    description: 'Manage several clusters that serve the same GlobalServices.',
    examples: [],
  })
  for (const command of [...defineFleetMembershipCommands(), ...defineFleetTrafficCommands()]) fleet.addCommand(command)
  const program = new Command(name)
    .option('--kubeconfig <file>', 'path of the kubeconfig file')
    .option('--context <name>', 'kubeconfig context to use')
    .option('--as <user>', 'user to impersonate')
    .option('--as-group <group>', 'group to impersonate; may be repeated', (group, all: string[] = []) => [
      ...all,
      group,
    ])
    .addOption(createDurationOption('--request-timeout <duration>', 'timeout of each API request'))
    .option('-n, --namespace <name>', "namespace of the named object (default: the context's namespace)")
    .addOption(
      new Option('--metallb-namespace <name>', 'namespace of the installation (default: discovered)').env(
        'METALLB_NAMESPACE',
      ),
    )
  const commands = [
    ...defineDiagnosticCommands(),
    ...defineLiveCommands(),
    ...defineNodeCommands(),
    ...defineMoveCommands(),
    ...defineRevertCommands(),
    fleet,
  ]
  for (const command of commands) program.addCommand(command)
  const setExitStatus = (command: Command): void => {
    command.exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    for (const child of command.commands) setExitStatus(child)
  }
  setExitStatus(program)
  return program
}
