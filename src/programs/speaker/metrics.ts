// SPDX-License-Identifier: Apache-2.0
/** Defines the speaker's Prometheus metrics, under MetalLB's names: announced addresses and ARP/NDP activity. */
import type { Sample } from '../../lib/metric.ts'
import type { Metrics } from '../../lib/metrics.ts'
import type { OpenConnections } from './connections/open-connections.ts'
import { PROTOCOLS } from './decisions.ts'
import type { SecondLook } from './look/second-look.ts'
import type { Ring } from './ring/ring.ts'
import { isLive } from './ring/ring-search.ts'
import type { SpeakerView } from './speaker-view.ts'

/** Registers the speaker's announcement and Layer 2 metrics. All values are read at scrape time. */
export function registerSpeakerMetrics(metrics: Metrics, view: SpeakerView): void {
  metrics
    .gauge('metallb_speaker_announced', 'Always 1; the labels say what this node announces.', [
      'service',
      'protocol',
      'node',
      'ip',
    ])
    .readFrom(() => announced(view))
  metrics
    .gauge('metallb_speaker_info', 'Always 1; the label is the node of this speaker.', ['node'])
    .readFrom(() => [[{ node: view.node }, 1]])
  registerLayer2Metrics(metrics, view)
}

/**
 * Registers gauges for the live and the missing memberlist members. An alert uses them to detect a partitioned speaker.
 */
export function registerRingMetrics(metrics: Metrics, node: string, ring: Pick<Ring, 'members' | 'absent'>): void {
  // A member that is reachable only over BFD keeps its addresses but exchanges no gossip, so it is reported as missing.
  const live = () => ring.members().filter(isLive)
  const torn = () => live().filter(({ detour }) => detour?.way === 'watch').length
  metrics
    .gauge('metallb_speaker_ring_members', 'Speakers that live in the member list here, this one included.', ['node'])
    .readFrom(() => [[{ node }, live().length - torn()]])
  metrics
    .gauge('metallb_speaker_ring_missing', 'Speakers that should be in the member list here and are not.', ['node'])
    .readFrom(() => [[{ node }, ring.absent().length + torn()]])
}

/** Registers gauges for the results of this speaker's ARP/NDP probes of announced addresses. */
export function registerLookMetrics(metrics: Metrics, look: Pick<SecondLook, 'report'>): void {
  metrics
    .gauge('metallb_layer2_checked_addresses', 'Addresses that this speaker asks the link for, by result.', ['result'])
    .readFrom(() => Object.entries(look.report().progress).map(([result, count]) => [{ result }, count]))
  metrics
    .gauge('metallb_layer2_address_trouble', 'Always 1; the labels name an address with wrong answers.', ['ip', 'code'])
    .readFrom(() => [...look.report().flaws].map(([ip, { code }]) => [{ ip, code }, 1]))
}

/** Registers the metrics of the connection forwarding agent and the counters of its rules on this node. */
export function registerConnectionMetrics(metrics: Metrics, { read }: Pick<OpenConnections, 'read'>): void {
  metrics
    .gauge('metallb_connections_program_up', 'Whether the program connections writes the rules of this node.', [])
    .readFrom(() => [[{}, Number(read().fault === null)]])
  metrics
    .counter('metallb_connections_found_total', 'Connections of this node whose packets came by another node.', [])
    .readFrom(() => [[{}, read().counters.found]])
  metrics
    .counter('metallb_connections_packets_total', 'Packets of unknown connections, by result.', ['result'])
    .readFrom(() => (['passed', 'limited', 'blocked'] as const).map((result) => [{ result }, read().counters[result]]))
}

function* announced({ node, decisions }: SpeakerView): Generator<Sample<'service' | 'protocol' | 'node' | 'ip'>> {
  for (const protocol of PROTOCOLS) {
    for (const [service, { ips }] of decisions(protocol)) {
      for (const ip of ips) yield [{ service, protocol, node, ip }, 1]
    }
  }
}

function registerLayer2Metrics(metrics: Metrics, { counters, conflicts }: SpeakerView): void {
  const perAddress = [
    ['metallb_layer2_requests_received', 'Requests for the address that came in.', 'requests'],
    ['metallb_layer2_responses_sent', 'Answers that went out for the address.', 'replies'],
    ['metallb_layer2_gratuitous_sent', 'Gratuitous frames that went out for the address.', 'gratuitous'],
  ] as const
  for (const [name, help, field] of perAddress) {
    metrics.counter(name, help, ['ip']).readFrom(function* () {
      for (const counted of counters().addresses) yield [{ ip: counted.ip }, counted[field]]
    })
  }
  metrics
    .gauge('metallb_layer2_start_time_seconds', 'When this node began to answer for the address, since 1970.', ['ip'])
    .readFrom(function* () {
      for (const { ip, sinceMs } of counters().addresses) yield [{ ip }, sinceMs / 1000]
    })
  metrics
    .counter('metallb_layer2_conflicts_total', 'Frames in which another station claimed the address.', ['ip'])
    .readFrom(function* () {
      for (const [ip, frames] of conflicts.counts()) yield [{ ip }, frames]
    })
  metrics
    .counter('metallb_layer2_dropped_total', 'Frames that got no answer, by why.', ['protocol', 'reason'])
    .readFrom(function* () {
      for (const [protocol, drops] of Object.entries(counters().drops)) {
        for (const [reason, count] of Object.entries(drops)) yield [{ protocol, reason }, count]
      }
    })
}
