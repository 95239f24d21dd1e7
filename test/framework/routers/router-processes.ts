// SPDX-License-Identifier: Apache-2.0
/** Manages the daemons of one test router: starts them in its host, logs to its directory, and stops them by PID. */
import { join } from 'node:path'
import { LoggedProcess } from '../netns/logged-process.ts'
import { pollUntil } from '../netns/poll.ts'
import { readFileIfExists } from '../netns/read-file-if-exists.ts'
import type { RouterLocation } from './router.ts'

/** Allows for routers written in Python and for a busy machine. */
const READY_TIMEOUT_MS = 20_000

export class RouterProcessGroup {
  readonly #location: RouterLocation
  #running: LoggedProcess[] = []
  #starts = 0

  constructor(location: RouterLocation) {
    this.#location = location
  }

  /** Starts an additional daemon with a new log file. */
  start(name: string, command: readonly string[]): LoggedProcess {
    if (this.#running.length === 0) this.#starts++

    const { host, directory } = this.#location
    const daemon = new LoggedProcess({ name: this.#formatLogName(name), command, host }, directory)
    this.#running.push(daemon)
    return daemon
  }

  /** Waits until `probe` resolves without an error. */
  async waitUntilResponsive(probe: () => Promise<unknown>): Promise<void> {
    const checkResponsive = async (): Promise<true | undefined> =>
      await probe().then(
        () => true,
        () => undefined,
      )
    await pollUntil(
      checkResponsive,
      () => `${this.#location.name} is not responding. ${this.describe()}`,
      READY_TIMEOUT_MS,
    )
  }

  signal(signal: NodeJS.Signals): void {
    for (const daemon of this.#running) daemon.signal(signal)
  }

  /** Stops the daemons in reverse start order, because a later one may need the earlier ones to shut down cleanly. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    for (const daemon of this.#running.toReversed()) {
      daemon.signal(signal)
      daemon.signal('SIGCONT') // A stopped process handles the signal only after SIGCONT.
      await daemon.waitForExit()
    }
    this.#running = []
  }

  /** Returns the log of the named daemon since its last start. */
  readLog(name: string): string {
    return readFileIfExists(join(this.#location.directory, `${this.#formatLogName(name)}.log`)) ?? ''
  }

  describe(): string {
    if (this.#running.length === 0) return `${this.#location.name} is not running.`
    return this.#running.map((daemon) => daemon.describe()).join('\n')
  }

  #formatLogName(name: string): string {
    return `${this.#location.name}-${name}-${this.#starts}`
  }
}
