// SPDX-License-Identifier: Apache-2.0
/**
 * Detects other ExternalDNS sources that publish the hostnames of a GlobalService, and hostname annotations that
 * ExternalDNS ignores.
 */

import type { KubeObject } from '../lib/object.ts'
import { fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import { describeObject } from '../model/tenancy.ts'
import type { GlobalService } from './global-service.ts'
import type { ServiceProblem } from './service-problems.ts'

/**
 * Label on managed DNSEndpoints whose value is the name of their GlobalService. ExternalDNS can use it in a label
 * filter.
 */
export const GLOBAL_SERVICE_LABEL = 'fleet.metallb.io/global-service'

/** The fields of a DNSEndpoint in the local cluster that the fleet controller uses. */
export type FoundEndpoint = Readonly<{
  namespace: string
  name: string
  /**
   * `namespace/name` of the GlobalService for which it was created, or null if it is not managed by the fleet
   * controller.
   */
  owner: string | null
  records: readonly unknown[]
  /** Whether ExternalDNS has processed this generation (`status.observedGeneration`). */
  isRead: boolean
}>

/** Annotation prefixes of ExternalDNS: since version 0.22, and before it. */
const PREFIXES = ['external-dns.kubernetes.io/', 'external-dns.alpha.kubernetes.io/'] as const

/**
 * Checks the ExternalDNS hostname annotations on the local Service of a GlobalService. Returns a problem if an
 * annotation duplicates one of `spec.hostnames`, or if ExternalDNS ignores it because it reads only annotations with
 * `prefix`.
 */
export function annotationProblem(
  { hostnames }: Pick<GlobalService, 'hostnames'>,
  service: KubeObject | null,
  prefix: string,
): ServiceProblem | null {
  if (!service || hostnames.length === 0) return null
  const { namespace, name, annotations } = service.metadata
  const namesIn = (key: string) => (annotations[key] ?? '').split(',').flatMap((text) => canonical(text) || [])
  const read = `${prefix}hostname`
  const twice = namesIn(read).find((hostname) => hostnames.includes(hostname))
  if (twice !== undefined) {
    const message = `the annotation ${read} of Service ${namespace}/${name} has the name ${twice}, too, so that the ExternalDNS of each cluster writes other addresses to it; remove the annotation`
    return { code: 'hostnameWrittenTwice', message }
  }
  for (const key of PREFIXES.map((each) => `${each}hostname`)) {
    const lost = key === read ? undefined : namesIn(key).find((hostname) => !hostnames.includes(hostname))
    if (lost === undefined) continue
    const message = `ExternalDNS reads the annotation ${read} and ignores ${key} of Service ${namespace}/${name}, so that nobody writes the name ${lost}; add it to spec.hostnames, and remove the annotation`
    return { code: 'hostnameIgnored', message }
  }
  return null
}

/** Indexes the DNSEndpoints that the fleet controller does not manage by hostname. */
export function rivalsIn(found: readonly FoundEndpoint[]): ReadonlyMap<string, FoundEndpoint> {
  const rivals = found.filter(({ owner }) => owner === null)
  return new Map(
    rivals.flatMap((rival) => rival.records.map((record) => [canonical(textAt(record, 'dnsName')), rival] as const)),
  )
}

/** Returns a problem if an unmanaged DNSEndpoint publishes one of the GlobalService's hostnames, or null. */
export function endpointProblem(
  { key, hostnames }: Pick<GlobalService, 'hostnames'> & Readonly<{ key: string }>,
  rivals: ReadonlyMap<string, FoundEndpoint>,
): ServiceProblem | null {
  const twice = hostnames.find((hostname) => rivals.has(hostname))
  const rival = twice === undefined ? undefined : rivals.get(twice)
  if (!rival) return null
  const other = describeObject(key, 'DNSEndpoint', `${rival.namespace}/${rival.name}`)
  const message = `${other} has the name ${twice}, too, so that it may get the addresses of both; remove the name from one of them`
  return { code: 'hostnameWrittenTwice', message }
}

/** Parses a DNSEndpoint object as returned by the API server. */
export function foundEndpoint(object: unknown): FoundEndpoint {
  const [namespace, name] = [textAt(object, 'metadata', 'namespace'), textAt(object, 'metadata', 'name')]
  const owner = textAt(object, 'metadata', 'labels', GLOBAL_SERVICE_LABEL)
  return {
    namespace,
    name,
    owner: owner === '' ? null : `${namespace}/${owner}`,
    records: listAt(object, 'spec', 'endpoints'),
    isRead: fieldAt(object, 'metadata', 'generation') === fieldAt(object, 'status', 'observedGeneration'),
  }
}

function canonical(name: string): string {
  return name.trim().toLowerCase().replace(/\.$/, '')
}
