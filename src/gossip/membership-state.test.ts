// SPDX-License-Identifier: Apache-2.0
/**
 * Table tests of the incarnation rules. Each case lists the known state, the update, the new state, and the effects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN_GOSSIP_CONFIG } from './config.ts'
import { MAX_INCARNATION, MEMBERLIST_VERSIONS, type Member, type MemberState } from './member.ts'
import { MAX_MEMBERS, MemberTable } from './member-table.ts'
import { type MembershipEffect, type MemberUpdate, SwimMembership } from './membership-state.ts'
import type { AliveMessage, DeadMessage, PushPullMemberState, SuspectMessage } from './messages.ts'

const ADDRESS = Uint8Array.of(10, 0, 0, 1)
const OTHER_ADDRESS = Uint8Array.of(10, 0, 0, 9)
const NOW = 1_000

function buildMember(name: string, state: MemberState, incarnation: number, address = ADDRESS): Member {
  const bytes = { address, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { name, port: 7946, state, incarnation, sinceMs: 0, ...bytes }
}

function buildAlive(node: string, incarnation: number, changes: Partial<AliveMessage> = {}): AliveMessage {
  const bytes = { address: ADDRESS, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { type: 'alive', incarnation, node, port: 7946, ...bytes, ...changes }
}

const buildSuspect = (node: string, incarnation: number, from = 'b'): SuspectMessage => ({
  type: 'suspect',
  incarnation,
  node,
  from,
})
const buildDead = (node: string, incarnation: number, from = 'b'): DeadMessage => ({
  type: 'dead',
  incarnation,
  node,
  from,
})

const random = (): number => 0.5

/**
 * Creates a membership with the local member at incarnation 5, the given `x`, and three more members, so that
 * confirmations take effect.
 */
function createMembership(x: Member | null, proven = false, isFresh = false): SwimMembership {
  const members = new MemberTable(buildMember('self', 'alive', 5, Uint8Array.of(10, 0, 0, 200)))
  for (const one of [x, buildMember('b', 'alive', 1), buildMember('c', 'alive', 1), buildMember('d', 'alive', 1)]) {
    if (one) members.add({ ...one }, random)
  }
  return new SwimMembership(members, {
    ...LAN_GOSSIP_CONFIG,
    random,
    hasProofOfLife: () => proven,
    hasFreshProof: () => isFresh,
  })
}

/** Formats effects as text. `!` marks an urgent broadcast. */
function formatEffects(effects: readonly MembershipEffect[]): string[] {
  return effects.map((effect) => {
    switch (effect.type) {
      case 'broadcast':
        return `${effect.update.type}${effect.urgent ? '!' : ''} ${effect.memberName} ${effect.update.incarnation}`
      case 'report':
        return `report ${effect.member.state}`
      case 'reachability':
        return `reachability ${effect.member.reachableVia?.way}`
      case 'score':
        return `score ${effect.delta}`
      case 'deathRefuted':
        return `declared dead by ${effect.from}`
      case 'conflict':
        return `conflict ${effect.member.name}`
    }
  })
}

type MemberSnapshot = readonly [MemberState, number] | null
const META = Buffer.from('new')

const UPDATE_CASES: readonly Readonly<{
  name: string
  before: MemberSnapshot
  update: MemberUpdate
  after: MemberSnapshot
  expected: readonly string[]
}>[] = [
  {
    name: 'adds an unknown member on an alive message',
    before: null,
    update: buildAlive('x', 1),
    after: ['alive', 1],
    expected: ['alive x 1', 'report alive'],
  },
  {
    name: 'ignores an alive message for an unknown member with incarnation 0',
    before: null,
    update: buildAlive('x', 0),
    after: null,
    expected: [],
  },
  {
    name: 'accepts an alive message with a higher incarnation',
    before: ['alive', 3],
    update: buildAlive('x', 4),
    after: ['alive', 4],
    expected: ['alive x 4'],
  },
  {
    name: 'reports new metadata that comes with a higher incarnation',
    before: ['alive', 3],
    update: buildAlive('x', 4, { meta: META }),
    after: ['alive', 4],
    expected: ['alive x 4', 'report alive'],
  },
  {
    name: 'ignores new metadata without a higher incarnation',
    before: ['alive', 3],
    update: buildAlive('x', 3, { meta: META }),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: 'ignores an alive message with an old incarnation',
    before: ['alive', 3],
    update: buildAlive('x', 2),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: "accepts a suspect's refutation",
    before: ['suspect', 3],
    update: buildAlive('x', 4),
    after: ['alive', 4],
    expected: ['alive x 4', 'report alive'],
  },
  {
    name: 'keeps a member suspect on an alive message with the same incarnation',
    before: ['suspect', 3],
    update: buildAlive('x', 3),
    after: ['suspect', 3],
    expected: [],
  },
  {
    name: 'revives a dead member with a higher incarnation',
    before: ['dead', 3],
    update: buildAlive('x', 4),
    after: ['alive', 4],
    expected: ['alive x 4', 'report alive'],
  },
  {
    name: 'keeps a member dead on an alive message with the same incarnation',
    before: ['dead', 3],
    update: buildAlive('x', 3),
    after: ['dead', 3],
    expected: [],
  },
  {
    name: 'revives a member that left with a higher incarnation',
    before: ['left', 3],
    update: buildAlive('x', 4),
    after: ['alive', 4],
    expected: ['alive x 4', 'report alive'],
  },
  {
    name: 'lets a new address reuse the name of a member that left',
    before: ['left', 3],
    update: buildAlive('x', 1, { address: OTHER_ADDRESS }),
    after: ['alive', 1],
    expected: ['alive x 1', 'report alive'],
  },
  {
    name: 'reports a name conflict for a live member at another address',
    before: ['alive', 3],
    update: buildAlive('x', 4, { address: OTHER_ADDRESS }),
    after: ['alive', 3],
    expected: ['conflict x'],
  },
  {
    name: 'reports a name conflict for a suspect at another address',
    before: ['suspect', 3],
    update: buildAlive('x', 4, { address: OTHER_ADDRESS }),
    after: ['suspect', 3],
    expected: ['conflict x'],
  },
  {
    name: 'lets a dead member rejoin at another address with a higher incarnation',
    before: ['dead', 3],
    update: buildAlive('x', 4, { address: OTHER_ADDRESS }),
    after: ['alive', 4],
    expected: ['alive x 4', 'report alive'],
  },
  {
    name: 'reports a name conflict for a dead member at another address with the same incarnation',
    before: ['dead', 3],
    update: buildAlive('x', 3, { address: OTHER_ADDRESS }),
    after: ['dead', 3],
    expected: ['conflict x'],
  },
  {
    name: 'reports a name conflict for a live member on another port',
    before: ['alive', 3],
    update: buildAlive('x', 4, { port: 1 }),
    after: ['alive', 3],
    expected: ['conflict x'],
  },
  {
    name: 'ignores an alive message with port 0',
    before: null,
    update: buildAlive('x', 1, { port: 0 }),
    after: null,
    expected: [],
  },
  {
    name: 'ignores an alive message without an address',
    before: null,
    update: buildAlive('x', 1, { address: new Uint8Array(0) }),
    after: null,
    expected: [],
  },
  {
    name: 'ignores an alive message with a broadcast address',
    before: null,
    update: buildAlive('x', 1, { address: Uint8Array.of(255, 255, 255, 255) }),
    after: null,
    expected: [],
  },
  {
    name: 'accepts an alive message with 512 bytes of metadata',
    before: null,
    update: buildAlive('x', 1, { meta: new Uint8Array(512) }),
    after: ['alive', 1],
    expected: ['alive x 1', 'report alive'],
  },
  {
    name: 'ignores an alive message with 513 bytes of metadata',
    before: null,
    update: buildAlive('x', 1, { meta: new Uint8Array(513) }),
    after: null,
    expected: [],
  },
  {
    name: 'accepts an alive message without protocol versions',
    before: null,
    update: buildAlive('x', 1, { versions: new Uint8Array(0) }),
    after: ['alive', 1],
    expected: ['alive x 1', 'report alive'],
  },
  {
    name: 'ignores an alive message with invalid protocol versions',
    before: null,
    update: buildAlive('x', 1, { versions: Uint8Array.of(0, 5, 2, 0, 0, 0) }),
    after: null,
    expected: [],
  },
  {
    name: 'accepts the maximum incarnation number',
    before: ['alive', 3],
    update: buildAlive('x', MAX_INCARNATION),
    after: ['alive', MAX_INCARNATION],
    expected: [`alive x ${MAX_INCARNATION}`],
  },
  {
    name: 'does not let the incarnation number wrap around',
    before: ['alive', MAX_INCARNATION],
    update: buildAlive('x', 1),
    after: ['alive', MAX_INCARNATION],
    expected: [],
  },

  {
    name: 'ignores a suspect message for an unknown member',
    before: null,
    update: buildSuspect('x', 1),
    after: null,
    expected: [],
  },
  {
    name: 'suspicion',
    before: ['alive', 3],
    update: buildSuspect('x', 3),
    after: ['suspect', 3],
    expected: ['suspect x 3', 'report suspect'],
  },
  {
    name: 'accepts a suspect message with a higher incarnation',
    before: ['alive', 3],
    update: buildSuspect('x', 7),
    after: ['suspect', 7],
    expected: ['suspect x 7', 'report suspect'],
  },
  {
    name: 'ignores a suspect message with an old incarnation',
    before: ['alive', 3],
    update: buildSuspect('x', 2),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: 'ignores a suspect message for a dead member',
    before: ['dead', 3],
    update: buildSuspect('x', 3),
    after: ['dead', 3],
    expected: [],
  },
  {
    name: 'ignores a suspect message for a member that left',
    before: ['left', 3],
    update: buildSuspect('x', 9),
    after: ['left', 3],
    expected: [],
  },

  {
    name: 'ignores a dead message for an unknown member',
    before: null,
    update: buildDead('x', 1),
    after: null,
    expected: [],
  },
  {
    name: 'death',
    before: ['alive', 3],
    update: buildDead('x', 3),
    after: ['dead', 3],
    expected: ['dead x 3', 'report dead'],
  },
  {
    name: 'marks a suspect dead on a dead message',
    before: ['suspect', 3],
    update: buildDead('x', 3),
    after: ['dead', 3],
    expected: ['dead x 3', 'report dead'],
  },
  {
    name: 'ignores a dead message with an old incarnation',
    before: ['alive', 3],
    update: buildDead('x', 2),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: 'ignores a dead message for a dead member',
    before: ['dead', 3],
    update: buildDead('x', 9),
    after: ['dead', 3],
    expected: [],
  },
  {
    name: 'leaving',
    before: ['alive', 3],
    update: buildDead('x', 3, 'x'),
    after: ['left', 3],
    expected: ['dead x 3', 'report left'],
  },
  {
    name: 'ignores a leave message for a dead member',
    before: ['dead', 3],
    update: buildDead('x', 3, 'x'),
    after: ['dead', 3],
    expected: [],
  },

  {
    name: 'refutes a suspect message about the local member',
    before: ['alive', 3],
    update: buildSuspect('self', 5),
    after: ['alive', 3],
    expected: ['score 1', 'alive! self 6'],
  },
  {
    name: 'refutes a suspect message about the local member with a higher incarnation',
    before: ['alive', 3],
    update: buildSuspect('self', 50),
    after: ['alive', 3],
    expected: ['score 1', 'alive! self 51'],
  },
  {
    name: 'ignores a suspect message about the local member with an old incarnation',
    before: ['alive', 3],
    update: buildSuspect('self', 4),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: 'refutes and reports a dead message about the local member',
    before: ['alive', 3],
    update: buildDead('self', 5),
    after: ['alive', 3],
    expected: ['score 1', 'alive! self 6', 'declared dead by b'],
  },
  {
    name: 'refutes a leave message about the local member',
    before: ['alive', 3],
    update: buildDead('self', 5, 'self'),
    after: ['alive', 3],
    expected: ['score 1', 'alive! self 6'],
  },
  {
    name: 'refutes a suspect message at the maximum incarnation without wrapping around',
    before: null,
    update: buildSuspect('self', MAX_INCARNATION),
    after: null,
    expected: ['score 1', `alive! self ${MAX_INCARNATION}`],
  },
  {
    name: "ignores an echo of the local member's alive message",
    before: ['alive', 3],
    update: buildAlive('self', 5, { address: Uint8Array.of(10, 0, 0, 200) }),
    after: ['alive', 3],
    expected: [],
  },
  {
    name: 'refutes an alive message from a previous process of the local member',
    before: null,
    update: buildAlive('self', 5, { address: Uint8Array.of(10, 0, 0, 200), meta: META }),
    after: null,
    expected: ['score 1', 'alive! self 6'],
  },
  {
    name: 'refutes an alive message about the local member with a higher incarnation',
    before: null,
    update: buildAlive('self', 9, { address: Uint8Array.of(10, 0, 0, 200) }),
    after: null,
    expected: ['score 1', 'alive! self 10'],
  },
  {
    name: 'reports a conflict when another node uses the local name',
    before: null,
    update: buildAlive('self', 9),
    after: null,
    expected: ['conflict self'],
  },
  {
    name: 'reports a conflict when another node uses the local name with a lower incarnation',
    before: null,
    update: buildAlive('self', 1),
    after: null,
    expected: ['conflict self'],
  },
]

for (const { name, before, update, after, expected } of UPDATE_CASES) {
  test(`when it applies a gossiped state change of a member, SwimMembership ${name}`, () => {
    const membership = createMembership(before && buildMember('x', ...before))
    const effects = membership.applyUpdate(update, NOW)
    const x = membership.members.get('x')
    assert.deepEqual([x ? [x.state, x.incarnation] : null, formatEffects(effects)], [after, expected])
    const changed = before?.[0] !== after?.[0]
    if (x) assert.equal(x.sinceMs, changed ? NOW : 0)
  })
}

const PROOF_OF_LIFE_CASES: readonly Readonly<{
  name: string
  before: MemberSnapshot
  update: MemberUpdate
  after: MemberSnapshot
  expected: readonly string[]
}>[] = [
  {
    name: 'treats a dead message as a suspicion and forwards it',
    before: ['alive', 3],
    update: buildDead('x', 3),
    after: ['suspect', 3],
    expected: ['report suspect', 'dead x 3'],
  },
  {
    name: 'keeps a suspect in that state on a dead message and forwards it',
    before: ['suspect', 3],
    update: buildDead('x', 3),
    after: ['suspect', 3],
    expected: ['dead x 3'],
  },
  {
    name: 'leaving',
    before: ['alive', 3],
    update: buildDead('x', 3, 'x'),
    after: ['left', 3],
    expected: ['dead x 3', 'report left'],
  },
  {
    name: 'suspicion',
    before: ['alive', 3],
    update: buildSuspect('x', 3),
    after: ['suspect', 3],
    expected: ['suspect x 3', 'report suspect'],
  },
]

for (const { name, before, update, after, expected } of PROOF_OF_LIFE_CASES) {
  test(`while BFD considers a member alive, SwimMembership handles gossip about it: ${name}`, () => {
    const membership = createMembership(before && buildMember('x', ...before), true)
    const effects = membership.applyUpdate(update, NOW)
    const x = membership.members.get('x')
    assert.deepEqual([x ? [x.state, x.incarnation] : null, formatEffects(effects)], [after, expected])
  })
}

test('SwimMembership forwards a dead message once per incarnation while BFD considers the member alive', () => {
  const membership = createMembership(buildMember('x', 'alive', 3), true)
  const spread = [3, 3, 4, 4, 3].map((incarnation) =>
    formatEffects(membership.applyUpdate(buildDead('x', incarnation), NOW)).some((word) => word.startsWith('dead')),
  )
  assert.deepEqual(spread, [true, false, true, false, false])
})

test('SwimMembership extends an expired suspicion once by 3 s if BFD considers the member alive, then declares it dead', () => {
  const membership = createMembership(buildMember('x', 'alive', 3), true)
  membership.applyUpdate(buildSuspect('x', 3), NOW)
  const overMs = membership.nextDeadlineMs() ?? 0
  assert.deepEqual(formatEffects(membership.expireSuspicions(overMs)), ['suspect x 3'])
  assert.deepEqual(formatEffects(membership.expireSuspicions(overMs + 2_999)), [])
  assert.deepEqual(formatEffects(membership.expireSuspicions(overMs + 3_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership re-suspects a member every 3 s while BFD packets keep arriving, without prioritizing its probes', () => {
  const membership = createMembership(buildMember('x', 'alive', 3), true, true)
  membership.applyUpdate(buildSuspect('x', 3), NOW)
  const overMs = membership.nextDeadlineMs() ?? 0
  const effects = [0, 3_000, 5_999, 6_000].map((afterMs) =>
    formatEffects(membership.expireSuspicions(overMs + afterMs)),
  )
  assert.deepEqual(effects, [['suspect x 3'], ['suspect x 3', 'reachability bfd'], [], ['suspect x 3']])
  assert.equal(membership.findMostUrgentSuspect(), undefined)
})

test('SwimMembership accepts a repeated dead message about a member that has not refuted it for 3 s, even if BFD sees it alive', () => {
  const membership = createMembership(buildMember('x', 'alive', 3), true)
  for (let atMs = NOW; atMs < NOW + 3_000; atMs += 100) {
    assert.ok(!formatEffects(membership.applyUpdate(buildDead('x', 3), atMs)).includes('report dead'))
    assert.deepEqual(formatEffects(membership.expireSuspicions(atMs)), [])
  }
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 3_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership grants a new 3 s grace period to a member that refuted the previous dead message', () => {
  const membership = createMembership(buildMember('x', 'alive', 3), true)
  membership.applyUpdate(buildDead('x', 3), NOW)
  membership.applyUpdate(buildAlive('x', 4), NOW + 2_000)
  membership.applyUpdate(buildDead('x', 4), NOW + 2_500)
  assert.equal(membership.nextDeadlineMs(), NOW + 5_500)
})

test('SwimMembership rebroadcasts each independent confirmation that shortens the suspicion timeout', () => {
  const membership = createMembership(buildMember('x', 'alive', 3))
  const deadlines = ['b', 'b', 'c', 'd', 'self'].map((from) => {
    const effects = formatEffects(membership.applyUpdate(buildSuspect('x', 3, from), NOW))
    return [from, effects.includes('suspect x 3'), (membership.nextDeadlineMs() ?? 0) - NOW]
  })
  assert.deepEqual(deadlines, [
    ['b', true, 24_000],
    ['b', false, 24_000],
    ['c', true, 11_381],
    ['d', true, 4_000],
    ['self', false, 4_000],
  ])
})

test('SwimMembership declares a suspected member dead when its suspicion times out, and broadcasts the death immediately', () => {
  const membership = createMembership(buildMember('x', 'alive', 3))
  membership.suspectMember('x', 3, NOW)
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 23_999)), [])
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 24_000)), ['dead! x 3', 'report dead'])
  assert.equal(membership.nextDeadlineMs(), undefined)
})

test('SwimMembership restarts a suspicion with the minimum timeout after an ack, and declares the member dead without another ack', () => {
  const membership = createMembership(buildMember('x', 'alive', 3))
  membership.suspectMember('x', 3, NOW)
  assert.equal(membership.findMostUrgentSuspect(), 'x')
  membership.recordAck('x')
  assert.equal(membership.findMostUrgentSuspect(), undefined)
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 24_000)), ['suspect x 3'])
  assert.equal(membership.findMostUrgentSuspect(), 'x')
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 28_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership extends suspicion deadlines by the length of a process pause', () => {
  const membership = createMembership(buildMember('x', 'alive', 3))
  membership.suspectMember('x', 3, NOW)
  membership.extendSuspicions(60_000)
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 83_999)), [])
  assert.deepEqual(formatEffects(membership.expireSuspicions(NOW + 84_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership cancels the suspicion timer when the member refutes or dies', () => {
  for (const update of [buildAlive('x', 4), buildDead('x', 3)]) {
    const membership = createMembership(buildMember('x', 'alive', 3))
    membership.suspectMember('x', 3, NOW)
    membership.applyUpdate(update, NOW)
    assert.equal(membership.nextDeadlineMs(), undefined)
  }
})

const DECLARE_DEAD_CASES: readonly Readonly<{ state: MemberState; expected: readonly string[] }>[] = [
  { state: 'alive', expected: ['dead! x 3', 'report dead'] },
  { state: 'suspect', expected: ['dead! x 3', 'report dead'] },
  { state: 'dead', expected: [] },
  { state: 'left', expected: [] },
]

for (const { state, expected } of DECLARE_DEAD_CASES) {
  test(`SwimMembership.declareDead overrides evidence that a member is alive, and acts only on alive or suspect members (state ${state})`, () => {
    assert.deepEqual(formatEffects(createMembership(buildMember('x', state, 3), true).declareDead('x', NOW)), expected)
  })
}

test('SwimMembership.declareDead ignores unknown members and the local member', () => {
  const membership = createMembership(null)
  assert.deepEqual([membership.declareDead('x', NOW), membership.declareDead('self', NOW)], [[], []])
})

test('SwimMembership.setMeta increments the incarnation and broadcasts immediately', () => {
  const membership = createMembership(null)
  assert.deepEqual(formatEffects(membership.setMeta(META)), ['alive! self 6'])
  membership.members.self.incarnation = MAX_INCARNATION
  assert.deepEqual(formatEffects(membership.setMeta(META)), [`alive! self ${MAX_INCARNATION}`])
})

test('SwimMembership.leave broadcasts the leave message once and stops refuting', () => {
  const membership = createMembership(null)
  assert.deepEqual(formatEffects(membership.leave(NOW)), ['dead! self 5'])
  assert.equal(membership.members.self.state, 'left')
  const later = [buildSuspect('self', 9), buildDead('self', 9), buildDead('self', 9, 'self'), buildAlive('self', 9)]
  for (const update of later) assert.deepEqual(membership.applyUpdate(update, NOW), [])
  assert.deepEqual([membership.leave(NOW), membership.setMeta(META)], [[], []])
})

const MERGE_CASES: readonly Readonly<{
  state: PushPullMemberState['state']
  before: MemberSnapshot
  after: MemberSnapshot
}>[] = [
  { state: 'alive', before: null, after: ['alive', 3] },
  { state: 'alive', before: ['dead', 2], after: ['alive', 3] },
  { state: 'suspect', before: ['alive', 3], after: ['suspect', 3] },
  { state: 'dead', before: ['alive', 3], after: ['suspect', 3] },
  { state: 'left', before: ['alive', 3], after: ['left', 3] },
  { state: 'dead', before: null, after: null },
  { state: 'left', before: null, after: null },
]

for (const { state, before, after } of MERGE_CASES) {
  test(`SwimMembership.merge combines the remote state ${state} with the local state ${before?.[0] ?? 'unknown'}`, () => {
    const membership = createMembership(before && buildMember('x', ...before))
    membership.merge([buildMember('x', state, 3)], NOW)
    const x = membership.members.get('x')
    assert.deepEqual(x ? [x.state, x.incarnation] : null, after)
  })
}

for (const { state, expected } of [
  { state: 'alive', expected: ['conflict self'] },
  { state: 'suspect', expected: ['conflict self'] },
  { state: 'dead', expected: [] },
  { state: 'left', expected: [] },
] as const) {
  test(`SwimMembership.merge reports a conflict for the local name at another address only if it is alive or suspect (state ${state})`, () => {
    assert.deepEqual(
      formatEffects(createMembership(null).merge([buildMember('self', state, 3, OTHER_ADDRESS)], NOW)),
      expected,
    )
  })
}

for (const { incarnation, localIncarnation } of [
  { incarnation: 3, localIncarnation: 6 },
  { incarnation: 9, localIncarnation: 10 },
] as const) {
  test(`SwimMembership.reclaimName broadcasts a leave for the conflicting node, then an alive message with a higher incarnation: conflicting incarnation ${incarnation}`, () => {
    const membership = createMembership(null)
    assert.deepEqual(formatEffects(membership.reclaimName(incarnation)), [
      `dead! self ${incarnation}`,
      `alive! self ${localIncarnation}`,
    ])
    membership.leave(NOW)
    assert.deepEqual(membership.reclaimName(incarnation), [])
  })
}

test('SwimMembership stops adding members at MAX_MEMBERS and still updates known ones', () => {
  const membership = createMembership(null)
  for (let i = 0; i < MAX_MEMBERS + 100; i++) membership.applyUpdate(buildAlive(`n${i}`, 1), NOW)
  assert.equal(membership.members.size, MAX_MEMBERS)
  assert.equal(membership.applyUpdate(buildAlive('b', 2), NOW).length, 1)
})

test('SwimMembership challenges a replayed alive message about a dead and forgotten member once, and revives it on a higher incarnation', () => {
  const membership = createMembership(buildMember('x', 'dead', 5))
  for (let i = 0; i < 4; i++) membership.members.nextToProbe(NOW + 1, random)
  assert.equal(membership.members.get('x'), undefined)
  assert.deepEqual(formatEffects(membership.applyUpdate(buildAlive('x', 5), NOW)), ['suspect! x 5'])
  assert.equal(membership.members.get('x')?.state, 'dead')
  assert.deepEqual(membership.applyUpdate(buildAlive('x', 5), NOW), [])
  membership.applyUpdate(buildAlive('x', 6), NOW)
  assert.equal(membership.members.get('x')?.state, 'alive')
})

test('SwimMembership reports once that it was declared dead if it has refuted the suspicion too late', () => {
  const membership = createMembership(null)
  const updates = [buildSuspect('self', 5), buildDead('self', 4), buildDead('self', 5), buildDead('self', 5, 'c')]
  assert.deepEqual(
    updates.map((update) => formatEffects(membership.applyUpdate(update, NOW))),
    [['score 1', 'alive! self 6'], [], ['declared dead by b'], []],
  )
})

test('SwimMembership reports that it was declared dead if it has changed its metadata before it reads the message', () => {
  const membership = createMembership(null)
  membership.setMeta(META)

  const effects = membership.applyUpdate(buildDead('self', 5), NOW)

  assert.deepEqual(formatEffects(effects), ['declared dead by b'])
})
