// SPDX-License-Identifier: Apache-2.0
import type { RouterConfig, RouterNeighborConfig } from './router.ts'

/** Renders the ExaBGP configuration. Received messages are piped to `script`, which can also send commands back. */
export function renderExabgpConfig({ asn, routerId, neighbors, extra = [] }: RouterConfig, script: string): string {
  return [
    `process events { run /bin/sh ${script}; encoder json; }`,
    ...neighbors.flatMap((neighbor) => [
      `neighbor ${neighbor.address} {`,
      ...renderNeighbor(neighbor, { asn, routerId }).map((line) => `  ${line}`),
      '}',
    ]),
    ...extra,
    '',
  ].join('\n')
}

function renderNeighbor(neighbor: RouterNeighborConfig, local: Pick<RouterConfig, 'asn' | 'routerId'>): string[] {
  const { localAddress, remoteAs, localAs, families, password, ttlSecurityHops, multihop } = neighbor
  const { isPassive = true, port, holdS } = neighbor
  return [
    `router-id ${local.routerId};`,
    `local-address ${localAddress};`,
    `local-as ${localAs ?? local.asn};`,
    `peer-as ${remoteAs};`,
    // For a passive neighbor, ExaBGP's listener takes the password from this section.
    ...(isPassive ? ['passive true;', 'listen 179;'] : []),
    ...(port === undefined ? [] : [`connect ${port};`]),
    ...(holdS === undefined ? [] : [`hold-time ${holdS};`]),
    ...(password === undefined ? [] : [`md5-password '${password}';`]),
    ...(ttlSecurityHops === undefined ? [] : ['outgoing-ttl 255;', `incoming-ttl ${256 - ttlSecurityHops};`]),
    ...(multihop === undefined ? [] : [`outgoing-ttl ${multihop};`]),
    `family { ${families.map((family) => `${family} unicast;`).join(' ')} }`,
    'capability { route-refresh enable; graceful-restart 120; asn4 enable; }',
    'api { processes [ events ]; neighbor-changes; receive { parsed; update; notification; open; refresh; } }',
  ]
}
