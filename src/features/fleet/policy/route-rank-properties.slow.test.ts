// SPDX-License-Identifier: Apache-2.0
/**
 * Property tests: the statuses of remote clusters, any of which may be compromised, must not harm the local cluster's
 * routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { parseIp } from '../../../net/ip.ts'
import { evaluateGlobalService } from './evaluate-global-service.ts'
import type { GlobalService } from './global-service.ts'
import type { GlobalServiceEvaluation, GlobalServiceEvaluationInput } from './global-service-evaluation-types.ts'
import { type MemberClusterStatus, parseGlobalServiceStatus } from './global-service-status-codec.ts'
import type { ObservedHealth } from './member-health.ts'

const NAMES = ['a', 'b', 'c', 'd']
const ADDRESS = parseIp('203.0.113.10') ?? null
const SERVICE: GlobalService = {
  namespace: 'default',
  name: 'shop',
  createdMs: 0,
  address: ADDRESS,
  clusters: NAMES,
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'failover',
  healthCheck: null,
}
const MEMBER = {
  type: 'LoadBalancer',
  ips: ADDRESS ? [ADDRESS] : [],
  allocationError: null,
  notAnnouncedReason: null,
  probeAt: [],
  ports: [80],
}

/** Generates a status, without the cluster name, as the API server of a compromised cluster might return it. */
const statusArbitrary = fc.record({
  endpoints: fc.nat(2),
  drained: fc.boolean(),
  announces: fc.boolean(),
  rank: fc.nat(9),
  connected: fc.boolean(),
  traffic: fc.constantFrom(...NAMES, 'a,b', ''),
  members: fc.subarray(NAMES).chain((names) =>
    fc.tuple(
      ...names.map((cluster) =>
        fc.record({
          cluster: fc.constant(cluster),
          health: fc.constantFrom('Up', 'Down', 'Unknown'),
          code: fc.constantFrom('', 'memberMissing', 'memberNotAnnounced'),
        }),
      ),
    ),
  ),
})
/**
 * Generates the remote statuses and local probe results at one point in time. The local cluster never observes itself
 * as down.
 */
const stepArbitrary = fc.record({
  remoteStatuses: fc.dictionary(fc.constantFrom(...NAMES), statusArbitrary),
  probedHealth: fc.dictionary(fc.constantFrom(...NAMES), fc.constantFrom('up', 'down', 'unknown')),
  localHealth: fc.constantFrom('up', 'unknown'),
  isConnected: fc.boolean(),
})
const scenarioArbitrary = fc.array(stepArbitrary, { minLength: 1, maxLength: 8 })
type Step = (typeof scenarioArbitrary extends fc.Arbitrary<infer Steps extends readonly unknown[]>
  ? Steps
  : never)[number]

type ClusterSetup = Pick<GlobalServiceEvaluationInput, 'service' | 'self' | 'previous'>

/** Evaluates the GlobalService at each step in a healthy cluster. Only the statuses of `readableClusters` are used. */
function* evaluateSteps(
  scenario: readonly Step[],
  setup: ClusterSetup,
  readableClusters: readonly string[],
): Generator<GlobalServiceEvaluation> {
  const { service, self } = setup
  let { previous } = setup
  for (const { remoteStatuses, probedHealth, localHealth, isConnected } of scenario) {
    const statuses = readableClusters.flatMap((name): [string, MemberClusterStatus][] => {
      const status =
        name !== self && remoteStatuses[name]
          ? parseGlobalServiceStatus({ ...remoteStatuses[name], cluster: name })
          : null
      return status ? [[name, status]] : []
    })
    const observedHealth = NAMES.map((name): [string, ObservedHealth] => {
      return [name, { health: name === self ? localHealth : (probedHealth[name] ?? 'unknown'), sinceMs: 0, reason: '' }]
    })
    const outcome = evaluateGlobalService({
      service,
      self,
      members: NAMES,
      local: { member: MEMBER, endpoints: 1, isDrained: false },
      remoteStatuses: new Map(statuses),
      problems: new Map(),
      observedHealth: new Map(observedHealth),
      addresses: new Map(NAMES.map((name) => [name, MEMBER.ips])),
      isConnected,
      previous,
    })
    previous = outcome.decision
    yield outcome
  }
}

for (const policy of ['all', 'failover', 'weighted'] as const) {
  test(`with policy ${policy}, the statuses of remote clusters never lower the BGP route preference of a healthy cluster`, async () => {
    const property = fc.property(scenarioArbitrary, fc.constantFrom(...NAMES), (scenario, self) => {
      const setup = { service: { ...SERVICE, policy }, self, previous: null }
      const baseline = evaluateSteps(scenario, setup, [])
      let hasSeenFailure = false
      for (const { route, candidates, status } of evaluateSteps(scenario, setup, NAMES)) {
        // The cluster may take rank 0 to replace a cluster that it has observed as down.
        hasSeenFailure ||= [...status.report.observedHealth.values()].some(({ health }) => health === 'down')
        const rank: number = hasSeenFailure && status.report.rank === 0 ? 0 : 1 + NAMES.indexOf(self)
        assert.deepEqual(route, { announces: true, rank: policy === 'failover' ? rank : null })
        assert.equal(candidates.find(({ name }) => name === self)?.impairment, null)
        const { value } = baseline.next()
        const report = { ...value?.status.report, rank: status.report.rank }
        assert.deepEqual([status.report, status.problems], [report, value?.status.problems])
      }
    })
    await fc.assert(property, { numRuns: 1000 })
  })
}

const SERVES = { endpoints: 1, drained: false, announces: true, rank: 0, connected: true, traffic: 'c', members: [] }

test('the DNS targets of a GlobalService follow the order of spec.clusters even if a remote cluster claims a higher preference', () => {
  const remoteStatuses = { b: { ...SERVES, rank: 1 }, c: SERVES }
  const scenario: Step[] = [{ remoteStatuses, probedHealth: { b: 'up' }, localHealth: 'up', isConnected: true }]
  const setup = { service: { ...SERVICE, address: null }, self: 'd', previous: null }
  const [outcome] = evaluateSteps(scenario, setup, ['b', 'c'])
  assert.deepEqual(
    outcome?.targets.map(({ cluster }) => cluster),
    ['b', 'c', 'd', 'a'],
  )
})
