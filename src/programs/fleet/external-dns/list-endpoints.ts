// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the DNSEndpoints of all namespaces with bounded memory. Tenants control their number and size, so the list is
 * parsed one object at a time, and only one DNSEndpoint per GlobalService and one conflict per hostname are stored.
 */
import { type FoundEndpoint, foundEndpoint, rivalsIn } from '../../../fleet/dns-rivals.ts'
import type { HostnameClaim } from '../../../fleet/hostnames.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { copyString, Limiter, measureJson } from '../../../kube/limiter.ts'
import { listAll } from '../../../kube/list.ts'
import { DNS_ENDPOINTS, pathOf } from '../../../kube/resource.ts'
import { Slices } from '../../../kube/slices.ts'
import { Strings } from '../../../kube/strings.ts'

export type EndpointIndex = Readonly<{
  /** Managed DNSEndpoints, keyed by the `namespace/name` of their GlobalService. */
  ours: ReadonlyMap<string, FoundEndpoint>
  /** Unmanaged DNSEndpoints, without their records, keyed by the GlobalService hostname that they also publish. */
  rivals: ReadonlyMap<string, FoundEndpoint>
}>

/**
 * Placeholder for records that exceed the size limit. It never equals the desired records, so the DNSEndpoint is
 * rewritten or deleted.
 */
const UNKNOWN_RECORDS = [null]

/**
 * Lists the managed and conflicting DNSEndpoints of these GlobalServices, which are keyed by `namespace/name`. Throws
 * OperationalError if the list fails.
 */
export async function listEndpoints(
  api: KubeApi,
  services: ReadonlyMap<string, Pick<HostnameClaim, 'hostnames'>>,
  signal: AbortSignal,
): Promise<EndpointIndex> {
  const hostnames = new Set(services.values().flatMap((service) => service.hostnames))
  const ours = new Map<string, FoundEndpoint>()
  const rivals = new Map<string, FoundEndpoint>()
  const take = (object: unknown) => {
    const found = foundEndpoint(object)
    const { owner, name } = found
    // Any tenant can set the fleet label, so it is trusted on only one DNSEndpoint per existing GlobalService. A
    // restarted list returns that object again.
    if (owner !== null && services.has(owner) && (ours.get(owner)?.name ?? name) === name) {
      ours.set(owner, limitRecords(found))
      return null
    }
    const rival = { ...found, owner: null }
    for (const hostname of rivalsIn([rival]).keys()) {
      if (hostnames.has(hostname)) rivals.set(copyString(hostname), { ...rival, records: [] })
    }
    return null
  }
  await listAll({ api, slices: new Slices(), signal, path: pathOf(DNS_ENDPOINTS), query: {}, take })
  return { ours, rivals }
}

function limitRecords(found: FoundEndpoint): FoundEndpoint {
  const size = { items: found.records.length, chars: measureJson(found.records) }
  return new Limiter(new Strings()).fits('spec.endpoints', size) ? found : { ...found, records: UNKNOWN_RECORDS }
}
