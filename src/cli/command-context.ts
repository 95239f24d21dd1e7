// SPDX-License-Identifier: Apache-2.0
/** Defines what a CLI command receives from the process, so that tests can run it with fakes. */
import type { Clock } from '../lib/clock.ts'
import type { Cluster } from './cluster/cluster.ts'
import type { TerminalLayout } from './terminal.ts'

/** The terminal of a command. Every method escapes control characters, because text from a cluster is untrusted. */
export type CommandIo = Readonly<{
  /** Writes one line to stdout. Newlines in `line` become spaces, so that cluster text cannot forge another line. */
  print(line: string): void
  /** Writes text that is already laid out, such as a table or a YAML document, to stdout. */
  write(text: string): void
  /** Returns the width and the text styles of stdout. */
  getLayout(): TerminalLayout
  /** Writes text to stdout like `write`, but keeps the styles of `getLayout().paint`. */
  writeStyled(text: string): void
  /** Clears the screen if stdout is a terminal. */
  clearScreen(): void
  /** Writes one line to stderr. */
  warn(line: string): void
  /**
   * Shows on stderr what the command is waiting for: with a spinner on a terminal, and otherwise as one line whenever
   * the text changes. Any other output stops the spinner.
   */
  showProgress(text: string): void
  /** Prompts for a yes or no. Resolves with null if stdin is not a terminal. */
  confirm(prompt: string): Promise<boolean | null>
}>

export type CommandContext = Readonly<{
  io: CommandIo
  clock: Clock
  /**
   * Starts to handle SIGINT, SIGTERM and SIGHUP, and returns an AbortSignal that any of the three aborts. A command
   * calls this before its first write, so that it can clean up or report the state that it leaves behind. The signal
   * does not cancel API requests.
   *
   * A second Ctrl-C exits at once. With `ignoreRepeats`, a second Ctrl-C exits only after 30 s. A command sets that
   * option if running the command again would not clean up after the interrupted run.
   */
  trapInterrupts(options?: Readonly<{ ignoreRepeats?: boolean }>): AbortSignal
  /**
   * Returns a client for a kubeconfig context, by default that of `--context`. Sends no request. Throws an
   * OperationalError if the kubeconfig is unusable or lacks the context.
   */
  connect(contextName?: string): Promise<Cluster>
  /**
   * Formats a command line that the user can copy, with this program's name and the connection flags that the user
   * gave, for example `kubectl metallb undrain node-1 --context prod`.
   */
  formatCommand(...args: readonly string[]): string
  /** The command's own flags as the user typed them, so that a suggested rerun keeps `--dry-run`, for example. */
  flags?: readonly string[]
}>
