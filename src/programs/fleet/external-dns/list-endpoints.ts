// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the DNSEndpoints of all namespaces. Tenants decide how many there are and how large, so the list is parsed one object at a
 * time, and what is kept grows only with the GlobalServices: one DNSEndpoint for each of them, and one name for each hostname.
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
  /** The DNSEndpoint that we maintain, by the `namespace/name` of its GlobalService. */
  ours: ReadonlyMap<string, FoundEndpoint>
  /** By hostname of a GlobalService: another DNSEndpoint that has it, without its records. */
  rivals: ReadonlyMap<string, FoundEndpoint>
}>

/** Replaces records that exceed their limit. It equals no records that we want, so the DNSEndpoint is written again or deleted. */
const UNKNOWN_RECORDS = [null]

/** Returns the DNSEndpoints that concern these GlobalServices, which are keyed by `namespace/name`. Throws Fault. */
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
    // Anybody can set our label, so it counts only on one DNSEndpoint of an existing GlobalService. A restarted list repeats that one.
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
