// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the two servers that a cluster's fleet controller configures: PowerDNS for hostnames and HAProxy for client
 * traffic.
 */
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
/** Pod IPs of the servers, which run on the fleet controller's host. */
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

  /** Fleet controller flags that enable both servers. */
  get flags(): readonly string[] {
    return [
      `--dns-zones=${ZONE}`,
      `--dns-name-servers=${this.#plan.name}=${this.#plan.address}`, // The other clusters' name servers are read from their Secrets.
      '--balancer',
      `--control-keys=${this.#keys}`,
    ]
  }

  /** Forwarding rule that sends traffic for the balancer's address to HAProxy. */
  get balancer(): Frontend {
    const { host, address } = this.#plan
    const backends = [{ pod: 'balancer', node: host, ip: address, port: BALANCER.port }]
    return { ip: BALANCER.address, protocol: 'TCP', port: 80, backends }
  }

  /** Creates the control keys and Pod objects, and starts the servers. */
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

  /** Returns the HAProxy backend servers that are not in maintenance. */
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
