// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the shell commands shown in Markdown documentation: each command, flag and repository file that they name must
 * exist.
 */

import { parseCommandLine } from './cli-command-line.ts'

/** The make targets, files and help texts of the daemons against which documented commands are checked. */
export type CommandCatalog = Readonly<{
  targets: ReadonlySet<string>
  exists(path: string): boolean
  getDaemonHelp(daemon: string): string
}>

const FENCE = /^[ \t]*```(\w*)[^\n]*\n([\s\S]*?)^[ \t]*```/gm
const SHELLS = new Set(['sh', 'bash', 'shell'])
/** Matches the header and the end of a shell `for` loop. The loop body is checked as separate commands. */
const LOOP = /^(?:for \w+ in .*|do|done)$/
/** Words that are followed by a command. */
const COMMAND_PREFIXES = new Set(['sudo', 'while', 'do'])
const METALLB = /^(?:(?:\.\/)?(?:bin|dist))?\/?metallb$/
const DAEMONS = new Set(['controller', 'speaker', 'control-plane-speaker', 'fleet-controller'])
/** Matches a shell word, which may contain quotes and command substitutions, or an operator that ends a command. */
const SHELL_TOKEN = /(?:"[^"]*"|'[^']*'|[$<]\([^)]*\)|>&|[^\s|;&])+|[|;&]+/g
/** Matches a command that is mentioned in a code span, or that an alert or the chart's notes tell the reader to run. */
const MENTION = /(?<=`)(?:kubectl |bin\/)?metallb [^`]+(?=`)|(?<=Run: |^ *)kubectl metallb .+/gm
/** System commands that the documentation may use. Their arguments are not checked. */
const SYSTEM_COMMANDS = new Set(
  'apt-get arping base64 birdc cat cd cosign cp crictl ctr curl cut date diff dig docker echo git grep gunzip head helm ip jq kill kind kubeadm kubectl ln ls mkdir ndisc6 nft node npm nsenter openstack ping rm sha256sum skopeo sleep sort ssh sysctl tail tar tcpdump tee uniq vtysh watch'.split(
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
  return splitCommands(line)
    .flatMap((words) => checkSimpleCommand(words, catalog))
    .map((problem) => `'${line}': ${problem}`)
}

/**
 * Returns a message for each `metallb` command outside of code blocks that has an unknown subcommand or flag, or an
 * invalid value. Prose may leave out required arguments.
 */
export function checkMentionedCommands(text: string, catalog: CommandCatalog): string[] {
  const prose = text.replaceAll(FENCE, '').replaceAll(/\{\{.*?\}\}/g, 'value')
  return (prose.match(MENTION) ?? [])
    .flatMap((mention) => checkCommandLine(mention.replaceAll(/\s+/g, ' '), catalog))
    .filter((problem) => !/: error: (?:missing required|required option|option .* argument missing)/.test(problem))
}

/** Splits a shell command line into the words of its commands, without comments, redirections and outer quotes. */
function splitCommands(line: string): string[][] {
  const commands: string[][] = [[]]
  let isRedirectTarget = false
  for (const token of line.match(SHELL_TOKEN) ?? []) {
    if (token === '#') break
    if (/^[|;&]+$/.test(token)) commands.push([])
    else if (!isRedirectTarget && !/^\d?>|^<(?:<|$)/.test(token)) {
      commands.at(-1)?.push(token.replace(/^(["'])(.*)\1$/, '$2'))
    }
    isRedirectTarget = /^(?:\d?>+|<)$/.test(token)
  }
  return commands
}

function checkSimpleCommand(words: readonly string[], catalog: CommandCatalog): string[] {
  const tokens = words.filter((word) => !/^[A-Z_]+=/.test(word))
  if (COMMAND_PREFIXES.has(tokens[0] ?? '')) tokens.shift()
  if (LOOP.test(words.join(' '))) return []
  const [command = '', ...args] = tokens
  const files = args.filter((arg) => REPO_FILE.test(arg) && !catalog.exists(arg))
  return [...files.map((file) => `there is no ${file} in the repository`), ...checkExecutable(command, args, catalog)]
}

function checkExecutable(command: string, args: readonly string[], catalog: CommandCatalog): string[] {
  if (command === 'make') {
    const missing = args.filter((arg) => !arg.startsWith('-') && !catalog.targets.has(arg))
    return missing.map((target) => `the Makefile has no target ${target}`)
  }
  if (METALLB.test(command)) {
    return DAEMONS.has(args[0] ?? '') ? checkDaemonFlags(args, catalog) : checkCli('metallb', args)
  }
  if (command === 'kubectl' && args[0] === 'metallb') return checkCli('kubectl metallb', args.slice(1))
  const [inPod = '', ...inPodArgs] =
    command === 'kubectl' && args.includes('--') ? args.slice(args.indexOf('--') + 1) : []
  if (METALLB.test(inPod)) return checkExecutable(inPod, inPodArgs, catalog)
  const isRepoFile = REPO_FILE.test(command)
  if (isRepoFile ? catalog.exists(command) : SYSTEM_COMMANDS.has(command) || command === '') return []
  return [
    isRepoFile
      ? `there is no ${command} in the repository`
      : `${command} is not a known command; if it is a system command, add it to SYSTEM_COMMANDS`,
  ]
}

function checkCli(program: string, args: readonly string[]): string[] {
  const { isValid, stderr } = parseCommandLine(program, args)
  if (isValid) return []
  return [stderr.startsWith('Usage:') ? 'error: missing required subcommand' : (stderr.split('\n')[0] ?? '')]
}

function checkDaemonFlags([name = '', ...args]: readonly string[], catalog: CommandCatalog): string[] {
  const help = `${catalog.getDaemonHelp(name)} --help`
  const flags = args.flatMap((arg) => /^--[a-z-]+/.exec(arg) ?? [])
  return flags.filter((flag) => !help.includes(flag)).map((flag) => `metallb ${name} has no flag ${flag}`)
}
