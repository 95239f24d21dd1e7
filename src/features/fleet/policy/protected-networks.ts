// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the networks whose addresses no remote cluster may report: those of the local cluster, and special-purpose
 * networks.
 */

import * as v from 'valibot'
import { type KubeObject, toObjectRef } from '../../../lib/kube-object.ts'
import { ProblemCollector } from '../../../model/config/problem-collector.ts'
import { NodeSpecFields, NodeStatusFields, ServiceCidrSpecFields } from '../../../model/object-schemas.ts'
import { parsePool } from '../../../model/pool/parse-pool.ts'
import { ADDRESS_BITS, type Ip, parseIp } from '../../../net/ip.ts'
import { convertCidrToRange, type IpRange, parseCidr } from '../../../net/prefix.ts'
import { FORBIDDEN_NETWORKS } from './forbidden-networks.ts'

/**
 * A network that remote clusters must not point to, because it belongs to the local cluster or is forbidden.
 * `description` completes the phrase "192.0.2.1 is".
 */
export type ProtectedNetwork = Readonly<{ range: IpRange; description: string; isPool?: true }>

/** The parsed address ranges of the special-purpose networks (RFC 6890) that no remote cluster may report. */
const FORBIDDEN_RANGES = Object.entries(FORBIDDEN_NETWORKS).flatMap(([text, description]) =>
  parseNetwork(text, description),
)

/**
 * Returns the networks that contain an IP address and that remote clusters must not point to: the always forbidden ones
 * and the given local ones.
 */
export function findProtectedNetworks(ip: Ip, local: Iterable<ProtectedNetwork>): readonly ProtectedNetwork[] {
  return [...FORBIDDEN_RANGES, ...local].filter(({ range }) => rangeContainsIp(range, ip))
}

/** Returns whether an IP address is within an address range. */
export function rangeContainsIp({ family, first, last }: IpRange, ip: Ip): boolean {
  return family === ip.family && first <= ip.bits && ip.bits <= last
}

/** Returns the local networks that a Node (Pod CIDRs and addresses), a ServiceCIDR or an IPAddressPool defines. */
export function extractLocalNetworks(object: KubeObject): readonly ProtectedNetwork[] {
  const { kind, metadata, spec, status } = object
  const { name } = metadata

  if (kind === 'Node') {
    const { podCIDRs } = v.parse(NodeSpecFields, spec)
    const podNetworks = podCIDRs.flatMap((text) =>
      parseNetwork(String(text), `in the Pod network of local Node ${name}`),
    )

    const ips = v.parse(NodeStatusFields, status).addresses.flatMap(({ address }) => parseIp(address) ?? [])
    const hostNetworks = ips.map((ip) => ({
      range: convertCidrToRange(toHostCidr(ip)),
      description: `an address of local Node ${name}`,
    }))
    return [...podNetworks, ...hostNetworks]
  }

  if (kind === 'ServiceCIDR') {
    const { cidrs } = v.parse(ServiceCidrSpecFields, spec)
    return cidrs.flatMap((text) => parseNetwork(String(text), 'in the local Service CIDR'))
  }

  // Only the ranges of an IPAddressPool matter here, not its namespace selectors or its validation errors.
  const ignoredProblems = new ProblemCollector('').forObject(toObjectRef(object))
  const { pool } = parsePool(object, ignoredProblems)
  return pool.blocks.map(({ range }) => ({ range, description: `in the local pool ${name}`, isPool: true }))
}

function toHostCidr({ family, bits }: Ip) {
  return { family, first: bits, prefixBits: ADDRESS_BITS[family] }
}

function parseNetwork(text: string, description: string): readonly ProtectedNetwork[] {
  const cidr = parseCidr(text)
  return cidr ? [{ range: convertCidrToRange(cidr), description }] : []
}
