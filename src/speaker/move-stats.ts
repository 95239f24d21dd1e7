// SPDX-License-Identifier: Apache-2.0
import type { MetricRegistry } from '../lib/metric-registry.ts'
import { MOVE_CAUSES, type MoveCause } from '../plan/move-cause.ts'
import { ANNOUNCE_PROTOCOLS, type AnnounceProtocol } from './announce-decision-log.ts'

/** The usual gaps are 0.5 s, and just under 5 s with the grace period. */
const GAP_BOUNDS_SECONDS = [0, 0.5, 1, 2.5, 5, 10, 30, 60]

/** Counts the Layer 2 moves and the BGP withdrawals by cause, and the gaps of the moves. */
export class MoveStats {
  readonly #counts = { layer2: new Map<MoveCause, number>(), bgp: new Map<MoveCause, number>() }
  readonly #gaps = { bounds: GAP_BOUNDS_SECONDS, counts: [0, ...GAP_BOUNDS_SECONDS].fill(0), sum: 0 }

  count(protocol: AnnounceProtocol, cause: MoveCause, gapMs?: number): void {
    const counts = this.#counts[protocol]
    counts.set(cause, (counts.get(cause) ?? 0) + 1)
    if (gapMs === undefined) return

    const gapSeconds = gapMs / 1000
    const bucket = GAP_BOUNDS_SECONDS.filter((bound) => bound < gapSeconds).length
    this.#gaps.counts[bucket] = (this.#gaps.counts[bucket] ?? 0) + 1
    this.#gaps.sum += gapSeconds
  }

  /** Registers the metrics. Every cause has a series from the start, because `increase` misses a series' first value. */
  register(metrics: MetricRegistry): void {
    const help = 'Services that moved to this node (layer2), or whose routes a node withdrew (bgp).'
    metrics
      .counter('metallb_speaker_moves_total', help, ['protocol', 'cause'])
      .setCollector(() =>
        ANNOUNCE_PROTOCOLS.flatMap((protocol) =>
          MOVE_CAUSES.map((cause) => [{ protocol, cause }, this.#counts[protocol].get(cause) ?? 0] as const),
        ),
      )

    const gapHelp = 'Time for which no node announced a Service that moved to this node.'
    metrics.histogram('metallb_layer2_move_gap_seconds', gapHelp, () => this.#gaps)
  }
}
