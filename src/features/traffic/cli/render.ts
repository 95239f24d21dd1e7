// SPDX-License-Identifier: Apache-2.0
/** Renders the table of `top services`, and the warnings about nodes whose traffic is unknown. */

import type { TableOptions } from '../../../cli/get/tables.ts'
import { formatTable } from '../../../cli/table.ts'
import { formatPluralizedCount } from '../../../lib/plural.ts'
import { formatList } from '../../../model/message-format.ts'
import { type NodeTrafficOutcome, type NodeTrafficState, type TrafficField } from '../rates.ts'

/** An item of the output. */
export type TrafficRow = Readonly<{
  /** The Service's `namespace/name`. */
  service: string
  addresses: readonly string[]
  /** Null if no measured node had traffic for the Service, but another node may have. */
  perSecond: Readonly<Record<TrafficField, number>> | null
  /** The number of measured nodes that had traffic for the Service. */
  nodeCount: number
  /** The node with the most bytes, and its share of them from 0 to 1. */
  busiestNode: Readonly<{ name: string; share: number }> | null
}>

const UNKNOWN = '<unknown>'
const SUFFIXES = ['', 'k', 'M', 'G', 'T', 'P']
const MAX_WARNINGS = 10

/** Renders the table. As in kubectl, no cell is empty or contains a space. */
export function renderTrafficTable(rows: readonly TrafficRow[], { isWide, hasNamespace }: TableOptions): string {
  return formatTable(rows, {
    ...(hasNamespace && { NAMESPACE: ({ service }: TrafficRow) => service.slice(0, service.indexOf('/')) }),
    NAME: ({ service }) => service.slice(service.indexOf('/') + 1),
    'IN(bytes/s)': createRateCell('bytesIn'),
    'OUT(bytes/s)': createRateCell('bytesOut'),
    'IN(packets/s)': createRateCell('packetsIn'),
    'OUT(packets/s)': createRateCell('packetsOut'),
    'CONNECTIONS(new/s)': createRateCell('connections'),
    ...(isWide && {
      ADDRESS: ({ addresses }: TrafficRow) => addresses.join(','),
      NODES: ({ perSecond, nodeCount }: TrafficRow) => (perSecond ? String(nodeCount) : UNKNOWN),
      'BUSIEST-NODE': formatBusiestNode,
    }),
  })
}

function formatBusiestNode({ perSecond, busiestNode }: TrafficRow): string {
  if (busiestNode) return `${busiestNode.name}(${Math.round(busiestNode.share * 100)}%)`
  return perSecond ? '<none>' : UNKNOWN
}

function createRateCell(field: TrafficField): (row: TrafficRow) => string {
  return ({ perSecond }) => (perSecond ? formatRate(perSecond[field]) : UNKNOWN)
}

/** Formats a rate with up to three significant digits and a decimal suffix, such as `0.5`, `12` or `1.25M`. */
export function formatRate(rate: number): string {
  const rounded = Number(rate.toPrecision(3))
  const power = Math.max(
    0,
    SUFFIXES.findLastIndex((_, index) => rounded >= 1000 ** index),
  )
  return `${Number((rounded / 1000 ** power).toFixed(2))}${SUFFIXES[power]}`
}

const CAUSES: Readonly<Record<Exclude<NodeTrafficState, 'measured'>, (reason: string) => string>> = {
  partial: (reason) => reason,
  disabled: () =>
    "traffic metrics are off; set the Helm value speaker.trafficMetrics=true (the speaker's flag --traffic-metrics)",
  restarted: () => 'the speaker or its counters restarted between the two samples; run the command again',
  unreadable: (reason) => `the speaker cannot read its counters: ${reason}`,
  noResponse: (reason) => reason,
}

/** Returns one line for each cause of unknown traffic, which names its nodes. */
export function describeUnmeasuredNodes(nodes: readonly NodeTrafficOutcome[]): readonly string[] {
  const causes = nodes.flatMap(({ node, state, reason }) =>
    state === 'measured' ? [] : [{ node, cause: CAUSES[state](reason) }],
  )
  const groups = [...Map.groupBy(causes, ({ cause }) => cause)].toSorted(([, a], [, b]) => b.length - a.length)
  const lines = groups.slice(0, MAX_WARNINGS).map(([cause, items]) => {
    const names = items.map(({ node }) => node)
    return `${names.length === 1 ? 'node' : 'nodes'} ${formatList(names)}: ${cause}`
  })
  const omitted = groups.slice(MAX_WARNINGS).flatMap(([, items]) => items).length
  if (omitted === 0) return lines
  return [...lines, `the traffic of ${formatPluralizedCount(omitted, 'more node')} is unknown; -o json lists all nodes`]
}
