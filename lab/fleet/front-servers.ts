// SPDX-License-Identifier: Apache-2.0
/** What the fleet controller of a cluster fills: a DNS server for its names, and a balancer for its clients. */
import { join } from 'node:path'
import { type BalancerServer, readBalancerServers, startBalancer } from '../balancer.ts'
import type { ApiClient } from '../cluster/api-client.ts'
import { mountControlKeys, showServerPod, startHaproxy } from '../control-port.ts'
import type { Frontend } from '../forwarding.ts'
import type { Host } from '../host.ts'
import { startNameServer } from '../name-server.ts'
import type { Program } from '../program.ts'
import { BALANCER, SITE, ZONE } from './objects.ts'
import type { ClusterPlan } from './plans.ts'

const API_PORT = 8081
/** Their Pods are on the machine of the fleet controller. */
const POD_IPS = { dns: '127.0.0.2', balancer: '127.0.0.3' }

export class FrontServers {
  readonly #plan: ClusterPlan
  readonly #host: Host
  readonly #directory: string
  readonly #keys: string
  #programs: readonly Program[] = []

  constructor(plan: ClusterPlan, host: Host, directory: string) {
    this.#plan = plan
    this.#host = host
    this.#directory = join(directory, 'front-servers')
    this.#keys = join(this.#directory, 'keys')
  }

  /** Flags with which the fleet controller finds them. */
  get flags(): readonly string[] {
    return [
      `--dns-zones=${ZONE}`,
      `--dns-name-servers=${this.#plan.name}=${this.#plan.address}`, // the others come with their Secrets
      '--balancer',
      `--control-keys=${this.#keys}`,
    ]
  }

  /** How clients of the balancer's address reach it. */
  get balancer(): Frontend {
    const { host, address } = this.#plan
    const backends = [{ pod: 'balancer', node: host, ip: address, port: BALANCER.port }]
    return { ip: BALANCER.address, protocol: 'TCP', port: 80, backends }
  }

  /** Makes their keys and their Pods, and starts them. */
  async install(client: ApiClient): Promise<void> {
    await mountControlKeys(this.#keys)
    for (const server of ['dns', 'balancer'] as const) await showServerPod(client, server, POD_IPS[server])
    await this.start()
  }

  async start(): Promise<void> {
    const [dns, balancer] = [this.#placeOf('dns'), this.#placeOf('balancer')]
    const servers = await Promise.all([
      startNameServer({ ...dns, address: this.#plan.address, port: 53, apiPort: API_PORT }),
      startBalancer({ ...balancer, ports: { [`*:${BALANCER.port}`]: `80:default:${SITE}` } }),
    ])
    this.#programs = [...servers, startHaproxy(dns, `127.0.0.1:${API_PORT}`)]
  }

  /** The servers that its HAProxy uses or may use now. */
  async readBalancerServers(): Promise<readonly BalancerServer[]> {
    return await readBalancerServers(this.#placeOf('balancer').directory)
  }

  kill(): void {
    for (const program of this.#programs) program.signal('SIGKILL')
  }

  #placeOf(server: keyof typeof POD_IPS) {
    return { directory: join(this.#directory, server), keys: this.#keys, podIp: POD_IPS[server], host: this.#host }
  }
}
