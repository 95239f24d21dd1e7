// SPDX-License-Identifier: Apache-2.0
/** Runs a CLI command with the terminal, signals and kubeconfig of this process. */
import { createInterface } from 'node:readline/promises'
import type { Command } from 'commander'
import { systemClock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { writeTerminalSafeOutput } from '../lib/terminal-escape.ts'
import type { Cluster, ConnectionOptions } from './cluster/cluster.ts'
import { describeError } from './cluster/describe-error.ts'
import type { CommandContext, CommandIo } from './command-context.ts'
import { EXIT_CODE } from './exit-codes-and-output.ts'

/** Runs a command, sets the exit status, and closes the command's connections. */
export async function runWithProcessContext(
  command: Command,
  run: (context: CommandContext) => Promise<number>,
): Promise<void> {
  const options = command.optsWithGlobals<ConnectionOptions>()
  const programName = (command.parent?.parent ?? command.parent ?? command).name()
  const clusters: Cluster[] = []
  const io = createTerminalIo()
  const context: CommandContext = {
    io,
    clock: systemClock,
    trapInterrupts,
    async connect(contextName) {
      const { connect } = await import('./cluster/connect.ts')
      const cluster = connect(contextName === undefined ? options : { ...options, context: contextName })
      clusters.push(cluster)
      return cluster
    },
    formatCommand: (...args) =>
      [programName, ...[...args, ...formatConnectionFlags(options, args)].map(quoteForShell)].join(' '),
  }
  try {
    process.exitCode = await run(context)
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    io.warn(`error: ${describeError(error)}`)
    process.exitCode = EXIT_CODE.fatal
  } finally {
    for (const { api } of clusters) api.close()
  }
}

/** Quotes an argument for a POSIX shell if it contains special characters. */
export function quoteForShell(arg: string): string {
  return /^[\w./:@,=-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`
}

function formatConnectionFlags(options: ConnectionOptions, args: readonly string[]): string[] {
  const flags = {
    '--kubeconfig': options.kubeconfig,
    '--context': options.context,
    '--metallb-namespace': options.metallbNamespace,
  }
  return Object.entries(flags).flatMap(([flag, value]) =>
    value === undefined || args.includes(flag) ? [] : [flag, value],
  )
}

function trapInterrupts(): AbortSignal {
  const interrupted = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interrupted.abort())
  return interrupted.signal
}

function toLine(text: string): string {
  return `${text.replaceAll('\n', ' ')}\n`
}

function createTerminalIo(): CommandIo {
  let progress = ''
  return {
    print: (line) => void writeTerminalSafeOutput(toLine(line)),
    write: (text) => void writeTerminalSafeOutput(text),
    warn: (line) => void writeTerminalSafeOutput(toLine(line), process.stderr),
    showProgress(text) {
      if (text !== progress) writeTerminalSafeOutput(toLine(text), process.stderr)
      progress = text
    },
    async confirm(question) {
      if (!process.stdin.isTTY) return null
      const prompt = createInterface({ input: process.stdin, output: process.stderr })
      const answer = await prompt.question(`${question} [y/N] `).catch(() => '')
      prompt.close()
      return /^y(es)?$/i.test(answer.trim())
    },
  }
}
