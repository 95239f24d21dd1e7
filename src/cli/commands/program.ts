// SPDX-License-Identifier: Apache-2.0
/** Assembles the CLI from its command definitions. Implementations are imported on demand, so that `--help` is fast. */

import { type Command, Option } from 'commander'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { HELP_GROUP } from '../feature.ts'
import { CLI_FEATURES } from '../features.ts'
import { defineCheckCommand } from './check.ts'
import { appendValue, createDurationOption, DocumentedCommand } from './define-command.ts'
import { defineDiagnosticCommands } from './diagnostics.ts'
import { CommandHelpFormatter, getCommandPath } from './help.ts'
import { defineCompletionCommand, defineHelpCommand } from './help-and-completion.ts'
import { defineLogsCommand, defineVersionCommand } from './installation.ts'
import { defineLiveCommands } from './live.ts'
import { defineMoveCommands } from './move.ts'
import { defineNodeCommands } from './node.ts'
import { defineVtyshCommand } from './node-local.ts'
import { defineOfflineCommands } from './offline.ts'
import { defineUninstallCommand } from './uninstall.ts'

export const PLUGIN_NAME = 'kubectl metallb'

/** The daemons that the binary contains. They have their own flag parser (src/flags/). */
export type DaemonSummaries = readonly Readonly<{ name: string; description: string }>[]

/**
 * Creates the command tree. `name` is `metallb` or `kubectl metallb`. Parsing throws a CommanderError after it has
 * printed the help or a usage error, and never exits the process.
 */
export function createProgram(name: string, daemons: DaemonSummaries = []): Command {
  const program = defineRootCommand(name)
  const add = (heading: string, commands: readonly Command[], hidden = false): void => {
    for (const command of commands) program.addCommand(command.helpGroup(heading), { hidden })
  }
  const isPlugin = name === PLUGIN_NAME
  const { troubleshooting, operations, manifests, node } = HELP_GROUP
  add(troubleshooting, [
    ...defineDiagnosticCommands(),
    ...defineFeatureCommands(troubleshooting),
    ...defineLiveCommands(),
    defineLogsCommand(),
  ])
  add(operations, [
    ...defineNodeCommands(),
    ...defineMoveCommands(),
    ...defineFeatureCommands(operations),
    defineUninstallCommand(),
  ])
  for (const { helpGroup, defineCommands } of CLI_FEATURES)
    if (!Object.values(HELP_GROUP).includes(helpGroup)) add(helpGroup, defineCommands())
  add(manifests, [defineCheckCommand({ isPlugin }), ...defineOfflineCommands(), ...defineFeatureCommands(manifests)])
  add(node, [defineVtyshCommand(), ...defineFeatureCommands(node)], isPlugin)
  add('Daemons:', defineDaemonEntries(daemons))
  add('Other commands:', [
    ...(isPlugin ? [] : [defineCompletionCommand()]),
    defineVersionCommand(),
    defineHelpCommand(),
  ])
  for (const command of listCommands(program)) configureCommand(command)
  return program
}

/** Returns a command and all commands below it, in the order of the help. */
export function listCommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(listCommands)]
}

/** Returns whether the arguments ask for the CLI's version. It is not a global flag, so subcommands may use the name. */
export function isVersionRequest([first]: readonly string[]): boolean {
  return first === '--version' || first === '-V'
}

function defineRootCommand(name: string): Command {
  const metallbNamespace = new Option('--metallb-namespace <name>', 'namespace of the installation, if not discovered')
  return new DocumentedCommand(name, {
    summary: 'Inspect and operate metallb-ts',
    description:
      'Inspect and operate metallb-ts, a load balancer for bare-metal Kubernetes. The flags below are global: they may ' +
      'stand before or after the command.',
    examples: [
      { comment: 'Show what needs attention in a cluster', args: 'status --context prod' },
      { comment: 'Print the version of this program', args: '--version' },
    ],
  })
    .option('--kubeconfig <file>', 'path of the kubeconfig file')
    .option('--context <name>', 'kubeconfig context to use')
    .option('--as <user>', 'user to impersonate')
    .option('--as-group <group>', 'group to impersonate; may be repeated', appendValue)
    .addOption(createDurationOption('--request-timeout <duration>', 'timeout of each API request'))
    .option('-n, --namespace <name>', "namespace of the named object (default: the context's namespace)")
    .addOption(metallbNamespace.env('METALLB_NAMESPACE'))
}

function defineFeatureCommands(heading: string): Command[] {
  return CLI_FEATURES.flatMap(({ helpGroup, defineCommands }) => (helpGroup === heading ? defineCommands() : []))
}

/**
 * Defines the daemons' entries in the help. src/commands.ts starts a daemon whose name is the first argument, so these
 * run only if a flag precedes the name.
 */
function defineDaemonEntries(daemons: DaemonSummaries): Command[] {
  return daemons.map(({ name, description }) => {
    const entry = new DocumentedCommand(name, { summary: description, description, examples: [], globalFlags: [] })
    return entry
      .allowUnknownOption()
      .allowExcessArguments()
      .action(() => entry.error(`error: ${name} must be the first argument, followed by its flags`))
  })
}

/** Applies the settings that commander does not pass on to commands that were added with `addCommand`. */
function configureCommand(command: Command): void {
  command.createHelp = () => new CommandHelpFormatter()
  command
    .helpOption('-h, --help', 'show this help')
    .helpCommand(false)
    .showHelpAfterError(`Run "${getCommandPath(command).join(' ')} --help" for usage.`)
    .configureOutput({ writeErr: (text) => void writeTerminalSafeOutput(text, process.stderr) })
    .exitOverride()
}
