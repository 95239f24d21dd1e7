// SPDX-License-Identifier: Apache-2.0
/** Runs a child process that logs to a file and receives SIGKILL from the kernel when this process exits. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import { SEARCH_PATH } from '../netns/run-command.ts'

const LOG_TAIL_LINES = 15

/** Wraps a command so that it receives SIGKILL when its parent process dies. */
export function withParentDeathSignal(command: readonly string[]): string[] {
  return ['setpriv', '--pdeathsig', 'KILL', ...command]
}

export class ManagedChildProcess {
  readonly name: string
  readonly logFile: string
  readonly #process: ChildProcess

  constructor(name: string, command: readonly string[], logFile: string) {
    this.name = name
    this.logFile = logFile

    const log = openSync(logFile, 'a')
    const [executable = '', ...args] = withParentDeathSignal(command)
    this.#process = spawn(executable, args, { stdio: ['ignore', log, log], env: { ...process.env, PATH: SEARCH_PATH } })
    closeSync(log)
  }

  get pid(): number {
    return this.#process.pid ?? 0
  }

  get hasExited(): boolean {
    return this.#process.exitCode !== null || this.#process.signalCode !== null
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal)
  }

  /** Lets this process exit while the child is running. The child then gets SIGKILL. */
  unref(): void {
    this.#process.unref()
  }

  /** Sends the signal and waits, without a timeout, for the process to exit. */
  async terminate(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (this.hasExited) return

    this.#process.ref()
    const exited = once(this.#process, 'exit')
    this.#process.kill(signal)
    await exited
  }

  /** Returns the last lines of the log, for error messages. */
  formatLogTail(): string {
    const lines = (readFileIfExists(this.logFile) ?? '').trimEnd().split('\n').slice(-LOG_TAIL_LINES)
    return `${this.name}, tail of ${this.logFile}:\n  ${lines.join('\n  ')}`
  }
}
