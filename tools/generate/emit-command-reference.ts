// SPDX-License-Identifier: Apache-2.0
/** Generates docs/reference/commands.md from the CLI's command definitions, which `--help` also shows. */
import type { Command, Option } from 'commander'
import { DocumentedCommand } from '../../src/cli/commands/define-command.ts'
import { CommandHelpFormatter, DEFAULT_EXIT_STATUS, getCommandPath } from '../../src/cli/commands/help.ts'
import { createProgram, listCommands, PLUGIN_NAME } from '../../src/cli/commands/program.ts'

const LINE_WIDTH_COLUMNS = 130
const help = new CommandHelpFormatter()

const INTRODUCTION = `# Commands

<!-- Generated from src/cli/commands/ and src/features/ by tools/generate/generate.ts: do not edit. Change the definitions and run \`make generate\`. -->

One program serves as \`metallb\` and as the kubectl plugin \`kubectl metallb\`. [Install it](../guides/install-cli.md), or run
it in a container of the controller or the speaker. \`--help\` shows the same text as this page. The daemons have
[their own flags](flags.md).
`

/** Returns the content of docs/reference/commands.md. */
export function emitCommandReference(): string {
  const plugin = createProgram(PLUGIN_NAME)
  const inPlugin = new Map(help.visibleCommands(plugin).map((command) => [command.name(), command]))
  const commands = createProgram('metallb').commands.map((command) => inPlugin.get(command.name()) ?? command)

  const index = [...Map.groupBy(commands, (command) => command.helpGroup())].map(([heading, group]) =>
    renderTable(
      [heading.replace(/:$/, ''), 'purpose'],
      group.flatMap(listCommands).map((command) => [renderLink(command), escapeText(command.summary())]),
    ),
  )

  return [
    INTRODUCTION,
    ...index,
    '## Global flags\n\nThese flags may stand before or after the command.\n',
    renderTable(['flag', 'meaning'], plugin.options.map(renderOption)),
    `## Exit status\n\n${wrap(`Unless its section says otherwise, a command exits with ${DEFAULT_EXIT_STATUS}`)}`,
    ...commands.flatMap(listCommands).map(renderCommand),
  ].join('\n')
}

function renderCommand(command: Command): string {
  const { examples = [], exitStatus } = command instanceof DocumentedCommand ? command.documentation : {}
  const [program = '', ...path] = getCommandPath(command)

  const rows = [
    ...help.visibleArguments(command).map((item) => [`\`${item.name()}\``, escapeText(help.argumentDescription(item))]),
    ...command.options.filter(({ hidden }) => !hidden).map(renderOption),
  ]
  const exampleLines = examples.map(({ comment, args }) => `# ${comment}\n${program} ${args}\n`)

  return [
    `${'#'.repeat(path.length + 1)} ${path.join(' ')}\n`,
    `\`\`\`text\n${help.commandUsage(command)}\n\`\`\`\n`,
    wrap(help.commandDescription(command)),
    ...(rows.length > 0 ? [renderTable(['argument or flag', 'meaning'], rows)] : []),
    ...(exitStatus === undefined ? [] : [wrap(`Exit status: ${exitStatus}`)]),
    ...(examples.length > 0 ? [`\`\`\`sh\n${exampleLines.join('\n')}\`\`\`\n`] : []),
  ].join('\n')
}

function renderLink(command: Command): string {
  const path = getCommandPath(command).slice(1)
  return `[\`${path.join(' ')}\`](#${path.join('-')})`
}

function renderOption(option: Option): string[] {
  return [`\`${help.optionTerm(option)}\``, escapeText(help.optionDescription(option))]
}

function renderTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return `${renderRow(header)}|---|---|\n${rows.map(renderRow).join('')}`
}

function renderRow(cells: readonly string[]): string {
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`
}

function wrap(text: string): string {
  return `${help.boxWrap(escapeText(text), LINE_WIDTH_COLUMNS)}\n`
}

/** Escapes the characters that Markdown would interpret, except in code spans. */
function escapeText(text: string): string {
  return text.replaceAll(/`[^`]*`|[<*]/g, (found) => (found.length === 1 ? `\\${found}` : found))
}
