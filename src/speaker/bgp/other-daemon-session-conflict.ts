// SPDX-License-Identifier: Apache-2.0
/**
 * Decides whether another process's TCP connection is a BGP session that would collide with the speaker's. A router
 * keeps one session per neighbor address, and with graceful restart it drops the older one (RFC 4724 §4.2). Performs no
 * I/O.
 */

import type { OtherProcessTcpConnection } from '../../net/bgp-sockets.ts'
import type { Link } from '../../net/links.ts'

/** The endpoints of one of the speaker's BGP sessions. Addresses are in canonical text form, without a zone. */
export type SessionEndpoints = Readonly<{
  /** The local address; null if the node has no route to the peer. */
  source: string | null
  address: string
  port: number
  /** The interface of a link-local peer address; otherwise null. */
  scope: string | null
  /** The device of the VRF; null for the default VRF. */
  vrf: string | null
}>

/** Port 179, and the ports to which BGP daemons are commonly moved so that they can coexist with another daemon. */
const BGP_LISTEN_PORTS: ReadonlySet<number> = new Set([179, 178, 1179, 1790, 10_179])
/** Class selector 6, network control (RFC 4594 §3.2). BIRD, FRR and OpenBGPD mark their sessions with it. */
const DSCP_NETWORK_CONTROL = 48
/** Ports of RPKI-to-Router, MSDP and LDP, which routing daemons also mark with CS6. */
const OTHER_ROUTING_PORTS: ReadonlySet<number> = new Set([323, 639, 646])
/** Start of Linux's default ephemeral port range for outgoing connections. */
const MIN_EPHEMERAL_PORT = 32_768

/**
 * Returns the first TCP connection of another process that is a BGP session between the same two addresses and in the
 * same VRF as the speaker's session, or null.
 */
export function findConflictingConnection(
  session: SessionEndpoints,
  connections: readonly OtherProcessTcpConnection[],
  links: readonly Link[],
): OtherProcessTcpConnection | null {
  // If both addresses are the same, the far end of the speaker's own connection would look like a conflict.
  if (session.source === session.address) return null

  const isConflict = (connection: OtherProcessTcpConnection) =>
    connection.remote.address === session.address &&
    connection.local.address === session.source &&
    isBgp(connection, session.port) &&
    isInSameScope(connection, session, links)
  return connections.find(isConflict) ?? null
}

/**
 * Returns whether a connection looks like BGP. A router also opens other connections, such as those of a proxy to the
 * API server, so an incoming connection qualifies only if its local port or DSCP indicates BGP.
 */
function isBgp({ local, remote, dscp }: OtherProcessTcpConnection, peerPort: number): boolean {
  if (remote.port === peerPort || local.port === peerPort || BGP_LISTEN_PORTS.has(local.port)) return true

  const isAccepted = local.port < MIN_EPHEMERAL_PORT
  return isAccepted && dscp === DSCP_NETWORK_CONTROL && !OTHER_ROUTING_PORTS.has(local.port)
}

/**
 * Returns whether a connection is in the session's VRF and link scope. A socket belongs to the VRF of its bound device,
 * and an unbound socket to the default VRF.
 */
function isInSameScope(
  { deviceIndex }: OtherProcessTcpConnection,
  session: SessionEndpoints,
  links: readonly Link[],
): boolean {
  const device = links.find(({ index }) => index === deviceIndex)

  // A link-local session exists only on its own interface, so a socket that is bound to another interface cannot
  // collide with it. A socket that is unbound or bound to a VRF device may use any interface of its VRF.
  const isLinkLocalSession = session.scope !== null
  if (isLinkLocalSession && device) {
    if (device.name === session.scope) return true
    if (!device.isVrf) return false
  }

  const vrf = device ? findVrfName(device, links) : null
  return vrf === session.vrf
}

/** Returns the name of the VRF that a device is or belongs to, or null for the default VRF. */
function findVrfName(device: Link, links: readonly Link[]): string | null {
  if (device.isVrf) return device.name

  const master = links.find(({ index }) => index === device.master)
  return master?.isVrf ? master.name : null
}

/**
 * Returns the message about a BGP session conflict for the log, the status and `peers`. It omits ephemeral ports, so it
 * does not change when the other daemon reconnects.
 */
export function describeBgpSessionConflict(
  { source, address, vrf }: SessionEndpoints,
  { isEstablished = false } = {},
): string {
  const inVrf = vrf === null ? '' : ` in VRF ${vrf}`
  const fact = `Another process on this node has a BGP connection between ${source} and ${address}${inVrf}`
  const effect = isEstablished
    ? 'The router may drop one of the two sessions.'
    : 'The speaker does not connect, because the router could drop that session and its routes.'
  return `${fact}. ${effect} Set spec.sourceAddress of the BGPPeer to a second address of this node, or remove this peer from the other BGP daemon (often the network plugin).`
}
