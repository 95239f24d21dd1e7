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
import type { AliveMessage, DeadMessage, RemoteState, SuspectMessage } from './messages.ts'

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

const UPDATE_CASES: readonly (readonly [string, MemberSnapshot, MemberUpdate, MemberSnapshot, readonly string[]])[] = [
  ['adds an unknown member on an alive message', null, buildAlive('x', 1), ['alive', 1], ['alive x 1', 'report alive']],
  ['ignores an alive message for an unknown member with incarnation 0', null, buildAlive('x', 0), null, []],
  ['accepts an alive message with a higher incarnation', ['alive', 3], buildAlive('x', 4), ['alive', 4], ['alive x 4']],
  [
    'reports new metadata that comes with a higher incarnation',
    ['alive', 3],
    buildAlive('x', 4, { meta: META }),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'ignores new metadata without a higher incarnation',
    ['alive', 3],
    buildAlive('x', 3, { meta: META }),
    ['alive', 3],
    [],
  ],
  ['ignores an alive message with an old incarnation', ['alive', 3], buildAlive('x', 2), ['alive', 3], []],
  ["accepts a suspect's refutation", ['suspect', 3], buildAlive('x', 4), ['alive', 4], ['alive x 4', 'report alive']],
  [
    'keeps a member suspect on an alive message with the same incarnation',
    ['suspect', 3],
    buildAlive('x', 3),
    ['suspect', 3],
    [],
  ],
  [
    'revives a dead member with a higher incarnation',
    ['dead', 3],
    buildAlive('x', 4),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'keeps a member dead on an alive message with the same incarnation',
    ['dead', 3],
    buildAlive('x', 3),
    ['dead', 3],
    [],
  ],
  [
    'revives a member that left with a higher incarnation',
    ['left', 3],
    buildAlive('x', 4),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'lets a new address reuse the name of a member that left',
    ['left', 3],
    buildAlive('x', 1, { address: OTHER_ADDRESS }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  [
    'reports a name conflict for a live member at another address',
    ['alive', 3],
    buildAlive('x', 4, { address: OTHER_ADDRESS }),
    ['alive', 3],
    ['conflict x'],
  ],
  [
    'reports a name conflict for a suspect at another address',
    ['suspect', 3],
    buildAlive('x', 4, { address: OTHER_ADDRESS }),
    ['suspect', 3],
    ['conflict x'],
  ],
  [
    'lets a dead member rejoin at another address with a higher incarnation',
    ['dead', 3],
    buildAlive('x', 4, { address: OTHER_ADDRESS }),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'reports a name conflict for a dead member at another address with the same incarnation',
    ['dead', 3],
    buildAlive('x', 3, { address: OTHER_ADDRESS }),
    ['dead', 3],
    ['conflict x'],
  ],
  [
    'reports a name conflict for a live member on another port',
    ['alive', 3],
    buildAlive('x', 4, { port: 1 }),
    ['alive', 3],
    ['conflict x'],
  ],
  ['ignores an alive message with port 0', null, buildAlive('x', 1, { port: 0 }), null, []],
  ['ignores an alive message without an address', null, buildAlive('x', 1, { address: new Uint8Array(0) }), null, []],
  [
    'ignores an alive message with a broadcast address',
    null,
    buildAlive('x', 1, { address: Uint8Array.of(255, 255, 255, 255) }),
    null,
    [],
  ],
  [
    'accepts an alive message with 512 bytes of metadata',
    null,
    buildAlive('x', 1, { meta: new Uint8Array(512) }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  [
    'ignores an alive message with 513 bytes of metadata',
    null,
    buildAlive('x', 1, { meta: new Uint8Array(513) }),
    null,
    [],
  ],
  [
    'accepts an alive message without protocol versions',
    null,
    buildAlive('x', 1, { versions: new Uint8Array(0) }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  [
    'ignores an alive message with invalid protocol versions',
    null,
    buildAlive('x', 1, { versions: Uint8Array.of(0, 5, 2, 0, 0, 0) }),
    null,
    [],
  ],
  [
    'accepts the maximum incarnation number',
    ['alive', 3],
    buildAlive('x', MAX_INCARNATION),
    ['alive', MAX_INCARNATION],
    [`alive x ${MAX_INCARNATION}`],
  ],
  [
    'does not let the incarnation number wrap around',
    ['alive', MAX_INCARNATION],
    buildAlive('x', 1),
    ['alive', MAX_INCARNATION],
    [],
  ],

  ['ignores a suspect message for an unknown member', null, buildSuspect('x', 1), null, []],
  ['suspicion', ['alive', 3], buildSuspect('x', 3), ['suspect', 3], ['suspect x 3', 'report suspect']],
  [
    'accepts a suspect message with a higher incarnation',
    ['alive', 3],
    buildSuspect('x', 7),
    ['suspect', 7],
    ['suspect x 7', 'report suspect'],
  ],
  ['ignores a suspect message with an old incarnation', ['alive', 3], buildSuspect('x', 2), ['alive', 3], []],
  ['ignores a suspect message for a dead member', ['dead', 3], buildSuspect('x', 3), ['dead', 3], []],
  ['ignores a suspect message for a member that left', ['left', 3], buildSuspect('x', 9), ['left', 3], []],

  ['ignores a dead message for an unknown member', null, buildDead('x', 1), null, []],
  ['death', ['alive', 3], buildDead('x', 3), ['dead', 3], ['dead x 3', 'report dead']],
  [
    'marks a suspect dead on a dead message',
    ['suspect', 3],
    buildDead('x', 3),
    ['dead', 3],
    ['dead x 3', 'report dead'],
  ],
  ['ignores a dead message with an old incarnation', ['alive', 3], buildDead('x', 2), ['alive', 3], []],
  ['ignores a dead message for a dead member', ['dead', 3], buildDead('x', 9), ['dead', 3], []],
  ['leaving', ['alive', 3], buildDead('x', 3, 'x'), ['left', 3], ['dead x 3', 'report left']],
  ['ignores a leave message for a dead member', ['dead', 3], buildDead('x', 3, 'x'), ['dead', 3], []],

  [
    'refutes a suspect message about the local member',
    ['alive', 3],
    buildSuspect('self', 5),
    ['alive', 3],
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes a suspect message about the local member with a higher incarnation',
    ['alive', 3],
    buildSuspect('self', 50),
    ['alive', 3],
    ['score 1', 'alive! self 51'],
  ],
  [
    'ignores a suspect message about the local member with an old incarnation',
    ['alive', 3],
    buildSuspect('self', 4),
    ['alive', 3],
    [],
  ],
  [
    'refutes and reports a dead message about the local member',
    ['alive', 3],
    buildDead('self', 5),
    ['alive', 3],
    ['score 1', 'alive! self 6', 'declared dead by b'],
  ],
  [
    'refutes a leave message about the local member',
    ['alive', 3],
    buildDead('self', 5, 'self'),
    ['alive', 3],
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes a suspect message at the maximum incarnation without wrapping around',
    null,
    buildSuspect('self', MAX_INCARNATION),
    null,
    ['score 1', `alive! self ${MAX_INCARNATION}`],
  ],
  [
    "ignores an echo of the local member's alive message",
    ['alive', 3],
    buildAlive('self', 5, { address: Uint8Array.of(10, 0, 0, 200) }),
    ['alive', 3],
    [],
  ],
  [
    'refutes an alive message from a previous process of the local member',
    null,
    buildAlive('self', 5, { address: Uint8Array.of(10, 0, 0, 200), meta: META }),
    null,
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes an alive message about the local member with a higher incarnation',
    null,
    buildAlive('self', 9, { address: Uint8Array.of(10, 0, 0, 200) }),
    null,
    ['score 1', 'alive! self 10'],
  ],
  ['reports a conflict when another node uses the local name', null, buildAlive('self', 9), null, ['conflict self']],
  [
    'reports a conflict when another node uses the local name with a lower incarnation',
    null,
    buildAlive('self', 1),
    null,
    ['conflict self'],
  ],
]

for (const [name, before, update, after, expected] of UPDATE_CASES) {
  test(`SwimMembership.applyUpdate: ${name}`, () => {
    const membership = createMembership(before && buildMember('x', ...before))
    const effects = membership.applyUpdate(update, NOW)
    const x = membership.members.get('x')
    assert.deepEqual([x ? [x.state, x.incarnation] : null, formatEffects(effects)], [after, expected])
    const changed = before?.[0] !== after?.[0]
    if (x) assert.equal(x.sinceMs, changed ? NOW : 0)
  })
}

const PROOF_OF_LIFE_CASES: readonly (readonly [
  string,
  MemberSnapshot,
  MemberUpdate,
  MemberSnapshot,
  readonly string[],
])[] = [
  [
    'treats a dead message as a suspicion and forwards it',
    ['alive', 3],
    buildDead('x', 3),
    ['suspect', 3],
    ['report suspect', 'dead x 3'],
  ],
  [
    'keeps a suspect in that state on a dead message and forwards it',
    ['suspect', 3],
    buildDead('x', 3),
    ['suspect', 3],
    ['dead x 3'],
  ],
  ['leaving', ['alive', 3], buildDead('x', 3, 'x'), ['left', 3], ['dead x 3', 'report left']],
  ['suspicion', ['alive', 3], buildSuspect('x', 3), ['suspect', 3], ['suspect x 3', 'report suspect']],
]

for (const [name, before, update, after, expected] of PROOF_OF_LIFE_CASES) {
  test(`SwimMembership, while BFD considers the member alive: ${name}`, () => {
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

test('SwimMembership accepts a repeated dead message after 3 s without a refutation, even if BFD considers the member alive', () => {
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

test('SwimMembership declares a suspect dead at its deadline and broadcasts that immediately', () => {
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

const DECLARE_DEAD_CASES: readonly (readonly [MemberState, readonly string[]])[] = [
  ['alive', ['dead! x 3', 'report dead']],
  ['suspect', ['dead! x 3', 'report dead']],
  ['dead', []],
  ['left', []],
]

for (const [state, expected] of DECLARE_DEAD_CASES) {
  test(`SwimMembership.declareDead overrides proof of life and acts only on alive or suspect members (state ${state})`, () => {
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

const MERGE_CASES: readonly (readonly [RemoteState['state'], MemberSnapshot, MemberSnapshot])[] = [
  ['alive', null, ['alive', 3]],
  ['alive', ['dead', 2], ['alive', 3]],
  ['suspect', ['alive', 3], ['suspect', 3]],
  ['dead', ['alive', 3], ['suspect', 3]],
  ['left', ['alive', 3], ['left', 3]],
  ['dead', null, null],
  ['left', null, null],
]

for (const [state, before, after] of MERGE_CASES) {
  test(`SwimMembership.merge combines the remote state ${state} with the local state ${before?.[0] ?? 'unknown'}`, () => {
    const membership = createMembership(before && buildMember('x', ...before))
    membership.merge([buildMember('x', state, 3)], NOW)
    const x = membership.members.get('x')
    assert.deepEqual(x ? [x.state, x.incarnation] : null, after)
  })
}

for (const [state, expected] of [
  ['alive', ['conflict self']],
  ['suspect', ['conflict self']],
  ['dead', []],
  ['left', []],
] as const) {
  test(`SwimMembership.merge reports a conflict for the local name at another address only if it is alive or suspect (state ${state})`, () => {
    assert.deepEqual(
      formatEffects(createMembership(null).merge([buildMember('self', state, 3, OTHER_ADDRESS)], NOW)),
      expected,
    )
  })
}

test('SwimMembership.reclaimName broadcasts a leave for the conflicting node, then an alive message with a higher incarnation', () => {
  for (const [incarnation, localIncarnation] of [
    [3, 6],
    [9, 10],
  ] as const) {
    const membership = createMembership(null)
    assert.deepEqual(formatEffects(membership.reclaimName(incarnation)), [
      `dead! self ${incarnation}`,
      `alive! self ${localIncarnation}`,
    ])
    membership.leave(NOW)
    assert.deepEqual(membership.reclaimName(incarnation), [])
  }
})

test('SwimMembership stops adding members at MAX_MEMBERS and still updates known ones', () => {
  const membership = createMembership(null)
  for (let i = 0; i < MAX_MEMBERS + 100; i++) membership.applyUpdate(buildAlive(`n${i}`, 1), NOW)
  assert.equal(membership.members.size, MAX_MEMBERS)
  assert.equal(membership.applyUpdate(buildAlive('b', 2), NOW).length, 1)
})

test('SwimMembership challenges a replayed alive message of a reaped member once, and revives it on a higher incarnation', () => {
  const membership = createMembership(buildMember('x', 'dead', 5))
  for (let i = 0; i < 4; i++) membership.members.nextToProbe(NOW + 1, random)
  assert.equal(membership.members.get('x'), undefined)
  assert.deepEqual(formatEffects(membership.applyUpdate(buildAlive('x', 5), NOW)), ['suspect! x 5'])
  assert.equal(membership.members.get('x')?.state, 'dead')
  assert.deepEqual(membership.applyUpdate(buildAlive('x', 5), NOW), [])
  membership.applyUpdate(buildAlive('x', 6), NOW)
  assert.equal(membership.members.get('x')?.state, 'alive')
})
