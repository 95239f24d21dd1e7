// SPDX-License-Identifier: Apache-2.0
/**
 * Formats `--help` from the command definitions. tools/generate/emit-command-reference.ts uses the same descriptions.
 */
import { type Command, Help, type Option } from 'commander'
import { DocumentedCommand } from './define-command.ts'

const HELP_WIDTH_COLUMNS = 80

export const DEFAULT_EXIT_STATUS =
  '0 on success, 1 if a problem was found, 2 if the command could not tell, for example because of invalid arguments, ' +
  'missing permissions or an unreachable cluster.'

/** Returns the names from the program down to a command, such as `['kubectl metallb', 'fleet', 'status']`. */
export function getCommandPath(command: Command): string[] {
  const parentPath = command.parent ? getCommandPath(command.parent) : []
  return [...parentPath, command.name()]
}

/** Lays out the help of a command like that of kubectl, in at most 80 columns. */
export class CommandHelpFormatter extends Help {
  override helpWidth = HELP_WIDTH_COLUMNS
  override minWidthToWrap = 20
  override showGlobalOptions = true

  override commandUsage(command: Command): string {
    const args = command.registeredArguments.map((argument) => {
      const name = `${argument.name()}${argument.variadic ? '...' : ''}`
      return argument.required ? `<${name}>` : `[${name}]`
    })

    const isGroup = command.commands.length > 0 && args.length === 0
    const usage = [...getCommandPath(command), ...(isGroup ? ['<command>'] : args), '[flags]'].join(' ')
    return this.boxWrap(usage, HELP_WIDTH_COLUMNS - 'Usage: '.length).replaceAll('\n', '\n       ')
  }

  override commandDescription(command: Command): string {
    const isAlpha = [command, command.parent].some(
      (candidate) => candidate instanceof DocumentedCommand && candidate.documentation.isAlpha,
    )
    const alphaNotice = isAlpha ? '\n\nThis command is alpha: it may change in any release.' : ''
    return `${command.description()}${alphaNotice}`
  }

  override subcommandTerm(command: Command): string {
    return command.name()
  }

  override optionTerm({ flags }: Option): string {
    // An optional value must be attached with an equals sign (see DocumentedCommand), so `--dry-run [mode]` is shown as
    // `--dry-run[=mode]`. A variadic value, which has an ellipsis, stays as it is.
    return flags.replace(/ \[(?!.*\.\.\.)/, '[=')
  }

  override optionDescription(option: Option): string {
    const { argChoices, defaultValue, defaultValueDescription, envVar } = option
    const hasDefault = ['string', 'number'].includes(typeof defaultValue) && defaultValue !== ''
    const defaultText = defaultValueDescription ?? (hasDefault ? String(defaultValue) : undefined)

    const notes: string[] = []
    if (argChoices) notes.push(`one of: ${argChoices.join(', ')}`)
    if (option.mandatory) notes.push('required')
    if (defaultText !== undefined) notes.push(`default: ${defaultText}`)
    if (envVar !== undefined) notes.push(`environment: ${envVar}`)

    return notes.length === 0 ? option.description : `${option.description} (${notes.join('; ')})`
  }

  override visibleGlobalOptions(command: Command): Option[] {
    const names = command instanceof DocumentedCommand ? command.documentation.globalFlags : undefined
    return super.visibleGlobalOptions(command).filter(({ long = '' }) => names?.includes(long) ?? true)
  }

  override formatHelp(command: Command, helper: Help): string {
    // commander would list the flags before the commands, and indent both for the longest flag.
    const withoutFlags: Help = Object.assign(Object.create(helper), {
      visibleOptions: () => [],
      visibleGlobalOptions: () => [],
    })

    const documentation = command instanceof DocumentedCommand ? command.documentation : undefined
    const [program = ''] = getCommandPath(command)
    const examples = (documentation?.examples ?? []).map(
      ({ comment, args }) => `${this.#indent(comment, '  # ')}\n${wrapCommandLine(`${program} ${args}`)}\n`,
    )
    const path = getCommandPath(command).join(' ')

    const sections = [
      super.formatHelp(command, withoutFlags),
      ...this.#formatFlags(command.parent ? 'Flags:' : 'Global flags:', this.visibleOptions(command)),
      ...this.#formatFlags('Global flags:', this.visibleGlobalOptions(command)),
    ]
    if (examples.length > 0) sections.push(`Examples:\n${examples.join('\n')}`)
    sections.push(`Exit status:\n${this.#indent(documentation?.exitStatus ?? DEFAULT_EXIT_STATUS, '  ')}\n`)
    if (command.commands.length > 0) sections.push(`Use "${path} <command> --help" for more information.\n`)
    return sections.join('\n')
  }

  #formatFlags(title: string, options: readonly Option[]): string[] {
    const width = Math.max(...options.map((option) => this.optionTerm(option).length))
    const rows = options.map((option) =>
      this.formatItem(this.optionTerm(option), width, this.optionDescription(option), this),
    )
    return this.formatItemList(title, rows, this)
  }

  #indent(text: string, prefix: string): string {
    return this.boxWrap(text, HELP_WIDTH_COLUMNS - prefix.length).replaceAll(/^(?=.)/gm, prefix)
  }
}

/** Indents a command line and breaks it with backslashes between its arguments. Quoted arguments stay in one piece. */
function wrapCommandLine(line: string): string {
  const lines: string[] = []
  // Each word is appended after a space, so the first line is indented by two columns and the others by four.
  let current = ' '
  for (const word of line.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []) {
    if (`${current} ${word} \\`.length > HELP_WIDTH_COLUMNS) {
      lines.push(`${current} \\`)
      current = '   '
    }
    current += ` ${word}`
  }
  return [...lines, current].join('\n')
}
