// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the configuration in effect from the current objects and the last known good ones. An error affects only the
 * part of the configuration that its object belongs to.
 *
 * The pools, and likewise the Layer 2 advertisements, follow their current objects. If one of these objects has an
 * error, its part stays at the last known good state. For BGP, each node decides separately (merge-last-good-bgp.ts).
 *
 * The last known good objects are stored rather than the model built from them, so that an advertisement for all pools
 * also applies to a new pool.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Problem } from '../../lib/config-problem.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { replaceSecretsWithCopies } from '../peer/bgp-passwords-secret.ts'
import type { Pool } from '../pool/pool.ts'
import {
  CONFIG_FALLBACK_PARTS,
  type ConfigPart,
  findInvalidObjects,
  getConfigPart,
  type StaleConfigPart,
} from './config-error-scope.ts'
import type { ConfigModel } from './config-model.ts'
import { type LoadConfigOptions, loadConfigInSteps } from './load-config.ts'
import { type BgpConfigHistory, mergeLastGoodBgp } from './merge-last-good-bgp.ts'

/** Current Kubernetes objects from which the configuration is built. */
export type CurrentConfigObjects = Readonly<{
  objects: readonly KubeObject[]
  /** Objects that cannot be parsed, reduced to their names and, if valid, their spec.nodeSelectors. */
  unparsable: readonly KubeObject[]
}>

/** The last valid objects of each part of the configuration. A part is null if it has never been valid. */
export type LastGoodConfig = Readonly<{
  pools: readonly KubeObject[] | null
  layer2: readonly KubeObject[] | null
  bgp: BgpConfigHistory
}>

/** Configuration in effect after merging the current objects with the last known good ones. */
export type ConfigWithLastGoodFallback = Readonly<{
  /**
   * The configuration in effect, or null if the pools have never been valid, because nothing can be decided without
   * them.
   */
  model: ConfigModel | null
  /** Errors and warnings of the current objects. */
  problems: readonly Problem[]
  /** Parts of the configuration that do not reflect the current objects. */
  staleParts: readonly StaleConfigPart[]
  /** The last known good objects to pass to the next merge. */
  lastGood: LastGoodConfig
}>

/** The empty MetalLB configuration that is in effect before any object has been read. */
export const EMPTY_MERGED_CONFIG: ConfigWithLastGoodFallback = {
  model: null,
  problems: [],
  staleParts: CONFIG_FALLBACK_PARTS.map((part) => ({ part, nodes: null, hasFallback: false })),
  lastGood: { pools: null, layer2: null, bgp: { partiallyValid: [], lastValid: null } },
}

/** Kinds that describe the cluster. Their current objects always apply, regardless of errors in other objects. */
export const CLUSTER_KINDS: ReadonlySet<string> = new Set(['Node', 'Namespace'])

/**
 * Builds the MetalLB configuration in effect. Each part whose current objects have errors falls back to its last valid
 * objects in `lastGood`. `options` is passed to `loadConfig`. Yields wherever it may be interrupted.
 */
export function* mergeWithLastGoodConfig(
  { objects, unparsable }: CurrentConfigObjects,
  lastGood: LastGoodConfig,
  options: LoadConfigOptions,
): Generator<void, ConfigWithLastGoodFallback> {
  const { model: current, problems } = yield* loadConfigInSteps(objects, options)
  yield
  const invalidObjects = [...unparsable, ...findInvalidObjects(problems, objects)]

  const hasErrors = (part: ConfigPart) => invalidObjects.some((object) => mayBelongToPart(object, part))
  const selectObjectsInEffect = (part: 'pools' | 'layer2') =>
    hasErrors(part) ? lastGood[part] : objects.filter((object) => getConfigPart(object) === part)

  // Each of these is null if the part has errors and has never been valid.
  const pools = selectObjectsInEffect('pools')
  const layer2 = selectObjectsInEffect('layer2')
  yield

  const clusterObjects = [...objects.filter(({ kind }) => CLUSTER_KINDS.has(kind)), ...(pools ?? [])]
  const snapshot = {
    objects: objects.filter((object) => getConfigPart(object) === 'bgp'),
    unparsable: unparsable.filter((object) => mayBelongToPart(object, 'bgp')),
    clusterObjects,
  }

  if (invalidObjects.length === 0) {
    return {
      model: current,
      problems,
      staleParts: [],
      lastGood: { pools, layer2, bgp: { partiallyValid: [], lastValid: snapshot } },
    }
  }

  // Load the pools and Layer 2 advertisements that are in effect. BGP is added below, because it differs by node.
  const { model } = yield* loadConfigInSteps([...clusterObjects, ...(layer2 ?? [])], options)
  const context = { nodes: model.nodes, scope: options }

  // Speakers read BGP passwords from the controller's copy, which keeps a password after its Secret is deleted. Running
  // speakers therefore go on applying edits, while the controller reports the missing Secret as an error.
  //
  // A new speaker falls back to the history of valid snapshots. So that this history includes those edits, first update
  // it with the objects as speakers see them.
  const speakerObjects = replaceSecretsWithCopies(snapshot.objects)
  const hasPasswordCopies = speakerObjects !== snapshot.objects
  const history = hasPasswordCopies
    ? (yield* mergeLastGoodBgp({ ...snapshot, objects: speakerObjects }, lastGood.bgp, context)).history
    : lastGood.bgp

  const bgp = yield* mergeLastGoodBgp(snapshot, history, context)

  const staleParts = (['pools', 'layer2'] as const)
    .filter(hasErrors)
    .map((part): StaleConfigPart => ({ part, nodes: null, hasFallback: lastGood[part] !== null }))
  const pendingPools = listPendingPools({ latest: current.pools, inEffect: model.pools, unparsable })

  return {
    model: pools ? { ...model, ...bgp.config, pendingPools } : null,
    problems,
    staleParts: [...staleParts, ...bgp.staleParts],
    lastGood: { pools, layer2, bgp: bgp.history },
  }
}

/** Returns whether an object belongs to `part`. An object of an unknown kind may have been intended for any part. */
function mayBelongToPart(object: KubeObject, part: ConfigPart): boolean {
  const partOfObject = getConfigPart(object)
  return partOfObject === null || partOfObject === part
}

/** Returns the pools whose latest spec is not the one in effect, including those that cannot be parsed. */
function listPendingPools({
  latest,
  inEffect,
  unparsable,
}: Readonly<{ latest: readonly Pool[]; inEffect: readonly Pool[]; unparsable: readonly KubeObject[] }>): Pool[] {
  const inEffectByName = new Map(inEffect.map((pool) => [pool.name, pool]))
  const placeholders = unparsable
    .filter(({ kind }) => kind === 'IPAddressPool')
    .map(({ metadata }) => buildPlaceholderPool(metadata.name))

  return [...latest, ...placeholders].filter((pool) => !isDeepStrictEqual(pool, inEffectByName.get(pool.name)))
}

/** Returns a pool without addresses that stands in for an IPAddressPool that cannot be parsed. */
function buildPlaceholderPool(name: string): Pool {
  const off = { autoAssign: false, avoidBuggyIps: false, allowExternalIps: false }
  return { name, labels: {}, blocks: [], ...off, announceClasses: [], gateways: {}, allocation: null }
}
