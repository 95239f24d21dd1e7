// SPDX-License-Identifier: Apache-2.0
/**
 * Restricts the addresses that a remote cluster may report. Health checks, DNS and the balancer send traffic to them.
 * The cluster may be compromised, so it must not be able to direct that traffic into the local cluster or outside the
 * networks that the administrator has configured for it.
 */
import { formatIp, type Ip, isSameIp } from '../../../net/ip.ts'
import { type Cidr, convertCidrToRange, type IpRange } from '../../../net/prefix.ts'
import { parseProbeAddressIp } from './global-service-status-codec.ts'
import type { MemberProblem } from './member-problems.ts'
import { type ProtectedNetwork, rangeContainsIp } from './protected-networks.ts'

export type RemoteClusterReportedAddresses = Readonly<{
  /** Addresses at which the cluster is probed, as `ip:port` with IPv6 in brackets. */
  probeAddresses: readonly string[]
  /** Load balancer addresses of the cluster's Service. */
  addresses: readonly Ip[]
}>

/** A network that the administrator has configured for the cluster with this name. */
type ClusterNetwork = Readonly<{ name: string; value: Cidr }>

export type RemoteAddressAllowlist = Readonly<{
  /**
   * Networks that may contain Service addresses. A cluster without an entry may use any address outside the protected
   * networks.
   */
  services: readonly ClusterNetwork[]
  /** Networks of the clusters' nodes. Health checks may also be sent there. */
  nodes: readonly ClusterNetwork[]
  /** Returns the local and forbidden networks that contain an address. */
  findProtectedNetworks(ip: Ip): readonly ProtectedNetwork[]
}>

type AllowlistInput = RemoteClusterReportedAddresses &
  Readonly<{
    cluster: string
    /** Addresses that the cluster may share with the local Service. They never come from a remote spec. */
    shared: readonly Ip[]
  }>

/**
 * Filters the Service and probe addresses that a remote cluster reports through the allowlist. Returns the allowed
 * addresses, and a problem that describes the first rejected one.
 */
export function filterAllowedAddresses(
  { cluster, probeAddresses, addresses, shared }: AllowlistInput,
  allowlist: RemoteAddressAllowlist,
): RemoteClusterReportedAddresses & Readonly<{ violation: MemberProblem | null }> {
  const { services, nodes, findProtectedNetworks } = allowlist
  const serviceRanges = listClusterRanges(services, cluster)
  const nodeRanges = listClusterRanges(nodes, cluster)

  // A cluster without configured Service networks may use any address that is not protected.
  const mayServe = (ip: Ip) =>
    serviceRanges.length > 0 ? isWithinRanges(serviceRanges, ip, allowlist) : findProtectedNetworks(ip).length === 0

  // An address that the cluster shares with the local Service is allowed although it is in a local pool. It must not be
  // in any other protected network, such as the cluster IPs or a metadata server.
  const isShared = (ip: Ip) =>
    shared.some((sharedIp) => isSameIp(sharedIp, ip)) && findProtectedNetworks(ip).every(({ isPool }) => isPool)
  const isAllowedAddress = (ip: Ip) => mayServe(ip) || isShared(ip)

  const isAllowedProbeAddress = (probeAddress: string) => {
    const ip = parseProbeAddressIp(probeAddress)
    return ip !== undefined && (mayServe(ip) || isWithinRanges(nodeRanges, ip, allowlist))
  }

  // The problem names a rejected Service address if there is one, and the chart value that would allow the address.
  const rejectedAddress = addresses.find((ip) => !isAllowedAddress(ip))
  const findRejectedProbeAddress = () => probeAddresses.find((probeAddress) => !isAllowedProbeAddress(probeAddress))
  const rejectedIp = rejectedAddress ?? parseProbeAddressIp(findRejectedProbeAddress())
  const chartValue = rejectedAddress ? `fleet.clusterNetworks.${cluster}` : `fleet.clusterNodeNetworks.${cluster}`

  return {
    probeAddresses: probeAddresses.filter(isAllowedProbeAddress),
    addresses: addresses.filter(isAllowedAddress),
    violation: rejectedIp ? buildViolation({ cluster, ip: rejectedIp, chartValue }, allowlist) : null,
  }
}

function listClusterRanges(networks: readonly ClusterNetwork[], cluster: string): readonly IpRange[] {
  return networks.flatMap(({ name, value }) => (name === cluster ? convertCidrToRange(value) : []))
}

/**
 * Returns whether one of the allowed ranges contains the address. An allowed range does not cover narrower protected
 * networks: allowing 10.0.0.0/8 is not meant to include the local Pods.
 */
function isWithinRanges(
  ranges: readonly IpRange[],
  ip: Ip,
  { findProtectedNetworks }: RemoteAddressAllowlist,
): boolean {
  return ranges.some(
    (allowed) =>
      rangeContainsIp(allowed, ip) &&
      findProtectedNetworks(ip).every(({ range }) => getRangeSize(allowed) <= getRangeSize(range)),
  )
}

function buildViolation(
  { cluster, ip, chartValue }: Readonly<{ cluster: string; ip: Ip; chartValue: string }>,
  { findProtectedNetworks }: RemoteAddressAllowlist,
): MemberProblem {
  const place = findProtectedNetworks(ip)[0]?.description ?? `outside the networks of ${chartValue}`
  const message = `Cluster ${cluster} reports ${formatIp(ip)}, which is ${place}, so no traffic is sent there. If the address is correct, add it to the chart value ${chartValue}.`
  return { code: 'addressNotAllowed', message }
}

function getRangeSize({ first, last }: IpRange): bigint {
  return last - first
}
