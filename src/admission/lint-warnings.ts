// SPDX-License-Identifier: Apache-2.0
/** Warns when an object is applied that is valid, but will probably not do what its author wants. */

import type { Problem } from '../lib/config-problem.ts'
import { getObjectKey, getObjectRefKey, type KubeObject } from '../lib/kube-object.ts'
import { mapInSteps } from '../lib/steps.ts'
import { lintIneffectiveRestrictions } from '../lint/ineffective-restrictions.ts'
import { buildLintWarning, listMetallbObjects } from '../lint/lint-context.ts'
import { lintNodeSelectors } from '../lint/node-selectors.ts'
import { listAcknowledgedCodes } from '../model/config/acknowledgement-annotation.ts'
import { loadConfigInSteps } from '../model/config/load-config.ts'
import { formatList } from '../model/message-format.ts'
import { doesPoolOverlapNetwork } from '../model/pool/pool.ts'
import { type Cidr, formatCidr } from '../net/prefix.ts'
import { formatAdmissionProblem } from './validate.ts'

/** The cached configuration objects and Nodes, and the networks that the speakers report for their nodes. */
export type AdmissionLintInput = Readonly<{
  objects: readonly KubeObject[]
  namespace: string
  nodeNetworks: readonly Cidr[]
}>

const LINTED_KINDS = new Set(['IPAddressPool', 'L2Advertisement', 'BGPAdvertisement', 'BGPPeer'])
const MAX_WARNINGS = 10

/**
 * Returns the warnings about an applied object, and those that it newly causes in other objects. Yields wherever it may
 * be interrupted.
 */
export function* buildLintWarnings(object: KubeObject, input: AdmissionLintInput): Generator<void, readonly string[]> {
  if (object.metadata.namespace !== input.namespace || !LINTED_KINDS.has(object.kind)) return []

  const key = getObjectKey(object)
  const objectsByKey = new Map(yield* mapInSteps(input.objects, (other) => [getObjectKey(other), other] as const))
  // The applied object comes last, like its warnings.
  objectsByKey.delete(key)
  objectsByKey.set(key, object)
  const after = yield* lint({ ...input, objects: [...objectsByKey.values()] })

  // A warning about another object is shown only if it is new. If all warnings are about the applied object, the
  // previous configuration does not need to be linted.
  const isOwn = (problem: Problem) => getObjectRefKey(problem.object) === key
  const previousProblems = after.every(isOwn) ? [] : yield* lint(input)
  const before = new Set(previousProblems.map(formatAdmissionProblem))

  return after
    .filter((problem) => isOwn(problem) || !before.has(formatAdmissionProblem(problem)))
    .filter((problem) => !isAcknowledged(problem, objectsByKey))
    .slice(0, MAX_WARNINGS)
    .map(formatAdmissionProblem)
}

function isAcknowledged({ code, object: ref }: Problem, objects: ReadonlyMap<string, KubeObject>): boolean {
  const object = objects.get(getObjectRefKey(ref))
  return object !== undefined && listAcknowledgedCodes(object).includes(code)
}

/**
 * Returns the warnings about a configuration: problems with node selectors, restrictions that have no effect, and
 * Layer 2 pools that are outside the networks of all nodes.
 */
function* lint({ objects, namespace, nodeNetworks }: AdmissionLintInput): Generator<void, readonly Problem[]> {
  const context = { draft: yield* loadConfigInSteps(objects, { namespace }), objects, invalidKinds: new Set<string>() }
  const { pools, l2ByPool } = context.draft.model
  const poolObjects = new Map(listMetallbObjects(context, 'IPAddressPool').map((pool) => [pool.metadata.name, pool]))

  const poolsOutsideNetworks = yield* mapInSteps(pools, (pool) => {
    const networks = nodeNetworks.filter(({ family }) => pool.blocks.some(({ range }) => range.family === family))
    const object = poolObjects.get(pool.name)
    if (!object || !l2ByPool.has(pool.name) || networks.length === 0) return []

    // An advertisement may name an interface that is attached to the pool's network but has no address in that network.
    // Only the node's speaker can detect this case, so the pool gets no warning.
    if (l2ByPool.get(pool.name)?.some(({ interfaces }) => interfaces.length > 0)) return []
    if (networks.some((network) => doesPoolOverlapNetwork(pool, network))) return []

    const message = `This Layer 2 pool is outside the known networks of the nodes (${formatList(networks.map(formatCidr))}). Use addresses from those networks, or give your router a route to the pool.`
    return buildLintWarning(object, { field: 'spec.addresses', code: 'poolOutsideNetworks', message })
  })

  const selectorWarnings = [...lintNodeSelectors(context)]
  yield
  return [...selectorWarnings, ...lintIneffectiveRestrictions(context), ...poolsOutsideNetworks.flat()]
}
