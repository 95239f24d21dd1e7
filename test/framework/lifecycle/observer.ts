// SPDX-License-Identifier: Apache-2.0
/** Observes a cluster as its users do: through the Services' status, and with requests from the client host. */
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import type { ApiClient, Manifest } from '../apiserver/api-client.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { type FailedRequest, REQUEST_INTERVAL_MS, type ServiceSample } from './oracle.ts'

const SERVICES = '/api/v1/namespaces/default/services?fieldSelector=spec.type=LoadBalancer'
export const REQUEST_TIMEOUT_MS = 1000
const RELIST_DELAY_MS = 250
/**
 * The client uses these source ports in turn. The kernel would reuse a port while the nodes still have the conntrack
 * entry of a request that failed (120 s), and the new request would then fail too.
 */
const SOURCE_PORTS = { first: 1024, count: 64_000 }

export class ServiceObserver {
  readonly samples: ServiceSample[] = []
  readonly failures: FailedRequest[] = []
  readonly #client: NetnsHost
  readonly #isValid: (ip: string) => boolean
  /** For each address, when each page was last received. A page names its Pod. */
  readonly #pages = new Map<string, Map<string, number>>()
  #requestCount = 0

  /** Starts observing, until the process exits. `isValid` reports whether an address is still in a pool. */
  constructor(api: ApiClient, client: NetnsHost, isValid: (ip: string) => boolean) {
    this.#client = client
    this.#isValid = isValid
    client.prioritizeAgent()
    void this.#watchServices(api)
    setInterval(() => {
      for (const ip of this.listAddresses()) void this.#sendRequest(ip)
    }, REQUEST_INTERVAL_MS)
  }

  /** Returns the valid addresses that Services have had. The client keeps using them, whatever the status says later. */
  listAddresses(): string[] {
    return [...new Set(this.samples.flatMap(({ ips }) => ips))].filter(this.#isValid)
  }

  /** Returns the valid addresses that each Service has now, by its name. */
  mapAddresses(): Map<string, string[]> {
    return new Map(this.samples.map(({ name, ips }) => [name, ips.filter(this.#isValid)]))
  }

  /** Reports whether a Service has a valid address of each family. */
  hasAddresses(name: string): boolean {
    return this.samples.findLast((sample) => sample.name === name)?.ips.filter(this.#isValid).length === 2
  }

  /** Returns the number of Pods that have answered the requests to an address since `sinceMs`. */
  countPods(ip: string, sinceMs: number): number {
    return [...(this.#pages.get(ip)?.values() ?? [])].filter((atMs) => atMs >= sinceMs).length
  }

  /** Sends an ARP request or a neighbor solicitation, and returns the MAC addresses of all hosts that reply. */
  async listResponders(ip: string): Promise<string[]> {
    const command = ip.includes(':') ? `ndisc6 -m -n -q -r 1 -w 1000 ${ip} eth0` : `arping -r -c 2 -W 0.5 -i eth0 ${ip}`
    const output = await this.#client.run(['sh', '-c', `${command} || true`])
    return [...new Set(output.match(/(?:[\da-f]{2}:){5}[\da-f]{2}/gi))]
  }

  async #sendRequest(ip: string): Promise<void> {
    const atMs = performance.now()
    const port = SOURCE_PORTS.first + (this.#requestCount++ % SOURCE_PORTS.count)
    const response = await this.#client.fetch(`http://${ip.includes(':') ? `[${ip}]` : ip}/`, REQUEST_TIMEOUT_MS, port)
    if (response.ok) this.#pages.set(ip, (this.#pages.get(ip) ?? new Map()).set(response.body, atMs))
    else this.failures.push({ ip, atMs, reason: response.reason })
  }

  /** Uses a watch, because polling would miss an address that is released and allocated again. */
  async #watchServices(api: ApiClient): Promise<void> {
    for (; ; await sleep(RELIST_DELAY_MS)) {
      try {
        const { items, metadata } = await api.list(SERVICES)
        for (const service of items) this.#record(service)
        for await (const { type, object } of api.watch(
          SERVICES,
          metadata.resourceVersion,
          new AbortController().signal,
        )) {
          if (type === 'ADDED' || type === 'MODIFIED') this.#record(object)
        }
      } catch {
        // The API server is stopped.
      }
    }
  }

  #record(service: Manifest): void {
    const { name, uid = '' } = service.metadata
    const ips = getNestedList(service, 'status', 'loadBalancer', 'ingress').map((item) => getNestedString(item, 'ip'))
    this.samples.push({ name, uid, ips, atMs: performance.now() })
  }
}
