// SPDX-License-Identifier: Apache-2.0
/** Runs a `metallb` command as a child process against the test API server and captures its structured log. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { createExpectationError } from '../netns/poll.ts'
import { estimateWorkingSetMb } from '../netns/working-set.ts'
import { withParentDeathSignal } from './child-process.ts'

/** Launcher that runs the TypeScript sources. The bundled equivalent is `dist/metallb`. */
export const LAUNCHER = join(import.meta.dirname, '../../../bin/metallb')
const DEFAULT_TIMEOUT_MS = 30_000

/** Flags that let a standby controller take over from a killed leader after 4 s instead of 15 s. */
export const SHORT_LEASE_FLAGS: readonly string[] = [
  '--leader-elect-lease-duration=4s',
  '--leader-elect-renew-deadline=3s',
  '--leader-elect-retry-period=1s',
]
const LOG_TAIL_LINES = 20
const MAX_OUTPUT_CHARACTERS = 100_000

export type LogLine = Readonly<{ ts: string; level: string; msg: string; [field: string]: unknown }>

export type MetallbProcessOptions = Readonly<{
  launcher?: string
  /** Command prefix, such as `ip netns exec …` or `setpriv …`. */
  wrapperCommand?: readonly string[]
  env?: Readonly<Record<string, string>>
}>

export class MetallbProcess {
  /** Parsed log lines, in order. */
  readonly lines: LogLine[] = []
  /** Resolves with the exit code or signal once the process has exited and all its output is in `lines`. */
  readonly exited: Promise<number | NodeJS.Signals>
  readonly #command: string
  readonly #process: ChildProcess
  readonly #listeners = new Set<() => void>()
  #output = ''
  #hasExited = false

  /** Starts `metallb ARGS`. The child is killed when this process exits. */
  constructor(
    args: readonly string[],
    { launcher = LAUNCHER, wrapperCommand = [], env = {} }: MetallbProcessOptions = {},
  ) {
    this.#command = `metallb ${args.join(' ')}`
    const [executable = '', ...rest] = withParentDeathSignal([...wrapperCommand, launcher, ...args])

    // Without kube-proxy, every data path probe would fail. A fixture that runs kube-proxy enables the probes with a
    // flag or with `env`.
    const fullEnv = { ...process.env, METALLB_DATA_PATH_PROBES: 'false', ...env }
    this.#process = spawn(executable, rest, { env: fullEnv, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#process.stderr?.setEncoding('utf8').on('data', (text: string) => this.#appendOutput(text))
    if (this.#process.stdout) {
      createInterface({ input: this.#process.stdout }).on('line', (line) => this.#handleLine(line))
    }

    this.exited = once(this.#process, 'close').then(([code, signal]) => {
      this.#hasExited = true
      this.#notifyListeners()
      return code ?? signal
    })
  }

  get pid(): number {
    return this.#process.pid ?? 0
  }

  get hasExited(): boolean {
    return this.#hasExited
  }

  /**
   * Returns the first past or future log line that matches the `msg` string or predicate. The string's case and final
   * punctuation do not matter. Throws on timeout or if the process exits first.
   */
  async waitForLog(matcher: string | ((line: LogLine) => boolean), deadlineMs = DEFAULT_TIMEOUT_MS): Promise<LogLine> {
    const accepts = typeof matcher === 'string' ? ({ msg }: LogLine) => isSameMessage(msg, matcher) : matcher
    const expected = typeof matcher === 'string' ? `'${matcher}'` : 'the expected line'
    const what = `${this.#command} did not log ${expected}`
    return await this.waitUntil(() => this.lines.find(accepts), { what, deadlineMs })
  }

  /**
   * Calls `probe` now and after each log line, and returns its first defined result. Throws on timeout or if the
   * process exits first.
   */
  async waitUntil<T>(
    probe: () => T | undefined,
    { what, deadlineMs = DEFAULT_TIMEOUT_MS }: { what: string; deadlineMs?: number },
  ): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const check = () => {
      const result = probe()
      if (result !== undefined) resolve(result)
      else if (this.#hasExited) reject(createExpectationError(`${what} before it exited; ${this.formatLogTail()}`))
    }

    const timer = setTimeout(
      () => reject(createExpectationError(`${what} in time; ${this.formatLogTail()}`)),
      deadlineMs,
    )
    this.#listeners.add(check)

    try {
      check()
      return await promise
    } finally {
      clearTimeout(timer)
      this.#listeners.delete(check)
    }
  }

  /** Kills the process with SIGKILL, as the OOM killer would, and waits for it to exit. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.exited
  }

  /** Sends SIGTERM and returns the exit code or terminating signal. */
  async stop(): Promise<number | NodeJS.Signals> {
    this.#process.kill('SIGCONT')
    this.#process.kill('SIGTERM')
    return await this.exited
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
  formatLogTail(): string {
    const lines = this.#output.trimEnd().split('\n').slice(-LOG_TAIL_LINES)
    return `${this.#command}, log tail:\n  ${lines.join('\n  ')}`
  }

  #handleLine(line: string): void {
    this.#appendOutput(`${line}\n`)
    const entry = parseLogLine(line)
    if (entry) this.lines.push(entry)
    this.#notifyListeners()
  }

  #appendOutput(text: string): void {
    this.#output = (this.#output + text).slice(-MAX_OUTPUT_CHARACTERS)
  }

  #notifyListeners(): void {
    for (const listener of this.#listeners) listener()
  }
}

function parseLogLine(line: string): LogLine | undefined {
  try {
    return JSON.parse(line)
  } catch {
    return undefined // The line is not JSON, but it still appears in the log tail.
  }
}

function isSameMessage(actual: string, expected: string): boolean {
  return normalizeMessage(actual) === normalizeMessage(expected)
}

function normalizeMessage(message: string): string {
  return message.toLowerCase().replace(/[!.]$/, '')
}
