// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether a TCP connection of another process is a BGP session that ours would collide with. A router keeps one
 * session for each neighbor address, and with graceful restart it drops the older one (RFC 4724 §4.2). Pure.
 */
import type { Link } from '../../../lib/net.ts'
import type { ForeignConnection } from '../../../lib/peer-sockets.ts'

/** The two ends of one of our sessions. Addresses are in canonical text, without a scope. */
export type SessionEndpoints = Readonly<{
  /** Our source address; null if the node has no route to the peer. */
  source: string | null
  address: string
  port: number
  /** The interface of a link-local peer address; otherwise null. */
  scope: string | null
  /** The device of the VRF; null for the default VRF. */
  vrf: string | null
}>

/** Port 179, and the ports to which daemons are commonly moved so that they can run beside another one. */
const BGP_LISTEN_PORTS: ReadonlySet<number> = new Set([179, 178, 1179, 1790, 10_179])
/** Class selector 6, network control (RFC 4594 §3.2). BIRD, FRR and OpenBGPD mark their sessions with it. */
const DSCP_NETWORK_CONTROL = 48
/** RPKI-to-Router, MSDP and LDP, which routing daemons mark in the same way. */
const OTHER_ROUTING_PORTS: ReadonlySet<number> = new Set([323, 639, 646])
/** Linux takes the local port of an outgoing connection from here on, by default. */
const MIN_EPHEMERAL_PORT = 32_768

/** The first of `connections` that is a BGP session between the same two addresses in the same VRF; else null. */
export function findConflict(
  ours: SessionEndpoints,
  connections: readonly ForeignConnection[],
  links: readonly Link[],
): ForeignConnection | null {
  const isConflict = (connection: ForeignConnection) =>
    connection.remote.address === ours.address &&
    connection.local.address === ours.source &&
    isBgp(connection, ours.port) &&
    isInSameScope(connection, ours, links)
  return connections.find(isConflict) ?? null
}

/**
 * A router also opens connections that are not BGP, such as those of its proxy to the API server. So a connection that
 * the peer has opened counts only if its local port or its DSCP indicates BGP.
 */
function isBgp({ local, remote, dscp }: ForeignConnection, peerPort: number): boolean {
  if (remote.port === peerPort || local.port === peerPort || BGP_LISTEN_PORTS.has(local.port)) return true
  const isAccepted = local.port < MIN_EPHEMERAL_PORT
  return isAccepted && dscp === DSCP_NETWORK_CONTROL && !OTHER_ROUTING_PORTS.has(local.port)
}

/** A socket belongs to the VRF of the device to which it is bound, and an unbound one to the default VRF. */
function isInSameScope({ deviceIndex }: ForeignConnection, ours: SessionEndpoints, links: readonly Link[]): boolean {
  const device = links.find(({ index }) => index === deviceIndex)
  if (ours.scope !== null && device?.name === ours.scope) return true
  if (ours.scope !== null && device && !device.isVrf) return false
  const vrf = device && [device, links.find(({ index }) => index === device.master)].find((link) => link?.isVrf)
  return (vrf?.name ?? null) === ours.vrf
}

/**
 * The message for the log, the status and `peers`. It names no ephemeral port, so it stays the same when the other
 * daemon reconnects.
 */
export function describeConflict({ source, address, vrf }: SessionEndpoints, isEstablished: boolean): string {
  const fact = `another process on this node has a BGP connection between ${source} and ${address}${vrf === null ? '' : ` in VRF ${vrf}`}`
  const effect = isEstablished
    ? 'the router may drop one of the two sessions'
    : 'the speaker does not connect, because the router could drop that session and its routes'
  return `${fact}, so ${effect}; set spec.sourceAddress of the BGPPeer to a second address of this node, or remove this peer from the other BGP daemon (often the network plugin)`
}
