// SPDX-License-Identifier: Apache-2.0
/** Entry point of the CLI, which is installed as `metallb`, `kubectl-metallb` and `kubectl_complete-metallb`. */
import { win32 } from 'node:path'
import { CommanderError } from 'commander'
import { writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import { COMMIT, formatBuild, VERSION } from '../lib/version.ts'
import { createProgram, type DaemonSummaries, isVersionRequest, PLUGIN_NAME } from './commands/program.ts'
import { EXIT_CODE, snapshotProcessEnv } from './exit-codes-and-output.ts'

const PLUGIN_EXECUTABLE = 'kubectl-metallb'
/** kubectl runs the executable of this name to complete the arguments of the plugin. */
const COMPLETION_EXECUTABLE = 'kubectl_complete-metallb'

/**
 * Runs a command line and sets the exit status. `argv` has the format of `process.argv`. `daemons` are listed by
 * `metallb --help`; the caller starts them itself.
 */
export async function runCli(argv: readonly string[], daemons: DaemonSummaries = []): Promise<void> {
  snapshotProcessEnv()
  for (const stream of [process.stdout, process.stderr]) stream.on('error', handleOutputError)

  // The name by which the user called the program selects its mode. The launcher bin/metallb passes that name in
  // METALLB_PROGRAM.
  const [_node, script = '', ...args] = argv
  const executable = getExecutableName(process.env['METALLB_PROGRAM'] || script)
  // A child process, such as a credential plugin, must not inherit the name.
  delete process.env['METALLB_PROGRAM']

  const isPluginCompletion = executable === COMPLETION_EXECUTABLE
  const isPlugin = executable === PLUGIN_EXECUTABLE || isPluginCompletion
  const program = isPlugin ? createProgram(PLUGIN_NAME) : createProgram('metallb', daemons)

  try {
    // The shell completion scripts call the hidden command `__complete`.
    if (isPluginCompletion || args[0] === '__complete') {
      const { printCompletions } = await import('./completion/main.ts')
      await printCompletions(program, isPluginCompletion ? args : args.slice(1))
    } else if (isVersionRequest(args)) {
      writeTerminalSafeOutput(`${formatBuild(VERSION, COMMIT)}\n`)
    } else {
      await program.parseAsync(args, { from: 'user' })
    }
  } catch (error) {
    // commander has already printed the help or the usage error.
    if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? EXIT_CODE.ok : EXIT_CODE.fatal
    else reportBug(error)
  }
}

/** Returns the name by which a program was called, without its directory and extension, for paths of any platform. */
export function getExecutableName(path: string): string {
  return win32
    .basename(path)
    .toLowerCase()
    .replace(/\.(?:exe|cmd|bat|ps1|[cm]?js)$/, '')
}

/** Ignores a closed pipe, as with `| head`, so that a command that changes the cluster is not cut off halfway. */
function handleOutputError(error: NodeJS.ErrnoException): void {
  if (error.code !== 'EPIPE') throw error
}

/** Reports an unexpected exception with exit status 2, because Node's own status 1 would mean "problem found". */
function reportBug(error: unknown): void {
  const details = error instanceof Error ? (error.stack ?? error.message) : String(error)
  writeTerminalSafeOutput(`error: internal error; please report it as a bug\n${details}\n`, process.stderr)
  process.exitCode = EXIT_CODE.fatal
}
