// SPDX-License-Identifier: Apache-2.0
/** Assembles the CLI from its command definitions. Implementations are imported on demand, so that `--help` is fast. */

import { Argument, type Command, Option } from 'commander'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { COMPLETION_SCRIPTS } from '../completion/shell-scripts.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { HELP_GROUP } from '../feature.ts'
import { CLI_FEATURES } from '../features.ts'
import { defineCheckCommand } from './check.ts'
import { appendValue, createDurationOption, DocumentedCommand, findSubcommand, runCommand } from './define-command.ts'
import { defineDiagnosticCommands } from './diagnostics.ts'
import { CommandHelpFormatter, getCommandPath } from './help.ts'
import { defineHistoryCommand } from './history.ts'
import { defineLogsCommand, defineVersionCommand } from './installation.ts'
import { defineFailoverTestCommand, defineUiCommand } from './live.ts'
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
  const addGroup = (heading: string, commands: readonly Command[], { hidden = false } = {}): void => {
    for (const command of commands) program.addCommand(command.helpGroup(heading), { hidden })
  }

  const isPlugin = name === PLUGIN_NAME
  const { inspect, change, manifests, node } = HELP_GROUP

  addGroup(inspect, [
    ...defineDiagnosticCommands(),
    defineHistoryCommand(),
    defineLogsCommand(),
    defineUiCommand(),
    ...defineFeatureCommands(inspect),
  ])

  addGroup(change, [
    ...defineNodeCommands(),
    defineFailoverTestCommand(),
    ...defineMoveCommands(),
    ...defineFeatureCommands(change),
    defineUninstallCommand(),
  ])

  addGroup(manifests, [
    defineCheckCommand({ isPlugin }),
    ...defineOfflineCommands(),
    ...defineFeatureCommands(manifests),
  ])
  addGroup(node, [defineVtyshCommand(), ...defineFeatureCommands(node)], { hidden: isPlugin })
  addGroup('Daemons:', defineDaemonEntries(daemons))
  addGroup('Other commands:', [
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

/** Reports whether the arguments ask for the CLI's version. `--version` is not global, so subcommands may define it. */
export function isVersionRequest([first]: readonly string[]): boolean {
  return first === '--version' || first === '-V'
}

function defineRootCommand(name: string): Command {
  const metallbNamespace = new Option('--metallb-namespace <name>', 'namespace of the installation, if not discovered')
  return new DocumentedCommand(name, {
    summary: 'Inspect and operate metallb-ts',
    description: 'Inspect and operate metallb-ts, a load balancer for bare-metal Kubernetes.',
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
  return CLI_FEATURES.flatMap(({ commands }) => (commands?.helpGroup === heading ? commands.define(CLI_FEATURES) : []))
}

/**
 * Defines the daemons' entries in the help. src/commands.ts starts a daemon whose name is the first argument, so the
 * action of an entry runs only if a flag precedes the daemon's name.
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

/** Defines `help`. commander's own help command does not descend into subcommands such as `fleet status`. */
function defineHelpCommand(): DocumentedCommand {
  return new DocumentedCommand('help', {
    summary: 'Show the help of a command',
    description: 'Show the help of a command, like --help.',
    exitStatus: '0 on success, 2 if there is no such command.',
    examples: [{ comment: 'Show the help of simulate', args: 'help simulate' }],
    globalFlags: [],
  })
    .argument('[command...]', 'command and subcommand')
    .action((names: string[], _options: unknown, help: Command) => {
      let command = help.parent ?? help
      for (const name of names) {
        command = findSubcommand(command, name) ?? command.error(`error: unknown command '${name}'`)
      }
      command.outputHelp()
    })
}

/** Defines `completion`, which only `metallb` needs: kubectl completes the arguments of its plugins itself. */
function defineCompletionCommand(): DocumentedCommand {
  return new DocumentedCommand('completion', {
    summary: 'Print a shell completion script for metallb',
    description:
      'Print a script that completes the commands, flags and object names of metallb. To load it in bash or zsh, add ' +
      '`source <(metallb completion bash)` or `source <(metallb completion zsh)` to your profile.\n\nThe plugin ' +
      'does not have this command: kubectl completes it through kubectl_complete-metallb, if that is in your PATH.',
    exitStatus: '0 on success, 2 for an unknown shell.',
    examples: [{ comment: 'Print the script for bash', args: 'completion bash' }],
    globalFlags: [],
  })
    .addArgument(new Argument('<shell>', 'name of the shell').choices(Object.keys(COMPLETION_SCRIPTS)))
    .action((shell: keyof typeof COMPLETION_SCRIPTS, _options: unknown, command: Command) =>
      runCommand(command, ({ io }) => {
        io.write(COMPLETION_SCRIPTS[shell])
        return Promise.resolve(EXIT_CODE.ok)
      }),
    )
}

/** Applies the settings that commander does not pass on to commands that were added with `addCommand`. */
function configureCommand(command: Command): void {
  command.createHelp = () => new CommandHelpFormatter()
  command
    .helpOption('-h, --help', 'show this help')
    .helpCommand(false)
    .showHelpAfterError(`Run "${getCommandPath(command).join(' ')} --help" for usage.`)
    .configureOutput({
      writeErr(text) {
        writeTerminalSafeOutput(text, process.stderr)
      },
    })
    .exitOverride()
}
