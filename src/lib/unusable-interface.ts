// SPDX-License-Identifier: Apache-2.0
/** Why a node cannot answer ARP or NDP on an interface. The responder finds the reason, and the election reads it. */
import type { NeighborProtocol } from './neighbors.ts'

/** The position of a reason is its code in the memberlist metadata, so new reasons go to the end. */
export const UNUSABLE_REASONS = [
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

export type UnusableReason = (typeof UNUSABLE_REASONS)[number]

export type UnusableInterface = Readonly<{
  protocol: NeighborProtocol
  name: string
  reason: UnusableReason
  /** For a port: the name of its bridge, bond or VRF; '' if that is not known. */
  master: string
  /** For a port: the interface above it on which the node does answer; '' if there is none. */
  replacement: string
  /** The node cannot answer this protocol on any other interface either. */
  isNodeWide: boolean
}>

const EXPLANATIONS: Readonly<Record<Exclude<UnusableReason, 'port'>, string>> = {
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

/** Returns the reasons as text, each once, such as "eth0 is a port of br0; name br0 in spec.interfaces instead". */
export function describeUnusable(interfaces: readonly UnusableInterface[]): string {
  return [...new Set(interfaces.map(describeOne))].join('; ')
}

function describeOne({ name, reason, master, replacement }: UnusableInterface): string {
  if (name === '') return 'there is no Ethernet interface'
  if (reason !== 'port') return `${name} ${EXPLANATIONS[reason]}`
  return `${name} is a port of ${master || 'another interface'}${replacement && `; name ${replacement} in spec.interfaces instead`}`
}
