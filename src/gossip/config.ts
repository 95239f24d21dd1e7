// SPDX-License-Identifier: Apache-2.0
/**
 * Settings of the gossip protocol. Names, formulas and presets follow hashicorp/memberlist v0.5. Durations are in
 * milliseconds.
 */

export type GossipConfig = Readonly<{
  /** Timeout for establishing a TCP connection and exchanging its messages. */
  tcpTimeoutMs: number
  /** Number of members asked to send an indirect ping when a direct ping fails. */
  indirectChecks: number
  /** Retransmission multiplier. A broadcast is sent `retransmitMult × ⌈log10(members + 1)⌉` times. */
  retransmitMult: number
  /**
   * Multiplier for the minimum suspicion timeout, which is `suspicionMult × max(1, log10(members)) × probeIntervalMs`.
   */
  suspicionMult: number
  /**
   * Ratio of the maximum to the minimum suspicion timeout. The maximum applies until another member confirms the
   * suspicion.
   */
  suspicionMaxTimeoutMult: number
  /**
   * Interval between full state syncs (push/pull); 0 disables them. It is scaled up in clusters of more than 32
   * members.
   */
  pushPullIntervalMs: number
  probeTimeoutMs: number
  probeIntervalMs: number
  disableTcpPings: boolean
  /** Upper bound of the local health multiplier, by which an unhealthy member slows down its probes. */
  awarenessMaxMultiplier: number
  /** Number of members that receive each gossip round. With 0, updates are only piggybacked on pings. */
  gossipNodes: number
  gossipIntervalMs: number
  /** How long dead members still receive gossip, so that they can refute the dead message. */
  gossipToTheDeadTimeMs: number
  gossipVerifyIncoming: boolean
  gossipVerifyOutgoing: boolean
  enableCompression: boolean
  /** Maximum number of received messages waiting to be processed. Further messages are dropped. */
  handoffQueueDepth: number
  udpBufferSize: number
  /** Interval at which the length of the broadcast queue is measured. The measurement is informational only. */
  queueCheckIntervalMs: number
}>

/** Gossip settings for members on a local network (memberlist's `DefaultLANConfig`). */
export const LAN_GOSSIP_CONFIG: GossipConfig = {
  tcpTimeoutMs: 10_000,
  indirectChecks: 3,
  retransmitMult: 4,
  suspicionMult: 4,
  suspicionMaxTimeoutMult: 6,
  pushPullIntervalMs: 30_000,
  probeTimeoutMs: 500,
  probeIntervalMs: 1000,
  disableTcpPings: false,
  awarenessMaxMultiplier: 8,
  gossipNodes: 3,
  gossipIntervalMs: 200,
  gossipToTheDeadTimeMs: 30_000,
  gossipVerifyIncoming: true,
  gossipVerifyOutgoing: true,
  enableCompression: true,
  handoffQueueDepth: 1024,
  udpBufferSize: 1400,
  queueCheckIntervalMs: 30_000,
}

/** Gossip settings for members connected by a high-latency network (memberlist's `DefaultWANConfig`). */
export const WAN_GOSSIP_CONFIG: GossipConfig = {
  ...LAN_GOSSIP_CONFIG,
  tcpTimeoutMs: 30_000,
  suspicionMult: 6,
  pushPullIntervalMs: 60_000,
  probeTimeoutMs: 3000,
  probeIntervalMs: 5000,
  gossipNodes: 4,
  gossipIntervalMs: 500,
  gossipToTheDeadTimeMs: 60_000,
}
