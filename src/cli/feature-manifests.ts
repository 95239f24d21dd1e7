// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../lib/kube-object.ts'
import type { CliFeature, ManifestEffects } from './feature.ts'

/** Returns the combined effects of the objects that belong to optional features, such as GlobalServices. */
export function evaluateFeatureManifests(
  features: readonly CliFeature[],
  objects: readonly KubeObject[],
): ManifestEffects {
  const effects = features.flatMap((feature) => feature.evaluateManifests?.(objects) ?? [])
  return {
    problems: effects.flatMap(({ problems }) => problems),
    mutateService: (service) => effects.reduce((mutated, effect) => effect.mutateService(mutated), service),
  }
}
