// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalHealthAwareness } from './awareness.ts'
import { LAN_GOSSIP_CONFIG } from './config.ts'
import { SwimFailureDetector, type SwimProbeAction } from './failure-detector.ts'
import { MEMBERLIST_VERSIONS, type Member } from './member.ts'
import { MemberTable } from './member-table.ts'

const CONFIG = { ...LAN_GOSSIP_CONFIG, indirectChecks: 2 }

function buildMember(name: string, changes: Partial<Member> = {}): Member {
  const bytes = { address: Uint8Array.of(10, 0, 0, 1), meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { name, port: 7946, state: 'alive', incarnation: 3, sinceMs: 0, ...bytes, ...changes }
}

type Fixture = {
  prober: SwimFailureDetector
  awareness: LocalHealthAwareness
  members: MemberTable
  urgentSuspect: string | undefined
}

const random = (): number => 0

/** Creates a failure detector for the member `x` and the given helpers. `x` is probed first. */
function createFixture(x: Member | null, helpers: readonly Member[] = [], config = CONFIG): Fixture {
  const members = new MemberTable(buildMember('self'))
  // With this random source, a new member is inserted first, so the last one added is probed first.
  for (const one of [...helpers, ...(x ? [x] : [])]) members.add(one, random)
  const awareness = new LocalHealthAwareness(8)
  const fixture = { awareness, members, urgentSuspect: undefined as string | undefined }
  const prober = new SwimFailureDetector(
    { members, awareness, random, findMostUrgentSuspect: () => fixture.urgentSuspect },
    config,
    0,
  )
  return Object.assign(fixture, { prober })
}

function formatActions(actions: readonly SwimProbeAction[]): string[] {
  return actions.map((action) => {
    switch (action.type) {
      case 'ping':
        return `ping ${action.to.name}${action.suspectMessage ? ` suspect ${action.suspectMessage.incarnation}` : ''}`
      case 'indirectPing':
        return `indirectPing ${action.helpers.map(({ name }) => name).join(' ')}`
      case 'pingStream':
        return `tcp ${action.to.name} ${action.withinMs}`
      default:
        return `${action.type} ${action.name}`
    }
  })
}

function getPingSequence(actions: readonly SwimProbeAction[]): number {
  const [first] = actions
  assert.ok(first?.type === 'ping')
  return first.ping.sequence
}

test('SwimFailureDetector ends a probe on a timely ack and starts the next probe in the next interval', () => {
  const { prober, awareness } = createFixture(buildMember('x'))
  awareness.applyDelta(2)
  const started = prober.advance(0)
  assert.deepEqual(formatActions(started), ['ping x'])
  assert.equal(prober.nextMs, 500)
  assert.equal(prober.ack(getPingSequence(started) + 1), undefined)
  assert.equal(prober.ack(getPingSequence(started)), 'x')
  assert.equal(awareness.score, 1)
  assert.equal(prober.nextMs, 1_000)
  assert.deepEqual(formatActions(prober.advance(999)), [])
  assert.deepEqual(formatActions(prober.advance(1_000)), ['ping x'])
  assert.equal(
    prober.ack(getPingSequence(started)),
    undefined,
    'an ack for the previous probe must not match the current one',
  )
})

test('SwimFailureDetector falls back to indirect and TCP pings, then suspects the member and starts the next probe immediately', () => {
  const { prober, awareness } = createFixture(buildMember('x'), [buildMember('a'), buildMember('b'), buildMember('c')])
  const started = prober.advance(0)
  assert.deepEqual(formatActions(started), ['ping x'])
  const indirectActions = prober.advance(500)
  assert.match(formatActions(indirectActions)[0] ?? '', /^indirectPing [abc] [abc]$/)
  assert.deepEqual(formatActions(indirectActions).slice(1), ['tcp x 500'])
  assert.equal(prober.nextMs, 1_000)
  const over = formatActions(prober.advance(1_000))
  assert.equal(over[0], 'suspect x')
  assert.match(over[1] ?? '', /^ping/)
  assert.equal(awareness.score, 2, 'two nacks were missed')
})

const OUTCOME_CASES: readonly Readonly<{
  name: string
  receive: (fixture: Fixture, sequence: number) => void
  outcome: string
  score: number
}>[] = [
  {
    name: 'nacks from both helpers',
    receive: ({ prober }, n) => [n, n].forEach((one) => prober.nack(one)),
    outcome: 'suspect x',
    score: 4,
  },
  { name: 'one nack', receive: ({ prober }, n) => prober.nack(n), outcome: 'suspect x', score: 5 },
  { name: 'no nack', receive: () => {}, outcome: 'suspect x', score: 6 },
  {
    name: 'more nacks than helpers',
    receive: ({ prober }, n) => [n, n, n, n].forEach((one) => prober.nack(one)),
    outcome: 'suspect x',
    score: 4,
  },
  {
    name: 'nacks for another probe',
    receive: ({ prober }, n) => [1, 2].forEach((one) => prober.nack(n + one)),
    outcome: 'suspect x',
    score: 6,
  },
  { name: 'an ack over TCP', receive: ({ prober }, n) => prober.tcpAck(n), outcome: 'tcpAck x', score: 3 },
]

for (const { name, receive, outcome, score } of OUTCOME_CASES) {
  test(`SwimFailureDetector sets the probe result and the local health score after ${name}`, () => {
    const fixture = createFixture(buildMember('x'), [buildMember('a'), buildMember('b')])
    fixture.awareness.applyDelta(4)
    const sequence = getPingSequence(fixture.prober.advance(0))
    fixture.prober.advance(500)
    receive(fixture, sequence)
    assert.equal(fixture.prober.nextMs, 5_000, 'a worse health score lengthens the probe interval')
    assert.equal(formatActions(fixture.prober.advance(5_000))[0], outcome)
    assert.equal(fixture.awareness.score, score)
  })
}

test('SwimFailureDetector worsens the local health score by one for a failed probe if no member can relay an indirect ping', () => {
  const { prober, awareness } = createFixture(buildMember('x'))
  prober.advance(0)
  assert.deepEqual(formatActions(prober.advance(500)), ['tcp x 500'])
  assert.equal(formatActions(prober.advance(1_000))[0], 'suspect x')
  assert.equal(awareness.score, 1)
})

const TCP_PING_CASES: readonly Readonly<{
  name: string
  target: Member
  config: typeof CONFIG
  sendsTcpPing: boolean
}>[] = [
  { name: 'sends a TCP fallback ping by default', target: buildMember('x'), config: CONFIG, sendsTcpPing: true },
  {
    name: 'sends no TCP ping if disableTcpPings is set',
    target: buildMember('x'),
    config: { ...CONFIG, disableTcpPings: true },
    sendsTcpPing: false,
  },
  {
    name: 'sends no TCP ping to a member whose protocol version does not support it',
    target: buildMember('x', { versions: Uint8Array.of(1, 2, 2, 0, 0, 0) }),
    config: CONFIG,
    sendsTcpPing: false,
  },
  {
    name: 'sends no TCP ping to a member with unknown protocol versions',
    target: buildMember('x', { versions: new Uint8Array(0) }),
    config: CONFIG,
    sendsTcpPing: false,
  },
]

for (const { name, target, config, sendsTcpPing } of TCP_PING_CASES) {
  test(`when probing a memberlist member, the SWIM failure detector ${name}`, () => {
    const { prober } = createFixture(target, [], config)
    prober.advance(0)
    assert.equal(
      prober.advance(500).some(({ type }) => type === 'pingStream'),
      sendsTcpPing,
    )
  })
}

test('SwimFailureDetector piggybacks the suspect message on a ping to a suspected member', () => {
  const { prober } = createFixture(buildMember('x', { state: 'suspect' }))
  assert.deepEqual(formatActions(prober.advance(0)), ['ping x suspect 3'])
})

test('SwimFailureDetector directs every second probe at the suspect with the earliest deadline', () => {
  const fixture = createFixture(buildMember('x'), [
    buildMember('a', { state: 'suspect' }),
    buildMember('b'),
    buildMember('c'),
  ])
  fixture.urgentSuspect = 'a'
  const probes = Array.from({ length: 6 }, (_, round) => {
    const started = fixture.prober.advance(round * 1_000)
    fixture.prober.ack(getPingSequence(started))
    return formatActions(started)[0]?.startsWith('ping a')
  })
  assert.deepEqual([probes[1], probes[3], probes[5]], [true, true, true])
  assert.ok(probes.includes(false))
})

test('SwimFailureDetector.abandon ends a probe without suspecting the member or changing the health score', () => {
  const { prober, awareness } = createFixture(buildMember('x'))
  prober.advance(0)
  prober.advance(500)
  prober.abandon(60_000)
  assert.equal(prober.nextMs, 60_000)
  assert.deepEqual(formatActions(prober.advance(60_000)), ['ping x'])
  assert.equal(awareness.score, 0)
})

test('SwimFailureDetector sends indirect pings before suspecting a member, even if its timer fires late', () => {
  const { prober } = createFixture(buildMember('x'), [buildMember('a')])
  prober.advance(0)
  const late = formatActions(prober.advance(10_000))
  assert.deepEqual(late.slice(0, 2), ['indirectPing a', 'suspect x'])
})

test('SwimFailureDetector retries after one interval if there is no member to probe', () => {
  const { prober } = createFixture(null)
  assert.deepEqual(prober.advance(0), [])
  assert.equal(prober.nextMs, 1_000)
})

test('SwimFailureDetector ends a probe at the end of the interval even if the probe timeout is longer', () => {
  const { prober } = createFixture(buildMember('x'), [buildMember('a')], { ...CONFIG, probeTimeoutMs: 9_000 })
  prober.advance(0)
  assert.equal(prober.nextMs, 1_000)
  assert.deepEqual(formatActions(prober.advance(1_000)).slice(0, 2), ['indirectPing a', 'suspect x'])
})

test('SwimFailureDetector wraps sequence numbers around at 2³²', () => {
  const members = new MemberTable(buildMember('self'))
  const deps = {
    members,
    awareness: new LocalHealthAwareness(8),
    random: () => 0.999_999_999_9,
    findMostUrgentSuspect: () => undefined,
  }
  const prober = new SwimFailureDetector(deps, CONFIG, 0)
  assert.deepEqual([prober.nextSequence(), prober.nextSequence()], [0, 1])
})
