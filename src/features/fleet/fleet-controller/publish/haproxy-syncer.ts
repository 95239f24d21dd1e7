// SPDX-License-Identifier: Apache-2.0
/**
 * Syncs one HAProxy Pod through its runtime API: reads the server state and sends only the differences. It does so
 * after each change, and every second, because HAProxy loses its state when it restarts.
 */

import type { Socket } from 'node:net'
import { Job } from '../../../../daemon/job.ts'
import type { Clock } from '../../../../lib/clock.ts'
import { OperationalError } from '../../../../lib/errors.ts'
import type { Log } from '../../../../lib/log.ts'
import { type HaproxyBackend, parseHaproxyBackends } from '../../policy/haproxy-backend.ts'
import { describeControlPortError, readControlPortResponse } from './dns-haproxy-control-client.ts'
import type { DnsOrHaproxyPodSyncer } from './dns-haproxy-pod-syncers.ts'

type HaproxySyncerOptions = Readonly<{
  port: Readonly<{ open(): Promise<Socket> }>
  /** Returns the commands that move these backends to the desired state. */
  buildCommands(backends: readonly HaproxyBackend[]): readonly string[]
  clock: Clock
  log: Log
}>

const INTERVAL_MS = 1000
const TIMEOUT_MS = 2000
/** Maximum number of commands in one line, which must fit into HAProxy's 16 kB buffer. */
const MAX_COMMANDS_PER_LINE = 30
const MAX_REASON_LENGTH = 100

/** Keeps the backends of one HAProxy Pod in the desired state through its runtime API. */
export class HaproxySyncer implements DnsOrHaproxyPodSyncer {
  failure = ''
  readonly #options: HaproxySyncerOptions
  #isClosed = false
  readonly #job: Job

  constructor(options: HaproxySyncerOptions) {
    this.#options = options
    this.#job = new Job({ name: 'the balancer', run: () => this.#run(), periodMs: INTERVAL_MS, clock: options.clock })
    this.#job.trigger()
  }

  /** Triggers an immediate sync after the desired state has changed. */
  wake(): void {
    this.#job.trigger()
  }

  close(): void {
    this.#isClosed = true
    this.#job.close()
  }

  async #run(): Promise<void> {
    this.failure = await this.#sync().catch((error: unknown) => {
      if (error instanceof OperationalError) return error.message
      throw error
    })
  }

  /**
   * Syncs HAProxy once. Returns why it did not reach the desired state, or '' on success. Throws OperationalError if
   * the runtime API fails.
   */
  async #sync(): Promise<string> {
    const { buildCommands, log } = this.#options
    const commands = buildCommands(await this.#readBackends())
    if (commands.length === 0 || this.#isClosed) return ''

    log.debug?.('sending commands to HAProxy', { details: { commands } })
    let responses = ''
    for (let offset = 0; offset < commands.length; offset += MAX_COMMANDS_PER_LINE) {
      responses += await this.#sendCommands(commands.slice(offset, offset + MAX_COMMANDS_PER_LINE).join(';'))
    }

    // A command that is still necessary after it was sent has been rejected.
    const rejected = buildCommands(await this.#readBackends()).find((command) => commands.includes(command))
    if (rejected === undefined) return ''
    return this.#logResponse('it rejected a command', { command: rejected, response: responses })
  }

  /**
   * Logs an unexpected HAProxy response and returns a generic message for statuses. Commands and responses name
   * GlobalServices of all namespaces, so they appear only in the log.
   */
  #logResponse(problem: string, { command = '', response }: Readonly<{ command?: string; response: string }>): string {
    const failure = `${problem}; see the log of the fleet controller for the response`
    if (failure !== this.failure) {
      this.#options.log.warn(`HAProxy responded with '${truncateResponse(response)}'`, { details: { command } })
    }
    return failure
  }

  async #readBackends(): Promise<readonly HaproxyBackend[]> {
    const response = await this.#sendCommands('show servers state')
    const backends = parseHaproxyBackends(response)
    if (!backends) {
      throw new OperationalError({ code: 'noHaproxy' }, this.#logResponse('its state cannot be read', { response }))
    }
    return backends
  }

  async #sendCommands(line: string): Promise<string> {
    const socket = await this.#options.port.open()
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`no response within ${TIMEOUT_MS / 1000} s`)))
    socket.write(`${line}\n`)
    try {
      return await readControlPortResponse(socket)
    } catch (error) {
      throw new OperationalError({ code: 'noHaproxy' }, describeControlPortError(error), error)
    }
  }
}

function truncateResponse(response: string): string {
  return response.trim().replaceAll(/\s+/g, ' ').slice(0, MAX_REASON_LENGTH)
}
