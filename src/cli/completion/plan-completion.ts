// SPDX-License-Identifier: Apache-2.0
/** Decides from the command definitions what can follow the words of a command line. */
import type { Command, Option } from 'commander'
import { type CompletionKind, DocumentedCommand, findSubcommand } from '../commands/define-command.ts'

export type Candidate = Readonly<{ value: string; description?: string }>
export type NameKind = CompletionKind | 'namespace'

export type CompletionPlan = Readonly<{
  command: Command
  /** The text to complete: the final argument, or its part after `--flag=`. */
  prefix: string
  /** Candidates that the definitions contain. They are not yet filtered by `prefix`. */
  candidates: readonly Candidate[]
  /** Kind of the names that are candidates too. */
  names?: NameKind | undefined
}>

/** Maps a kind argument, such as `svc` in `explain svc NAME`, to the kind of the next argument. Plurals count too. */
const KIND_ARGUMENTS: ReadonlyMap<string, NameKind> = new Map([
  ['service', 'service'],
  ['svc', 'service'],
  ['pool', 'pool'],
  ['peer', 'peer'],
  ['node', 'node'],
])

/** The kinds of flag values, by the flag's name or by the name of its placeholder. */
const FLAG_VALUE_KINDS: ReadonlyMap<string, NameKind> = new Map([
  ['context', 'context'],
  ['contexts', 'context'],
  ['namespace', 'namespace'],
  ['metallb-namespace', 'namespace'],
  ['node', 'node'],
  ['file', 'file'],
  ['path', 'file'],
  ['directory', 'file'],
])

/** Plans the completion of the last of `words`, which is empty if the cursor follows a space. */
export function planCompletion(program: Command, words: readonly string[]): CompletionPlan {
  const prefix = words.at(-1) ?? ''
  const { command, positionals, pendingOption } = scanWords(program, words.slice(0, -1))

  // The word is the value of the preceding flag, as in `--context pr`.
  if (pendingOption) return { command, prefix, ...planFlagValue(pendingOption) }

  // The word is a flag with an attached value, as in `--context=pr`.
  const [, flag, value = ''] = /^(-[^=]+)=(.*)$/.exec(prefix) ?? []
  if (flag !== undefined) return { command, prefix: value, ...planFlagValue(findOption(command, flag)) }

  // The word is a subcommand or a positional argument.
  if (!prefix.startsWith('-')) return { command, prefix, ...planArgument(command, positionals) }

  // The word is the name of a flag.
  const help = command.createHelp()
  const options = [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)]
  return {
    command,
    prefix,
    candidates: options.flatMap(({ long, description }) => (long ? { value: long, description } : [])),
  }
}

// Finds the command that the words name, its positional arguments, and the flag that still waits for its value.
function scanWords(program: Command, words: readonly string[]) {
  let command = program
  let pendingOption: Option | undefined
  const positionals: string[] = []

  for (const word of words) {
    if (pendingOption) {
      // This word is the flag's value.
      pendingOption = undefined
      continue
    }
    if (/^-./.test(word)) {
      const option = findOption(command, word)
      // In commander, `required` means that the flag takes a value.
      pendingOption = option?.required ? option : undefined
      continue
    }

    // `help COMMAND` is completed like `COMMAND`.
    if (command === program && word === 'help') continue

    const subcommand = positionals.length === 0 ? findSubcommand(command, word) : undefined
    if (subcommand) command = subcommand
    else positionals.push(word)
  }

  return { command, positionals, pendingOption }
}

function findOption(command: Command | null, flag: string): Option | undefined {
  if (!command) return undefined
  return command.options.find(({ long, short }) => flag === long || flag === short) ?? findOption(command.parent, flag)
}

function planFlagValue(option: Option | undefined): Pick<CompletionPlan, 'candidates' | 'names'> {
  const [, placeholder = ''] = /<(\w+)/.exec(option?.flags ?? '') ?? []
  return {
    candidates: (option?.argChoices ?? []).map((value) => ({ value })),
    names: FLAG_VALUE_KINDS.get(option?.name() ?? '') ?? FLAG_VALUE_KINDS.get(placeholder),
  }
}

/** Plans the completion of the positional argument that follows `positionals`: fixed words, and names of objects. */
function planArgument(command: Command, positionals: readonly string[]): Pick<CompletionPlan, 'candidates' | 'names'> {
  const { registeredArguments } = command
  const last = registeredArguments.at(-1)
  const argument = registeredArguments[positionals.length] ?? (last?.variadic ? last : undefined)
  const { completes = [], kindArguments = [] } = command instanceof DocumentedCommand ? command.documentation : {}

  const isFirst = positionals.length === 0
  const subcommands = isFirst ? command.createHelp().visibleCommands(command) : []
  const choices = argument?.argChoices ?? (isFirst ? kindArguments : [])
  const candidates = [
    ...subcommands.map((subcommand) => ({ value: subcommand.name(), description: subcommand.summary() })),
    ...choices.map((value) => ({ value })),
  ]

  const acceptsNames = argument !== undefined && !argument.argChoices
  if (!acceptsNames) return { candidates }

  // In a command such as `explain KIND NAME`, the first argument selects the names that complete the second.
  if (kindArguments.length > 0) {
    const isSecond = positionals.length === 1
    const singularKind = positionals[0]?.replace(/s$/, '') ?? ''
    return { candidates, names: isSecond ? KIND_ARGUMENTS.get(singularKind) : undefined }
  }

  // The last entry of `completes` also applies to further arguments.
  return { candidates, names: completes[positionals.length] ?? completes.at(-1) }
}
