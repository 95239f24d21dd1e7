// SPDX-License-Identifier: Apache-2.0
/**
 * Restricts the addresses that a remote cluster may report. Health checks, DNS and the balancer send traffic to them.
 * The cluster may be compromised, so it must not be able to direct that traffic into the local cluster or outside the
 * networks that the administrator has configured for it.
 */
import { formatIp, type Ip, sameIp } from '../lib/ip.ts'
import { type Cidr, type Range, rangeOf } from '../lib/prefix.ts'
import { contains, type OwnNetwork } from './own-networks.ts'
import type { MemberProblem } from './problems.ts'
import { ipOf } from './report.ts'

export type NamedAddresses = Readonly<{
  /** Addresses at which the cluster is probed, as `ip:port` with IPv6 in brackets. */
  places: readonly string[]
  /** Load balancer addresses of the cluster's Service. */
  addresses: readonly Ip[]
}>

/** A network that the administrator has configured for the cluster with this name. */
type ClusterNetwork = Readonly<{ name: string; value: Cidr }>

export type Borders = Readonly<{
  /**
   * Networks that may contain Service addresses. A cluster without an entry may use any address outside the protected
   * networks.
   */
  services: readonly ClusterNetwork[]
  /** Networks of the clusters' nodes. Health checks may also be sent there. */
  nodes: readonly ClusterNetwork[]
  /** Returns the local and forbidden networks that contain an address. */
  around(ip: Ip): readonly OwnNetwork[]
}>

type Named = NamedAddresses &
  Readonly<{
    cluster: string
    /** Addresses that the cluster may share with the local Service. They never come from a remote spec. */
    shared: readonly Ip[]
  }>

/**
 * Filters the Service and probe addresses that a remote cluster reports through the allowlist. Returns the allowed
 * addresses, and a problem that describes the first rejected one.
 */
export function admit(
  { cluster, places, addresses, shared }: Named,
  { services, nodes, around }: Borders,
): NamedAddresses & Readonly<{ refused: MemberProblem | null }> {
  const rangesIn = (networks: Borders['nodes']) =>
    networks.flatMap(({ name, value }) => (name === cluster ? rangeOf(value) : []))
  const [allowed, probed] = [rangesIn(services), rangesIn(nodes)]
  // An allowed network does not cover narrower protected networks: allowing 10.0.0.0/8 is not meant to include the
  // local Pods.
  const isIn = (ranges: readonly Range[], ip: Ip) =>
    ranges.some((one) => contains(one, ip) && around(ip).every(({ range }) => sizeOf(one) <= sizeOf(range)))
  const mayServe = (ip: Ip) => (allowed.length > 0 ? isIn(allowed, ip) : around(ip).length === 0)
  // A shared address is in a local pool. Sharing exempts no other protected network, such as cluster IPs or a metadata
  // server.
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
