// SPDX-License-Identifier: Apache-2.0
/** Manifests → the API server, as fast as it takes them. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import type { ApiClient, Manifest } from './api-client.ts'
import { fieldAt } from './field.ts'
import { listed, observed } from './observe.ts'

/** The folder with our ten CRDs. */
export const CRDS = join(import.meta.dirname, '../../deploy/helm/metallb/files/crds')
const INSTALLATION = join(import.meta.dirname, '../../deploy/manifests/metallb-native.yaml')
const DEFINITIONS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const AT_ONCE = 8
/** What others stand in goes first. */
const FIRST = new Set(['Namespace', 'CustomResourceDefinition'])

/** The objects of YAML or JSON text, of a file, or of all files right in a directory; Lists are opened. */
export function readManifests(textOrPath: string): Manifest[] {
  const text = textOrPath.includes('\n') || textOrPath.trimStart().startsWith('{') ? textOrPath : readAll(textOrPath)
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

/** What `kubectl apply -k deploy/manifests` applies, or only the rights or the webhooks of it. */
export function installation(part?: 'rights' | 'webhooks'): Manifest[] {
  const isPartOf = {
    rights: ({ kind }: Manifest) => /^(?:ServiceAccount|(?:Cluster)?Role(?:Binding)?)$/.test(kind),
    webhooks: ({ metadata }: Manifest) => metadata.name.startsWith('metallb-webhook-'),
  }
  return readManifests(INSTALLATION).filter(part ? isPartOf[part] : () => true)
}

/** Applies objects, or those of `readManifests`: namespaces and CRDs first, then eight at a time. Throws Refused. */
export async function apply(client: ApiClient, manifests: string | readonly Manifest[]): Promise<void> {
  const objects = typeof manifests === 'string' ? readManifests(manifests) : manifests
  for (const object of objects.filter(({ kind }) => FIRST.has(kind))) await client.apply(object)
  const crds = objects.filter(({ kind }) => kind === 'CustomResourceDefinition')
  await Promise.all(crds.map((crd) => served(client, crd)))
  const rest = objects.filter(({ kind }) => !FIRST.has(kind))
  await inParallel(rest, AT_ONCE, async (object) => void (await client.apply(object)))
}

/** Installs our ten CRDs; resolves when they are served. */
export async function applyCrds(client: ApiClient): Promise<void> {
  await apply(client, CRDS)
}

/** Deletes those that are there, one after the other, and with them all their objects; resolves when nothing is left. */
export async function removeCrds(client: ApiClient): Promise<void> {
  const crds = readManifests(CRDS)
  for (const crd of crds) {
    const path = `${DEFINITIONS}/${crd.metadata.name}`
    if ((await client.send('GET', path)).status === 404) continue
    await served(client, crd) // after a restart of the API server, nobody may have read its objects yet
    await client.send('DELETE', path)
  }
  for (const { name } of crds.map(({ metadata }) => metadata)) {
    await observed(client, { path: DEFINITIONS, name }, (crd) => crd === undefined, `CRD ${name} is gone`)
  }
}

/** Calls `work` for each item, never for more than `width` of them at a time. */
export async function inParallel<T>(
  items: Iterable<T>,
  width: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const queue = items[Symbol.iterator]()
  const lane = async () => {
    for (let next = queue.next(); !next.done; next = queue.next()) await work(next.value)
  }
  await Promise.all(Array.from({ length: width }, lane))
}

/**
 * Resolves when the objects of a definition can be read. Until then, Kubernetes 1.34 does not delete the definition: it
 * looks for objects once, and then only after ever longer pauses.
 */
async function served(client: ApiClient, { spec, metadata: { name } }: Manifest): Promise<void> {
  const place = { path: DEFINITIONS, name }
  await observed(client, place, (crd) => hasCondition(crd, 'Established'), `CRD ${name} is established`)
  const path = [fieldAt(spec, 'group'), fieldAt(spec, 'versions', 0, 'name'), fieldAt(spec, 'names', 'plural')]
  await listed(client, `/apis/${path.join('/')}?limit=1`)
}

function hasCondition(object: Manifest | undefined, type: string): boolean {
  const conditions = fieldAt(object, 'status', 'conditions')
  if (!Array.isArray(conditions)) return false
  return conditions.some((condition) => fieldAt(condition, 'type') === type && fieldAt(condition, 'status') === 'True')
}
