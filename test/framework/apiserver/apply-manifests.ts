// SPDX-License-Identifier: Apache-2.0
/** Reads manifests and applies them to the test API server concurrently. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import type { ApiClient, Manifest } from './api-client.ts'
import { getNestedField } from './nested-field.ts'
import { listWithRetry, waitForObject } from './wait-for-objects.ts'

/** Directory that contains this project's CRDs. */
export const CRD_DIRECTORY = join(import.meta.dirname, '../../../deploy/helm/metallb/files/crds')
const INSTALL_MANIFEST = join(import.meta.dirname, '../../../deploy/manifests/metallb-native.yaml')
const CRD_API_PATH = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const APPLY_CONCURRENCY = 8
/** Kinds that other objects depend on, and that are therefore applied first. */
const PREREQUISITE_KINDS = new Set(['Namespace', 'CustomResourceDefinition'])

/**
 * Parses the objects in YAML or JSON text, in a file, or in all files of a directory (not recursively). Lists are
 * flattened.
 */
export function readManifests(textOrPath: string): Manifest[] {
  const isText = textOrPath.includes('\n') || textOrPath.trimStart().startsWith('{')
  const text = isText ? textOrPath : readAll(textOrPath)

  return parseAllDocuments(text, { schema: 'core' }).flatMap((document) => {
    const value: (Manifest & { items?: Manifest[] }) | null = document.toJS()
    return value === null ? [] : (value.items ?? [value])
  })
}

function readAll(path: string): string {
  if (!statSync(path).isDirectory()) return readFileSync(path, 'utf8')

  const names = readdirSync(path).filter((name) => /\.(?:ya?ml|json)$/.test(name))
  return names.map((name) => `---\n${readFileSync(join(path, name), 'utf8')}\n`).join('')
}

/**
 * Returns the objects that `kubectl apply -k deploy/manifests` installs, optionally only the RBAC or webhook objects.
 */
export function readInstallManifests(part?: 'rbac' | 'webhooks'): Manifest[] {
  const isPartOf = {
    rbac: ({ kind }: Manifest) => /^(?:ServiceAccount|(?:Cluster)?Role(?:Binding)?)$/.test(kind),
    webhooks: ({ metadata }: Manifest) => metadata.name.startsWith('metallb-webhook-'),
  }

  const manifests = readManifests(INSTALL_MANIFEST)
  return part ? manifests.filter(isPartOf[part]) : manifests
}

/** Returns the objects that `kubectl apply -k deploy/manifests/fleet` adds. */
export function readFleetManifests(): Manifest[] {
  return readManifests(join(INSTALL_MANIFEST, '../fleet/fleet.yaml'))
}

/**
 * Applies objects, or a source accepted by `readManifests`: Namespaces and CRDs first, then the rest eight at a time.
 * Throws an `ApiStatusError` if one is rejected.
 */
export async function applyManifests(client: ApiClient, manifests: string | readonly Manifest[]): Promise<void> {
  const objects = typeof manifests === 'string' ? readManifests(manifests) : manifests

  for (const object of objects.filter(({ kind }) => PREREQUISITE_KINDS.has(kind))) await client.apply(object)
  const crds = objects.filter(({ kind }) => kind === 'CustomResourceDefinition')
  await Promise.all(crds.map((crd) => waitForCrdServed(client, crd)))

  const rest = objects.filter(({ kind }) => !PREREQUISITE_KINDS.has(kind))
  await forEachConcurrently(rest, APPLY_CONCURRENCY, async (object) => {
    await client.apply(object)
  })
}

/** Installs this project's CRDs and waits until they are served. */
export async function applyCrds(client: ApiClient): Promise<void> {
  await applyManifests(client, CRD_DIRECTORY)
}

/** Deletes this project's installed CRDs one by one, including their objects, and waits until they are gone. */
export async function removeCrds(client: ApiClient): Promise<void> {
  const crds = readManifests(CRD_DIRECTORY)
  for (const crd of crds) {
    const path = `${CRD_API_PATH}/${crd.metadata.name}`
    if ((await client.send('GET', path)).status === 404) continue

    await waitForCrdServed(client, crd) // After an API server restart, the CRD's storage may not be initialized yet.
    await client.send('DELETE', path)
  }

  for (const { name } of crds.map(({ metadata }) => metadata)) {
    await waitForObject(client, { path: CRD_API_PATH, name }, (crd) => crd === undefined, `CRD ${name} is deleted`)
  }
}

/** Calls `work` for each item, with at most `concurrency` calls in progress. */
export async function forEachConcurrently<T>(
  items: Iterable<T>,
  concurrency: number,
  work: (item: T) => Promise<unknown>,
): Promise<void> {
  const queue = items[Symbol.iterator]()
  const runWorker = async () => {
    for (let next = queue.next(); !next.done; next = queue.next()) await work(next.value)
  }

  await Promise.all(Array.from({ length: concurrency }, runWorker))
}

/**
 * Waits until a CRD's objects can be listed. Before that, Kubernetes 1.34 cannot delete the CRD: it lists the objects
 * once and then retries only with exponential backoff.
 */
async function waitForCrdServed(client: ApiClient, { spec, metadata: { name } }: Manifest): Promise<void> {
  const ref = { path: CRD_API_PATH, name }
  await waitForObject(client, ref, (crd) => hasCondition(crd, 'Established'), `CRD ${name} is established`)

  const path = [
    getNestedField(spec, 'group'),
    getNestedField(spec, 'versions', 0, 'name'),
    getNestedField(spec, 'names', 'plural'),
  ]
  await listWithRetry(client, `/apis/${path.join('/')}?limit=1`)
}

function hasCondition(object: Manifest | undefined, type: string): boolean {
  const conditions = getNestedField(object, 'status', 'conditions')
  if (!Array.isArray(conditions)) return false
  return conditions.some(
    (condition) => getNestedField(condition, 'type') === type && getNestedField(condition, 'status') === 'True',
  )
}
