// SPDX-License-Identifier: Apache-2.0
/** Measures one planning pass of the speaker: L2 and BGP for one node, for all Services or for a single one. */
import { performance } from 'node:perf_hooks'
import type { Endpoint } from '../../src/model/service/endpoint-slice.ts'
import type { Service } from '../../src/model/service/service.ts'
import { planBgp } from '../../src/plan/bgp.ts'
import { planL2 } from '../../src/plan/l2.ts'
import type { PlanContext } from '../../src/plan/planner-input.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildCommunity,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
} from '../framework/builders/plan/cluster-state-fixture.ts'
import { buildRatio, type Measurement, median } from './measurement.ts'

type PlanInput = Readonly<{ service: Service; endpoints: readonly Endpoint[] }>

const SERVICES = 10_000
const RUNS = 5
const CHANGES = 1000

/** Returns milliseconds for 10,000 Services on 3, 10 and 100 nodes, and for one changed Service among them. */
export async function bench(): Promise<Measurement[]> {
  const [three, ten, hundred] = [measurePlanAll(3), measurePlanAll(10), measurePlanAll(100)]
  return [
    three,
    ten,
    hundred,
    // The threshold is that of linear growth.
    buildRatio('plan: 100 nodes against 10', { ms: hundred.value, baselineMs: ten.value }, 10),
    { name: 'plan: one changed Service, 10 nodes', value: measureSingleChange(10), unit: 'ms', threshold: null },
  ]
}

function measurePlanAll(nodes: number): Measurement {
  const context = buildPlanContext(nodes)
  const inputs = buildInputs(context)
  const value = measureMedian(() => measureMs(() => inputs.forEach((input) => planBothProtocols(input, context))))
  return {
    name: `plan: ${SERVICES.toLocaleString('en-US')} Services, both protocols, ${nodes} nodes`,
    value,
    unit: 'ms',
    threshold: null,
  }
}

/** Returns the mean milliseconds per change, where each change removes an endpoint from a different Service. */
function measureSingleChange(nodes: number): number {
  const context = buildPlanContext(nodes)
  const changed = buildInputs(context)
    .slice(0, CHANGES)
    .map((input) => ({ ...input, endpoints: input.endpoints.slice(1) }))
  return measureMedian(() => measureMs(() => changed.forEach((input) => planBothProtocols(input, context))) / CHANGES)
}

function planBothProtocols({ service: inputService, endpoints }: PlanInput, context: PlanContext): void {
  planL2(inputService, endpoints, context)
  planBgp(inputService, endpoints, context)
}

/**
 * Returns a planning context with two L2 advertisements, two BGP advertisements and two peers, typical of a cluster
 * that uses both protocols.
 */
function buildPlanContext(count: number): PlanContext {
  const names = Array.from({ length: count }, (_, index) => `worker-${index}.example.org`)
  const spec = {
    nodes: names.map((name) => buildNode(name)),
    l2: [
      buildL2Advertisement(names),
      buildL2Advertisement(names, { scores: new Map(names.map((name, index) => [name, index % 2])) }),
    ],
    bgp: [
      buildBgpAdvertisement(names, { communities: [buildCommunity('65000:2'), buildCommunity('65000:1')] }),
      buildBgpAdvertisement(names),
    ],
    peers: [buildPeer('tor-1', names), buildPeer('tor-2', names)],
  }
  return { clusterState: buildClusterState(spec), node: 'worker-0.example.org' }
}

function buildInputs({ clusterState: { speakers } }: PlanContext): PlanInput[] {
  const endpoints = [...speakers].slice(0, 3).map(buildReadyEndpoint)
  return Array.from({ length: SERVICES }, (_, index) => {
    const name = `web-${index}`
    const ips = [`10.0.${index >> 8}.${index & 255}`]
    const externalTrafficPolicy = index % 4 === 0 ? 'Local' : 'Cluster'
    return { service: buildService({ name, key: `default/${name}`, ips, externalTrafficPolicy }), endpoints }
  })
}

function measureMs(work: () => void): number {
  const start = performance.now()
  work()
  return performance.now() - start
}

function measureMedian(measure: () => number): number {
  return median(Array.from({ length: RUNS }, measure))
}
