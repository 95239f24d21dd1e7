// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb check --cluster`, which validates manifests as a change to the objects in a live cluster. */

import type { Problem } from '../../lib/config-problem.ts'
import { getObjectKey, getObjectRefKey, getProblemKey, type KubeObject } from '../../lib/kube-object.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { COMPATIBILITY_MODES } from '../../model/service/compatibility.ts'
import { checkImpact } from './check-impact.ts'
import { type CollectProblemsOptions, collectProblems } from './collect-problems.ts'

/**
 * Returns the problems of the objects in the manifests, and the new problems that applying them would cause for live
 * objects. Performs no I/O.
 */
export function checkAgainstCluster(
  files: ManifestObjects,
  live: readonly KubeObject[],
  options: CollectProblemsOptions,
): readonly Problem[] {
  if (options.compatibility) return findCausedProblems(files, live, options)

  // The controller's --compatibility setting is unknown. A problem is therefore certain only if it occurs both with and
  // without compatibility modes.
  const withoutModes = findCausedProblems(files, live, options)
  const withModes = findCausedProblems(files, live, { ...options, compatibility: COMPATIBILITY_MODES })
  const keysWithModes = new Set(withModes.map(getProblemKey))
  const certain = withoutModes.filter((problem) => keysWithModes.has(getProblemKey(problem)))

  if (certain.length < Math.max(withoutModes.length, withModes.length)) {
    options.onMissingFact?.(
      "the annotations and classes of Cilium and kube-vip, because the controller's setting is unknown. Pass --compatibility.",
    )
  }

  return certain
}

/**
 * Validates the cluster twice, as it is and as it would be with the manifests applied. A problem of a live object is
 * returned only if it is new, whereas a problem of an object in the manifests is always returned.
 */
function findCausedProblems(
  files: ManifestObjects,
  live: readonly KubeObject[],
  options: CollectProblemsOptions,
): readonly Problem[] {
  const manifestKeys = new Set(files.entries.map(({ ref }) => getObjectRefKey(ref)))
  const untouched = live.filter((object) => !manifestKeys.has(getObjectKey(object)))

  const noManifests = { ...files, entries: [], problems: [], embeddedAnnotations: [] }
  const existingProblems = collectProblems(noManifests, { ...options, onMissingFact: () => {} }, live)
  const existingKeys = new Set(existingProblems.map(getProblemKey))

  const caused = collectProblems(files, options, untouched).filter((problem) => {
    const isInManifests = problem.file !== undefined
    return isInManifests || !existingKeys.has(getProblemKey(problem))
  })

  return [...caused, ...checkImpact(files, live, options)]
}
