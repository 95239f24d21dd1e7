// SPDX-License-Identifier: Apache-2.0
/**
 * Fills one HAProxy. It reads what HAProxy has, and sends only differences. It does so after each decision, and every second,
 * because HAProxy forgets everything when it restarts.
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
  /** The commands that lead from these ports to what is decided now. */
  commandsFor(ports: readonly BalancerPort[]): readonly string[]
  /** The commands that set deadlines. HAProxy's state does not show these, so they are sent with each read. */
  deadlinesFor(ports: readonly BalancerPort[]): readonly string[]
  clock: Clock
  log: Log
}>

const INTERVAL_MS = 1000
const TIMEOUT_MS = 2000
/** In one line, which has to fit into HAProxy's buffer of 16 kB. */
const MOST_COMMANDS = 30
const LONGEST_REASON = 100

export class Haproxy implements Filler {
  failure = ''
  readonly #options: HaproxyOptions
  #isClosed = false
  /** As last read. During an upgrade, the same port of another Pod may lead to another GlobalService. */
  #ports: readonly BalancerPort[] = []
  /** Ends the pause before HAProxy is read again. */
  #wake = new AbortController()

  constructor(options: HaproxyOptions) {
    this.#options = options
    supervise('the balancer', this.#run())
  }

  /** Something else was decided. */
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

  /** Returns why HAProxy does not do what was decided; '' if it does. Throws Fault. */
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

  /** Commands and answers name GlobalServices of all namespaces, so they go to the log. Returns the text for a status. */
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
