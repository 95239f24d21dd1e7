// SPDX-License-Identifier: Apache-2.0
/**
 * Lists the DNSEndpoints of all namespaces with bounded memory. Tenants control their number and size, so the list is
 * parsed one object at a time, and only one DNSEndpoint per GlobalService and one conflict per hostname are stored.
 */

import type { KubeApi } from '../../../../kube/api.ts'
import { DNS_ENDPOINTS } from '../../../../kube/api-resources.ts'
import { copyStringToReleaseParent, FieldSizeLimiter, measureJsonChars } from '../../../../kube/field-size-limiter.ts'
import { listAllObjects } from '../../../../kube/list.ts'
import { StringInterner } from '../../../../kube/string-interner.ts'
import { TimeSlicer } from '../../../../lib/time-slicer.ts'
import {
  type DnsEndpointSummary,
  indexUnmanagedDnsEndpoints,
  parseDnsEndpoint,
} from '../../policy/external-dns-conflicts.ts'
import type { HostnameClaim } from '../../policy/hostname-ownership.ts'

export type DnsEndpointIndex = Readonly<{
  /** Managed DNSEndpoints, keyed by the `namespace/name` of their GlobalService. */
  managed: ReadonlyMap<string, DnsEndpointSummary>
  /** Unmanaged DNSEndpoints, without their records, keyed by the GlobalService hostname that they also publish. */
  conflicting: ReadonlyMap<string, DnsEndpointSummary>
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
export async function listDnsEndpoints(
  api: KubeApi,
  services: ReadonlyMap<string, Pick<HostnameClaim, 'hostnames'>>,
  signal: AbortSignal,
): Promise<DnsEndpointIndex> {
  const hostnames = new Set(services.values().flatMap((service) => service.hostnames))
  const managed = new Map<string, DnsEndpointSummary>()
  const conflicting = new Map<string, DnsEndpointSummary>()

  // Always returns null, so that `listAllObjects` drops the object once it is indexed.
  const indexEndpoint = (object: unknown) => {
    const endpoint = parseDnsEndpoint(object)
    const { owner, name } = endpoint

    // Any tenant can set the owner label. For each existing GlobalService, the label is therefore trusted only on the
    // first DNSEndpoint that has it. A restarted list returns that first DNSEndpoint again, so it is recognized by its
    // name.
    if (owner !== null && services.has(owner)) {
      const firstName = managed.get(owner)?.name ?? name
      if (name === firstName) {
        managed.set(owner, limitRecords(endpoint))
        return null
      }
    }

    const unmanaged = { ...endpoint, owner: null }
    const publishedHostnames = indexUnmanagedDnsEndpoints([unmanaged]).keys()
    for (const hostname of publishedHostnames) {
      if (hostnames.has(hostname)) conflicting.set(copyStringToReleaseParent(hostname), { ...unmanaged, records: [] })
    }
    return null
  }

  await listAllObjects({
    api,
    slicer: new TimeSlicer(),
    signal,
    resource: DNS_ENDPOINTS,
    query: {},
    transform: indexEndpoint,
  })
  return { managed, conflicting }
}

function limitRecords(endpoint: DnsEndpointSummary): DnsEndpointSummary {
  const size = { items: endpoint.records.length, chars: measureJsonChars(endpoint.records) }
  const fits = new FieldSizeLimiter(new StringInterner()).fits('spec.endpoints', size)
  return fits ? endpoint : { ...endpoint, records: UNKNOWN_RECORDS }
}
