// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the two servers that a cluster's fleet controller configures: PowerDNS for hostnames and HAProxy for client
 * traffic.
 */
import { join } from 'node:path'
import type { ApiClient } from '../apiserver/api-client.ts'
import { createServerPod, mountControlKeys, startHaproxy } from '../netns/control-port.ts'
import type { ServiceFrontend } from '../netns/fake-kube-proxy.ts'
import { type BalancerServer, readBalancerServers, startBalancer } from '../netns/haproxy.ts'
import type { LoggedProcess } from '../netns/logged-process.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { startNameServer } from '../netns/powerdns.ts'
import { BALANCER, DNS_ZONE, SITE_SERVICE } from './fleet-manifests.ts'
import type { FleetClusterConfig } from './topology.ts'

const API_PORT = 8081
/** Pod IPs of the servers, which run on the fleet controller's host. */
const POD_IPS = { dns: '127.0.0.2', balancer: '127.0.0.3' }

export class DnsAndBalancerServers {
  readonly #config: FleetClusterConfig
  readonly #host: NetnsHost
  readonly #directory: string
  readonly #keys: string
  #processes: readonly LoggedProcess[] = []

  constructor(config: FleetClusterConfig, host: NetnsHost, directory: string) {
    this.#config = config
    this.#host = host
    this.#directory = join(directory, 'front-servers')
    this.#keys = join(this.#directory, 'keys')
  }

  /** Fleet controller flags that enable both servers. */
  get flags(): readonly string[] {
    return [
      `--dns-zones=${DNS_ZONE}`,
      // The other clusters' name servers are read from their Secrets.
      `--dns-name-servers=${this.#config.name}=${this.#config.address}`,
      '--balancer',
      `--control-keys=${this.#keys}`,
    ]
  }

  /** Forwarding rule that sends traffic for the balancer's address to HAProxy. */
  get balancer(): ServiceFrontend {
    const { host, address } = this.#config
    const backends = [{ pod: 'balancer', node: host, ip: address, port: BALANCER.port }]
    return { ip: BALANCER.address, protocol: 'TCP', port: 80, backends }
  }

  /** Creates the control keys and Pod objects, and starts the servers. */
  async install(client: ApiClient): Promise<void> {
    await mountControlKeys(this.#keys)
    for (const server of ['dns', 'balancer'] as const) await createServerPod(client, server, POD_IPS[server])
    await this.start()
  }

  async start(): Promise<void> {
    const dns = this.#buildServerOptions('dns')
    const balancer = this.#buildServerOptions('balancer')

    const servers = await Promise.all([
      startNameServer({ ...dns, address: this.#config.address, port: 53, apiPort: API_PORT }),
      startBalancer({ ...balancer, ports: { [`*:${BALANCER.port}`]: `80:default:${SITE_SERVICE}` } }),
    ])

    this.#processes = [...servers, startHaproxy(dns, `127.0.0.1:${API_PORT}`)]
  }

  /** Returns the HAProxy backend servers that are not in maintenance. */
  async readBalancerServers(): Promise<readonly BalancerServer[]> {
    return await readBalancerServers(this.#buildServerOptions('balancer').directory)
  }

  kill(): void {
    for (const child of this.#processes) child.signal('SIGKILL')
  }

  #buildServerOptions(server: keyof typeof POD_IPS) {
    return { directory: join(this.#directory, server), keys: this.#keys, podIp: POD_IPS[server], host: this.#host }
  }
}
