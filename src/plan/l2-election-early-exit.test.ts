// SPDX-License-Identifier: Apache-2.0
/** Verifies that each node's plan agrees with the full election in clusters that are large enough for the shortcut. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildReadyEndpoint,
  buildService,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { assignProbeTargets } from '../features/l2-probe/plan.ts'
import { parseCidr } from '../net/prefix.ts'
import { planL2, runL2Election } from './l2.ts'
import { NodeSubnetIndex } from './node-subnet-index.ts'
import type { ClusterState } from './planner-input.ts'

const NAMES = Array.from({ length: 24 }, (_, at) => `n${at}`)
const NETWORK = parseCidr('10.0.0.0/24') ?? assert.fail()
const smallSubset = fc.uniqueArray(fc.constantFrom(...NAMES), { maxLength: 5 })
/** Generates no nodes, a few nodes, or all but a few. */
const nodeSubset = fc
  .oneof(
    fc.constant([]),
    smallSubset,
    smallSubset.map((but) => NAMES.filter((name) => !but.includes(name))),
  )
  .map((names) => new Set<string>(names))
const sets = {
  preferred: nodeSubset,
  drained: nodeSubset,
  upstreamSpeakers: nodeSubset,
  failing: nodeSubset,
  offSubnet: nodeSubset,
  l2Disabled: nodeSubset,
  waiting: nodeSubset,
}

const clusterStates = fc
  .record({ ...sets, dead: smallSubset })
  .map(({ preferred, failing, offSubnet, dead, waiting, ...rest }): ClusterState => {
    const failback = new Map(NAMES.map((name, at) => [name, { epoch: at % 5, holdDown: waiting.has(name) }]))
    const scores = new Map([...preferred].map((name) => [name, 1]))
    return buildClusterState(
      { nodes: NAMES.map((name) => buildNode(name)), l2: [buildL2Advertisement(NAMES, { scores })] },
      {
        ...rest,
        failback: rest.upstreamSpeakers.size === 0 ? failback : undefined,
        speakers: new Set(NAMES.filter((name) => !dead.includes(name))),
        failingHealthChecks: { get: () => failing },
        networks: new NodeSubnetIndex(new Map(NAMES.map((name) => [name, offSubnet.has(name) ? [] : [NETWORK]]))),
      },
    )
  })
const services = fc.tuple(fc.integer({ min: 1, max: 254 }), fc.boolean()).map(([last, isLocal]) => {
  const local = { externalTrafficPolicy: 'Local', healthCheckNodePort: 30_000 } as const
  return buildService({
    ips: [`10.0.0.${last}`],
    annotations: { 'metallb.io/healthCheckNodePort': '8080' },
    ...(isLocal && local),
  })
})
const ENDPOINTS = NAMES.slice(3).map(buildReadyEndpoint)

test('the optimized Layer 2 election lets only the winner of the full election announce, and exactly one node probes the address', async () => {
  await fc.assert(
    fc.property(clusterStates, services, (clusterState, svc) => {
      const { owner } = runL2Election(svc, ENDPOINTS, clusterState)
      const contexts = [...clusterState.speakers].map((name) => ({ clusterState, node: name }))
      const announcers = contexts
        .filter((context) => planL2(svc, ENDPOINTS, context).announce)
        .map((context) => context.node)
      assert.deepEqual(announcers, owner === null ? [] : [owner])
      const owners = contexts
        .flatMap((context) => assignProbeTargets(svc, ENDPOINTS, context))
        .map((target) => target.owner)
      assert.deepEqual(owners, announcers)
    }),
    { numRuns: 400 },
  )
})

test('the Layer 2 plan of the next node in the election names the owner, so that the address is replanned first when the owner fails', async () => {
  await fc.assert(
    fc.property(clusterStates, services, (clusterState, svc) => {
      const { owner } = runL2Election(svc, ENDPOINTS, clusterState)
      const successor = runL2Election(svc, ENDPOINTS, {
        ...clusterState,
        speakers: clusterState.speakers.difference(new Set([owner])),
      }).owner
      if (successor === null) return
      const plan = planL2(svc, ENDPOINTS, { clusterState, node: successor })
      assert.equal(!plan.announce && plan.outrankedBy, owner)
    }),
    { numRuns: 400 },
  )
})

test('planL2 elects the same owner as MetalLB for 150 addresses among 60 nodes', () => {
  const names = Array.from({ length: 60 }, (_, at) => `node-${at}`)
  const clusterState = buildClusterState({
    nodes: names.map((name) => buildNode(name)),
    l2: [buildL2Advertisement(names)],
  })
  for (let last = 1; last <= 150; last++) {
    const ip = `10.0.0.${last}`
    const digests = new Map(names.map((name) => [createHash('sha256').update(`${name}#${ip}`).digest(), name]))
    const [lowest] = [...digests].toSorted(([a], [b]) => Buffer.compare(a, b))
    const svc = buildService({ ips: [ip] })
    const announcers = names.filter(
      (name) => planL2(svc, [buildReadyEndpoint('node-0')], { clusterState, node: name }).announce,
    )
    assert.deepEqual(announcers, [lowest?.[1]])
  }
})
