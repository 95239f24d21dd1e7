// SPDX-License-Identifier: Apache-2.0
import type { RouterConfig, RouterNeighborConfig } from './router.ts'

/** Renders the gobgpd configuration as JSON, which is valid YAML. Graceful restart helper mode is enabled. */
export function renderGobgpConfig({ asn, routerId, neighbors }: RouterConfig): string {
  return JSON.stringify({
    global: { config: { as: asn, 'router-id': routerId } },
    neighbors: neighbors.map(buildNeighborConfig),
  })
}

function buildNeighborConfig(neighbor: RouterNeighborConfig): object {
  const { address, localAddress, remoteAs, localAs, families, password, isPassive, port } = neighbor
  const { ttlSecurityHops, multihop, holdS, connectRetryS = 5 } = neighbor

  return {
    config: {
      'neighbor-address': address,
      'peer-as': remoteAs,
      ...(localAs === undefined ? {} : { 'local-as': localAs }),
      ...(password === undefined ? {} : { 'auth-password': password }),
    },
    timers: {
      config: { 'connect-retry': connectRetryS, 'idle-hold-time-after-reset': 1, ...buildTimerConfig(holdS) },
    },
    transport: {
      config: {
        'local-address': localAddress,
        'passive-mode': isPassive ?? false,
        ...(port === undefined ? {} : { 'remote-port': port }),
      },
    },
    ...(multihop === undefined ? {} : { 'ebgp-multihop': { config: { enabled: true, 'multihop-ttl': multihop } } }),
    ...(ttlSecurityHops === undefined
      ? {}
      : { 'ttl-security': { config: { enabled: true, 'ttl-min': 256 - ttlSecurityHops } } }),
    'graceful-restart': { config: { enabled: true, 'helper-only': true, 'restart-time': 60 } },
    'afi-safis': families.map((family) => ({
      config: { 'afi-safi-name': `${family}-unicast` },
      'mp-graceful-restart': { config: { enabled: true } },
    })),
  }
}

function buildTimerConfig(holdS: number | undefined): object {
  return holdS === undefined ? {} : { 'hold-time': holdS, 'keepalive-interval': Math.max(1, Math.floor(holdS / 3)) }
}
