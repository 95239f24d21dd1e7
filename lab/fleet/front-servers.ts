// SPDX-License-Identifier: Apache-2.0
/** What runs beside the fleet controller of a cluster: a DNS server for its names, and a balancer for its clients. */
import { join } from 'node:path'
import { balancerSocketIn, startBalancer } from '../balancer.ts'
import type { Frontend } from '../forwarding.ts'
import type { Host } from '../host.ts'
import { keyFileIn, startNameServer } from '../name-server.ts'
import type { Program } from '../program.ts'
import { BALANCER, SITE, ZONE } from './objects.ts'
import type { ClusterPlan } from './plans.ts'

const API_PORT = 8081

export class FrontServers {
  readonly #plan: ClusterPlan
  readonly #host: Host
  readonly #directory: string
  #programs: readonly Program[] = []

  constructor(plan: ClusterPlan, host: Host, directory: string) {
    this.#plan = plan
    this.#host = host
    this.#directory = join(directory, 'front-servers')
  }

  /** Flags with which the fleet controller finds them. */
  get flags(): readonly string[] {
    return [
      `--dns-zones=${ZONE}`,
      `--dns-name-servers=${this.#plan.name}=${this.#plan.address}`, // the others come with their Secrets
      `--dns-api-port=${API_PORT}`,
      `--dns-key-file=${keyFileIn(this.#directory)}`,
      `--balancer-socket=${balancerSocketIn(this.#directory)}`,
    ]
  }

  /** How clients of the balancer's address reach it. */
  get balancer(): Frontend {
    const { host, address } = this.#plan
    const backends = [{ pod: 'balancer', node: host, ip: address, port: BALANCER.port }]
    return { ip: BALANCER.address, protocol: 'TCP', port: 80, backends }
  }

  async start(): Promise<void> {
    const place = { directory: this.#directory, host: this.#host }
    this.#programs = await Promise.all([
      startNameServer({ ...place, address: this.#plan.address, port: 53, apiPort: API_PORT }),
      startBalancer({ ...place, ports: { [`*:${BALANCER.port}`]: `80:default:${SITE}` } }),
    ])
  }

  kill(): void {
    for (const program of this.#programs) program.signal('SIGKILL')
  }
}
