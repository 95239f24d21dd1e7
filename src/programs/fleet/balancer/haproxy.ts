// SPDX-License-Identifier: Apache-2.0
/**
 * Syncs one HAProxy Pod through its runtime API: reads the server state and sends only the differences. It does so
 * after each change, and every second, because HAProxy loses its state when it restarts.
 */
import type { Socket } from 'node:net'
import { type BalancerPort, balancerPortsIn } from '../../../fleet/balancer-port.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import { supervise } from '../../../lib/supervise.ts'
import { answerIn, controlFailureOf } from '../servers/control-port.ts'
import type { Filler } from '../servers/fillers.ts'

type HaproxyOptions = Readonly<{
  port: Readonly<{ open(): Promise<Socket> }>
  /** Returns the commands that move these backends to the desired state. */
  commandsFor(ports: readonly BalancerPort[]): readonly string[]
  /**
   * Returns the commands that set deadlines. HAProxy's state dump does not show them, so they are sent with each read.
   */
  deadlinesFor(ports: readonly BalancerPort[]): readonly string[]
  clock: Clock
  log: Log
}>

const INTERVAL_MS = 1000
const TIMEOUT_MS = 2000
/** Maximum number of commands in one line, which must fit into HAProxy's 16 kB buffer. */
const MOST_COMMANDS = 30
const LONGEST_REASON = 100

/** Keeps the backends of one HAProxy Pod in the desired state through its runtime API. */
export class Haproxy implements Filler {
  failure = ''
  readonly #options: HaproxyOptions
  #isClosed = false
  /**
   * Backends as last read from this Pod. During an upgrade, the same port of another Pod may belong to a different
   * GlobalService.
   */
  #ports: readonly BalancerPort[] = []
  /** Aborts the pause before the next sync. */
  #wake = new AbortController()

  constructor(options: HaproxyOptions) {
    this.#options = options
    supervise('the balancer', this.#run())
  }

  /** Triggers an immediate sync after the desired state has changed. */
  wake(): void {
    this.#wake.abort()
  }

  close(): void {
    this.#isClosed = true
    this.wake()
  }

  async #run(): Promise<void> {
    while (!this.#isClosed) {
      this.#wake = new AbortController()
      this.failure = await this.#fill().catch((thrown: unknown) => {
        if (thrown instanceof Fault) return thrown.message
        throw thrown
      })
      await sleep(this.#options.clock, INTERVAL_MS, this.#wake.signal)
    }
  }

  /**
   * Syncs HAProxy once. Returns why it did not reach the desired state, or '' on success. Throws OperationalError if
   * the runtime API fails.
   */
  async #fill(): Promise<string> {
    const { commandsFor, log } = this.#options
    const commands = commandsFor(await this.#read())
    if (commands.length === 0 || this.#isClosed) return ''
    log.debug?.('HAProxy gets orders', { details: { commands } })
    let answers = ''
    for (let at = 0; at < commands.length; at += MOST_COMMANDS) {
      answers += await this.#ask(commands.slice(at, at + MOST_COMMANDS).join(';'))
    }
    const refused = commandsFor(await this.#read()).find((command) => commands.includes(command))
    return refused === undefined ? '' : this.#logAnswer('it refuses a command', { command: refused, answer: answers })
  }

  /**
   * Logs an unexpected HAProxy response and returns a generic message for statuses. Commands and responses name
   * GlobalServices of all namespaces, so they appear only in the log.
   */
  #logAnswer(problem: string, { command = '', answer }: Readonly<{ command?: string; answer: string }>): string {
    const failure = `${problem}; the log of the fleet controller has its answer`
    if (failure !== this.failure)
      this.#options.log.warn(`HAProxy answers '${shortened(answer)}'`, { details: { command } })
    return failure
  }

  async #read(): Promise<readonly BalancerPort[]> {
    const answer = await this.#ask([...this.#options.deadlinesFor(this.#ports), 'show servers state'].join(';'))
    const ports = balancerPortsIn(answer)
    if (!ports) throw new Fault({ code: 'noHaproxy' }, this.#logAnswer('its state cannot be read', { answer }))
    this.#ports = ports
    return ports
  }

  async #ask(line: string): Promise<string> {
    const socket = await this.#options.port.open()
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`no answer within ${TIMEOUT_MS / 1000} s`)))
    socket.write(`${line}\n`)
    try {
      return await answerIn(socket)
    } catch (thrown) {
      throw new Fault({ code: 'noHaproxy' }, controlFailureOf(thrown), thrown)
    }
  }
}

function shortened(answer: string): string {
  return answer.trim().replaceAll(/\s+/g, ' ').slice(0, LONGEST_REASON)
}
