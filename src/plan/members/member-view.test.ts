// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildMembershipView } from '../../../test/framework/builders/speaker/membership-view-fixture.ts'
import type { HealthCheckKey } from '../health-check.ts'
import { HealthCheckAggregator } from './health-check-aggregator.ts'
import type { HealthCheckResult } from './health-check-codec.ts'
import { type LiveMember } from './member-view.ts'
import type { SpeakerMetadata } from './node-meta.ts'

const buildMember = (name: string, fields: Partial<SpeakerMetadata> = {}): LiveMember => ({
  name,
  metadata: {
    announces: true,
    l2Disabled: false,
    drained: false,
    noBgpSession: false,
    version: '',
    bfdPort: 0,
    instanceId: '',
    healthChecks: new Map(),
    missingInterfaces: new Set(),
    noCarrierInterfaces: new Set(),
    networks: [],
    macs: [],
    mtu: 0,
    ...fields,
  },
})
const createMemberBuilder =
  (state: HealthCheckResult) =>
  (name: string, ...checks: HealthCheckKey[]) =>
    buildMember(name, { healthChecks: new Map(checks.map((check) => [check, state])) })
const passing = createMemberBuilder('passing')
const failing = createMemberBuilder('failing')
const pending = createMemberBuilder('pending')
const buildStartingMember = (name: string, ...checks: HealthCheckKey[]) => ({
  ...passing(name, ...checks),
  isStarting: true,
})
const buildLegacyMember = (name: string): LiveMember => ({ name, metadata: null })

const buildView = (members: readonly LiveMember[]) => buildMembershipView(members, new HealthCheckAggregator())

test('the membership view ranks a member last whose nftables agent is missing, and changes its fingerprint', () => {
  const lastResort = { isNotReady: false, hasExcludeLabel: false }
  const [before, now] = [false, true].map((isAgentMissing) =>
    buildView([buildMember('a', { lastResort, forwarding: { addresses: [], isStrict: false, isAgentMissing } })]),
  )
  assert.equal(now?.lastResort?.get('a')?.isAgentMissing, true)
  assert.notDeepEqual(now?.fingerprints, before?.fingerprints)
})

test('the membership view has one election for each address only if all members have it, even the starting ones', () => {
  const current = buildMember('a', { electsPerAddress: true })
  const others = [[], [buildMember('b')], [buildMember('b', { announces: false })], [buildLegacyMember('b')]]

  const views = others.map((members) => buildView([current, ...members]))

  assert.deepEqual(
    views.map((view) => view.hasPerServiceSpeaker),
    [false, true, true, true],
  )
})

test('the membership view excludes a starting member and includes a member without metadata', () => {
  const { speakers } = buildView([buildMember('a'), buildMember('b', { announces: false }), buildLegacyMember('c')])
  assert.deepEqual([...speakers], ['a', 'c'])
})

test('the membership view lists a drained member without a BGP session, so that no node withdraws in its favor', () => {
  const { drained, noBgpSession } = buildView([buildMember('a', { drained: true, noBgpSession: true })])
  assert.deepEqual([[...drained], [...noBgpSession]], [['a'], ['a']])
})

test('the membership view marks only the interfaces that a member reports as missing', () => {
  const { interfaces } = buildView([
    buildMember('a', { missingInterfaces: new Set(['eth1']) }),
    buildMember('b'),
    buildLegacyMember('c'),
  ])
  assert.deepEqual([...interfaces.keys()], ['a'])
  assert.equal(interfaces.get('a')?.has('eth1'), false)
  assert.equal(interfaces.get('a')?.has('eth0'), true)
})

test('the membership view keeps a member with Layer 2 disabled as a live speaker', () => {
  const { speakers, l2Disabled } = buildView([
    buildMember('a', { l2Disabled: true }),
    buildMember('b'),
    buildLegacyMember('c'),
  ])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([...l2Disabled], ['a'])
})

test('the membership view lists drained members, and lists members without metadata as legacy speakers', () => {
  const { speakers, drained, legacySpeakers } = buildView([
    buildMember('a', { drained: true }),
    buildMember('b'),
    buildLegacyMember('c'),
  ])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([[...drained], [...legacySpeakers]], [['a'], ['c']])
})

const HEALTH_CHECK_CASES: Readonly<{
  name: string
  members: readonly LiveMember[]
  expected: readonly string[] | null
}>[] = [
  { name: 'excludes no member when all pass', members: [passing('a', '80/'), passing('b', '80/')], expected: [] },
  { name: 'excludes a failing member', members: [passing('a', '80/'), failing('b', '80/')], expected: ['b'] },
  { name: 'has no effect when all members fail', members: [failing('a', '80/'), failing('b', '80/')], expected: null },
  {
    name: 'does not exclude a member without a result',
    members: [passing('a', '80/'), buildMember('b'), failing('c', '80/')],
    expected: ['c'],
  },
  {
    name: 'has no effect when the only other member has no result',
    members: [failing('a', '80/'), buildMember('b')],
    expected: null,
  },
  {
    name: 'does not exclude a legacy speaker',
    members: [failing('a', '80/'), passing('b', '80/'), buildLegacyMember('c')],
    expected: ['a'],
  },
  {
    name: 'has no effect when the only other member is a legacy speaker',
    members: [failing('a', '80/'), buildLegacyMember('c')],
    expected: null,
  },
  {
    name: 'ignores a passing result for another port',
    members: [passing('a', '81/'), failing('b', '80/')],
    expected: null,
  },
  {
    name: 'ignores a passing result for another path',
    members: [passing('a', '80/healthz'), failing('b', '80/')],
    expected: null,
  },
  {
    name: 'has no effect when the only other member is starting',
    members: [failing('a', '80/'), { ...buildMember('b', { announces: false }) }],
    expected: null,
  },
  {
    name: 'does not exclude a member whose result is pending',
    members: [passing('a', '80/'), pending('b', '80/'), failing('c', '80/')],
    expected: ['c'],
  },
  {
    name: 'has no effect when the only other result is pending',
    members: [failing('a', '80/'), pending('b', '80/')],
    expected: null,
  },
  {
    name: 'excludes the starting local node while a peer passes',
    members: [passing('a', '80/'), buildStartingMember('b')],
    expected: ['b'],
  },
  {
    name: 'does not exclude the starting local node while peers are pending',
    members: [pending('a', '80/'), buildStartingMember('b')],
    expected: null,
  },
  { name: 'no members', members: [], expected: null },
]
for (const { name, members, expected } of HEALTH_CHECK_CASES) {
  test(`the effect of a health check on the speakers that are eligible to announce: it ${name}`, () => {
    const aggregator = new HealthCheckAggregator()
    const view = buildMembershipView(members, aggregator)
    assert.deepEqual([...(view.failingHealthChecks.get('80/') ?? [])], expected ?? [])
    assert.equal(aggregator.isPassed('80/'), expected !== null)
  })
}

const computeFingerprints = (...members: LiveMember[]) =>
  JSON.stringify(Array.from(buildView(members).fingerprints, String).toSorted())

test('the fingerprint of the memberlist members changes only if metadata that can affect every Service changes', () => {
  const base = computeFingerprints(passing('a', '80/'), buildMember('b'))

  // These changes keep the fingerprint.
  assert.equal(
    computeFingerprints(buildMember('b', { macs: ['02:00:00:00:00:01'], version: '9' }), passing('a', '80/')),
    base,
  )
  assert.equal(computeFingerprints(failing('a', '80/'), passing('b', '81/')), base)

  // These change it.
  assert.notEqual(computeFingerprints(passing('a', '80/')), base)
  assert.notEqual(
    computeFingerprints(passing('a', '80/'), buildMember('b', { missingInterfaces: new Set(['eth1']) })),
    base,
  )
  assert.notEqual(computeFingerprints(passing('a', '80/'), buildMember('b', { announces: false })), base)
  assert.notEqual(computeFingerprints(passing('a', '80/'), buildMember('b', { l2Disabled: true })), base)

  // A missing BGP session changes it only while a node is drained.
  const drained = computeFingerprints(passing('a', '80/'), buildMember('b', { drained: true }))
  assert.notEqual(drained, base)
  assert.equal(computeFingerprints(passing('a', '80/'), buildMember('b', { noBgpSession: true })), base)
  assert.notEqual(
    computeFingerprints(buildMember('a', { noBgpSession: true }), buildMember('b', { drained: true })),
    drained,
  )
})
