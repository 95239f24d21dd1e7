// SPDX-License-Identifier: Apache-2.0
import type { RouterAddressFamily, RouterBfdConfig, RouterConfig, RouterNeighborConfig } from './router.ts'

const FAMILIES: readonly RouterAddressFamily[] = ['ipv4', 'ipv6']

/** Renders FRR's bgpd.conf, which accepts and advertises all routes without policies. */
export function renderFrrBgpConfig({ asn, routerId, neighbors, extra = [] }: RouterConfig): string {
  return [
    'hostname router',
    'log timestamp precision 3',
    'debug bgp neighbor-events',
    `router bgp ${asn}`,
    ` bgp router-id ${routerId}`,
    ' no bgp ebgp-requires-policy',
    ' no bgp default ipv4-unicast',
    ' no bgp suppress-duplicates',
    ...neighbors.flatMap((neighbor) => renderNeighbor(neighbor).map((line) => ` neighbor ${neighbor.address} ${line}`)),
    ...FAMILIES.flatMap((family) => renderAddressFamily(family, neighbors)),
    ...extra,
    '',
  ].join('\n')
}

function renderNeighbor(neighbor: RouterNeighborConfig): string[] {
  const { address, remoteAs, localAs, localAddress, password, ttlSecurityHops, multihop, isPassive, port } = neighbor
  const { holdS, connectRetryS = 1, hasExtendedNextHop, bfd } = neighbor
  return [
    `remote-as ${remoteAs}`,
    `update-source ${localAddress}`,
    `timers connect ${connectRetryS}`,
    ...(localAs === undefined ? [] : [`local-as ${localAs} no-prepend replace-as`]),
    ...(password === undefined ? [] : [`password ${password}`]),
    ...(ttlSecurityHops === undefined ? [] : [`ttl-security hops ${ttlSecurityHops}`]),
    ...(multihop === undefined ? [] : [`ebgp-multihop ${multihop}`]),
    ...(isPassive === true ? ['passive'] : []),
    ...(port === undefined ? [] : [`port ${port}`]),
    ...(holdS === undefined ? [] : [`timers ${Math.max(1, Math.floor(holdS / 3))} ${holdS}`]),
    ...(hasExtendedNextHop === true ? ['capability extended-nexthop'] : []),
    ...(bfd === undefined ? [] : [`bfd profile ${formatBfdProfileName(address)}`]),
  ]
}

/** Renders FRR's bfdd.conf, with one profile for each neighbor that uses BFD. */
export function renderFrrBfdConfig({ neighbors }: RouterConfig): string {
  const profiles = neighbors.flatMap(({ address, bfd }) =>
    bfd === undefined
      ? []
      : [` profile ${formatBfdProfileName(address)}`, ...renderBfdProfile(bfd).map((line) => `  ${line}`), ' exit'],
  )
  return ['log timestamp precision 3', 'debug bfd peer', 'bfd', ...profiles, 'exit', ''].join('\n')
}

/** Returns the name of the FRR BFD profile for a neighbor. */
export function formatBfdProfileName(address: string): string {
  return `with-${address}`
}

function renderBfdProfile({
  intervalMs,
  multiplier,
  isPassive = false,
  echoMs,
  minimumTtl,
}: RouterBfdConfig): string[] {
  return [
    `transmit-interval ${intervalMs}`,
    `receive-interval ${intervalMs}`,
    `detect-multiplier ${multiplier}`,
    ...(isPassive ? ['passive-mode'] : []),
    ...(echoMs === undefined
      ? []
      : ['echo-mode', `echo transmit-interval ${echoMs}`, `echo receive-interval ${echoMs}`]),
    ...(minimumTtl === undefined ? [] : [`minimum-ttl ${minimumTtl}`]),
  ]
}

function renderAddressFamily(family: RouterAddressFamily, neighbors: readonly RouterNeighborConfig[]): string[] {
  const active = neighbors.filter(({ families }) => families.includes(family))
  return [
    ` address-family ${family} unicast`,
    ...active.map(({ address }) => `  neighbor ${address} activate`),
    ' exit-address-family',
  ]
}
