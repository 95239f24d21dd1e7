// SPDX-License-Identifier: Apache-2.0
/** Lint rules for pools that overlap addresses in use, are too large, or are not advertised. */

import { adoptFindingCode } from '../findings/finding.ts'
import type { Problem } from '../lib/config-problem.ts'
import { ACKNOWLEDGED_WARNINGS_ANNOTATION, type KubeObject } from '../lib/kube-object.ts'
import { quoteUserString } from '../model/message-format.ts'
import type { Pool } from '../model/pool/pool.ts'
import { buildLintWarning, type LintContext, listMetallbObjects } from './lint-context.ts'
import { getAddressFieldPath, lintPoolOverlaps } from './pool-overlaps.ts'

/** Largest plausible number of IPv4 addresses in a Layer 2 network: a /16. */
const MAX_L2_POOL_SIZE = 65_536n

/** Yields the lint warnings for all IPAddressPools, ordered by pool name. */
export function* lintPools(context: LintContext): Generator<Problem> {
  const objects = new Map(listMetallbObjects(context, 'IPAddressPool').map((object) => [object.metadata.name, object]))
  for (const pool of context.draft.model.pools) {
    const object = objects.get(pool.name)
    if (!object) continue

    const overlaps = [...lintPoolOverlaps(object, context, pool)]
    yield* overlaps
    if (context.draft.model.l2ByPool.has(pool.name)) yield* warnLargeL2Blocks(object, pool)

    // A pool that overlaps a cluster network should not be advertised.
    const overlapsNetwork = overlaps.some(({ code }) => adoptFindingCode(code) === 'poolOverlapsNetwork')
    const isEmptyOverlappingPool = pool.overlapsWith && pool.blocks.length === 0
    if (overlapsNetwork || isEmptyOverlappingPool) continue
    if (isUnadvertised(pool, context)) yield buildUnadvertisedWarning(object, pool)
  }
}

function* warnLargeL2Blocks(object: KubeObject, { blocks }: Pool): Generator<Problem> {
  for (const block of blocks) {
    const size = block.range.last - block.range.first + 1n
    if (block.range.family !== 'ipv4' || size <= MAX_L2_POOL_SIZE) continue

    const message = `${quoteUserString(block.text)} has ${size} addresses, which is too many for a Layer 2 network. Clients cannot reach the addresses outside their network with ARP. Check the prefix length, which is usually 16 or more.`
    yield buildLintWarning(object, { field: getAddressFieldPath(block, object), code: 'largeL2Pool', message })
  }
}

function buildUnadvertisedWarning(object: KubeObject, pool: Pool): Problem {
  const message = pool.allowsNoAdvertisement
    ? `No advertisement selects pool ${pool.name}, so another program must announce its addresses.`
    : `Nothing advertises pool ${pool.name}, so its addresses are unreachable. Add an L2Advertisement or a BGPAdvertisement for the pool. If another program advertises the addresses, give the pool the annotation "${ACKNOWLEDGED_WARNINGS_ANNOTATION}: unadvertisedPool".`
  return buildLintWarning(object, { field: 'metadata.name', code: 'unadvertisedPool', message })
}

/**
 * Reports whether no advertisement selects a pool. Returns false if any advertisement is invalid, because it might
 * select the pool.
 */
function isUnadvertised({ name }: Pool, { draft, invalidKinds }: LintContext): boolean {
  if (invalidKinds.has('L2Advertisement') || invalidKinds.has('BGPAdvertisement')) return false
  return !draft.model.l2ByPool.has(name) && !draft.model.bgpByPool.has(name)
}
