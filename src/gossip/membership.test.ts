// SPDX-License-Identifier: Apache-2.0
/**
 * Table tests of the incarnation rules. Each case lists the known state, the update, the new state, and the effects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN } from './config.ts'
import { LAST_INCARNATION, MEMBERLIST_VERSIONS, type Member, type MemberState } from './member.ts'
import { Members, MOST_MEMBERS } from './members.ts'
import { type Effect, type News, SwimMembership } from './membership.ts'
import type { Alive, Dead, RemoteState, Suspect } from './messages.ts'

const HERE = Uint8Array.of(10, 0, 0, 1)
const ELSEWHERE = Uint8Array.of(10, 0, 0, 9)
const NOW = 1_000

function member(name: string, state: MemberState, incarnation: number, address = HERE): Member {
  const bytes = { address, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { name, port: 7946, state, incarnation, sinceMs: 0, ...bytes }
}

function alive(node: string, incarnation: number, changes: Partial<Alive> = {}): Alive {
  const bytes = { address: HERE, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { type: 'alive', incarnation, node, port: 7946, ...bytes, ...changes }
}

const suspect = (node: string, incarnation: number, from = 'b'): Suspect => ({
  type: 'suspect',
  incarnation,
  node,
  from,
})
const dead = (node: string, incarnation: number, from = 'b'): Dead => ({ type: 'dead', incarnation, node, from })

const random = (): number => 0.5

/**
 * Creates a membership with the local member at incarnation 5, the given `x`, and three more members, so that
 * confirmations take effect.
 */
function world(x: Member | null, proven = false, isFresh = false): SwimMembership {
  const members = new Members(member('self', 'alive', 5, Uint8Array.of(10, 0, 0, 200)))
  for (const one of [x, member('b', 'alive', 1), member('c', 'alive', 1), member('d', 'alive', 1)]) {
    if (one) members.add({ ...one }, random)
  }
  return new SwimMembership(members, { ...LAN, random, hasProofOfLife: () => proven, hasFreshProof: () => isFresh })
}

/** Formats effects as text. `!` marks an urgent broadcast. */
function words(effects: readonly Effect[]): string[] {
  return effects.map((effect) => {
    switch (effect.type) {
      case 'spread':
        return `${effect.news.type}${effect.urgent ? '!' : ''} ${effect.about} ${effect.news.incarnation}`
      case 'report':
        return `report ${effect.member.state}`
      case 'detour':
        return `detour ${effect.member.detour?.way}`
      case 'score':
        return `score ${effect.delta}`
      case 'accused':
        return `accused by ${effect.from}`
      case 'conflict':
        return `conflict ${effect.member.name}`
    }
  })
}

type Before = readonly [MemberState, number] | null
const META = Buffer.from('new')

const HEARD: readonly (readonly [string, Before, News, Before, readonly string[]])[] = [
  ['adds an unknown member on an alive message', null, alive('x', 1), ['alive', 1], ['alive x 1', 'report alive']],
  ['ignores an alive message for an unknown member with incarnation 0', null, alive('x', 0), null, []],
  ['accepts an alive message with a higher incarnation', ['alive', 3], alive('x', 4), ['alive', 4], ['alive x 4']],
  [
    'reports new metadata that comes with a higher incarnation',
    ['alive', 3],
    alive('x', 4, { meta: META }),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  ['ignores new metadata without a higher incarnation', ['alive', 3], alive('x', 3, { meta: META }), ['alive', 3], []],
  ['ignores an alive message with an old incarnation', ['alive', 3], alive('x', 2), ['alive', 3], []],
  ["accepts a suspect's refutation", ['suspect', 3], alive('x', 4), ['alive', 4], ['alive x 4', 'report alive']],
  [
    'keeps a member suspect on an alive message with the same incarnation',
    ['suspect', 3],
    alive('x', 3),
    ['suspect', 3],
    [],
  ],
  [
    'revives a dead member with a higher incarnation',
    ['dead', 3],
    alive('x', 4),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  ['keeps a member dead on an alive message with the same incarnation', ['dead', 3], alive('x', 3), ['dead', 3], []],
  [
    'revives a member that left with a higher incarnation',
    ['left', 3],
    alive('x', 4),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'lets a new address reuse the name of a member that left',
    ['left', 3],
    alive('x', 1, { address: ELSEWHERE }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  [
    'reports a name conflict for a live member at another address',
    ['alive', 3],
    alive('x', 4, { address: ELSEWHERE }),
    ['alive', 3],
    ['conflict x'],
  ],
  [
    'reports a name conflict for a suspect at another address',
    ['suspect', 3],
    alive('x', 4, { address: ELSEWHERE }),
    ['suspect', 3],
    ['conflict x'],
  ],
  [
    'lets a dead member rejoin at another address with a higher incarnation',
    ['dead', 3],
    alive('x', 4, { address: ELSEWHERE }),
    ['alive', 4],
    ['alive x 4', 'report alive'],
  ],
  [
    'reports a name conflict for a dead member at another address with the same incarnation',
    ['dead', 3],
    alive('x', 3, { address: ELSEWHERE }),
    ['dead', 3],
    ['conflict x'],
  ],
  [
    'reports a name conflict for a live member on another port',
    ['alive', 3],
    alive('x', 4, { port: 1 }),
    ['alive', 3],
    ['conflict x'],
  ],
  ['ignores an alive message with port 0', null, alive('x', 1, { port: 0 }), null, []],
  ['ignores an alive message without an address', null, alive('x', 1, { address: new Uint8Array(0) }), null, []],
  [
    'ignores an alive message with a broadcast address',
    null,
    alive('x', 1, { address: Uint8Array.of(255, 255, 255, 255) }),
    null,
    [],
  ],
  [
    'accepts an alive message with 512 bytes of metadata',
    null,
    alive('x', 1, { meta: new Uint8Array(512) }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  ['ignores an alive message with 513 bytes of metadata', null, alive('x', 1, { meta: new Uint8Array(513) }), null, []],
  [
    'accepts an alive message without protocol versions',
    null,
    alive('x', 1, { versions: new Uint8Array(0) }),
    ['alive', 1],
    ['alive x 1', 'report alive'],
  ],
  [
    'ignores an alive message with invalid protocol versions',
    null,
    alive('x', 1, { versions: Uint8Array.of(0, 5, 2, 0, 0, 0) }),
    null,
    [],
  ],
  [
    'accepts the maximum incarnation number',
    ['alive', 3],
    alive('x', LAST_INCARNATION),
    ['alive', LAST_INCARNATION],
    [`alive x ${LAST_INCARNATION}`],
  ],
  [
    'does not let the incarnation number wrap around',
    ['alive', LAST_INCARNATION],
    alive('x', 1),
    ['alive', LAST_INCARNATION],
    [],
  ],

  ['ignores a suspect message for an unknown member', null, suspect('x', 1), null, []],
  ['suspicion', ['alive', 3], suspect('x', 3), ['suspect', 3], ['suspect x 3', 'report suspect']],
  [
    'accepts a suspect message with a higher incarnation',
    ['alive', 3],
    suspect('x', 7),
    ['suspect', 7],
    ['suspect x 7', 'report suspect'],
  ],
  ['ignores a suspect message with an old incarnation', ['alive', 3], suspect('x', 2), ['alive', 3], []],
  ['ignores a suspect message for a dead member', ['dead', 3], suspect('x', 3), ['dead', 3], []],
  ['ignores a suspect message for a member that left', ['left', 3], suspect('x', 9), ['left', 3], []],

  ['ignores a dead message for an unknown member', null, dead('x', 1), null, []],
  ['death', ['alive', 3], dead('x', 3), ['dead', 3], ['dead x 3', 'report dead']],
  ['marks a suspect dead on a dead message', ['suspect', 3], dead('x', 3), ['dead', 3], ['dead x 3', 'report dead']],
  ['ignores a dead message with an old incarnation', ['alive', 3], dead('x', 2), ['alive', 3], []],
  ['ignores a dead message for a dead member', ['dead', 3], dead('x', 9), ['dead', 3], []],
  ['leaving', ['alive', 3], dead('x', 3, 'x'), ['left', 3], ['dead x 3', 'report left']],
  ['ignores a leave message for a dead member', ['dead', 3], dead('x', 3, 'x'), ['dead', 3], []],

  [
    'refutes a suspect message about the local member',
    ['alive', 3],
    suspect('self', 5),
    ['alive', 3],
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes a suspect message about the local member with a higher incarnation',
    ['alive', 3],
    suspect('self', 50),
    ['alive', 3],
    ['score 1', 'alive! self 51'],
  ],
  [
    'ignores a suspect message about the local member with an old incarnation',
    ['alive', 3],
    suspect('self', 4),
    ['alive', 3],
    [],
  ],
  [
    'refutes and reports a dead message about the local member',
    ['alive', 3],
    dead('self', 5),
    ['alive', 3],
    ['score 1', 'alive! self 6', 'accused by b'],
  ],
  [
    'refutes a leave message about the local member',
    ['alive', 3],
    dead('self', 5, 'self'),
    ['alive', 3],
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes a suspect message at the maximum incarnation without wrapping around',
    null,
    suspect('self', LAST_INCARNATION),
    null,
    ['score 1', `alive! self ${LAST_INCARNATION}`],
  ],
  [
    "ignores an echo of the local member's alive message",
    ['alive', 3],
    alive('self', 5, { address: Uint8Array.of(10, 0, 0, 200) }),
    ['alive', 3],
    [],
  ],
  [
    'refutes an alive message from a previous process of the local member',
    null,
    alive('self', 5, { address: Uint8Array.of(10, 0, 0, 200), meta: META }),
    null,
    ['score 1', 'alive! self 6'],
  ],
  [
    'refutes an alive message about the local member with a higher incarnation',
    null,
    alive('self', 9, { address: Uint8Array.of(10, 0, 0, 200) }),
    null,
    ['score 1', 'alive! self 10'],
  ],
  ['reports a conflict when another node uses the local name', null, alive('self', 9), null, ['conflict self']],
  [
    'reports a conflict when another node uses the local name with a lower incarnation',
    null,
    alive('self', 1),
    null,
    ['conflict self'],
  ],
]

for (const [name, before, news, after, expected] of HEARD) {
  test(`SwimMembership.applyUpdate: ${name}`, () => {
    const membership = world(before && member('x', ...before))
    const effects = membership.hear(news, NOW)
    const x = membership.members.get('x')
    assert.deepEqual([x ? [x.state, x.incarnation] : null, words(effects)], [after, expected])
    const changed = before?.[0] !== after?.[0]
    if (x) assert.equal(x.sinceMs, changed ? NOW : 0)
  })
}

const PROVEN: readonly (readonly [string, Before, News, Before, readonly string[]])[] = [
  [
    'treats a dead message as a suspicion and forwards it',
    ['alive', 3],
    dead('x', 3),
    ['suspect', 3],
    ['report suspect', 'dead x 3'],
  ],
  [
    'keeps a suspect in that state on a dead message and forwards it',
    ['suspect', 3],
    dead('x', 3),
    ['suspect', 3],
    ['dead x 3'],
  ],
  ['leaving', ['alive', 3], dead('x', 3, 'x'), ['left', 3], ['dead x 3', 'report left']],
  ['suspicion', ['alive', 3], suspect('x', 3), ['suspect', 3], ['suspect x 3', 'report suspect']],
]

for (const [name, before, news, after, expected] of PROVEN) {
  test(`SwimMembership, while BFD considers the member alive: ${name}`, () => {
    const membership = world(before && member('x', ...before), true)
    const effects = membership.hear(news, NOW)
    const x = membership.members.get('x')
    assert.deepEqual([x ? [x.state, x.incarnation] : null, words(effects)], [after, expected])
  })
}

test('SwimMembership forwards a dead message once per incarnation while BFD considers the member alive', () => {
  const membership = world(member('x', 'alive', 3), true)
  const spread = [3, 3, 4, 4, 3].map((incarnation) =>
    words(membership.hear(dead('x', incarnation), NOW)).some((word) => word.startsWith('dead')),
  )
  assert.deepEqual(spread, [true, false, true, false, false])
})

test('SwimMembership extends an expired suspicion once by 3 s if BFD considers the member alive, then declares it dead', () => {
  const membership = world(member('x', 'alive', 3), true)
  membership.hear(suspect('x', 3), NOW)
  const overMs = membership.nextDeadlineMs() ?? 0
  assert.deepEqual(words(membership.expire(overMs)), ['suspect x 3'])
  assert.deepEqual(words(membership.expire(overMs + 2_999)), [])
  assert.deepEqual(words(membership.expire(overMs + 3_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership re-suspects a member every 3 s while BFD packets keep arriving, without prioritizing its probes', () => {
  const membership = world(member('x', 'alive', 3), true, true)
  membership.hear(suspect('x', 3), NOW)
  const overMs = membership.nextDeadlineMs() ?? 0
  const told = [0, 3_000, 5_999, 6_000].map((afterMs) => words(membership.expire(overMs + afterMs)))
  assert.deepEqual(told, [['suspect x 3'], ['suspect x 3', 'detour watch'], [], ['suspect x 3']])
  assert.equal(membership.mostEndangered(), undefined)
})

test('SwimMembership accepts a repeated dead message after 3 s without a refutation, even if BFD considers the member alive', () => {
  const membership = world(member('x', 'alive', 3), true)
  for (let atMs = NOW; atMs < NOW + 3_000; atMs += 100) {
    assert.ok(!words(membership.hear(dead('x', 3), atMs)).includes('report dead'))
    assert.deepEqual(words(membership.expire(atMs)), [])
  }
  assert.deepEqual(words(membership.expire(NOW + 3_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership grants a new 3 s grace period to a member that refuted the previous dead message', () => {
  const membership = world(member('x', 'alive', 3), true)
  membership.hear(dead('x', 3), NOW)
  membership.hear(alive('x', 4), NOW + 2_000)
  membership.hear(dead('x', 4), NOW + 2_500)
  assert.equal(membership.nextDeadlineMs(), NOW + 5_500)
})

test('SwimMembership rebroadcasts each independent confirmation that shortens the suspicion timeout', () => {
  const membership = world(member('x', 'alive', 3))
  const deadlines = ['b', 'b', 'c', 'd', 'self'].map((from) => {
    const effects = words(membership.hear(suspect('x', 3, from), NOW))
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
  const membership = world(member('x', 'alive', 3))
  membership.accuse('x', 3, NOW)
  assert.deepEqual(words(membership.expire(NOW + 23_999)), [])
  assert.deepEqual(words(membership.expire(NOW + 24_000)), ['dead! x 3', 'report dead'])
  assert.equal(membership.nextDeadlineMs(), undefined)
})

test('SwimMembership restarts a suspicion with the minimum timeout after an ack, and declares the member dead without another ack', () => {
  const membership = world(member('x', 'alive', 3))
  membership.accuse('x', 3, NOW)
  assert.equal(membership.mostEndangered(), 'x')
  membership.answered('x')
  assert.equal(membership.mostEndangered(), undefined)
  assert.deepEqual(words(membership.expire(NOW + 24_000)), ['suspect x 3'])
  assert.equal(membership.mostEndangered(), 'x')
  assert.deepEqual(words(membership.expire(NOW + 28_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership extends suspicion deadlines by the length of a process pause', () => {
  const membership = world(member('x', 'alive', 3))
  membership.accuse('x', 3, NOW)
  membership.shift(60_000)
  assert.deepEqual(words(membership.expire(NOW + 83_999)), [])
  assert.deepEqual(words(membership.expire(NOW + 84_000)), ['dead! x 3', 'report dead'])
})

test('SwimMembership cancels the suspicion timer when the member refutes or dies', () => {
  for (const news of [alive('x', 4), dead('x', 3)]) {
    const membership = world(member('x', 'alive', 3))
    membership.accuse('x', 3, NOW)
    membership.hear(news, NOW)
    assert.equal(membership.nextDeadlineMs(), undefined)
  }
})

const DECLARED: readonly (readonly [MemberState, readonly string[]])[] = [
  ['alive', ['dead! x 3', 'report dead']],
  ['suspect', ['dead! x 3', 'report dead']],
  ['dead', []],
  ['left', []],
]

for (const [state, expected] of DECLARED) {
  test(`SwimMembership.declareDead overrides proof of life and acts only on alive or suspect members (state ${state})`, () => {
    assert.deepEqual(words(world(member('x', state, 3), true).declareDead('x', NOW)), expected)
  })
}

test('SwimMembership.declareDead ignores unknown members and the local member', () => {
  const membership = world(null)
  assert.deepEqual([membership.declareDead('x', NOW), membership.declareDead('self', NOW)], [[], []])
})

test('SwimMembership.setMeta increments the incarnation and broadcasts immediately', () => {
  const membership = world(null)
  assert.deepEqual(words(membership.setMeta(META)), ['alive! self 6'])
  membership.members.self.incarnation = LAST_INCARNATION
  assert.deepEqual(words(membership.setMeta(META)), [`alive! self ${LAST_INCARNATION}`])
})

test('SwimMembership.leave broadcasts the leave message once and stops refuting', () => {
  const membership = world(null)
  assert.deepEqual(words(membership.leave(NOW)), ['dead! self 5'])
  assert.equal(membership.members.self.state, 'left')
  const later = [suspect('self', 9), dead('self', 9), dead('self', 9, 'self'), alive('self', 9)]
  for (const news of later) assert.deepEqual(membership.hear(news, NOW), [])
  assert.deepEqual([membership.leave(NOW), membership.setMeta(META)], [[], []])
})

const MERGED: readonly (readonly [RemoteState['state'], Before, Before])[] = [
  ['alive', null, ['alive', 3]],
  ['alive', ['dead', 2], ['alive', 3]],
  ['suspect', ['alive', 3], ['suspect', 3]],
  ['dead', ['alive', 3], ['suspect', 3]],
  ['left', ['alive', 3], ['left', 3]],
  ['dead', null, null],
  ['left', null, null],
]

for (const [state, before, after] of MERGED) {
  test(`SwimMembership.merge combines the remote state ${state} with the local state ${before?.[0] ?? 'nobody'}`, () => {
    const membership = world(before && member('x', ...before))
    membership.merge([member('x', state, 3)], NOW)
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
    assert.deepEqual(words(world(null).merge([member('self', state, 3, ELSEWHERE)], NOW)), expected)
  })
}

test('SwimMembership.reclaimName broadcasts a leave for the conflicting node, then an alive message with a higher incarnation', () => {
  for (const [incarnation, ours] of [
    [3, 6],
    [9, 10],
  ] as const) {
    const membership = world(null)
    assert.deepEqual(words(membership.replace(incarnation)), [`dead! self ${incarnation}`, `alive! self ${ours}`])
    membership.leave(NOW)
    assert.deepEqual(membership.replace(incarnation), [])
  }
})

test('SwimMembership stops adding members at MAX_MEMBERS and still updates known ones', () => {
  const membership = world(null)
  for (let i = 0; i < MOST_MEMBERS + 100; i++) membership.hear(alive(`n${i}`, 1), NOW)
  assert.equal(membership.members.size, MOST_MEMBERS)
  assert.equal(membership.hear(alive('b', 2), NOW).length, 1)
})

test('SwimMembership challenges a replayed alive message of a reaped member once, and revives it on a higher incarnation', () => {
  const membership = world(member('x', 'dead', 5))
  for (let i = 0; i < 4; i++) membership.members.nextToProbe(NOW + 1, random)
  assert.equal(membership.members.get('x'), undefined)
  assert.deepEqual(words(membership.hear(alive('x', 5), NOW)), ['suspect! x 5'])
  assert.equal(membership.members.get('x')?.state, 'dead')
  assert.deepEqual(membership.hear(alive('x', 5), NOW), [])
  membership.hear(alive('x', 6), NOW)
  assert.equal(membership.members.get('x')?.state, 'alive')
})
