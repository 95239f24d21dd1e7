// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildClusterState,
  buildReadyEndpoint,
  buildService,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { formatIp } from '../../net/ip.ts'
import { findAffectedPods, type OutagePhase, planDeadPods } from './dead-pods.ts'

type Pod = Readonly<{ address: string; node: string; canServe?: boolean }>

const HEALTHY = { address: '10.244.1.2', node: 'healthy' }
const FAILED = { address: '10.244.2.2', node: 'failed' }
const { model } = buildClusterState({})

function buildServiceWithPods(pods: readonly Pod[], hasAffinity = false) {
  return {
    service: buildService({ ips: ['10.0.0.1', '2001:db8::1'], ...(hasAffinity && { hasAffinity }) }),
    endpoints: pods.map(({ node, canServe = true }) => ({ ...buildReadyEndpoint(node), canServe })),
    listPodAddresses: () => pods.map(({ address }) => address),
  }
}

/** The Service has `pods` while the node `failed` is silent, and `laterPods` when that node is in `phase`. */
const CASES: readonly Readonly<{
  name: string
  phase: OutagePhase | null
  pods?: readonly Pod[]
  laterPods?: readonly Pod[]
  hasAffinity?: boolean
  expected: readonly string[]
}>[] = [
  { name: 'only suspects the Pod of a silent node', phase: 'silent', expected: ['10.0.0.1 10.244.2.2 suspect'] },
  { name: 'replaces the Pod of a lost node', phase: 'lost', expected: ['10.0.0.1 10.244.2.2 replaceable'] },
  {
    name: "does not replace a Service's only Pod",
    phase: 'lost',
    pods: [FAILED],
    expected: ['10.0.0.1 10.244.2.2 dead'],
  },
  {
    name: 'does not replace a Pod with one that cannot serve',
    phase: 'lost',
    pods: [{ ...HEALTHY, canServe: false }, FAILED],
    expected: ['10.0.0.1 10.244.2.2 dead'],
  },
  {
    name: 'does not replace a Pod with one of the other IP family',
    phase: 'lost',
    pods: [HEALTHY, { ...FAILED, address: 'fd00:2::2' }],
    expected: ['2001:db8::1 fd00:2::2 dead'],
  },
  {
    name: 'does not replace a Pod with session affinity',
    phase: 'lost',
    hasAffinity: true,
    expected: ['10.0.0.1 10.244.2.2 dead'],
  },
  {
    name: 'spares a Pod that is not ready just after a gap',
    phase: 'recovering',
    laterPods: [HEALTHY, { ...FAILED, canServe: false }],
    expected: [],
  },
  { name: 'spares a Pod that serves after the outage', phase: 'over', expected: [] },
  {
    name: 'lists a Pod that is not ready after the outage',
    phase: 'over',
    laterPods: [HEALTHY, { ...FAILED, canServe: false }],
    expected: ['10.0.0.1 10.244.2.2 dead'],
  },
  {
    name: 'lists a Pod that is gone after the outage',
    phase: 'over',
    laterPods: [HEALTHY],
    expected: ['10.0.0.1 10.244.2.2 dead'],
  },
  {
    name: 'spares an address that a Pod on another node has reused',
    phase: 'lost',
    laterPods: [{ ...FAILED, node: 'healthy' }],
    expected: [],
  },
  {
    name: 'spares a Pod that is not ready on a node without an outage',
    phase: 'over',
    pods: [{ ...HEALTHY, canServe: false }],
    expected: [],
  },
  { name: 'forgets a Pod together with its outage', phase: null, laterPods: [HEALTHY], expected: [] },
  {
    name: 'skips the addresses that the agent would reject',
    phase: 'lost',
    pods: ['', '0.0.0.0', 'example.org'].map((address) => ({ ...FAILED, address })),
    expected: [],
  },
]

for (const { name, phase, pods = [HEALTHY, FAILED], laterPods = pods, hasAffinity, expected } of CASES) {
  test(`planDeadPods ${name}`, () => {
    const earlier = findAffectedPods(buildServiceWithPods(pods), new Map([['failed', 'silent']]))
    const service = buildServiceWithPods(laterPods, hasAffinity)
    const phases = new Map(phase ? [['failed', phase]] : [])

    const verdicts = planDeadPods(service, model, phases, findAffectedPods(service, phases, earlier))

    const lines = verdicts.map(({ ip, pod, verdict }) => `${formatIp(ip)} ${formatIp(pod)} ${verdict}`)
    assert.deepEqual(lines, expected)
  })
}

test('findAffectedPods remembers at most 4,096 Pods of a Service', () => {
  const pods = Array.from({ length: 4100 }, (_, index) => ({ ...FAILED, address: `fd00::${index}` }))

  assert.equal(findAffectedPods(buildServiceWithPods(pods), new Map([['failed', 'lost']])).size, 4096)
})
