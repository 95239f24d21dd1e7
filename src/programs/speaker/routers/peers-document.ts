// SPDX-License-Identifier: Apache-2.0
/**
 * BGP looking glass of the admin API: the sessions with BGP peers, the routes sent to them, and the suppressed routes
 * with their reasons. Routes are in separate flat lists that name their peer, so that ten thousand of them can be
 * streamed one by one.
 */
import type { BfdView } from '../../../bfd/sessions.ts'
import type { PeerView } from '../../../bgp/peer-setup.ts'
import type { SentRoute } from '../../../bgp/rib.ts'
import { type LastError, limitsText, type SessionView } from '../../../bgp/view.ts'
import { formatIp } from '../../../lib/ip.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import type { Fields } from '../../../lib/unchecked.ts'
import { asnOf, asPathText, capabilityText, communityText, routerIdText } from '../../daemon/bgp-words.ts'
import type { ConfiguredPeer, PeerReadings } from './peers-readings.ts'

/** Builds the admin API's `peers` response. Its lists are generated lazily, and it contains no secrets. */
export function peersDocument(readings: PeerReadings): Fields {
  const conflictCheckFailure = readings.conflictCheckFailure?.()
  return {
    node: readings.node,
    peers: peersOf(readings),
    ...(conflictCheckFailure && { conflictCheckFailure }),
    bfd: bfdOf(readings),
    ...(readings.bfdDropped && { bfdDropped: readings.bfdDropped() }),
    routes: routesOf(readings),
    held: heldOf(readings),
  }
}

function* peersOf({ peers, configured, bfd, conflicts }: PeerReadings): Generator<Fields> {
  const sessions = new Map([...bfd()].flatMap((one) => one.names.map((name) => [name, one] as const)))
  for (const view of peers()) {
    const watch = sessions.get(view.name)
    yield {
      ...placeOf(view, configured(view.name)),
      ...sessionFields(view),
      conflict: conflicts?.().get(view.name) ?? null,
      bfd: watch ? bfdFields(watch) : null,
    }
  }
}

/** Returns the fields that identify a peer, from its BGPPeer if that still exists. */
function placeOf({ name, to }: PeerView, peer: ConfiguredPeer | undefined): Fields {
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
  }
}

function sessionFields({ session, withheld, routes, received }: PeerView): Fields {
  const { state, sinceMs, enabled, local, remote, isAccepted, sent, peerAsn, lastError, lastDown } = session
  return {
    state,
    since: isoOf(sinceMs),
    enabled,
    withheld,
    limits: limitsText(session),
    local,
    remote,
    dialledBy: remote === null ? null : isAccepted ? 'peer' : 'us',
    localAsn: asnOf(sent),
    peerAsn,
    routerId: routerIdText(sent.routerId),
    peerRouterId: session.received === null ? null : routerIdText(session.received.routerId),
    ...negotiatedFields(session),
    lastError: errorFields(lastError),
    lastDown: errorFields(lastDown),
    attempts: session.attempts,
    flaps: session.flaps,
    waitingBytes: session.waitingBytes,
    counters: session.counters,
    routes,
    received,
  }
}

function negotiatedFields({ sent, received, families, stale, ...session }: SessionView): Fields {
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
      sent: sent.capabilities.map(capabilityText),
      received: received === null ? null : received.capabilities.map(capabilityText),
      leftOut: session.leftOut,
      lacking: session.lacks,
    },
  }
}

function* bfdOf({ bfd }: PeerReadings): Generator<Fields> {
  for (const one of bfd()) yield { peers: one.names, ...bfdFields(one) }
}

function bfdFields(session: BfdView): Fields {
  const { names: _, sinceMs, lastDown, ...told } = session
  return { ...told, since: isoOf(sinceMs), lastDown: errorFields(lastDown) }
}

function errorFields(error: LastError | null): Fields | null {
  return error && { why: error.why, at: isoOf(error.atMs) }
}

function* routesOf({ peers, sent }: PeerReadings): Generator<Fields> {
  for (const { name } of peers()) {
    for (const route of sent(name)) yield { peer: name, ...routeFields(route) }
  }
}

function routeFields({ prefix, outgoing: { attributes, nextHops } }: SentRoute): Fields {
  const { origin, asPath = [], med = null, localPref = null, communities = [], largeCommunities = [] } = attributes
  return {
    prefix: formatCidr(prefix),
    nextHops: nextHops.map(formatIp),
    asPath: asPathText(asPath),
    origin,
    med,
    localPref,
    communities: communities.map(communityText),
    largeCommunities,
  }
}

function* heldOf({ peers, held }: PeerReadings): Generator<Fields> {
  for (const { name } of peers()) {
    for (const { prefix, why } of held(name)) yield { peer: name, prefix: formatCidr(prefix), why }
  }
}

function isoOf(ms: number): string {
  return new Date(ms).toISOString()
}
