// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the traffic rates of `top services`. A speaker subtracts two samples of its counters, a controller sums the
 * rates of a batch of nodes, and the CLI sums the batches. No step holds a value for each Service on each node.
 */
import * as v from 'valibot'
import { sanitizeStatusMessage } from '../../lib/group-names-by-value.ts'
import { formatList } from '../../model/message-format.ts'
import { boundedList, boundedText, Name, parseOrNull, type Schema } from '../../model/schema.ts'
import type { TrafficSnapshot } from './response.ts'

export const TRAFFIC_FIELDS = ['bytesIn', 'bytesOut', 'packetsIn', 'packetsOut', 'connections'] as const
export type TrafficField = (typeof TRAFFIC_FIELDS)[number]

const Rate = v.pipe(v.number(), v.minValue(0), v.maxValue(Number.MAX_SAFE_INTEGER))

/** The fields of `ServiceTraffic`, but per second. */
const Rates = v.object({ service: Name, ...v.entriesFromList(TRAFFIC_FIELDS, Rate) })
export type ServiceRates = Readonly<v.InferOutput<typeof Rates>>

/** The rates of a Service on all nodes that were added. */
const SummedRates = v.object({
  ...Rates.entries,
  /** The number of nodes on which the Service had traffic. */
  nodeCount: Rate,
  /** The node with the most bytes, and its bytes per second in both directions. */
  busiestNode: v.string(),
  busiestNodeBytes: Rate,
})
export type SummedServiceRates = Readonly<v.InferOutput<typeof SummedRates>>

/**
 * Whether the rates of a node are known. Every state except `measured` means that some or all of them are not.
 *
 * - `partial`: some of the selected Services may not be counted on all their ports, or too many had traffic.
 * - `disabled`: the speaker runs without `--traffic-metrics`.
 * - `restarted`: the speaker stopped or its totals started from zero between the samples.
 * - `unreadable`: the speaker cannot read its counters.
 * - `noResponse`: the speaker did not respond, or its response is invalid.
 */
const NODE_STATES = ['measured', 'partial', 'disabled', 'restarted', 'unreadable', 'noResponse'] as const
export type NodeTrafficState = (typeof NODE_STATES)[number]

/** `reason` explains the states `partial`, `unreadable` and `noResponse`, and is otherwise ''. */
const Outcome = v.object({ state: v.picklist(NODE_STATES), reason: boundedText() })
const NodeOutcome = v.object({ node: v.string(), ...Outcome.entries })
export type NodeTrafficOutcome = Readonly<v.InferOutput<typeof NodeOutcome>>

/** Selects the Services of a namespace, or one of them. An empty field selects all. */
export type ServiceSelector = Readonly<{ namespace: string; name: string }>

/** Keeps a response below the 8 MiB that a controller relays, even with the longest names. */
export const MAX_SERVICES_PER_NODE = 20_000

/** A speaker's response. `services` omits the Services without traffic. */
const NodeResponse = v.object({ ...Outcome.entries, services: completeList(Rates, MAX_SERVICES_PER_NODE) })
export type NodeTrafficRates = Readonly<v.InferOutput<typeof NodeResponse>>

/** Returns the schema of a controller's response for a batch of nodes. */
function buildBatchSchema(nodeCount: number) {
  return v.object({
    nodes: boundedList(NodeOutcome, Infinity),
    services: completeList(SummedRates, nodeCount * MAX_SERVICES_PER_NODE),
  })
}
export type SummedTrafficRates = Readonly<v.InferOutput<ReturnType<typeof buildBatchSchema>>>

/** Returns the response of a node whose rates are unknown. */
export function buildUnknownRates(state: NodeTrafficState, reason = ''): NodeTrafficRates {
  return { state, reason: sanitizeStatusMessage(reason), services: [] }
}

/** Computes the rates of the selected Services from two samples of one node. */
export function computeNodeRates(
  first: TrafficSnapshot,
  second: TrafficSnapshot,
  { namespace, name }: ServiceSelector,
): NodeTrafficRates {
  if (!first.ok) return buildUnknownRates('unreadable', first.reason)
  if (!second.ok) return buildUnknownRates('unreadable', second.reason)
  if (first.startedAtMs !== second.startedAtMs) return buildUnknownRates('restarted')
  const seconds = (second.readAtMs - first.readAtMs) / 1000
  if (seconds <= 0) return buildUnknownRates('unreadable', 'the counters were not read again for the second sample')
  const isSelected = ({ service }: Readonly<{ service: string }>) =>
    name === '' ? namespace === '' || service.startsWith(`${namespace}/`) : service === `${namespace}/${name}`
  const earlier = new Map(first.services.filter(isSelected).map((totals) => [totals.service, totals]))
  const services = second.services.filter(isSelected).flatMap((totals) => {
    const previous = earlier.get(totals.service)
    // The totals of a Service that was deleted and created again have started from zero.
    const base = previous && TRAFFIC_FIELDS.every((field) => previous[field] <= totals[field]) ? previous : undefined
    const rates = buildRates(totals.service, (field) => roundRate((totals[field] - (base?.[field] ?? 0)) / seconds))
    return TRAFFIC_FIELDS.some((field) => rates[field] > 0) ? [rates] : []
  })
  if (services.length > MAX_SERVICES_PER_NODE) {
    const busiest = services.toSorted((a, b) => sumBytes(b) - sumBytes(a)).slice(0, MAX_SERVICES_PER_NODE)
    const reason = `only the ${MAX_SERVICES_PER_NODE} busiest Services are included; select a namespace with -n`
    return { state: 'partial', reason, services: busiest }
  }
  const writeError = first.writeError ?? second.writeError
  if (writeError !== undefined) return { state: 'partial', reason: writeError, services }
  const incomplete = (second.incomplete ?? []).filter((service) => isSelected({ service })).toSorted()
  if (incomplete.length === 0) return { state: 'measured', reason: '', services }
  const reason = `not all ports of ${formatList(incomplete)} are counted (trafficMetricsIncomplete)`
  return { state: 'partial', reason, services }
}

/** Sums the rates of nodes. Responses are untrusted, and an invalid one counts as no response. */
export class TrafficRateSum {
  readonly #nodes: NodeTrafficOutcome[] = []
  readonly #services = new Map<string, SummedServiceRates>()

  /** Adds the response of a node's speaker, which should be a NodeTrafficRates. */
  addNode(node: string, response: unknown): void {
    const parsed = parseOrNull(NodeResponse, response)
    if (!parsed) {
      this.addFailure([node], 'the speaker sent an invalid response')
      return
    }
    const { services, ...outcome } = parsed
    const summed = services.map((rates) =>
      Object.assign(rates, { nodeCount: 1, busiestNode: node, busiestNodeBytes: roundRate(sumBytes(rates)) }),
    )
    this.#add([{ node, ...outcome }], hasRates(outcome) ? summed : [])
  }

  /** Adds a controller's response for these nodes, which should be a SummedTrafficRates. */
  addBatch(nodes: readonly string[], response: unknown): void {
    const batch = parseOrNull(buildBatchSchema(nodes.length), response)
    const outcomes = nodes.flatMap((node) => batch?.nodes.find((outcome) => outcome.node === node) ?? [])
    if (outcomes.length === nodes.length && batch?.services.every(({ busiestNode }) => nodes.includes(busiestNode)))
      this.#add(outcomes, batch.services)
    else this.addFailure(nodes, 'the controller sent an invalid response')
  }

  /** Records that these nodes did not respond. */
  addFailure(nodes: readonly string[], reason: string): void {
    for (const node of nodes) this.#nodes.push({ node, state: 'noResponse', reason: sanitizeStatusMessage(reason) })
  }

  read(): SummedTrafficRates {
    return { nodes: this.#nodes, services: [...this.#services.values()] }
  }

  #add(nodes: readonly NodeTrafficOutcome[], services: readonly SummedServiceRates[]): void {
    this.#nodes.push(...nodes)
    for (const rates of services) {
      const sum = this.#services.get(rates.service)
      this.#services.set(rates.service, sum ? addRates(sum, rates) : rates)
    }
  }
}

/** Returns whether a node has contributed to the sums. */
export function hasRates({ state }: Pick<NodeTrafficOutcome, 'state'>): boolean {
  return state === 'measured' || state === 'partial'
}

/** Returns the bytes per second in both directions. */
export function sumBytes({ bytesIn, bytesOut }: ServiceRates): number {
  return bytesIn + bytesOut
}

function addRates(a: SummedServiceRates, b: SummedServiceRates): SummedServiceRates {
  const { busiestNode, busiestNodeBytes } = b.busiestNodeBytes > a.busiestNodeBytes ? b : a
  const rates = buildRates(a.service, (field) => roundRate(a[field] + b[field]))
  return Object.assign(rates, { nodeCount: a.nodeCount + b.nodeCount, busiestNode, busiestNodeBytes })
}

function buildRates(service: string, getRate: (field: TrafficField) => number): ServiceRates {
  return {
    service,
    bytesIn: getRate('bytesIn'),
    bytesOut: getRate('bytesOut'),
    packetsIn: getRate('packetsIn'),
    packetsOut: getRate('packetsOut'),
    connections: getRate('connections'),
  }
}

/**
 * Three decimals keep the JSON short, and still show one packet in the longest interval. The upper limit keeps a sum
 * valid even if a speaker forges its rates.
 */
function roundRate(rate: number): number {
  return Math.min(Math.round(rate * 1000) / 1000, Number.MAX_SAFE_INTEGER)
}

/** Rejects a list that is too long or has an invalid item, because a partial sum would look complete. */
function completeList<T>(item: Schema<T>, maxItems: number): Schema<readonly T[]> {
  return v.pipe(
    v.custom<unknown>((items) => Array.isArray(items) && items.length <= maxItems),
    v.array(item),
  )
}
