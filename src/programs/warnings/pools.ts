// SPDX-License-Identifier: Apache-2.0
/** Pools whose addresses are used by others, are too many, or are not advertised. */
import { compareIp, formatIp, type Ip } from '../../lib/ip.ts'
import type { KubeObject } from '../../lib/object.ts'
import { overlap } from '../../lib/prefix.ts'
import type { Problem } from '../../lib/problem.ts'
import type { AddressBlock, Pool } from '../../model/pool.ts'
import type { IPAddressPoolSpec } from '../../model/resources.generated.ts'
import { list, quote } from '../../model/wording.ts'
import { metallbObjects, type Subject, type WarningWords, warning } from './subject.ts'

/** A /16: no layer 2 network is larger. */
const MOST_ON_LAYER_2 = 65_536n

type Owned = Readonly<{ ip: Ip; node: string }>

/** Warnings about pools, sorted by name. */
export function* poolWarnings(subject: Subject): Generator<Problem> {
  const objects = new Map(metallbObjects(subject, 'IPAddressPool').map((object) => [object.metadata.name, object]))
  const nodes = nodesInBlocks(subject)
  for (const pool of subject.draft.model.pools) {
    const object = objects.get(pool.name)
    if (!object) continue
    const positions = positionsOf(object)
    for (const block of pool.blocks) {
      const field = `spec.addresses[${positions.get(block.entry ?? block.text) ?? 0}]`
      for (const words of blockFlaws(block, pool, { subject, owned: nodes.get(block) ?? [] }))
        yield warning(object, { field, ...words })
    }
    if (isUnadvertised(pool, subject) && !(pool.partners && pool.blocks.length === 0)) {
      const message = `nothing advertises pool ${pool.name}, so its addresses reach nobody; add an L2Advertisement or a BGPAdvertisement for it`
      yield warning(object, { field: 'metadata.name', code: 'unadvertisedPool', message })
    }
  }
}

function* blockFlaws(
  { text, range }: AddressBlock,
  pool: Pool,
  { subject, owned }: Readonly<{ subject: Subject; owned: readonly Owned[] }>,
): Generator<Omit<WarningWords, 'field'>> {
  if (owned.length > 0) {
    const whose = list(owned.map(({ ip, node }) => `${formatIp(ip)} of Node ${node}`))
    const message = `${quote(text)} contains ${whose}; a Service that gets such an address takes the node off the network, so leave it out`
    yield { code: 'poolOverlapsNode', message }
  }
  for (const network of subject.networks) {
    if (!overlap(range, network.range)) continue
    const message = `${quote(text)} overlaps the ${network.use} network ${network.text}; take addresses that nothing in the cluster uses`
    yield { code: 'poolOverlapsNetwork', message }
  }
  const size = range.last - range.first + 1n
  if (range.family === 'ipv4' && size > MOST_ON_LAYER_2 && subject.draft.model.l2ByPool.has(pool.name)) {
    const message = `${quote(text)} has ${size} addresses, more than any layer 2 network (a /16 has 65536); is the prefix length right?`
    yield { code: 'largeL2Pool', message }
  }
}

/** An advertisement that cannot be used may be for any pool. */
function isUnadvertised({ name }: Pool, { draft, unusable }: Subject): boolean {
  if (unusable.has('L2Advertisement') || unusable.has('BGPAdvertisement')) return false
  return !draft.model.l2ByPool.has(name) && !draft.model.bgpByPool.has(name)
}

/** The addresses of Nodes in each block, sorted. */
function nodesInBlocks({ draft: { model } }: Subject): ReadonlyMap<AddressBlock | undefined, readonly Owned[]> {
  const owned = [...model.nodes.values()].flatMap(({ name, addresses }) => addresses.map((ip) => ({ ip, node: name })))
  return Map.groupBy(
    owned.toSorted((a, b) => compareIp(a.ip, b.ip)),
    ({ ip }) =>
      model.poolIndex
        .find(ip)
        ?.blocks.find(({ range }) => overlap(range, { family: ip.family, first: ip.bits, last: ip.bits })),
  )
}

/** Index of each entry in spec.addresses. The pool does not have it, because it lacks entries that cannot be read. */
function positionsOf({ spec }: KubeObject): ReadonlyMap<string, number> {
  const { addresses = [] } = (spec ?? {}) as Partial<IPAddressPoolSpec>
  return new Map(addresses.map((text, index) => [text, index]))
}
