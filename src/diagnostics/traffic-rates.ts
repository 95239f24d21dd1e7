// SPDX-License-Identifier: Apache-2.0
/**
 * Computes the traffic rates of `top services`. A speaker subtracts two samples of its counters, a controller sums the
 * rates of a batch of nodes, and the CLI sums the batches. No step holds a value for each Service on each node.
 */
import { parseObjectNameList, sanitizeStatusMessage } from '../lib/group-names-by-value.ts'
import { getNestedField, getNestedList, getNestedString } from '../lib/unstructured.ts'
import { formatList } from '../model/message-format.ts'
import type { ServiceTraffic, TrafficSnapshot } from './traffic-response.ts'

export const TRAFFIC_FIELDS = ['bytesIn', 'bytesOut', 'packetsIn', 'packetsOut', 'connections'] as const
export type TrafficField = (typeof TRAFFIC_FIELDS)[number]

/** The same fields as the totals, but per second. */
export type ServiceRates = ServiceTraffic

/** The rates of a Service on all nodes that were added. */
export type SummedServiceRates = ServiceRates &
  Readonly<{
    /** The number of nodes on which the Service had traffic. */
    nodeCount: number
    /** The node with the most bytes, and its bytes per second in both directions. */
    busiestNode: string
    busiestNodeBytes: number
  }>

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
type Outcome = Readonly<{ state: NodeTrafficState; reason: string }>
export type NodeTrafficOutcome = Outcome & Readonly<{ node: string }>

/** A speaker's response. `services` omits the Services without traffic. */
export type NodeTrafficRates = Outcome & Readonly<{ services: readonly ServiceRates[] }>
/** A controller's response for a batch of nodes. */
export type SummedTrafficRates = Readonly<{
  nodes: readonly NodeTrafficOutcome[]
  services: readonly SummedServiceRates[]
}>

/** Selects the Services of a namespace, or one of them. An empty field selects all. */
export type ServiceSelector = Readonly<{ namespace: string; name: string }>

/** Keeps a response below the 8 MiB that a controller relays, even with the longest names. */
export const MAX_SERVICES_PER_NODE = 20_000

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
    const outcome = parseOutcome(response)
    const services = parseServices(response, MAX_SERVICES_PER_NODE, (rates) => ({
      ...rates,
      nodeCount: 1,
      busiestNode: node,
      busiestNodeBytes: roundRate(sumBytes(rates)),
    }))
    if (outcome && services) this.#add([{ node, ...outcome }], hasRates(outcome) ? services : [])
    else this.addFailure([node], 'the speaker sent an invalid response')
  }

  /** Adds a controller's response for these nodes, which should be a SummedTrafficRates. */
  addBatch(nodes: readonly string[], response: unknown): void {
    const items = getNestedList(response, 'nodes')
    const outcomes = nodes.flatMap((node) => {
      const outcome = parseOutcome(items.find((item) => getNestedString(item, 'node') === node))
      return outcome ? [{ node, ...outcome }] : []
    })
    const services = parseServices(response, nodes.length * MAX_SERVICES_PER_NODE, (rates, item) => {
      const [nodeCount, busiestNodeBytes] = [
        getNestedField(item, 'nodeCount'),
        getNestedField(item, 'busiestNodeBytes'),
      ]
      const busiestNode = nodes.find((node) => node === getNestedString(item, 'busiestNode'))
      const isValid = isRate(nodeCount) && isRate(busiestNodeBytes) && busiestNode !== undefined
      return isValid ? { ...rates, nodeCount, busiestNode, busiestNodeBytes } : null
    })
    if (outcomes.length === nodes.length && services) this.#add(outcomes, services)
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
export function hasRates({ state }: Pick<Outcome, 'state'>): boolean {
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

function isRate(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value <= Number.MAX_SAFE_INTEGER
}

function parseOutcome(value: unknown): Outcome | null {
  const state = NODE_STATES.find((known) => known === getNestedField(value, 'state'))
  return state === undefined ? null : { state, reason: sanitizeStatusMessage(getNestedString(value, 'reason')) }
}

/** Returns null if the list is missing or too long, or if any item is invalid, because a partial sum would look complete. */
function parseServices(
  response: unknown,
  maxCount: number,
  extend: (rates: ServiceRates, item: unknown) => SummedServiceRates | null,
): readonly SummedServiceRates[] | null {
  const items = getNestedField(response, 'services')
  if (!Array.isArray(items) || items.length > maxCount) return null
  const services = items.map((item: unknown) => {
    const [service] = parseObjectNameList([getNestedField(item, 'service')], 1)
    if (service === undefined || !TRAFFIC_FIELDS.every((field) => isRate(getNestedField(item, field)))) return null
    return extend(
      buildRates(service, (field) => Number(getNestedField(item, field))),
      item,
    )
  })
  return services.every((rates) => rates !== null) ? services : null
}
