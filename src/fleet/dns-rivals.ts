// SPDX-License-Identifier: Apache-2.0
/** Finds what else makes ExternalDNS write the names of a GlobalService, and names that it does not write. */

import type { KubeObject } from '../lib/object.ts'
import { fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import { describeObject } from '../model/tenancy.ts'
import type { GlobalService } from './global-service.ts'
import type { ServiceProblem } from './service-problems.ts'

/** On our DNSEndpoints: the name of the GlobalService. ExternalDNS can select them by it. */
export const GLOBAL_SERVICE_LABEL = 'fleet.metallb.io/global-service'

/** A DNSEndpoint of our cluster. */
export type FoundEndpoint = Readonly<{
  namespace: string
  name: string
  /** The GlobalService that it was made for, `namespace/name`; null: somebody else made it. */
  owner: string | null
  records: readonly unknown[]
  /** ExternalDNS has read this version of it. */
  isRead: boolean
}>

/** What the annotations of ExternalDNS begin with: since version 0.22, and before. */
const PREFIXES = ['external-dns.kubernetes.io/', 'external-dns.alpha.kubernetes.io/'] as const

/** The Service of our own cluster may have names, too. ExternalDNS reads only annotations with `prefix`. */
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

/** By hostname: the DNSEndpoint of somebody else that has it. */
export function rivalsIn(found: readonly FoundEndpoint[]): ReadonlyMap<string, FoundEndpoint> {
  const rivals = found.filter(({ owner }) => owner === null)
  return new Map(
    rivals.flatMap((rival) => rival.records.map((record) => [canonical(textAt(record, 'dnsName')), rival] as const)),
  )
}

/** Whether a DNSEndpoint of somebody else has one of the names. */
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

/** Reads a DNSEndpoint as the API server has it. */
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
