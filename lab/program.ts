// SPDX-License-Identifier: Apache-2.0
/** Runs a child process whose output is captured in a log file. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from './host.ts'
import { readText } from './read-text.ts'
import { DEADLINE_MS, notObserved, until } from './wait.ts'

export type ProgramPlan = Readonly<{
  name: string
  command: readonly string[]
  /** Host to run on. Defaults to the switch's network namespace. */
  host?: Host
}>

/** Descriptions of the relevant process states from proc(5). */
const STATES: Readonly<Record<string, string>> = { T: 'is stopped', Z: 'has ended', '': 'has ended' }
/** Number of log lines shown for an exited process, whose error may span several lines. */
const LAST_LINES = 12

export class Program {
  readonly name: string
  readonly #log: string
  readonly #child: ChildProcess

  /** Starts the process, with stdout and stderr written to `DIRECTORY/NAME.log`. */
  constructor({ name, command, host }: ProgramPlan, directory: string) {
    this.name = name
    this.#log = join(directory, `${name}.log`)
    const log = openSync(this.#log, 'w')
    const [program = '', ...args] = command
    this.#child = host ? host.spawn(command, log) : spawn(program, args, { stdio: ['ignore', log, log] })
  }

  /** Waits until the log contains `text`. Throws on timeout or if the process exits first. */
  async said(word: string, patienceMs: number = DEADLINE_MS): Promise<void> {
    const silent = () => `${this.name} did not say ${word} after its start. ${this.describe()}`
    await until(
      () => {
        if (this.log.includes(word)) return true
        if (this.#state() === 'has ended') throw notObserved(silent())
        return undefined
      },
      silent,
      patienceMs,
    )
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** Process ID, or 0 if the process could not be started. */
  get pid(): number {
    return this.#child.pid ?? 0
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null
  }

  /** Waits for the process to exit. Returns its exit code, or null if it was killed by a signal. */
  async ended(): Promise<number | null> {
    if (!this.hasEnded) await once(this.#child, 'exit')
    return this.#child.exitCode
  }

  /** Returns the process state and the tail of its log, for error messages. */
  describe(): string {
    const lines = this.log.trimEnd().split('\n')
    const state = this.#state()
    const last = lines.slice(state === 'has ended' ? -LAST_LINES : -1).join('\n    ')
    return `${this.name} ${state}; its last words in ${this.#log}: ${last === '' ? 'none' : last}`
  }

  /** The entire output of the process so far. */
  get log(): string {
    return readText(this.#log) ?? ''
  }

  #state(): string {
    const stat = readText(`/proc/${this.#child.pid}/stat`) ?? ''
    return STATES[/\) (\w)/.exec(stat)?.[1] ?? ''] ?? 'is running'
  }
}
