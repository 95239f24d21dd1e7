// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the manifest directory that the controller and speakers watch, and reads Services and their backends from it.
 */
import { copyFileSync, globSync, renameSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { getNestedField, getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { readFileIfExists } from './read-file-if-exists.ts'

export type BackendPod = Readonly<{ pod: string; node: string; ip: string; port: number }>
type ServicePort = Readonly<{ protocol: string; port: number; backends: readonly BackendPod[] }>
/**
 * A Service of type LoadBalancer, with the ready Pods behind each port. `isLocal` is true if its externalTrafficPolicy
 * is `Local`.
 */
export type LoadBalancerService = Readonly<{
  namespace: string
  name: string
  isLocal: boolean
  ports: readonly ServicePort[]
}>

const SERVICE_LABEL = 'kubernetes.io/service-name'

/** Atomically copies a manifest into the watched directory. This is the equivalent of `kubectl apply -f`. */
export function applyManifestFile(file: string, directory: string): void {
  const incoming = `${directory}.incoming`
  copyFileSync(file, incoming)
  renameSync(incoming, join(directory, basename(file)))
}

export function deleteManifestFile(name: string, directory: string): void {
  rmSync(join(directory, name))
}

/**
 * Returns all LoadBalancer Services in the directories. Invalid documents, which a user may add while the demo keeps
 * running, are skipped; the controller and speakers report them.
 */
export function readServices(...directories: readonly string[]): LoadBalancerService[] {
  const manifests = directories.flatMap(readManifests)
  return manifests.filter(isLoadBalancerService).map((service) => {
    const slices = manifests.filter((slice) => belongsTo(slice, service))
    const ports = getNestedList(service, 'spec', 'ports').map((port) => ({
      protocol: getNestedString(port, 'protocol') || 'TCP',
      port: Number(getNestedField(port, 'port')),
      backends: slices.flatMap((slice) => listBackends(slice, getNestedString(port, 'name'))),
    }))

    const isLocal = getNestedString(service, 'spec', 'externalTrafficPolicy') === 'Local'
    return { namespace: getNamespace(service), name: getNestedString(service, 'metadata', 'name'), isLocal, ports }
  })
}

function isLoadBalancerService(manifest: unknown): boolean {
  return getNestedString(manifest, 'kind') === 'Service' && getNestedString(manifest, 'spec', 'type') === 'LoadBalancer'
}

function readManifests(directory: string): unknown[] {
  const files = globSync('*.yaml', { cwd: directory }).toSorted()
  return files.flatMap((file) => {
    const documents = parseAllDocuments(readFileIfExists(join(directory, file)) ?? '')
    return documents.filter(({ errors }) => errors.length === 0).map((document): unknown => document.toJS())
  })
}

function belongsTo(slice: unknown, service: unknown): boolean {
  const owner = getNestedString(slice, 'metadata', 'labels', SERVICE_LABEL)
  return (
    getNestedString(slice, 'kind') === 'EndpointSlice' &&
    owner === getNestedString(service, 'metadata', 'name') &&
    getNamespace(slice) === getNamespace(service)
  )
}

/**
 * Returns the ready backends of an EndpointSlice for a Service port. Ports are matched by name, and a single port may
 * be unnamed.
 */
function listBackends(slice: unknown, portName: string): BackendPod[] {
  const slicePort = getNestedList(slice, 'ports').find((candidate) => getNestedString(candidate, 'name') === portName)
  const port = getNestedField(slicePort, 'port')
  if (typeof port !== 'number') return []

  const ready = getNestedList(slice, 'endpoints').filter(
    (endpoint) => getNestedField(endpoint, 'conditions', 'ready') !== false,
  )
  return ready.flatMap((endpoint) =>
    getNestedList(endpoint, 'addresses').map((ip) => ({
      pod: getNestedString(endpoint, 'targetRef', 'name') || String(ip), // A hand-written endpoint has no targetRef.
      node: getNestedString(endpoint, 'nodeName'),
      ip: String(ip),
      port,
    })),
  )
}

function getNamespace(manifest: unknown): string {
  return getNestedString(manifest, 'metadata', 'namespace') || 'default'
}
