// SPDX-License-Identifier: Apache-2.0
/** Publishes the serving clusters of each GlobalService to the HAProxy Pods. */
import { isDeepStrictEqual } from 'node:util'
import {
  type BalancerPort,
  balancerCommands,
  type Destinations,
  deadlineCommands,
} from '../../../fleet/balancer-port.ts'
import type { ServiceProblem } from '../../../fleet/service-problems.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { Publisher } from '../publisher.ts'
import type { ControlPort } from '../servers/control-port.ts'
import { Fillers, type Servers } from '../servers/fillers.ts'
import { Haproxy } from './haproxy.ts'

type BalancerOptions = Readonly<{
  servers: Servers
  clock: Clock
  log: Log
  /** Called when HAProxy's runtime API starts or stops failing. */
  onChange(): void
}>

const NOTHING: Destinations = { members: [], targets: [] }

/** Keeps the backends of all HAProxy Pods pointed at the serving clusters. */
export class Balancer implements Publisher {
  readonly #options: BalancerOptions
  /** Desired targets, keyed by the `namespace/name` of the GlobalService. */
  readonly #decided = new Map<string, Destinations>()
  /** Backends as last read from HAProxy, or null before the first read. */
  #ports: readonly BalancerPort[] | null = null
  readonly #fillers: Fillers<Haproxy>
  /** Names of the backends whose GlobalService does not exist. */
  #idle: ReadonlySet<string> = new Set()

  constructor(options: BalancerOptions) {
    this.#options = options
    const commandsFor = (ports: readonly BalancerPort[]) => this.#commandsFor(ports)
    const deadlinesFor = (ports: readonly BalancerPort[]) =>
      ports.flatMap((port) => deadlineCommands(port, this.#decided.get(port.service) ?? NOTHING))
    const open = (port: ControlPort) => new Haproxy({ ...options, port, commandsFor, deadlinesFor })
    this.#fillers = new Fillers({ ...options, open, onChange: () => this.#tell() })
  }

  /**
   * Sets the desired targets of a GlobalService. HAProxy keeps its current servers if the GlobalService is deleted:
   * only removing the port from its configuration ends the service.
   */
  take(key: string, outcome: Destinations | null): void {
    const decided = outcome && { members: outcome.members, targets: outcome.targets }
    if (isDeepStrictEqual(this.#decided.get(key) ?? null, decided)) return
    if (decided) this.#decided.set(key, decided)
    else this.#decided.delete(key)
    for (const haproxy of this.#fillers.all) haproxy.wake()
  }

  problemOf(key: string): ServiceProblem | null {
    const isBalanced = this.#ports?.some(({ service }) => service === key) ?? true
    return isBalanced ? this.#problem() : null
  }

  close(): void {
    this.#fillers.close()
  }

  #commandsFor(ports: readonly BalancerPort[]): readonly string[] {
    this.#ports = ports
    this.#sayIdle(ports)
    return ports.flatMap((port) => balancerCommands(port, this.#decided.get(port.service) ?? NOTHING))
  }

  #sayIdle(ports: readonly BalancerPort[]): void {
    if (this.#decided.size === 0) return // The first reconcile may not have run yet.
    const idle = ports.filter(({ service }) => !this.#decided.has(service))
    for (const { name, service } of idle) {
      if (this.#idle.has(name)) continue
      const port = name.split(':', 1)[0]
      this.#options.log.warn(`port ${port} of the balancer leads to a GlobalService that does not exist`, { service })
    }
    this.#idle = new Set(idle.map(({ name }) => name))
  }

  #problem(): ServiceProblem | null {
    const { complaint } = this.#fillers
    const message = `HAProxy takes no orders, and goes on with those it had: ${complaint}`
    return complaint === '' ? null : { code: 'balancerUnreachable', message }
  }

  #tell(): void {
    const { log, onChange } = this.#options
    const problem = this.#problem()
    if (problem) log.warn(problem.message, { code: problem.code })
    else log.info('HAProxy takes orders again')
    onChange()
  }
}
