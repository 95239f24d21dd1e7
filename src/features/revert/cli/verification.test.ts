// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseTarget } from './target.ts'
import {
  buildBaseline,
  evaluateNode,
  findInvalidState,
  type Observation,
  type PodSummary,
  parseFrrSummary,
} from './verification.ts'

const CREATED = '2026-12-01T12:00:00Z'
const NEW: PodSummary = {
  name: 'new',
  uid: 'new',
  node: 'n1',
  createdMs: Date.parse(CREATED),
  isUpdated: true,
  isRunning: true,
  isReady: true,
  isTerminating: false,
}
const NEIGHBOR = { ...NEW, name: 'neighbor', uid: 'neighbor', node: 'n2', isUpdated: false }

const POD_TYPE = { apiVersion: 'v1', kind: 'Pod' }
const buildStatus = (uid: string, node: string, serviceName = 'web') => ({
  metadata: { ownerReferences: [{ ...POD_TYPE, name: uid, uid }] },
  status: { node, serviceNamespace: 'default', serviceName, peers: ['a'] },
})
const buildState = (name: string, uid: string, status: object) => ({
  metadata: { name, ownerReferences: [{ ...POD_TYPE, name: uid, uid }] },
  status,
})

const HEALTHY: Observation = {
  speakers: [NEW, NEIGHBOR],
  controllers: [{ ...NEW, uid: 'controller' }],
  configurationStates: [buildState('speaker-n1', 'new', { result: 'Valid' })],
  layer2Statuses: [buildStatus('new', 'n1')],
  bgpStatuses: [buildStatus('new', 'n1')],
}
const NO_STATUS = { configurationStates: [], layer2Statuses: [], bgpStatuses: [] }

for (const { name, change = {}, version = '0.16.1', expected } of [
  { name: 'accepts a node that announces', expected: /"done".*valid.*1 Service on Layer 2.*1 of 1.*"unverified":\[\]/ },
  {
    name: 'waits while our speaker runs',
    change: { speakers: [{ ...NEW, isUpdated: false }] },
    expected: /is not ready/,
  },
  {
    name: 'waits for readiness',
    change: { speakers: [{ ...NEW, isReady: false }] },
    expected: /"MetalLB's speaker is not ready"/,
  },
  {
    name: "ignores the previous Pod's ConfigurationState",
    change: { configurationStates: [buildState('speaker-n1', 'old', { result: 'Valid' })] },
    expected: /"waiting".*ConfigurationState/,
  },
  {
    name: "ignores the previous Pod's ServiceL2Status",
    change: { layer2Statuses: [buildStatus('old', 'n1')] },
    expected: /"waiting".*no node announces Service default\/web/,
  },
  {
    name: 'does not take a stand-in for the new speaker',
    change: { layer2Statuses: [buildStatus('neighbor', 'n2')] },
    expected: /"waiting".*other nodes still announce/,
  },
  {
    name: "accepts a Service that MetalLB's election gives to another node",
    change: { layer2Statuses: [buildStatus('neighbor', 'n2'), buildStatus('new', 'n1', 'db')] },
    expected: /"done"/,
  },
  {
    name: "ignores the previous Pod's ServiceBGPStatus",
    change: { bgpStatuses: [buildStatus('old', 'n1')] },
    expected: /"waiting".*ServiceBGPStatus/,
  },
  {
    name: 'needs only a ServiceL2Status from 0.14.9',
    change: NO_STATUS,
    version: '0.14.9',
    expected: /"waiting".*Layer 2/,
  },
  {
    name: 'reports Layer 2 of 0.13 as unverified',
    change: NO_STATUS,
    version: '0.13.12',
    expected: /"unverified":\["Layer 2/,
  },
]) {
  test(`evaluateNode ${name}`, () => {
    const baseline = { node: 'n1', bgpPeers: 1, bgpSessions: 1, layer2Services: ['default/web'] }
    const evidence = { target: parseTarget({}, version), bgp: { sessions: 1, peersWithRoutes: 1 } }
    assert.match(JSON.stringify(evaluateNode(baseline, { ...HEALTHY, ...change }, evidence)), expected)
  })
}

for (const { name, stateName, owner, changed = '', isReported } of [
  { name: "MetalLB's speaker", stateName: 'speaker-n1', owner: 'new', isReported: true },
  { name: "MetalLB's controller", stateName: 'controller', owner: 'controller', isReported: true },
  { name: 'MetalLB 0.15.3', stateName: 'speaker-n1', owner: '', changed: '2026-12-01T12:00:05Z', isReported: true },
  {
    name: 'the previous Pod',
    stateName: 'speaker-n1',
    owner: 'old',
    changed: '2026-12-01T11:00:00Z',
    isReported: false,
  },
  { name: 'a speaker of metallb-ts', stateName: 'speaker-n2', owner: 'neighbor', isReported: false },
]) {
  test(`findInvalidState ${isReported ? 'reports' : 'ignores'} the verdict of ${name}`, () => {
    const status = { result: 'Invalid', errorSummary: 'overlap', conditions: [{ lastTransitionTime: changed }] }
    const state = findInvalidState({ ...HEALTHY, configurationStates: [buildState(stateName, owner, status)] })
    assert.equal(state?.metadata?.name, isReported ? stateName : undefined)
  })
}

test('buildBaseline counts established peers with routes, and omits Services that have moved to another node', () => {
  const layer2Statuses = [buildStatus('old', 'n1'), buildStatus('old', 'n1', 'db'), buildStatus('neighbor', 'n2', 'db')]
  const sessions = [
    { node: 'n1', bgpPeer: 'a', bgpStatus: 'Established' },
    { node: 'n1', bgpPeer: 'unused', bgpStatus: 'Established' },
    { node: 'n2', bgpPeer: 'a', bgpStatus: 'Established' },
  ].map((status) => ({ status }))
  const expected = { node: 'n1', bgpPeers: 1, bgpSessions: 2, layer2Services: ['default/web'] }
  assert.deepEqual(
    buildBaseline(
      'n1',
      { ...HEALTHY, layer2Statuses },
      { states: sessions, loggedPeers: [], configuredPeers: ['a', 'unused', 'down'] },
    ),
    expected,
  )
})

test('parseFrrSummary counts a peer once per VRF, and rejects text', () => {
  const family = { peers: { up: { state: 'Established', pfxSnt: 1 }, idle: { state: 'Established', pfxSnt: 0 } } }
  const summary = { default: { ipv4Unicast: family, ipv6Unicast: family }, red: { ipv4Unicast: family } }
  assert.deepEqual(parseFrrSummary(JSON.stringify(summary)), { sessions: 4, peersWithRoutes: 2 })
  assert.deepEqual(parseFrrSummary('bgpd is not running'), { error: 'vtysh did not print JSON' })
})

for (const { name, layer2Services, expected } of [
  { name: 'one Service', layer2Services: ['shop/a'], expected: 'no node announces Service shop/a on Layer 2' },
  {
    name: 'two Services',
    layer2Services: ['shop/a', 'shop/b'],
    expected: 'no node announces Services shop/a and shop/b on Layer 2',
  },
]) {
  test(`evaluateNode names ${name} that no node announces`, () => {
    const baseline = { node: 'n1', bgpPeers: 1, bgpSessions: 1, layer2Services }
    const evidence = { target: parseTarget({}, '0.16.1'), bgp: { sessions: 1, peersWithRoutes: 1 } }

    const verdict = evaluateNode(baseline, HEALTHY, evidence)

    assert.equal(verdict.type === 'waiting' && verdict.reason, expected)
  })
}
