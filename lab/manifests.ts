// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the manifest directory that the controller and speakers watch, and reads Services and their backends from it.
 */
import { copyFileSync, globSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { fieldAt, listAt, textAt } from '../src/lib/unchecked.ts'
import { readText } from './read-text.ts'

export type Backend = Readonly<{ pod: string; node: string; ip: string; port: number }>
export type ServicePort = Readonly<{ protocol: string; port: number; backends: readonly Backend[] }>
/** A Service of type LoadBalancer, with the ready Pods behind each port. */
export type LabService = Readonly<{ namespace: string; name: string; ports: readonly ServicePort[] }>

const SERVICE_LABEL = 'kubernetes.io/service-name'

/** Atomically copies a manifest into the watched directory. This is the equivalent of `kubectl apply -f`. */
export function apply(file: string, directory: string): void {
  const incoming = `${directory}.incoming`
  copyFileSync(file, incoming)
  renameSync(incoming, join(directory, basename(file)))
}

export function remove(name: string, directory: string): void {
  rmSync(join(directory, name))
}

/**
 * Returns all LoadBalancer Services in the directories. Invalid documents, which a user may add while the demo keeps
 * running, are skipped; the controller and speakers report them.
 */
export function readServices(...directories: readonly string[]): LabService[] {
  const manifests = directories.flatMap(readManifests)
  return manifests
    .filter((manifest) => textAt(manifest, 'kind') === 'Service' && textAt(manifest, 'spec', 'type') === 'LoadBalancer')
    .map((service) => {
      const slices = manifests.filter((slice) => belongsTo(slice, service))
      const ports = listAt(service, 'spec', 'ports').map((port) => ({
        protocol: textAt(port, 'protocol') || 'TCP',
        port: Number(fieldAt(port, 'port')),
        backends: slices.flatMap((slice) => backendsOf(slice, textAt(port, 'name'))),
      }))
      return { namespace: namespaceOf(service), name: textAt(service, 'metadata', 'name'), ports }
    })
}

function readManifests(directory: string): unknown[] {
  const files = globSync('*.yaml', { cwd: directory }).toSorted()
  return files.flatMap((file) => {
    const documents = parseAllDocuments(readText(join(directory, file)) ?? '')
    return documents.filter(({ errors }) => errors.length === 0).map((document): unknown => document.toJS())
  })
}

function belongsTo(slice: unknown, service: unknown): boolean {
  const owner = textAt(slice, 'metadata', 'labels', SERVICE_LABEL)
  return (
    textAt(slice, 'kind') === 'EndpointSlice' &&
    owner === textAt(service, 'metadata', 'name') &&
    namespaceOf(slice) === namespaceOf(service)
  )
}

/**
 * Returns the ready backends of an EndpointSlice for a Service port. Ports are matched by name, and a single port may
 * be unnamed.
 */
function backendsOf(slice: unknown, portName: string): Backend[] {
  const port = fieldAt(
    listAt(slice, 'ports').find((one) => textAt(one, 'name') === portName),
    'port',
  )
  if (typeof port !== 'number') return []
  const ready = listAt(slice, 'endpoints').filter((endpoint) => fieldAt(endpoint, 'conditions', 'ready') !== false)
  return ready.flatMap((endpoint) =>
    listAt(endpoint, 'addresses').map((ip) => ({
      pod: textAt(endpoint, 'targetRef', 'name') || String(ip), // A hand-written endpoint has no targetRef.
      node: textAt(endpoint, 'nodeName'),
      ip: String(ip),
      port,
    })),
  )
}

function namespaceOf(manifest: unknown): string {
  return textAt(manifest, 'metadata', 'namespace') || 'default'
}
