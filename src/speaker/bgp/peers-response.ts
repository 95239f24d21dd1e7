// SPDX-License-Identifier: Apache-2.0
/**
 * BGP looking glass of the admin API: the sessions with BGP peers, the routes sent to them, and the suppressed routes
 * with their reasons. Routes are in separate flat lists that name their peer, so that ten thousand of them can be
 * streamed one by one.
 */

import type { BfdSessionStatus } from '../../bfd/session-manager.ts'
import { formatAsPath, formatCapability, formatCommunity, formatRouterId, getSenderAsn } from '../../bgp/format.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import type { AdvertisedRoute } from '../../bgp/rib.ts'
import type { BgpSessionStatus, TimestampedError } from '../../bgp/session-status.ts'
import { formatIp } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import type {
  BfdEntry,
  BfdFields,
  NegotiatedFields,
  PeerEntry,
  PeerIdentity,
  RouteEntry,
  SessionError,
  SessionFields,
  SpeakerPeersResponse,
  SuppressedRouteEntry,
} from '../../server/peers-schema.ts'
import { type BgpPeerDisplayConfig, type BgpPeerStats, describeSessionLimits } from './peer-stats.ts'

/** Builds the admin API's `peers` response. Its lists are generated lazily, and it contains no secrets. */
export function buildPeersResponse(stats: BgpPeerStats): SpeakerPeersResponse {
  const conflictCheckFailure = stats.conflictCheckFailure?.()
  return {
    node: stats.node,
    peers: listPeers(stats),
    ...(conflictCheckFailure && ({ conflictCheckFailure } satisfies Partial<SpeakerPeersResponse>)),
    bfd: listBfdSessions(stats),
    ...(stats.bfdDropped && ({ bfdDropped: stats.bfdDropped() } satisfies Partial<SpeakerPeersResponse>)),
    routes: listSentRoutes(stats),
    suppressedRoutes: listSuppressedRoutes(stats),
  }
}

function* listPeers(stats: BgpPeerStats): Generator<PeerEntry> {
  const { peers, configured, bfd, conflicts } = stats
  const bfdByPeer = new Map<string, BfdSessionStatus>()
  for (const session of bfd()) {
    for (const name of session.names) bfdByPeer.set(name, session)
  }

  for (const view of peers()) {
    const bfdSession = bfdByPeer.get(view.name)
    yield {
      ...toIdentityFields(view, configured(view.name)),
      ...toSessionFields(view),
      limits: describeSessionLimits(view, stats),
      conflict: conflicts?.().get(view.name) ?? null,
      bfd: bfdSession ? toBfdFields(bfdSession) : null,
    }
  }
}

/** Returns the fields that identify a peer, from its BGPPeer if that still exists. */
function toIdentityFields({ name, to }: BgpPeerStatus, peer: BgpPeerDisplayConfig | undefined): PeerIdentity {
  const address = peer?.address ? formatIp(peer.address) : (to?.address ?? null)
  return {
    name,
    address,
    interface: peer?.interface ?? null,
    port: peer?.port ?? to?.port ?? null,
    vrf: peer?.vrf ?? null,
    expectedAsn: peer?.remoteAs ?? null,
    passive: peer?.passive ?? false,
    multihop: peer?.ebgpMultiHop ?? false,
    bfdProfile: peer?.bfdProfile ?? null,
    keepaliveTimeMs: peer?.keepaliveMs ?? null,
    connectTimeMs: peer?.connectMs ?? null,
  }
}

function toSessionFields({ session, dialBlocker, routes, received }: BgpPeerStatus): SessionFields {
  const { state, sinceMs, enabled, local, remote, isAccepted, sent, peerAsn, lastError, lastDown } = session
  const initiator = isAccepted ? 'peer' : 'us'

  return {
    state,
    since: formatTimestamp(sinceMs),
    enabled,
    dialBlocker,
    local,
    remote,
    initiatedBy: remote === null ? null : initiator,
    localAsn: getSenderAsn(sent),
    peerAsn,
    routerId: formatRouterId(sent.routerId),
    peerRouterId: session.received === null ? null : formatRouterId(session.received.routerId),
    ...toNegotiatedFields(session),
    lastError: toErrorFields(lastError),
    lastDown: toErrorFields(lastDown),
    attempts: session.attempts,
    flaps: session.flaps,
    waitingBytes: session.waitingBytes,
    counters: session.counters,
    routes,
    received,
  }
}

/** Returns what the two OPEN messages offered and what was negotiated. `received` is null until the peer's OPEN. */
function toNegotiatedFields({ sent, received, families, stale, ...session }: BgpSessionStatus): NegotiatedFields {
  const { holdMs, keepaliveMs, timersMs } = session
  return {
    families,
    staleFamilies: stale,
    timers: {
      offeredHoldMs: sent.holdSeconds * 1000,
      peerHoldMs: received === null ? null : received.holdSeconds * 1000,
      holdMs,
      keepaliveMs,
      leftMs: Object.fromEntries(Object.entries(timersMs).map(([name, ms]) => [name, Math.round(ms)])),
    },
    capabilities: {
      sent: sent.capabilities.map(formatCapability),
      received: received === null ? null : received.capabilities.map(formatCapability),
      omitted: session.omittedCapabilities,
      missing: session.missingCapabilities,
    },
  }
}

function* listBfdSessions({ bfd }: BgpPeerStats): Generator<BfdEntry> {
  for (const session of bfd()) yield { peers: session.names, ...toBfdFields(session) }
}

function toBfdFields(session: BfdSessionStatus): BfdFields {
  const { names: _, sinceMs, lastDown, ...rest } = session
  return { ...rest, since: formatTimestamp(sinceMs), lastDown: toErrorFields(lastDown) }
}

function toErrorFields(error: TimestampedError | null): SessionError {
  return error && { reason: error.reason, at: formatTimestamp(error.atMs), source: error.source || undefined }
}

function* listSentRoutes({ peers, sent }: BgpPeerStats): Generator<RouteEntry> {
  for (const { name } of peers()) {
    for (const route of sent(name)) yield { peer: name, ...toRouteFields(route) }
  }
}

function toRouteFields({ prefix, outgoing: { attributes, nextHops } }: AdvertisedRoute): Omit<RouteEntry, 'peer'> {
  const { origin, asPath = [], med = null, localPref = null, communities = [], largeCommunities = [] } = attributes
  return {
    prefix: formatCidr(prefix),
    nextHops: nextHops.map(formatIp),
    asPath: formatAsPath(asPath),
    origin,
    med,
    localPref,
    communities: communities.map(formatCommunity),
    largeCommunities,
  }
}

function* listSuppressedRoutes({ peers, suppressed }: BgpPeerStats): Generator<SuppressedRouteEntry> {
  for (const { name } of peers()) {
    for (const { prefix, reason } of suppressed(name)) yield { peer: name, prefix: formatCidr(prefix), reason }
  }
}

function formatTimestamp(ms: number): string {
  return new Date(ms).toISOString()
}
