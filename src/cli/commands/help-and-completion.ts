// SPDX-License-Identifier: Apache-2.0
/** Defines `help` and `completion`, which describe the CLI itself. */
import { Argument, type Command } from 'commander'
import { COMPLETION_SCRIPTS } from '../completion/shell-scripts.ts'
import { EXIT_CODE } from '../exit-codes-and-output.ts'
import { DocumentedCommand, findSubcommand, runCommand } from './define-command.ts'

/** Defines `help`. commander's own help command does not descend into subcommands such as `fleet status`. */
export function defineHelpCommand(): DocumentedCommand {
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
      for (const name of names)
        command = findSubcommand(command, name) ?? command.error(`error: unknown command '${name}'`)
      command.outputHelp()
    })
}

/** Defines `completion`, which only `metallb` needs: kubectl completes the arguments of its plugins itself. */
export function defineCompletionCommand(): DocumentedCommand {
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
