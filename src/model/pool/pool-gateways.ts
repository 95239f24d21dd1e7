// SPDX-License-Identifier: Apache-2.0
/** Parses and validates spec.gateways of the IPAddressPools. */
import { formatIp, IP_FAMILY_NAMES, type Ip, type IpFamily, parseIp } from '../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { ProblemCollector, ProblemReporter } from '../config/problem-collector.ts'
import { quoteUserString } from '../message-format.ts'
import type { Pool } from './pool.ts'
import type { PoolIndex } from './pool-index.ts'

/** Maximum number of distinct gateways of one family in all pools, which is what the nftables agent supports. */
export const MAX_DISTINCT_GATEWAYS_PER_FAMILY = 15

/** A well-formed entry of spec.gateways with its field path. */
export type GatewayEntry = Readonly<{ ip: Ip; field: string }>

/** The networks in which no gateway can be (RFC 6890). Each description completes the phrase "192.0.2.1 is". */
const UNUSABLE_NETWORKS = Object.entries({
  '0.0.0.0/32': 'the unspecified address',
  '::/128': 'the unspecified address',
  '0.0.0.0/8': 'a reserved address',
  '127.0.0.0/8': 'a loopback address',
  '::1/128': 'a loopback address',
  '169.254.0.0/16': 'a link-local address, which does not identify an interface',
  'fe80::/10': 'a link-local address, which does not identify an interface',
  '224.0.0.0/4': 'a multicast address',
  'ff00::/8': 'a multicast address',
  '255.255.255.255/32': 'the broadcast address',
}).flatMap(([text, description]) => {
  const network = parseCidr(text)
  return network ? { network, description } : []
})

/** Returns why an address cannot be the gateway of a pool, such as `a loopback address`, or null if it can. */
export function describeUnusableGateway(ip: Ip): string | null {
  return UNUSABLE_NETWORKS.find(({ network }) => isIpInCidrPrefix(network, ip))?.description ?? null
}

/**
 * Parses spec.gateways and returns its valid entries, at most one per family. `families` are those of the pool's
 * addresses, or null if they are unknown because of an error in spec.addresses.
 */
export function parseGateways(
  texts: readonly string[],
  families: ReadonlySet<IpFamily> | null,
  reporter: ProblemReporter,
): readonly GatewayEntry[] {
  const entries: GatewayEntry[] = []
  for (const [index, text] of texts.entries()) {
    const field = `spec.gateways[${index}]`
    const ipOrError = parseGateway(text)
    if (typeof ipOrError === 'string') {
      reporter.error('invalidGateway', field, `${quoteUserString(text)} ${ipOrError}`)
      continue
    }

    const ip = ipOrError
    const family = IP_FAMILY_NAMES[ip.family]
    const earlier = entries.find((entry) => entry.ip.family === ip.family)
    if (families && !families.has(ip.family)) {
      const message = `${text} is an ${family} address, and the pool has no ${family} addresses. Remove this gateway, or write the router's address in the IP family of the pool.`
      reporter.error('gatewayFamilyMismatch', field, message)
    } else if (earlier) {
      const message = `${text} is a second ${family} gateway after ${formatIp(earlier.ip)}. Keep one gateway for each IP family. With redundant routers, use their virtual address.`
      reporter.error('duplicateGateway', field, message)
    } else {
      entries.push({ ip, field })
    }
  }

  return entries
}

/** Returns the address, or a message fragment such as "is a prefix" that says what is wrong with the text. */
function parseGateway(text: string): Ip | string {
  const ip = parseIp(text)
  if (!ip) {
    const problem = parseCidr(text) ? 'is a prefix' : 'is not an IP address'
    return `${problem}. Write the address of the router without a prefix length, such as 192.0.2.1.`
  }

  if (ip.family === 'ipv4' && text.includes(':')) return `is an IPv4-mapped address. Write ${formatIp(ip)}.`
  const description = describeUnusableGateway(ip)
  if (description === null) return ip
  return `is ${description}. Write the address that the router has in the network of the pool.`
}

/**
 * Reports the gateways that are inside any pool, and those beyond the limit. `pools` must be sorted by name, and `index`
 * must contain all of them.
 */
export function reportGatewayConflicts(
  pools: readonly Readonly<{ pool: Pool; gateways: readonly GatewayEntry[] }>[],
  index: PoolIndex,
  report: ProblemCollector,
): void {
  const accepted = { ipv4: new Set<bigint>(), ipv6: new Set<bigint>() }

  for (const { pool, gateways } of pools) {
    const reporter = report.forName('IPAddressPool', pool.name)
    for (const { ip, field } of gateways) {
      const owner = index.find(ip)
      const distinct = accepted[ip.family]
      if (owner) {
        const message = `The gateway ${formatIp(ip)} is an address of pool ${owner.name}, so a Service could get it. Remove the address from spec.addresses of pool ${owner.name}, or correct the gateway.`
        reporter.error('gatewayInPool', field, message)
      } else if (distinct.size < MAX_DISTINCT_GATEWAYS_PER_FAMILY) {
        distinct.add(ip.bits)
      } else if (!distinct.has(ip.bits)) {
        const message = `The pools have more than ${MAX_DISTINCT_GATEWAYS_PER_FAMILY} different ${IP_FAMILY_NAMES[ip.family]} gateways. Remove one, or use the same gateway for the pools of one network.`
        reporter.error('tooManyGateways', field, message)
      }
    }
  }
}
