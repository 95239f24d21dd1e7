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
    // commander puts "Usage: " before the first line, so the other lines are indented by as much.
    const prefixColumns = 'Usage: '.length
    const wrapped = this.boxWrap(usage, HELP_WIDTH_COLUMNS - prefixColumns)
    return wrapped.replaceAll('\n', `\n${' '.repeat(prefixColumns)}`)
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

  /** Returns the whole help: usage, description and subcommands, and then flags, examples and the exit status. */
  override formatHelp(command: Command, helper: Help): string {
    // commander would list the flags before the commands, and indent both for the longest flag. It therefore formats
    // only the first part, with a helper that hides all flags.
    const helperWithoutFlags: Help = Object.create(helper)
    helperWithoutFlags.visibleOptions = () => []
    helperWithoutFlags.visibleGlobalOptions = () => []

    // The flags of the program itself are the global flags.
    const ownFlagsTitle = command.parent ? 'Flags:' : 'Global flags:'
    const sections = [
      super.formatHelp(command, helperWithoutFlags),
      ...this.#formatFlags(ownFlagsTitle, this.visibleOptions(command)),
      ...this.#formatFlags('Global flags:', this.visibleGlobalOptions(command)),
    ]

    const documentation = command instanceof DocumentedCommand ? command.documentation : undefined
    const path = getCommandPath(command)
    const [program = ''] = path
    const examples = (documentation?.examples ?? []).map(({ comment, args }) => {
      const commentLines = this.#indent(comment, '  # ')
      const commandLines = wrapCommandLine(`${program} ${args}`)
      return `${commentLines}\n${commandLines}\n`
    })
    if (examples.length > 0) sections.push(`Examples:\n${examples.join('\n')}`)

    const exitStatus = this.#indent(documentation?.exitStatus ?? DEFAULT_EXIT_STATUS, '  ')
    sections.push(`Exit status:\n${exitStatus}\n`)

    if (command.commands.length > 0) sections.push(`Use "${path.join(' ')} <command> --help" for more information.\n`)
    return sections.join('\n')
  }

  #formatFlags(title: string, options: readonly Option[]): string[] {
    const width = Math.max(...options.map((option) => this.optionTerm(option).length))
    const rows = options.map((option) =>
      this.formatItem(this.optionTerm(option), width, this.optionDescription(option), this),
    )
    return this.formatItemList(title, rows, this)
  }

  /** Wraps text to the width of the help, and puts `prefix` before each line that is not empty. */
  #indent(text: string, prefix: string): string {
    return this.boxWrap(text, HELP_WIDTH_COLUMNS - prefix.length).replaceAll(/^(?=.)/gm, prefix)
  }
}

/** Indents a command line and breaks it with backslashes between its arguments. Quoted arguments stay in one piece. */
function wrapCommandLine(line: string): string {
  const words = line.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []

  const lines: string[] = []
  let indent = '  '
  let lineWords: string[] = []
  const formatLine = (parts: readonly string[]): string => `${indent}${parts.join(' ')}`

  for (const word of words) {
    const columnsWithWord = formatLine([...lineWords, word, '\\']).length
    if (columnsWithWord > HELP_WIDTH_COLUMNS) {
      lines.push(formatLine([...lineWords, '\\']))
      indent = '    '
      lineWords = []
    }
    lineWords.push(word)
  }
  return [...lines, formatLine(lineWords)].join('\n')
}
