// SPDX-License-Identifier: Apache-2.0
/** Reads the entries of the Helm value `objects` from a HelmRelease, an Application or a HelmChart. */

import { CONFIG_RESOURCES, formatApiVersion } from '../../kube/api-resources.ts'
import { createProblemWithoutObject, type Problem } from '../../lib/config-problem.ts'
import { asRecord, getNestedString, isRecord } from '../../lib/unstructured.ts'
import { extractObjects } from '../../manifests/extract-objects.ts'
import { parseFirstDocument } from '../../manifests/parse-documents.ts'
import type { ManifestFile, NamedFileContent } from '../../manifests/parse-manifest.ts'
import { descend, type ManifestLocation } from '../../manifests/source-position.ts'
import { containsPlaceholder } from '../../manifests/unrelated-and-template-documents.ts'
import type { ChartRelease } from './chart-releases.ts'
import { searchObjects } from './search-objects.ts'

const SUPPORTED_TYPES = CONFIG_RESOURCES.map((resource) => `${formatApiVersion(resource)} ${resource.kind}`)

/** Matches, in the JSON of a release's settings, a list of further values or patches, or a parameter for an entry. */
const OTHER_SOURCES_PATTERN =
  /(?<=")(?:(?:valuesFrom|valuesFiles|valueFiles|valuesSecrets|postRenderers)(?=":\[[^\]])|objects\[\d+\])/g

/** Matches the key `objects` and a first entry, in YAML, in JSON, or in YAML that is a string of JSON. */
const ENTRIES_PATTERN = /(?<![/:])objects["']?:.{0,1000}?apiVersion\W+metallb\.io\//s

/** Returns a file with the entries of its releases as further objects, and with their problems. */
export function addChartObjects(
  file: ManifestFile,
  releases: readonly ChartRelease[],
  namespace: string,
): ManifestFile {
  const entries = [...file.entries]
  const problems = [...file.problems]
  const report = (problem: Problem, location: ManifestLocation) =>
    problems.push({ ...problem, file: file.file, ...file.text.locateField(location, problem.field) })

  for (const release of releases.filter((other) => other.file === file.file)) {
    const { items = [], path, mistake } = readObjectsValue(release)
    if (mistake) report(createProblemWithoutObject('error', 'notYaml', mistake), descend(release.location, ...path))

    for (const [index, item] of items.entries()) {
      const location = descend(release.location, ...path, index)
      if (!SUPPORTED_TYPES.includes(`${getNestedString(item, 'apiVersion')} ${getNestedString(item, 'kind')}`)) {
        const message = `The chart refuses objects[${index}]. Use one of these types: ${SUPPORTED_TYPES.join(', ')}.`
        report(createProblemWithoutObject('error', 'unknownKind', message), location)
        continue
      }

      for (const found of extractObjects(disablePruning(item), { namespace, allowForeignDocuments: true })) {
        if (found.extracted) entries.push({ ...found.extracted, location })
        for (const problem of found.problems ?? []) report(problem, location)
      }
    }
  }

  return { ...file, entries, problems }
}

/**
 * Names the places that may have entries which `addChartObjects` does not read, such as `valuesFrom in release.yaml`.
 * They include a values file, a parent chart's values and a HelmChartConfig.
 */
export function listUnreadValues(contents: readonly NamedFileContent[], releases: readonly ChartRelease[]): string[] {
  const places: string[] = []
  const readDocuments = new Set<string>()

  for (const release of releases) {
    const { items, path, mistake } = readObjectsValue(release)
    if (items?.length || mistake) readDocuments.add(`${release.file} ${release.location.start}`)

    const fields = JSON.stringify(release.settings).match(OTHER_SOURCES_PATTERN) ?? []
    for (const field of items || mistake ? fields : [path[0], ...fields]) places.push(`${field} in ${release.file}`)
  }

  for (const { file, object, location } of searchObjects(contents, [ENTRIES_PATTERN])) {
    const hasEntries = ENTRIES_PATTERN.test(JSON.stringify(object))
    if (hasEntries && !readDocuments.has(`${file} ${location.start}`)) places.push(file)
  }

  return [...new Set(places)]
}

/** The value `objects`, and its path in the settings. If it cannot be read, `mistake` may say what is wrong. */
type ObjectsValue = Readonly<{ path: readonly string[]; items?: readonly unknown[]; mistake?: string }>

function readObjectsValue({ settings }: ChartRelease): ObjectsValue {
  // Argo CD ignores `values` beside `valuesObject`. In k3s, the keys of `values` override those of `valuesContent`.
  for (const field of settings['valuesObject'] ? ['valuesObject'] : ['values', 'valuesContent']) {
    const given = settings[field]
    const parsed =
      typeof given === 'string' ? parseFirstDocument(Buffer.from(given)) : ({ ok: true, value: given } as const)
    const values = parsed.ok ? (parsed.value ?? {}) : null
    const { objects } = asRecord(values)
    if (isRecord(values) && objects === undefined) continue
    if (objects === null || Array.isArray(objects)) return { path: [field, 'objects'], items: objects ?? [] }

    // A template is no mistake, and other values are not ours to judge.
    const text = JSON.stringify(given)
    if (containsPlaceholder(text) || !text.includes('objects')) return { path: [field] }
    return {
      path: [field],
      mistake: parsed.ok ? 'The value objects must be a list.' : `In these values, ${parsed.message}`,
    }
  }

  return { path: [], items: [] }
}

/** Adds one of the annotations with which the chart keeps an entry from being pruned. */
function disablePruning(item: unknown): unknown {
  const metadata = asRecord(asRecord(item)['metadata'])
  const annotations = { ...asRecord(metadata['annotations']), 'kustomize.toolkit.fluxcd.io/prune': 'disabled' }
  return { ...asRecord(item), metadata: { ...metadata, annotations } }
}
