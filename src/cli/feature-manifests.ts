// SPDX-License-Identifier: Apache-2.0
import type { KubeObject } from '../lib/kube-object.ts'
import type { ManifestEffects } from './feature.ts'
import { CLI_FEATURES } from './features.ts'

/** Returns the combined effects of the objects that belong to optional features, such as GlobalServices. */
export function evaluateFeatureManifests(objects: readonly KubeObject[]): ManifestEffects {
  const effects = CLI_FEATURES.flatMap((feature) => feature.evaluateManifests?.(objects) ?? [])
  return {
    problems: effects.flatMap(({ problems }) => problems),
    mutateService: (service) => effects.reduce((mutated, effect) => effect.mutateService(mutated), service),
  }
}
