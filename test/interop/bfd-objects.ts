// SPDX-License-Identifier: Apache-2.0
/** Builders for the BFD configuration of nodes and routers in the BFD interoperability tests. */
import type { BfdPlan, NeighborPlan } from '../../lab/routers/router.ts'
import type { Manifest } from './bgp-objects.ts'

/** AS numbers of the cluster's nodes and of all routers. */
export const [OURS, THEIRS] = [64_500, 64_501]

export function bfdProfile(name: string, spec: object = {}): Manifest {
  const metadata = { name, namespace: 'metallb-system' }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile', metadata, spec }
}

/** Returns the interval and multiplier fields of a BFDProfile spec. */
export function every(intervalMs: number, multiplier = 3): object {
  return { receiveInterval: intervalMs, transmitInterval: intervalMs, detectMultiplier: multiplier }
}

/** Returns a router's BFD settings with the given interval and multiplier. */
export function theirs(intervalMs: number, multiplier = 3, more: Partial<BfdPlan> = {}): BfdPlan {
  return { intervalMs, multiplier, ...more }
}

/** Returns a router's BGP neighbor configuration for a cluster node. */
export function nodeAt(
  ends: Pick<NeighborPlan, 'address' | 'localAddress'>,
  more: Partial<NeighborPlan> = {},
): NeighborPlan {
  return { remoteAs: OURS, families: [ends.address.includes(':') ? 'ipv6' : 'ipv4'], ...ends, ...more }
}
