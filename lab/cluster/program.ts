// SPDX-License-Identifier: Apache-2.0
/** Runs a `metallb` command as a child process against the test API server and captures its structured log. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { notObserved } from '../wait.ts'
import { estimateWorkingSetMb } from '../working-set.ts'
import { bound } from './child.ts'

/** Launcher that runs the TypeScript sources. The bundled equivalent is `dist/metallb`. */
export const LAUNCHER = join(import.meta.dirname, '../../bin/metallb')
const DEADLINE_MS = 30_000
const LAST_LINES = 20

export type LogLine = Readonly<{ ts: string; level: string; msg: string; [field: string]: unknown }>

export type ClusterProgramOptions = Readonly<{
  launcher?: string
  /** Command prefix, such as `ip netns exec …` or `setpriv …`. */
  within?: readonly string[]
  env?: Readonly<Record<string, string>>
}>

export class ClusterProgram {
  /** Parsed log lines, in order. */
  readonly lines: LogLine[] = []
  /** Resolves with the exit code or signal once the process has exited and all its output is in `lines`. */
  readonly ended: Promise<number | NodeJS.Signals>
  readonly #command: string
  readonly #process: ChildProcess
  readonly #listeners = new Set<() => void>()
  #said = ''
  #hasEnded = false

  /** Starts `metallb ARGS`. The child is killed when this process exits. */
  constructor(args: readonly string[], { launcher = LAUNCHER, within = [], env = {} }: ClusterProgramOptions = {}) {
    this.#command = `metallb ${args.join(' ')}`
    const [program = '', ...rest] = bound([...within, launcher, ...args])
    this.#process = spawn(program, rest, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#process.stderr?.setEncoding('utf8').on('data', (text: string) => this.#hear(text))
    if (this.#process.stdout) createInterface({ input: this.#process.stdout }).on('line', (line) => this.#read(line))
    this.ended = once(this.#process, 'close').then(([code, signal]) => {
      this.#hasEnded = true
      this.#tell()
      return code ?? signal
    })
  }

  get pid(): number {
    return this.#process.pid ?? 0
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /**
   * Returns the first past or future log line that matches the `msg` string or predicate. Throws on timeout or if the
   * process exits first.
   */
  async said(is: string | ((line: LogLine) => boolean), deadlineMs = DEADLINE_MS): Promise<LogLine> {
    const accepts = typeof is === 'string' ? ({ msg }: LogLine) => msg === is : is
    return await this.happened(() => this.lines.find(accepts), {
      what: `${this.#command} did not say ${typeof is === 'string' ? `'${is}'` : 'what was waited for'}`,
      deadlineMs,
    })
  }

  /**
   * Calls `probe` now and after each log line, and returns its first defined result. Throws on timeout or if the
   * process exits first.
   */
  async happened<T>(
    probe: () => T | undefined,
    { what, deadlineMs = DEADLINE_MS }: { what: string; deadlineMs?: number },
  ): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const look = () => {
      const answer = probe()
      if (answer !== undefined) resolve(answer)
      else if (this.#hasEnded) reject(notObserved(`${what} before it ended; ${this.lastWords()}`))
    }
    const timer = setTimeout(() => reject(notObserved(`${what} in time; ${this.lastWords()}`)), deadlineMs)
    this.#listeners.add(look)
    try {
      look()
      return await promise
    } finally {
      clearTimeout(timer)
      this.#listeners.delete(look)
    }
  }

  /** Kills the process with SIGKILL, as the OOM killer would, and waits for it to exit. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.ended
  }

  /** Sends SIGTERM and returns the exit code or terminating signal. */
  async stop(): Promise<number | NodeJS.Signals> {
    this.#process.kill('SIGCONT')
    this.#process.kill('SIGTERM')
    return await this.ended
  }

  pause(): void {
    this.#process.kill('SIGSTOP')
  }

  resume(): void {
    this.#process.kill('SIGCONT')
  }

  /** Returns the estimated working set of the process in MB (10^6 bytes), or NaN if it has exited. */
  workingSetMb(): number {
    return estimateWorkingSetMb(this.pid)
  }

  /** Returns the last lines of stdout and stderr, for error messages. */
  lastWords(): string {
    const lines = this.#said.trimEnd().split('\n').slice(-LAST_LINES)
    return `${this.#command}, last words:\n  ${lines.join('\n  ')}`
  }

  #read(line: string): void {
    this.#hear(`${line}\n`)
    const entry = asLogLine(line)
    if (entry) this.lines.push(entry)
    this.#tell()
  }

  #hear(text: string): void {
    this.#said = (this.#said + text).slice(-100_000)
  }

  #tell(): void {
    for (const listener of this.#listeners) listener()
  }
}

function asLogLine(line: string): LogLine | undefined {
  try {
    return JSON.parse(line)
  } catch {
    return undefined // The line is not JSON, but it still appears in the log tail.
  }
}
