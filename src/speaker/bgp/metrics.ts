// SPDX-License-Identifier: Apache-2.0
/**
 * Metrics of the BGP and BFD sessions with BGP peers, with MetalLB's names where it has one. BFD sessions between
 * speakers are not included.
 */
import type { BfdSessionStatus } from '../../bfd/session-manager.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import type { BgpMessageCounts, BgpSessionCounts } from '../../bgp/session-status.ts'
import type { MetricRegistry } from '../../lib/metric-registry.ts'
import type { MetricSample } from '../../lib/metric-types.ts'
import { formatIp } from '../../net/ip.ts'
import {
  type BgpPeerDisplayConfig,
  type BgpPeerStats,
  isEstablished,
  selectRepresentativeSessions,
} from './peer-stats.ts'

const PEER_LABELS = ['peer', 'vrf'] as const
type PeerSample = MetricSample<(typeof PEER_LABELS)[number]>

/** A metric's name, help text and value accessor. */
type MetricDefinition<From> = readonly [name: string, help: string, value: (from: From) => number]

/**
 * Registers the Prometheus metrics of the BGP and BFD sessions. All are read at scrape time, so that a peer's series
 * disappear with it.
 */
export function registerPeerMetrics(metrics: MetricRegistry, { peers, configured, bfd }: BgpPeerStats): void {
  // Several sessions can have the same labels, such as those of an unnumbered peer with several routers. `merge`
  // combines their values, by default into the sum.
  const collectBgp = (
    value: (view: BgpPeerStatus) => number,
    { merge = sum, sessions = peers() } = {},
  ): Iterable<PeerSample> => {
    const views = Iterator.from(sessions).filter(appliesToThisNode)
    const samples = views.map((view): PeerSample => [buildBgpLabels(view, configured(view.name)), value(view)])
    return mergeSamples(samples, merge)
  }

  const collectBfd = (value: (session: BfdSessionStatus) => number, { merge = sum } = {}): Iterable<PeerSample> => {
    const samples = Iterator.from(bfd()).map((session): PeerSample => {
      const [firstPeerName = ''] = session.names
      return [buildBfdLabels(session, configured(firstPeerName)), value(session)]
    })
    return mergeSamples(samples, merge)
  }

  // With the minimum as the merge function, a series is 1 only if all of its sessions are up.
  metrics
    .gauge('metallb_bgp_session_up', 'Whether the session is established: 1 or 0.', PEER_LABELS)
    .setCollector(() => {
      const sessions = selectRepresentativeSessions({ peers, configured })
      return collectBgp((view) => (isEstablished(view) ? 1 : 0), { merge: Math.min, sessions })
    })
  metrics
    .gauge('metallb_bfd_session_up', 'Whether the BFD session is up: 1 or 0.', PEER_LABELS)
    .setCollector(() => collectBfd(({ state }) => (state === 'Up' ? 1 : 0), { merge: Math.min }))

  for (const [name, help, value] of GAUGES) {
    metrics.gauge(name, help, PEER_LABELS).setCollector(() => collectBgp(value))
  }
  for (const [name, help, value] of COUNTERS) {
    metrics.counter(name, help, PEER_LABELS).setCollector(() => collectBgp(({ session }) => value(session.counters)))
  }
  for (const [name, help, value] of BFD_COUNTERS) {
    metrics.counter(name, help, PEER_LABELS).setCollector(() => collectBfd(value))
  }
}

const GAUGES: readonly MetricDefinition<BgpPeerStatus>[] = [
  [
    'metallb_bgp_announced_prefixes_total',
    'Prefixes currently advertised to the peer.',
    (view) => (isEstablished(view) ? view.routes.sent : 0),
  ],
  [
    'metallb_bgp_pending_prefixes_total',
    'Prefixes waiting to be processed for the peer.',
    ({ routes }) => routes.pending,
  ],
  [
    'metallb_bgp_failed_attempts',
    'Consecutive failed connection attempts; each one increases the retry backoff.',
    ({ session }) => session.attempts,
  ],
]

const COUNTERS: readonly MetricDefinition<BgpSessionCounts>[] = [
  ['metallb_bgp_updates_total', 'UPDATEs sent.', ({ sent }) => sent.update],
  ['metallb_bgp_updates_total_received', 'UPDATEs received.', ({ received }) => received.update],
  ['metallb_bgp_opens_sent', 'OPENs sent.', ({ sent }) => sent.open],
  ['metallb_bgp_opens_received', 'OPENs received.', ({ received }) => received.open],
  ['metallb_bgp_notifications_sent', 'NOTIFICATIONs sent.', ({ sent }) => sent.notification],
  ['metallb_bgp_notifications_received', 'NOTIFICATIONs received.', ({ received }) => received.notification],
  ['metallb_bgp_keepalives_sent', 'KEEPALIVEs sent.', ({ sent }) => sent.keepalive],
  ['metallb_bgp_keepalives_received', 'KEEPALIVEs received.', ({ received }) => received.keepalive],
  ['metallb_bgp_route_refresh_sent', 'ROUTE-REFRESHes sent.', ({ sent }) => sent.routeRefresh],
  ['metallb_bgp_route_refresh_received', 'ROUTE-REFRESHes received.', ({ received }) => received.routeRefresh],
  ['metallb_bgp_total_sent', 'Messages sent.', ({ sent }) => sumMessageCounts(sent)],
  ['metallb_bgp_total_received', 'Well-formed messages received.', ({ received }) => sumMessageCounts(received)],
  ['metallb_bgp_malformed_total', 'Malformed messages received.', ({ malformed }) => malformed],
  [
    'metallb_bgp_update_errors_total',
    'UPDATEs received with an error that does not reset the session (RFC 7606).',
    ({ updateErrors }) => updateErrors,
  ],
  ['metallb_bgp_session_up_events', 'How often the session was established.', ({ ups }) => ups],
  ['metallb_bgp_session_down_events', 'How often an established session has ended.', ({ downs }) => downs],
  [
    'metallb_bgp_session_failures_total',
    'Attempts to establish the session that have failed.',
    ({ failures }) => failures,
  ],
]

const BFD_COUNTERS: readonly MetricDefinition<BfdSessionStatus>[] = [
  ['metallb_bfd_control_packet_input', 'Control packets received.', ({ counters }) => counters.controlIn],
  ['metallb_bfd_control_packet_output', 'Control packets sent.', ({ counters }) => counters.controlOut],
  ['metallb_bfd_echo_packet_input', 'Echo packets that the peer looped back.', ({ counters }) => counters.echoIn],
  ['metallb_bfd_echo_packet_output', 'Echoes sent.', ({ counters }) => counters.echoOut],
  ['metallb_bfd_session_up_events', 'How often the session came up.', ({ upEvents }) => upEvents],
  ['metallb_bfd_session_down_events', 'How often the session went down.', ({ downEvents }) => downEvents],
]

/**
 * Returns whether this node exports metrics for the peer. A peer with a sourceAddress applies only to the node that has
 * that address, even if the BGPPeer selects all nodes. The other nodes must not report the session as down. The
 * exception is a node that had the session and then lost the address: that node must report the session.
 */
function appliesToThisNode({ dialBlocker, session }: BgpPeerStatus): boolean {
  return dialBlocker?.reason !== 'sourceAddressMissing' || isEstablished({ session }) || session.counters.ups > 0
}

function sumMessageCounts(counts: BgpMessageCounts): number {
  return Object.values(counts).reduce(sum, 0)
}

/**
 * Returns the labels of a BGP session. `peer` is `192.0.2.1:179`, `2001:db8::1:179` (without brackets, as in MetalLB),
 * or `eth0:179` for an unnumbered peer, whose address is not always known.
 */
function buildBgpLabels({ name, to }: BgpPeerStatus, peer: BgpPeerDisplayConfig | undefined): PeerSample[0] {
  const address = peer?.address ? formatIp(peer.address) : to?.address
  const host = peer?.interface ?? address ?? name
  const port = peer?.port ?? to?.port
  return { peer: port === undefined ? host : `${host}:${port}`, vrf: peer?.vrf ?? null }
}

/**
 * Returns the labels of a BFD session, with the address (without a port) or the interface as the peer label. If several
 * BGPPeers share the session, the `peer` argument is the first of them.
 */
function buildBfdLabels({ address }: BfdSessionStatus, peer: BgpPeerDisplayConfig | undefined): PeerSample[0] {
  return { peer: peer?.interface ?? address, vrf: peer?.vrf ?? null }
}

/** Merges samples that have the same labels, because Prometheus rejects duplicate series. */
function mergeSamples(samples: Iterable<PeerSample>, merge: (a: number, b: number) => number): Iterable<PeerSample> {
  const byLabels = new Map<string, PeerSample>()
  for (const [labels, value] of samples) {
    const key = `${labels.vrf ?? ''} ${labels.peer}`
    const existing = byLabels.get(key)
    const merged = existing ? merge(existing[1], value) : value
    byLabels.set(key, [labels, merged])
  }

  return byLabels.values()
}

function sum(a: number, b: number): number {
  return a + b
}
