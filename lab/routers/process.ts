// SPDX-License-Identifier: Apache-2.0
/** Manages the daemons of one test router: starts them in its host, logs to its directory, and stops them by PID. */
import { join } from 'node:path'
import { Program } from '../program.ts'
import { readText } from '../read-text.ts'
import { until } from '../wait.ts'
import type { Place } from './router.ts'

/** Allows for routers written in Python and for a busy machine. */
const READY_MS = 20_000

export class Processes {
  readonly #place: Place
  #running: Program[] = []
  #starts = 0

  constructor(place: Place) {
    this.#place = place
  }

  /** Starts an additional daemon with a new log file. */
  start(name: string, command: readonly string[]): Program {
    if (this.#running.length === 0) this.#starts++
    const { host, directory } = this.#place
    const program = new Program({ name: this.#logName(name), command, host }, directory)
    this.#running.push(program)
    return program
  }

  /** Waits until `probe` resolves without an error. */
  async answering(probe: () => Promise<unknown>): Promise<void> {
    const isSo = async (): Promise<true | undefined> =>
      await probe().then(
        () => true,
        () => undefined,
      )
    await until(isSo, () => `${this.#place.name} does not answer. ${this.describe()}`, READY_MS)
  }

  signal(signal: NodeJS.Signals): void {
    for (const program of this.#running) program.signal(signal)
  }

  /** Stops the daemons in reverse start order, because a later one may need the earlier ones to shut down cleanly. */
  async stop(signal: NodeJS.Signals): Promise<void> {
    for (const program of this.#running.toReversed()) {
      program.signal(signal)
      program.signal('SIGCONT') // A stopped process handles the signal only after SIGCONT.
      await program.ended()
    }
    this.#running = []
  }

  /** Returns the log of the named daemon since its last start. */
  log(name: string): string {
    return readText(join(this.#place.directory, `${this.#logName(name)}.log`)) ?? ''
  }

  describe(): string {
    if (this.#running.length === 0) return `${this.#place.name} does not run.`
    return this.#running.map((program) => program.describe()).join('\n')
  }

  #logName(name: string): string {
    return `${this.#place.name}-${name}-${this.#starts}`
  }
}
