// SPDX-License-Identifier: Apache-2.0
/** Runs a child process whose output is captured in a log file. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { join } from 'node:path'
import type { NetnsHost } from './netns-host.ts'
import { createExpectationError, DEFAULT_TIMEOUT_MS, pollUntil } from './poll.ts'
import { readFileIfExists } from './read-file-if-exists.ts'

export type LoggedProcessOptions = Readonly<{
  name: string
  command: readonly string[]
  /** Host to run on. Defaults to the switch's network namespace. */
  host?: NetnsHost
}>

/** Descriptions of the relevant process states from proc(5). */
const STATES: Readonly<Record<string, string>> = { T: 'is stopped', Z: 'has exited', '': 'has exited' }
/** Number of log lines shown for an exited process, whose error may span several lines. */
const LOG_TAIL_LINES = 12

export class LoggedProcess {
  readonly name: string
  readonly #log: string
  readonly #child: ChildProcess

  /** Starts the process, with stdout and stderr written to `DIRECTORY/NAME.log`. */
  constructor({ name, command, host }: LoggedProcessOptions, directory: string) {
    this.name = name
    this.#log = join(directory, `${name}.log`)

    const log = openSync(this.#log, 'w')
    const [executable = '', ...args] = command
    this.#child = host ? host.spawn(command, log) : spawn(executable, args, { stdio: ['ignore', log, log] })
  }

  /**
   * Waits until the log contains a string, or one of its lines matches a pattern. Throws on timeout or if the process
   * exits first.
   */
  async waitForLog(expected: string | RegExp, timeoutMs: number = DEFAULT_TIMEOUT_MS): Promise<void> {
    const isLogged = () =>
      typeof expected === 'string' ? this.log.includes(expected) : this.findLogLines(expected).length > 0
    const describeTimeout = () => `${this.name} did not log ${expected} after starting. ${this.describe()}`

    await pollUntil(
      () => {
        if (isLogged()) return true
        if (this.#readState() === 'has exited') throw createExpectationError(describeTimeout())
        return undefined
      },
      describeTimeout,
      timeoutMs,
    )
  }

  findLogLines(pattern: RegExp): string[] {
    return this.log.split('\n').filter((line) => pattern.test(line))
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** Process ID, or 0 if the process could not be started. */
  get pid(): number {
    return this.#child.pid ?? 0
  }

  get hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }

  /** Waits for the process to exit. Returns its exit code, or null if it was killed by a signal. */
  async waitForExit(): Promise<number | null> {
    if (!this.hasExited) await once(this.#child, 'exit')
    return this.#child.exitCode
  }

  /** Returns the process state and the tail of its log, for error messages. */
  describe(): string {
    const lines = this.log.trimEnd().split('\n')
    const state = this.#readState()
    const last = lines.slice(state === 'has exited' ? -LOG_TAIL_LINES : -1).join('\n    ')
    return `${this.name} ${state}; tail of ${this.#log}: ${last === '' ? 'none' : last}`
  }

  /** The entire output of the process so far. */
  get log(): string {
    return readFileIfExists(this.#log) ?? ''
  }

  #readState(): string {
    const stat = readFileIfExists(`/proc/${this.#child.pid}/stat`) ?? ''
    // In proc(5), the letter of the state follows the command name, which is in parentheses.
    const stateLetter = /\) (\w)/.exec(stat)?.[1] ?? ''
    return STATES[stateLetter] ?? 'is running'
  }
}
