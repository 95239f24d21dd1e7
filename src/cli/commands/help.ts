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
  return [...(command.parent ? getCommandPath(command.parent) : []), command.name()]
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
      (one) => one instanceof DocumentedCommand && one.documentation.isAlpha,
    )
    return `${command.description()}${isAlpha ? '\n\nThis command is alpha: it may change in any release.' : ''}`
  }

  override subcommandTerm(command: Command): string {
    return command.name()
  }

  override optionTerm({ flags }: Option): string {
    // An optional value must be attached with an equals sign (see DocumentedCommand).
    return flags.replace(/ \[(?!.*\.\.\.)/, '[=')
  }

  override optionDescription(option: Option): string {
    const { argChoices, defaultValue, defaultValueDescription, envVar } = option
    const hasDefault = ['string', 'number'].includes(typeof defaultValue) && defaultValue !== ''
    const defaultText = defaultValueDescription ?? (hasDefault ? String(defaultValue) : undefined)
    const notes = [
      ...(argChoices ? [`one of: ${argChoices.join(', ')}`] : []),
      ...(option.mandatory ? ['required'] : []),
      ...(defaultText === undefined ? [] : [`default: ${defaultText}`]),
      ...(envVar === undefined ? [] : [`environment: ${envVar}`]),
    ]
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
    return [
      super.formatHelp(command, withoutFlags),
      ...this.#formatFlags(command.parent ? 'Flags:' : 'Global flags:', this.visibleOptions(command)),
      ...this.#formatFlags('Global flags:', this.visibleGlobalOptions(command)),
      ...(examples.length > 0 ? [`Examples:\n${examples.join('\n')}`] : []),
      `Exit status:\n${this.#indent(documentation?.exitStatus ?? DEFAULT_EXIT_STATUS, '  ')}\n`,
      ...(command.commands.length > 0 ? [`Use "${path} <command> --help" for more information.\n`] : []),
    ].join('\n')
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
