// SPDX-License-Identifier: Apache-2.0
/**
 * Detects other ExternalDNS sources that publish the hostnames of a GlobalService, and hostname annotations that
 * ExternalDNS ignores.
 */

import * as v from 'valibot'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { getNestedString } from '../../../lib/unstructured.ts'
import { lenientObject, RawList, RawText, RawValue } from '../../../model/schema.ts'
import { describeObjectForTenant } from '../../../model/service/tenant-redaction.ts'
import type { GlobalService } from './global-service.ts'
import type { GlobalServiceProblem } from './global-service-problems.ts'

/**
 * Label on managed DNSEndpoints whose value is the name of their GlobalService. ExternalDNS can use it in a label
 * filter.
 */
export const DNS_ENDPOINT_OWNER_LABEL = 'fleet.metallb.io/global-service'

/** The fields of a DNSEndpoint in the local cluster that the fleet controller uses. */
export type DnsEndpointSummary = Readonly<{
  namespace: string
  name: string
  /**
   * `namespace/name` of the GlobalService for which it was created, or null if it is not managed by the fleet
   * controller.
   */
  owner: string | null
  records: readonly unknown[]
  /** Whether ExternalDNS has processed this generation (`status.observedGeneration`). */
  isObserved: boolean
}>

/** Annotation prefixes of ExternalDNS: since version 0.22, and before it. */
const ANNOTATION_PREFIXES = ['external-dns.kubernetes.io/', 'external-dns.alpha.kubernetes.io/'] as const

/**
 * Checks the ExternalDNS hostname annotations on the local Service of a GlobalService. Returns a problem if an
 * annotation duplicates one of `spec.hostnames`, or if ExternalDNS ignores it because it reads only annotations with
 * `prefix`.
 */
export function checkHostnameAnnotations(
  { hostnames }: Pick<GlobalService, 'hostnames'>,
  service: KubeObject | null,
  prefix: string,
): GlobalServiceProblem | null {
  if (!service || hostnames.length === 0) return null
  const { namespace, name, annotations } = service.metadata
  const readHostnames = (key: string) =>
    (annotations[key] ?? '').split(',').flatMap((text) => normalizeHostname(text) || [])

  const activeKey = `${prefix}hostname`
  const duplicate = readHostnames(activeKey).find((hostname) => hostnames.includes(hostname))
  if (duplicate !== undefined) {
    const message = `Annotation ${activeKey} of Service ${namespace}/${name} also lists the hostname ${duplicate}, so ExternalDNS in each cluster publishes different addresses for it. Remove the annotation.`
    return { code: 'duplicateDnsRecord', message }
  }

  for (const knownPrefix of ANNOTATION_PREFIXES) {
    const key = `${knownPrefix}hostname`
    if (key === activeKey) continue
    const ignored = readHostnames(key).find((hostname) => !hostnames.includes(hostname))
    if (ignored === undefined) continue
    const message = `ExternalDNS reads the annotation ${activeKey} and ignores ${key} of Service ${namespace}/${name}, so the hostname ${ignored} is not published. Add it to spec.hostnames, and remove the annotation.`
    return { code: 'hostnameIgnored', message }
  }

  return null
}

/** Indexes by hostname the DNSEndpoints that the fleet controller does not manage. */
export function indexUnmanagedDnsEndpoints(
  endpoints: readonly DnsEndpointSummary[],
): ReadonlyMap<string, DnsEndpointSummary> {
  const foreignEndpoints = endpoints.filter(({ owner }) => owner === null)
  // The records are read without a schema. A tenant can write 500,000, whose validation would block the event loop.
  return new Map(
    foreignEndpoints.flatMap((foreign) =>
      foreign.records.map((record) => [normalizeHostname(getNestedString(record, 'dnsName')), foreign] as const),
    ),
  )
}

/** Returns a problem if an unmanaged DNSEndpoint publishes one of the GlobalService's hostnames, or null. */
export function checkDnsEndpointConflict(
  { key, hostnames }: Pick<GlobalService, 'hostnames'> & Readonly<{ key: string }>,
  foreignEndpoints: ReadonlyMap<string, DnsEndpointSummary>,
): GlobalServiceProblem | null {
  const duplicate = hostnames.find((hostname) => foreignEndpoints.has(hostname))
  const foreign = duplicate === undefined ? undefined : foreignEndpoints.get(duplicate)
  if (!foreign) return null

  const other = describeObjectForTenant(key, 'DNSEndpoint', `${foreign.namespace}/${foreign.name}`)
  const message = `${other} has the same hostname ${duplicate}, which may therefore resolve to the addresses of both. Remove the hostname from one of them.`
  return { code: 'duplicateDnsRecord', message }
}

const DnsEndpoint = lenientObject({
  metadata: lenientObject({
    namespace: RawText,
    name: RawText,
    generation: RawValue,
    labels: lenientObject({ [DNS_ENDPOINT_OWNER_LABEL]: RawText }),
  }),
  spec: lenientObject({ endpoints: RawList }),
  status: lenientObject({ observedGeneration: RawValue }),
})

/** Parses a DNSEndpoint object as returned by the API server. */
export function parseDnsEndpoint(object: unknown): DnsEndpointSummary {
  const { metadata, spec, status } = v.parse(DnsEndpoint, object)
  const { namespace, name } = metadata
  const owner = metadata.labels[DNS_ENDPOINT_OWNER_LABEL]
  return {
    namespace,
    name,
    owner: owner === '' ? null : `${namespace}/${owner}`,
    records: spec.endpoints,
    isObserved: metadata.generation === status.observedGeneration,
  }
}

function normalizeHostname(name: string): string {
  return name.trim().toLowerCase().replace(/\.$/, '')
}
