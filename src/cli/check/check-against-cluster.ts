// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb check --cluster`, which validates manifests as a change to the objects in a live cluster. */

import { buildImpactWarnings } from '../../admission/impact-warnings.ts'
import { buildLintWarning } from '../../diagnostics/lint/lint-context.ts'
import { SERVICES } from '../../kube/api-resources.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { getObjectKey, getObjectRefKey, type KubeObject } from '../../lib/kube-object.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { COMPATIBILITY_MODES } from '../../model/service/compatibility.ts'
import { parseService } from '../../model/service/service.ts'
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

  // The controller's setting is unknown, so a problem is certain only if it exists with and without it.
  const off = findCausedProblems(files, live, options)
  const on = findCausedProblems(files, live, { ...options, compatibility: COMPATIBILITY_MODES })
  const keysWithModes = new Set(on.map(getProblemKey))
  const certain = off.filter((problem) => keysWithModes.has(getProblemKey(problem)))

  if (certain.length < Math.max(off.length, on.length)) {
    options.onMissingFact?.(
      "the annotations and classes of Cilium and kube-vip, because the controller's setting is unknown. Pass --compatibility.",
    )
  }

  return certain
}

function findCausedProblems(
  files: ManifestObjects,
  live: readonly KubeObject[],
  options: CollectProblemsOptions,
): readonly Problem[] {
  const manifestKeys = new Set(files.entries.map(({ ref }) => getObjectRefKey(ref)))
  const others = live.filter((object) => !manifestKeys.has(getObjectKey(object)))
  const existingProblems = collectProblems(
    { ...files, entries: [], problems: [], embeddedAnnotations: [] },
    { ...options, onMissingFact: () => {} },
    live,
  )
  const existingKeys = new Set(existingProblems.map(getProblemKey))
  const caused = collectProblems(files, options, others).filter((problem) => {
    return problem.file !== undefined || !existingKeys.has(getProblemKey(problem))
  })

  return [...caused, ...checkAddressLoss(files, live, options)]
}

function getProblemKey({ object, field, code }: Problem): string {
  return `${getObjectRefKey(object)} ${field} ${code}`
}

function checkAddressLoss(
  files: ManifestObjects,
  live: readonly KubeObject[],
  { namespace, compatibility }: CollectProblemsOptions,
): readonly Problem[] {
  const services = live.flatMap((object) => {
    const parsed = object.kind === SERVICES.kind ? parseService(object, { fillDefaults: false, compatibility }) : null
    return parsed?.ok ? parsed.service : []
  })
  const manifestObjects = files.entries.flatMap(({ object }) => object ?? [])
  const liveByKey = new Map(live.map((object) => [getObjectKey(object), object]))
  const objects = [
    ...new Map([...liveByKey, ...manifestObjects.map((one) => [getObjectKey(one), one] as const)]).values(),
  ]
  return manifestObjects.flatMap((fresh) => {
    const old = liveByKey.get(getObjectKey(fresh))
    const losses = old ? buildImpactWarnings({ old, updated: fresh }, { objects, namespace, services }) : []
    return losses.map((message) => files.locate(buildLintWarning(fresh, { field: 'spec', code: 'inUse', message })))
  })
}
