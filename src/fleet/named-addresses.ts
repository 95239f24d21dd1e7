// SPDX-License-Identifier: Apache-2.0
/**
 * Which addresses another cluster may name. We send health checks there, and clients by names and balancers. The cluster may be
 * stolen, so it cannot send them to ourselves, nor anywhere but where our administrator says that its Services are.
 */
import { formatIp, type Ip, sameIp } from '../lib/ip.ts'
import { type Cidr, type Range, rangeOf } from '../lib/prefix.ts'
import { contains, type OwnNetwork } from './own-networks.ts'
import type { MemberProblem } from './problems.ts'
import { ipOf } from './report.ts'

export type NamedAddresses = Readonly<{
  /** Where it is to be probed: `ip:port`, IPv6 in brackets. */
  places: readonly string[]
  /** Of its Service. */
  addresses: readonly Ip[]
}>

/** A network in which a cluster with this name has addresses, as our administrator says. */
type ClusterNetwork = Readonly<{ name: string; value: Cidr }>

export type Borders = Readonly<{
  /** Where Services may be. Those of a cluster that is missing here: anywhere but `around`. */
  services: readonly ClusterNetwork[]
  /** Where nodes are. Health checks may go there, too. */
  nodes: readonly ClusterNetwork[]
  /** The networks that contain an address and are ours, or that nobody may name. */
  around(ip: Ip): readonly OwnNetwork[]
}>

type Named = NamedAddresses &
  Readonly<{
    cluster: string
    /** Addresses that it has in common with our own Service. They never come from a remote spec. */
    shared: readonly Ip[]
  }>

/** Returns what counts of the addresses that a cluster names, and what is wrong with the others. */
export function admit(
  { cluster, places, addresses, shared }: Named,
  { services, nodes, around }: Borders,
): NamedAddresses & Readonly<{ refused: MemberProblem | null }> {
  const rangesIn = (networks: Borders['nodes']) =>
    networks.flatMap(({ name, value }) => (name === cluster ? rangeOf(value) : []))
  const [allowed, probed] = [rangesIn(services), rangesIn(nodes)]
  // A wide network does not include narrower ones of ours: who allows 10.0.0.0/8 does not mean our Pods.
  const isIn = (ranges: readonly Range[], ip: Ip) =>
    ranges.some((one) => contains(one, ip) && around(ip).every(({ range }) => sizeOf(one) <= sizeOf(range)))
  const mayServe = (ip: Ip) => (allowed.length > 0 ? isIn(allowed, ip) : around(ip).length === 0)
  // A shared address is in one of our pools. Sharing excuses nothing else, such as a cluster IP or a metadata server.
  const isShared = (ip: Ip) => shared.some((one) => sameIp(one, ip)) && around(ip).every(({ isPool }) => isPool)
  const isAddress = (ip: Ip) => mayServe(ip) || isShared(ip)
  const isPlace = (place: string) => {
    const ip = ipOf(place)
    return ip !== undefined && (mayServe(ip) || isIn(probed, ip))
  }
  const address = addresses.find((ip) => !isAddress(ip))
  const ip = address ?? ipOf(places.find((place) => !isPlace(place)))
  const value = `fleet.${address ? 'clusterNetworks' : 'clusterNodeNetworks'}.${cluster}`
  const message =
    ip &&
    `cluster ${cluster} names ${formatIp(ip)}, which is ${around(ip)[0]?.what ?? `in no network of ${value}`}, so nothing is sent there; if it is right, add it to ${value} in the values of the chart`
  return {
    places: places.filter(isPlace),
    addresses: addresses.filter(isAddress),
    refused: message === undefined ? null : { code: 'addressRefused', message },
  }
}

function sizeOf({ first, last }: Range): bigint {
  return last - first
}
