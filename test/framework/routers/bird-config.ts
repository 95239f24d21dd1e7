// SPDX-License-Identifier: Apache-2.0
import type { RouterAddressFamily, RouterBfdConfig, RouterConfig, RouterNeighborConfig } from './router.ts'

/** Renders bird.conf with one BGP protocol per neighbor, importing and exporting all routes. */
export function renderBirdConfig({ asn, routerId, neighbors, extra = [] }: RouterConfig): string {
  return [
    'log stderr all;',
    `router id ${routerId};`,
    'debug protocols { states, events, packets };',
    'protocol device { scan time 1; }',
    ...(neighbors.some(({ bfd }) => bfd) ? ['protocol bfd { }'] : []),
    ...neighbors.flatMap((neighbor, index) => [
      `protocol bgp ${formatBirdProtocolName(index)} {`,
      ...renderNeighbor(neighbor, asn).map((line) => `  ${line};`),
      ...neighbor.families.map((family) => `  ${renderChannel(family, neighbor)}`),
      '}',
    ]),
    ...extra,
    '',
  ].join('\n')
}

/** Returns the BIRD protocol name for the neighbor at the given index. */
export function formatBirdProtocolName(index: number): string {
  return `n${index}`
}

function renderNeighbor(neighbor: RouterNeighborConfig, asn: number): string[] {
  const { address, localAddress, remoteAs, localAs, password, ttlSecurityHops, multihop } = neighbor
  const { isPassive, port, holdS, connectRetryS = 1, bfd } = neighbor
  return [
    `local ${localAddress} as ${localAs ?? asn}`,
    `neighbor ${address}${port === undefined ? '' : ` port ${port}`} as ${remoteAs}`,
    `connect delay time 1`,
    `connect retry time ${connectRetryS}`,
    'error wait time 1, 2',
    'graceful restart on',
    'allow bgp_local_pref on', // Makes a LOCAL_PREF that is wrongly sent over eBGP visible.
    ...(password === undefined ? [] : [`password "${password}"`]),
    ...(multihop === undefined ? ['direct'] : [`multihop ${multihop}`]),
    ...(ttlSecurityHops === undefined ? [] : ['ttl security on']),
    ...(isPassive === true ? ['passive on'] : []),
    ...(holdS === undefined ? [] : [`hold time ${holdS}`]),
    ...(bfd === undefined ? [] : [renderBfd(bfd)]),
  ]
}

function renderBfd({ intervalMs, multiplier, isPassive = false }: RouterBfdConfig): string {
  const timers = `min rx interval ${intervalMs} ms; min tx interval ${intervalMs} ms; multiplier ${multiplier};`
  // With an explicit `passive off`, BIRD 3.4 does not send the first packet.
  return `bfd { ${timers}${isPassive ? ' passive on;' : ''} }`
}

function renderChannel(family: RouterAddressFamily, { hasExtendedNextHop }: RouterNeighborConfig): string {
  const extended = family === 'ipv4' && hasExtendedNextHop === true ? ' extended next hop on;' : ''
  return `${family} { import all; export all;${extended} };`
}
