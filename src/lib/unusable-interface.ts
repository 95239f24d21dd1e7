// SPDX-License-Identifier: Apache-2.0
/**
 * Reasons why a node cannot reply to ARP or NDP on an interface. The responder determines the reason, and the layer 2
 * election uses it.
 */
import type { NeighborProtocol } from '../net/neighbor-fast-path.ts'

/**
 * Reasons why an interface cannot answer ARP or NDP. The index of a reason is its wire code in the memberlist metadata,
 * so new reasons must be appended.
 */
export const UNUSABLE_INTERFACE_REASONS = [
  'missing',
  'excluded',
  'virtualMac',
  'port',
  'notEthernet',
  'noArp',
  'down',
  'noBroadcast',
  'noMulticast',
  'noLinkLocal',
  'socketFailed',
] as const

export type UnusableInterfaceReason = (typeof UNUSABLE_INTERFACE_REASONS)[number]

export type UnusableInterface = Readonly<{
  protocol: NeighborProtocol
  name: string
  reason: UnusableInterfaceReason
  /**
   * If the interface cannot answer ARP or NDP because it is a port of a bridge or bond, the name of that master
   * interface. '' if it is unknown.
   */
  master: string
  /** For reason `port`, the upper interface on which the node does reply, or '' if there is none. */
  replacement: string
  /** Whether the node cannot serve this protocol on any other interface either. */
  isNodeWide: boolean
}>

const EXPLANATIONS: Readonly<Record<Exclude<UnusableInterfaceReason, 'port'>, string>> = {
  missing: 'does not exist',
  excluded: 'is excluded by the ConfigMap metallb-excludel2',
  virtualMac: 'has a virtual MAC address (VRRP, HSRP or GLBP)',
  notEthernet: 'is not an Ethernet interface',
  noArp: 'has the flag NOARP',
  down: 'is down',
  noBroadcast: 'does not support broadcast',
  noMulticast: 'does not support multicast',
  noLinkLocal: 'has no IPv6 link-local address (IPv6 is disabled, or duplicate address detection has not passed)',
  socketFailed: "has no packet socket, because the speaker could not open one (see the speaker's log)",
}

/**
 * Formats the distinct reasons why interfaces cannot be used for ARP or NDP, such as "eth0 is a port of br0; name br0
 * in spec.interfaces instead".
 */
export function describeUnusableInterfaces(interfaces: readonly UnusableInterface[]): string {
  return [...new Set(interfaces.map(describeInterface))].join('; ')
}

function describeInterface({ name, reason, master, replacement }: UnusableInterface): string {
  if (name === '') return 'there is no Ethernet interface'
  if (reason !== 'port') return `${name} ${EXPLANATIONS[reason]}`

  const advice = replacement ? `; name ${replacement} in spec.interfaces instead` : ''
  return `${name} is a port of ${master || 'another interface'}${advice}`
}
