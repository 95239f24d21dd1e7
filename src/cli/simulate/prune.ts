// SPDX-License-Identifier: Apache-2.0
/** Implements `simulate --prune`, which deletes the configuration objects that the files of a step no longer contain. */

import { splitCommaList } from '../../flags/flag-types.ts'
import { CONFIG_RESOURCES } from '../../kube/api-resources.ts'
import { getObjectKey, getObjectRefKey, type KubeObject } from '../../lib/kube-object.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { isManagedByController, MANAGED_BY } from '../../model/config/managed-by.ts'
import { type LabelRequirement, matchesSelector, type Selector } from '../../model/label-selector.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { listGivenObjects, type SimulatedCluster } from './cluster.ts'

const PRUNED_KINDS: ReadonlySet<string> = new Set(CONFIG_RESOURCES.map(({ kind }) => kind))

/** Returns the keys of the objects that `--prune` deletes. */
export function listPrunedKeys(cluster: SimulatedCluster, files: ManifestObjects, selector: Selector): string[] {
  return listOmittedObjects(cluster, files, selector).flatMap((object) =>
    PRUNED_KINDS.has(object.kind) ? getObjectKey(object) : [],
  )
}

/** Returns the objects that match `selector`, that `files` lack, and that nothing protects from Argo CD or Flux. */
export function listOmittedObjects(
  cluster: SimulatedCluster,
  files: ManifestObjects,
  selector: Selector,
): KubeObject[] {
  // An object whose manifest has an error is still in the files.
  const refs = [...files.entries.map(({ ref }) => ref), ...files.problems.map(({ object }) => object)]
  const keptKeys = new Set(refs.map(getObjectRefKey))

  // If the files were rendered from a chart, they speak for its release.
  const renderedReleases = new Set(files.entries.map(({ object }) => object && getHelmRelease(object)))
  const belongsToOtherRelease = (object: KubeObject) => {
    const release = getHelmRelease(object)
    return release !== null && !renderedReleases.has(release)
  }

  return [...listGivenObjects(cluster), ...cluster.partialObjects.values()]
    .filter((object) => !keptKeys.has(getObjectKey(object)) && matchesSelector(selector, object.metadata.labels))
    .filter((object) => !isManagedByController(object) && !belongsToOtherRelease(object) && !optsOutOfPruning(object))
}

/** Returns the Helm release of an object, '' if it does not name one, or null if Helm does not manage the object. */
function getHelmRelease({ metadata: { labels } }: KubeObject): string | null {
  return labels[MANAGED_BY.key] === 'Helm' ? (labels['app.kubernetes.io/instance'] ?? '') : null
}

function optsOutOfPruning({ metadata: { labels, annotations } }: KubeObject): boolean {
  const argoOptions = splitCommaList(annotations['argocd.argoproj.io/sync-options'] ?? '')
  const isFluxDisabled = [labels, annotations].some((map) => map['kustomize.toolkit.fluxcd.io/prune'] === 'disabled')
  return isFluxDisabled || argoOptions.includes('Prune=false')
}

const REQUIREMENT_PATTERN =
  /^(?:!\s*(?<absent>[\w./-]+)|(?<key>[\w./-]+)(?:\s*(?<sign>==?|!=)\s*(?<value>[\w.-]*)|\s+(?<word>in|notin)\s*\((?<list>[\w\s.,-]+)\))?)$/

/** Parses a label selector in the syntax of kubectl, such as `team=a,tier notin (test)`. Throws a usage error. */
export function parseSelectorFlag(text: string): Selector {
  // A comma inside parentheses separates values, and not requirements.
  const requirements = text.split(/,(?![^(]*\))/).map((part): LabelRequirement => {
    const groups = REQUIREMENT_PATTERN.exec(part.trim())?.groups
    if (!groups) throw createUsageError(`--selector ${text}: expected a label selector such as team=a,tier!=test`)

    const { absent, key = '', sign, value = '', word, list = '' } = groups
    if (absent) return { key: absent, operator: 'DoesNotExist', values: [] }
    if (sign) return { key, operator: sign === '!=' ? 'NotIn' : 'In', values: [value] }
    if (word) return { key, operator: word === 'in' ? 'In' : 'NotIn', values: splitCommaList(list) }
    return { key, operator: 'Exists', values: [] }
  })
  return { requirements }
}
