// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildControlPlaneStatus, VIP } from '../../../test/framework/builders/control-plane-objects.ts'
import { type BackendState, MAX_CONTROL_PLANE_NODES } from '../../model/node/control-plane.ts'
import { type ControlPlaneStatus, parseControlPlaneStatus } from './status.ts'
import { diagnoseControlPlane } from './status-findings.ts'
import {
  type ControlPlaneObservation,
  formatControlPlaneBackends,
  formatControlPlaneHeadline,
  summarizeControlPlane,
} from './summary.ts'

type Overrides = Partial<ControlPlaneStatus>
const observe = (node: string, overrides: Overrides = {}) => ({
  endpoint: node,
  node,
  status: buildControlPlaneStatus(node, overrides),
})
const observeBoth = (overrides: Overrides = {}) => [observe('cp-1', overrides), observe('cp-2', overrides)]
const fail = (node: string) => ({ endpoint: node, node, error: 'connection refused' })
const withBackend = (state: BackendState, node: string | null = 'cp-1') => ({
  backends: [{ address: '192.0.2.101', node, state, isSelected: false }],
})
const BLOCKED = { phase: 'Blocked', owner: null, problems: [{ code: 'portInUse', message: 'busy' }] } as const

const CASES: readonly Readonly<{
  name: string
  observations: readonly ControlPlaneObservation[]
  expected: readonly string[]
  headline?: string
}>[] = [
  {
    name: 'a healthy VIP',
    observations: observeBoth(),
    expected: [],
    headline: 'is owned by cp-1, 2 of 2 nodes active, 2 of 2 API servers ready',
  },
  { name: 'no owner', observations: observeBoth({ owner: null }), expected: ['error NoOwner'] },
  {
    name: 'a split brain',
    observations: [observe('cp-1'), observe('cp-2', { owner: 'cp-2', members: [] })],
    expected: ['error SeveralOwners', 'warning MembersDisagree'],
  },
  {
    name: 'different ports',
    observations: [observe('cp-1'), observe('cp-2', { ports: ['6443', '9345'] })],
    expected: ['warning MembersDisagree'],
  },
  { name: 'a blocked node', observations: [observe('cp-1'), observe('cp-2', BLOCKED)], expected: ['error Blocked'] },
  {
    name: 'a blocked node without a known problem',
    observations: [observe('cp-2', { ...BLOCKED, problems: [] })],
    expected: ['error NoOwner', 'error Blocked'],
  },
  {
    name: 'an exposed key',
    observations: [observe('cp-1', { problems: [{ code: 'keyExposed', message: '' }] })],
    expected: ['warning Problem'],
  },
  { name: 'a migration', observations: observeBoth({ phase: 'Standby', owner: null }), expected: ['warning Standby'] },
  {
    name: 'a left-over Standby',
    observations: [observe('cp-1'), observe('cp-2', { phase: 'Standby' })],
    expected: ['warning Standby'],
  },
  {
    name: 'no ready API server',
    observations: observeBoth(withBackend('Alive')),
    expected: ['error BackendUnhealthy'],
  },
  {
    name: 'a backend that one node cannot reach',
    observations: [observe('cp-1'), observe('cp-2', withBackend('Unresponsive'))],
    expected: ['warning BackendUnhealthy'],
  },
  {
    name: 'a peer without a speaker',
    observations: observeBoth(withBackend('AssumedReady', null)),
    expected: ['warning MemberMissing', 'note ReadinessAssumed'],
  },
  {
    name: 'a server that rejects all probes',
    observations: observeBoth(withBackend('AssumedReady')),
    expected: ['note ReadinessAssumed'],
    headline: 'is owned by cp-1, 2 of 2 nodes active, 0 of 1 API server ready, 1 assumed ready',
  },
  {
    name: 'a server that rejects the probes of one node',
    observations: [observe('cp-1'), observe('cp-2', withBackend('AssumedReady'))],
    expected: ['note ReadinessAssumed'],
    headline: 'is owned by cp-1, 2 of 2 nodes active, 2 of 2 API servers ready',
  },
  {
    name: 'an unreachable owner',
    observations: [fail('cp-1'), observe('cp-2')],
    expected: ['warning StatusUnavailable'],
    headline: 'is owned by cp-1, 1 of 2 nodes active, 2 of 2 API servers ready',
  },
  {
    name: 'no reachable node',
    observations: [fail('cp-1')],
    expected: ['warning StatusUnavailable'],
    headline: 'has no known owner, 0 of 1 node active',
  },
  {
    name: 'a node with another VIP',
    observations: [observe('cp-1'), observe('cp-2', { address: '192.0.2.9', owner: 'cp-2' })],
    expected: ['warning StatusUnavailable'],
  },
]

for (const { name, observations, expected, headline } of CASES) {
  test(`diagnoseControlPlane reports ${expected.join(' and ') || 'nothing'} for ${name}`, () => {
    const findings = diagnoseControlPlane(VIP, observations)
    assert.deepEqual(
      findings.map(({ severity, code }) => `${severity} ${code.replace('controlPlane', '')}`),
      expected,
    )
    if (headline) {
      assert.equal(formatControlPlaneHeadline(summarizeControlPlane(VIP, observations)), `${VIP} ${headline}`)
    }
  })
}

test('diagnoseControlPlane names the node and the interface that keep a migration waiting', () => {
  const standby = { phase: 'Standby', owner: null } as const
  const observations = [observe('cp-1', standby), observe('cp-2', { ...standby, interfaceWithVip: 'bond0' })]
  const [finding] = diagnoseControlPlane(VIP, observations)
  assert.match(finding?.message ?? '', /The VIP is on the interface bond0 of cp-2\. .*ip address delete/)
})

const STATUS = buildControlPlaneStatus('cp-1')
const PARSER_CASES = [
  { name: 'keeps a valid status', value: STATUS, expected: STATUS },
  { name: 'sorts the members', value: { ...STATUS, members: STATUS.members.toReversed() }, expected: STATUS },
  { name: 'rejects a list', value: [], expected: null },
  { name: 'rejects an unknown phase', value: { ...STATUS, phase: 'Fine' }, expected: null },
  { name: 'rejects a node name with an escape sequence', value: { ...STATUS, node: 'a\u001B[2J' }, expected: null },
  {
    name: 'treats an unknown state as Unknown',
    value: { ...STATUS, backends: [{ address: '192.0.2.101', state: 'Great' }, 5] },
    expected: { ...STATUS, ...withBackend('Unknown', null) },
  },
]

for (const { name, value, expected } of PARSER_CASES) {
  test(`parseControlPlaneStatus ${name}`, () => assert.deepEqual(parseControlPlaneStatus(value), expected))
}

test('parseControlPlaneStatus bounds lists and messages', () => {
  const members = Array.from({ length: 1000 }, () => STATUS.members[0])
  const parsed = parseControlPlaneStatus({
    ...STATUS,
    members,
    problems: [{ code: 'portInUse', message: 'x'.repeat(5000) }],
  })
  assert.deepEqual([parsed?.members.length, parsed?.problems[0]?.message.length], [MAX_CONTROL_PLANE_NODES, 1000])
})

test('formatControlPlaneBackends names the state of an API server and the nodes that use it', () => {
  const backends = [{ address: '192.0.2.101', node: 'cp-1', state: 'Ready', isSelected: true }] as const

  const lines = formatControlPlaneBackends(summarizeControlPlane(VIP, observeBoth({ backends })))

  assert.deepEqual(lines, ['API server 192.0.2.101 (cp-1)  Ready, used by cp-1 and cp-2'])
})
