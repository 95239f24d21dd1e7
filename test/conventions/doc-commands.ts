// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the shell commands shown in Markdown documentation: each command, flag and repository file that they name must
 * exist.
 */

/**
 * The make targets, files and help texts against which documented commands are checked. `help` returns an empty string
 * for an unknown subcommand.
 */
export type CommandCatalog = Readonly<{
  targets: ReadonlySet<string>
  exists(path: string): boolean
  help(command: string): string
}>

const FENCE = /^[ \t]*```(\w*)[^\n]*\n([\s\S]*?)^[ \t]*```/gm
const SHELLS = new Set(['sh', 'bash', 'shell'])
/** Matches the header and the end of a shell `for` loop. The loop body is checked as separate commands. */
const LOOP = /^(?:for \w+ in .*|do|done)$/
const METALLB = new Set(['bin/metallb', './bin/metallb', 'dist/metallb', './dist/metallb', 'metallb'])
/** System commands that the documentation may use. Their arguments are not checked. */
const SYSTEM_COMMANDS = new Set(
  'apt-get base64 cat cd cosign cp ctr curl cut echo git grep gunzip helm ip jq kill kubectl ls mkdir nft node npm nsenter ping skopeo sleep sort ssh sysctl tail tcpdump tee watch'.split(
    ' ',
  ),
)
const REPO_FILE = /^(?:\.\/)?(?:bin|demo|deploy|docs|examples|src|test|tools)\/[\w./-]+$/

/**
 * Extracts the shell commands from Markdown: all lines of `sh` blocks, and the lines after a `$ ` prompt in `console`
 * blocks, where other lines are output.
 */
export function extractCommands(markdown: string): string[] {
  return [...markdown.matchAll(FENCE)].flatMap(([, language = '', body = '']) => {
    const lines = body
      .replaceAll(/\\\n\s*/g, '')
      .split('\n')
      .map((line) => line.trim())
    if (SHELLS.has(language)) return lines.filter((line) => line !== '' && !line.startsWith('#'))
    return language === 'console' ? lines.filter((line) => line.startsWith('$ ')).map((line) => line.slice(2)) : []
  })
}

/** Returns a message for each problem in a shell command line. Every command of a pipeline or list is checked. */
export function checkCommandLine(line: string, catalog: CommandCatalog): string[] {
  return line
    .replace(/\s+#\s.*$/, '')
    .split(/\s*(?:&&|\|\||[|;&])\s*/)
    .filter((part) => part !== '')
    .flatMap((part) => checkSimpleCommand(part, catalog))
    .map((problem) => `'${line}': ${problem}`)
}

function checkSimpleCommand(part: string, catalog: CommandCatalog): string[] {
  const tokens = part.split(/\s+/).filter((word) => !/^[A-Z_]+=/.test(word))
  if (tokens[0] === 'sudo') tokens.shift()
  if (LOOP.test(part)) return []
  const [command = '', ...args] = tokens
  const files = args.filter((arg) => REPO_FILE.test(arg) && !catalog.exists(arg))
  return [...files.map((file) => `there is no ${file} in the repository`), ...checkExecutable(command, args, catalog)]
}

function checkExecutable(command: string, args: readonly string[], catalog: CommandCatalog): string[] {
  if (command === 'make') {
    const missing = args.filter((arg) => !arg.startsWith('-') && !catalog.targets.has(arg))
    return missing.map((target) => `the Makefile has no target ${target}`)
  }
  if (METALLB.has(command)) return checkMetallbFlags(args, catalog)
  const isRepoFile = REPO_FILE.test(command)
  if (isRepoFile ? catalog.exists(command) : SYSTEM_COMMANDS.has(command) || command === '') return []
  return [
    isRepoFile
      ? `there is no ${command} in the repository`
      : `${command} is not a known command; if it is a system command, add it to SYSTEM_COMMANDS`,
  ]
}

function checkMetallbFlags(args: readonly string[], catalog: CommandCatalog): string[] {
  const [first = ''] = args
  const name = first.startsWith('-') ? '' : first
  const help = catalog.help(name)
  if (help === '') return [`metallb has no subcommand ${name}`]
  const flags = args.flatMap((arg) => /^--[a-z-]+/.exec(arg) ?? [])
  return flags.filter((flag) => !help.includes(flag)).map((flag) => `metallb ${name} has no flag ${flag}`)
}
