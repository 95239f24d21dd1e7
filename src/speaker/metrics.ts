// SPDX-License-Identifier: Apache-2.0
/** Defines the speaker's Prometheus metrics, under MetalLB's names: announced addresses and ARP/NDP activity. */

import type { AnswerTable } from '../l2/answer-table.ts'
import type { MetricRegistry } from '../lib/metric-registry.ts'
import type { MetricSample } from '../lib/metric-types.ts'
import { ANNOUNCE_PROTOCOLS } from './announce-decision-log.ts'
import { isLiveMember } from './membership/join-loop.ts'
import type { SpeakerList } from './membership/speaker-list.ts'
import type { SpeakerStateView } from './read-only-state-view.ts'

/** Says which Layer 2 addresses this node leaves to the other side of a partition. */
type YieldSource = Pick<AnswerTable, 'isYielded'>

/** Registers the speaker's announcement and Layer 2 metrics. All values are read at scrape time. */
export function registerSpeakerMetrics(metrics: MetricRegistry, view: SpeakerStateView, answers?: YieldSource): void {
  metrics
    .gauge('metallb_speaker_announced', 'Addresses that this node announces, by Service and protocol. Always 1.', [
      'service',
      'protocol',
      'node',
      'ip',
    ])
    .setCollector(() => listAnnouncedSamples(view, answers))

  metrics
    .gauge('metallb_speaker_info', 'Node on which this speaker runs. Always 1.', ['node'])
    .setCollector(() => [[{ node: view.node }, 1]])

  registerLayer2Metrics(metrics, view)
}

/**
 * Registers gauges for the live and the missing memberlist members. An alert uses them to detect a partitioned speaker.
 */
export function registerMemberlistMetrics(
  metrics: MetricRegistry,
  node: string,
  speakerList: Pick<SpeakerList, 'members'> & Readonly<{ session: Pick<SpeakerList['session'], 'listMissing'> }>,
): void {
  // A member that is reachable only over BFD keeps its addresses but exchanges no gossip, so it is reported as missing.
  const listLiveMembers = () => speakerList.members().filter(isLiveMember)
  const countBfdOnlyMembers = () => listLiveMembers().filter(({ reachableVia }) => reachableVia?.way === 'bfd').length

  metrics
    .gauge(
      'metallb_speaker_memberlist_members',
      'Live speakers in the memberlist as seen from this node, including this one.',
      ['node'],
    )
    .setCollector(() => [[{ node }, listLiveMembers().length - countBfdOnlyMembers()]])

  metrics
    .gauge(
      'metallb_speaker_memberlist_missing_members',
      'Expected speakers that are missing from the memberlist as seen from this node.',
      ['node'],
    )
    .setCollector(() => [[{ node }, speakerList.session.listMissing().length + countBfdOnlyMembers()]])
}

/** Registers `metallb_nftables_agent_up`. `getError` returns why the agent cannot write its rules, or null. */
export function registerNftablesAgentMetrics(metrics: MetricRegistry, getError: () => string | null): void {
  metrics
    .gauge('metallb_nftables_agent_up', 'Whether the nftables agent maintains the rules on this node.', [])
    .setCollector(() => [[{}, getError() === null ? 1 : 0]])
}

function* listAnnouncedSamples(
  { node, decisions }: SpeakerStateView,
  answers?: YieldSource,
): Generator<MetricSample<'service' | 'protocol' | 'node' | 'ip'>> {
  for (const protocol of ANNOUNCE_PROTOCOLS) {
    for (const [service, { ips }] of decisions(protocol)) {
      const announced = protocol === 'layer2' ? ips.filter((ip) => !answers?.isYielded(ip)) : ips
      for (const ip of announced) yield [{ service, protocol, node, ip }, 1]
    }
  }
}

function registerLayer2Metrics(metrics: MetricRegistry, { counters, conflicts }: SpeakerStateView): void {
  const perAddress = [
    ['metallb_layer2_requests_received', 'ARP/NDP requests received for the address.', 'requests'],
    ['metallb_layer2_responses_sent', 'ARP/NDP replies sent for the address.', 'replies'],
    ['metallb_layer2_gratuitous_sent', 'Gratuitous ARP/NDP frames sent for the address.', 'gratuitous'],
  ] as const
  for (const [name, help, field] of perAddress) {
    metrics.counter(name, help, ['ip']).setCollector(function* () {
      for (const address of counters().addresses) yield [{ ip: address.ip }, address[field]]
    })
  }

  metrics
    .gauge('metallb_layer2_start_time_seconds', 'Unix time at which this node started announcing the address.', ['ip'])
    .setCollector(function* () {
      for (const { ip, sinceMs } of counters().addresses) yield [{ ip }, sinceMs / 1000]
    })

  metrics
    .counter('metallb_layer2_conflicts_total', 'Frames in which another host claimed the address.', ['ip'])
    .setCollector(function* () {
      for (const [ip, frames] of conflicts.counts()) yield [{ ip }, frames]
    })

  metrics
    .counter('metallb_layer2_dropped_total', 'ARP/NDP frames dropped without a reply, by reason.', [
      'protocol',
      'reason',
    ])
    .setCollector(function* () {
      for (const [protocol, drops] of Object.entries(counters().drops)) {
        for (const [reason, count] of Object.entries(drops)) yield [{ protocol, reason }, count]
      }
    })
}
