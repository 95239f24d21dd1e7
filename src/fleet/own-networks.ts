// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the networks whose addresses no remote cluster may report: those of the local cluster, and special-purpose
 * networks.
 */
import { type Ip, parseIp, WIDTH } from '../lib/ip.ts'
import { type KubeObject, refOf } from '../lib/object.ts'
import { parseCidr, type Range, rangeOf } from '../lib/prefix.ts'
import { listAt, textAt } from '../lib/unchecked.ts'
import { parsePool } from '../model/parse-pool.ts'
import { Report } from '../model/report.ts'
import { FORBIDDEN_NETWORKS } from './forbidden-networks.ts'

/** A local or forbidden network. `description` completes the phrase "192.0.2.1 is". */
export type OwnNetwork = Readonly<{ range: Range; what: string; isPool?: true }>

/** The parsed form of FORBIDDEN_NETWORKS. */
export const FORBIDDEN_RANGES = Object.entries(FORBIDDEN_NETWORKS).flatMap(([text, what]) => networkIn(text, what))

/** Returns the forbidden networks and the given local networks that contain an IP address. */
export function networksAround(ip: Ip, own: Iterable<OwnNetwork>): readonly OwnNetwork[] {
  return [...FORBIDDEN_RANGES, ...own].filter(({ range }) => contains(range, ip))
}

/** Returns whether an IP address is within an address range. */
export function contains({ family, first, last }: Range, ip: Ip): boolean {
  return family === ip.family && first <= ip.bits && ip.bits <= last
}

/** Returns the local networks that a Node (Pod CIDRs and addresses), a ServiceCIDR or an IPAddressPool defines. */
export function networksOf(object: KubeObject): readonly OwnNetwork[] {
  const { kind, metadata, spec, status } = object
  const { name } = metadata
  if (kind === 'Node') {
    const pods = listAt(spec, 'podCIDRs').flatMap((text) =>
      networkIn(String(text), `in the network of the Pods of ${name}`),
    )
    const addresses = listAt(status, 'addresses').flatMap((one) => parseIp(textAt(one, 'address')) ?? [])
    return [...pods, ...addresses.map((ip) => ({ range: rangeOf(alone(ip)), what: `an address of our Node ${name}` }))]
  }
  if (kind === 'ServiceCIDR') {
    return listAt(spec, 'cidrs').flatMap((text) => networkIn(String(text), 'in our network of cluster IPs'))
  }
  const { pool } = parsePool(object, new Map(), new Report('').on(refOf(object)))
  return pool.blocks.map(({ range }) => ({ range, what: `in our pool ${name}`, isPool: true }))
}

function alone({ family, bits }: Ip) {
  return { family, first: bits, prefixBits: WIDTH[family] }
}

function networkIn(text: string, what: string): readonly OwnNetwork[] {
  const cidr = parseCidr(text)
  return cidr ? [{ range: rangeOf(cidr), what }] : []
}
