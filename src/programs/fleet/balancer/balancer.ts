// SPDX-License-Identifier: Apache-2.0
/** Tells the Pods of HAProxy which clusters serve. */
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
  /** HAProxy takes orders again, or not any more. */
  onChange(): void
}>

const NOTHING: Destinations = { members: [], targets: [] }

export class Balancer implements Publisher {
  readonly #options: BalancerOptions
  /** By the GlobalService, `namespace/name`. */
  readonly #decided = new Map<string, Destinations>()
  /** Null: HAProxy was never read. */
  #ports: readonly BalancerPort[] | null = null
  readonly #fillers: Fillers<Haproxy>
  /** Backends whose GlobalService is missing. */
  #idle: ReadonlySet<string> = new Set()

  constructor(options: BalancerOptions) {
    this.#options = options
    const commandsFor = (ports: readonly BalancerPort[]) => this.#commandsFor(ports)
    const deadlinesFor = (ports: readonly BalancerPort[]) =>
      ports.flatMap((port) => deadlineCommands(port, this.#decided.get(port.service) ?? NOTHING))
    const open = (port: ControlPort) => new Haproxy({ ...options, port, commandsFor, deadlinesFor })
    this.#fillers = new Fillers({ ...options, open, onChange: () => this.#tell() })
  }

  /** What HAProxy has stays if the GlobalService is gone: only its port in the configuration takes the service away. */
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
    if (this.#decided.size === 0) return // nothing may be decided yet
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
