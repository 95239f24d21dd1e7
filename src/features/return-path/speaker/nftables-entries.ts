// SPDX-License-Identifier: Apache-2.0
/**
 * The entries of the nftables agent's return path table. native/records.c parses them.
 *
 * | type        | ip      | match          | values                  | effect                                            |
 * |-------------|---------|----------------|-------------------------|---------------------------------------------------|
 * | `interface` | address | interface name |                         | marks the connections that arrive there           |
 * | `nextHop`   | address | gateway        |                         | leaves replies alone that already use the gateway |
 * | `duplicate` | address |                | gateway                 | sends replies to the gateway with `dup`           |
 * | `policy`    | address |                | slot (1 byte)           | sets the packet mark that selects the slot's route |
 * | `route`     | slot    |                | gateway, interface name | routing rules, route and `src_valid_mark`         |
 * | `neighbor`  | slot    |                | MAC address             | a permanent neighbor entry for the slot's gateway |
 * | `ttlCheck`  | address |                |                         | also redirects replies to clients on the gateway's link, if the TTL of their requests shows a hop |
 *
 * A slot is encoded as the address with that number, such as 0.0.0.1 or ::1.
 */
import type { Ip } from '../../../net/ip.ts'
import { encodeIpToBytes } from '../../../net/ip-bytes.ts'
import { parseMac } from '../../../net/mac-and-hex.ts'
import { isLinkLocal } from '../../../net/prefix.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'

/** The slot of a gateway must fit into four bits of the packet mark, and 0 means no gateway. */
export const MAX_GATEWAYS_PER_FAMILY = 15

const TYPES = { interface: 0, nextHop: 1, duplicate: 2, policy: 3, route: 4, neighbor: 5, ttlCheck: 6 } as const

/** Specifies how this node sends replies to one gateway. */
export type GatewayRoute = Readonly<{
  /** From 1 to `MAX_GATEWAYS_PER_FAMILY`, and unique within the gateway's IP family. */
  slot: number
  gateway: Ip
  /** Must pass `isNftSafeInterfaceName`. */
  interfaceName: string
  /** A link-local gateway always uses policy routing, because only a route can name its interface. */
  method: 'duplicate' | 'policyRouting'
  /** If false, connections are still marked, but their replies follow the node's routes. */
  isReachable: boolean
  /** If set, policy routing adds a permanent neighbor entry, so that the kernel does not resolve the gateway. */
  mac: string | null
  /**
   * Set if the default route leads to another router on the gateway's link, and the kernel has no `dup`. Policy routing
   * would then mistake all clients for hosts on that link. So every address needs a `ttlCheck` entry, which recognizes
   * routed clients by their TTL.
   */
  needsTtlCheck?: boolean
}>

function usesPolicyRouting({ method, gateway }: GatewayRoute): boolean {
  return method === 'policyRouting' || isLinkLocal(gateway)
}

/** Returns the entries that all addresses with this gateway share. There are none unless it uses policy routing. */
export function listGatewayEntries(route: GatewayRoute): TableEntry[] {
  if (!route.isReachable || !usesPolicyRouting(route)) return []

  const slotAsIp = { family: route.gateway.family, bits: BigInt(route.slot) }
  const mac = route.mac === null ? undefined : parseMac(route.mac)
  const routeValues = [encodeIpToBytes(route.gateway), Buffer.from(route.interfaceName, 'latin1')]
  return [
    { type: TYPES.route, ip: slotAsIp, values: routeValues },
    ...(mac ? [{ type: TYPES.neighbor, ip: slotAsIp, values: [mac] }] : []),
  ]
}

/**
 * Returns the entries that send the replies of one load balancer address to a gateway of the same IP family. If only
 * BGP announces the address, even the clients on the gateway's link usually send through the gateway.
 */
export function listAddressEntries(ip: Ip, route: GatewayRoute, { isBgpOnly = false } = {}): TableEntry[] {
  const entries: TableEntry[] = [{ type: TYPES.interface, ip, match: Buffer.from(route.interfaceName, 'latin1') }]
  if (isBgpOnly || route.needsTtlCheck) entries.push({ type: TYPES.ttlCheck, ip })

  // The `policy` entry is written even for an unreachable gateway. Its mark has no effect without the gateway's `route`
  // entry, so a node that takes addresses over has to add only that one entry.
  if (usesPolicyRouting(route)) entries.push({ type: TYPES.policy, ip, values: [Uint8Array.of(route.slot)] })
  if (!route.isReachable) return entries

  // Policy routing skips the replies that already leave through the gateway's interface, although these replies may go
  // to another router. So `dup` is used in addition to policy routing, to redirect these replies. `dup` works only if
  // the node's own routes lead to the gateway.
  const needsNeighborEntry = route.mac !== null
  const isGatewayRouted = !needsNeighborEntry && !isLinkLocal(route.gateway)
  if (!usesPolicyRouting(route) || isGatewayRouted) {
    const gateway = encodeIpToBytes(route.gateway)
    entries.push({ type: TYPES.nextHop, ip, match: gateway }, { type: TYPES.duplicate, ip, values: [gateway] })
  }
  return entries
}
