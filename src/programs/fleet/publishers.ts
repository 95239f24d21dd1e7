// SPDX-License-Identifier: Apache-2.0
import { type DnsSetup, withJoined } from '../../fleet/name-servers.ts'
import { admit, type Borders } from '../../fleet/named-addresses.ts'
import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import type { ServiceProblem } from '../../fleet/service-problems.ts'
import type { KubeApi } from '../../kube/api.ts'
import type { Clock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import { formatIp, type Ip } from '../../lib/ip.ts'
import type { Log } from '../../lib/log.ts'
import type { FleetFlags } from '../flags/daemon-flags.ts'
import { Balancer } from './balancer/balancer.ts'
import { DnsEndpoints } from './external-dns/dns-endpoints.ts'
import { NamesPublisher } from './names/names-publisher.ts'
import type { OtherClusters } from './others/other-clusters.ts'
import type { OwnCluster } from './own-cluster.ts'
import type { Publisher } from './publisher.ts'
import type { ServerPod } from './servers/server-pods.ts'

export type PublishersOptions = Readonly<{
  /** Name of the local cluster. */
  self: string
  api: KubeApi
  own: OwnCluster
  others: Pick<OtherClusters, 'get' | 'names'>
  /** DNS configuration, or null if this cluster has no DNS server. */
  dns: DnsSetup | null
  /** Returns whether this replica is the leader. */
  leads(): boolean
  /** Returns the PowerDNS or HAProxy Pods, or null if another replica configures them or they are not known yet. */
  podsOf(server: 'dns' | 'balancer'): readonly ServerPod[] | null
  clock: Clock
  log: Log
  /**
   * Called when the result of `getProblem` changes for the GlobalService `namespace/name`, or with null if it may have
   * changed for any.
   */
  onChange(service: string | null): void
}>

/**
 * Creates the publishers that the flags enable: PowerDNS, ExternalDNS and HAProxy. Throws OperationalError for
 * conflicting flags.
 */
export function openPublishers(flags: FleetFlags, options: PublishersOptions): readonly Publisher[] {
  return [...openNames(flags, options), ...openExternalDns(flags, options), ...openBalancer(flags, options)]
}

function openExternalDns(flags: FleetFlags, options: PublishersOptions): readonly Publisher[] {
  if (!flags['external-dns']) return []
  const annotationPrefix = flags['external-dns-annotation-prefix']
  return [new DnsEndpoints({ ...options, annotationPrefix, hasWitness: flags.witness !== null })]
}

function openBalancer(flags: FleetFlags, { podsOf, clock, log, onChange }: PublishersOptions): readonly Publisher[] {
  const servers = { pods: () => podsOf('balancer'), keyDirectory: flags['control-keys'] }
  return flags.balancer ? [new Balancer({ servers, clock, log, onChange: () => onChange(null) })] : []
}

function openNames(flags: FleetFlags, common: PublishersOptions): readonly Publisher[] {
  const setup = common.dns
  if (!setup) return flags['external-dns'] ? [] : [new NoDnsServer()]
  const place = flags['dns-resolver']
  const resolver = place && (place.address.family === 'ipv6' ? `[${formatIp(place.address)}]` : formatIp(place.address))
  const isRead = (cluster: string) => cluster === common.self || common.others.get(cluster)?.isFullyRead === true
  const names = new NamesPublisher({
    ...common,
    setup,
    servers: { pods: () => common.podsOf('dns'), keyDirectory: flags['control-keys'] },
    isEveryClusterRead: () =>
      [...common.others.names, ...setup.nameServers.map(({ cluster }) => cluster)].every(isRead),
    resolver: place && `${resolver}:${place.port}`,
    hasExternalDns: flags['external-dns'],
    random: Math.random,
  })
  return [names]
}

/**
 * Builds the DNS configuration from the flags, or returns null if this cluster has no DNS server. Its name servers are
 * updated as clusters join and leave. Throws OperationalError if zones are set without name servers.
 */
export function dnsSetupOf(
  flags: Pick<FleetFlags, 'dns-zones' | 'dns-name-servers'>,
  { others, borders, log }: Readonly<{ others: Pick<OtherClusters, 'nameServers'>; borders: Borders; log: Log }>,
): DnsSetup | null {
  const zones = flags['dns-zones']
  if (zones.length === 0) return null
  const byCluster = Map.groupBy(flags['dns-name-servers'], ({ name }) => name)
  if (byCluster.size === 0) {
    const message = 'the zones of --dns-zones need name servers; give their addresses with --dns-name-servers'
    throw new Fault({ code: 'badFlag' }, message)
  }
  const known = [...byCluster].map(([cluster, found]) => ({ cluster, ips: found.map(({ value }) => value) }))
  const logged = new Set<string>()
  const isAllowed = (cluster: string, ip: Ip) => {
    const { refused } = admit({ cluster, addresses: [ip], places: [], shared: [] }, borders)
    if (refused && !logged.has(refused.message)) {
      logged.add(refused.message)
      log.warn(`a DNS server is left out of our zones: ${refused.message}`, {
        code: refused.code,
        details: { cluster },
      })
    }
    return refused === null
  }
  return {
    zones,
    get nameServers() {
      return withJoined(known, others.nameServers, isAllowed)
    },
  }
}

/**
 * Placeholder publisher for a cluster without a DNS server. It reports a problem for each GlobalService that has
 * hostnames.
 */
class NoDnsServer implements Publisher {
  /** The first hostname of each GlobalService that has any. */
  readonly #names = new Map<string, string>()

  take(key: string, outcome: FleetOutcome | null): void {
    const [name] = outcome?.service.hostnames ?? []
    if (name === undefined) this.#names.delete(key)
    else this.#names.set(key, name)
  }

  problemOf(key: string): ServiceProblem | null {
    const name = this.#names.get(key)
    if (name === undefined) return null
    const message = `nothing answers for ${name}: switch on fleet.dns or fleet.externalDNS in the values of the chart, or remove spec.hostnames`
    return { code: 'noDnsServer', message }
  }

  close(): void {
    this.#names.clear()
  }
}
