// SPDX-License-Identifier: Apache-2.0
/**
 * Tests which peers a speaker in a large memberlist monitors with BFD, and when it declares a neighbor dead.
 * test/simulation/ tests complete speakers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { MemberView } from '../../gossip/memberlist.ts'
import { createLog } from '../../lib/log.ts'
import { decodeHex } from '../../net/mac-and-hex.ts'
import { BfdFailureDetector, type BfdMeshCallbacks } from './bfd-failure-detector.ts'

const NAMES = Array.from({ length: 60 }, (_, at) => `node-${at}`)
/** The metadata of a speaker that announces and accepts BFD sessions on port 7947. */
const METADATA = decodeHex('4d6201 01 0001 01 03 0002 1f0b 08 0008 0123456789abcdef')

/**
 * Creates a failure detector whose sessions with its initial neighbors are up. `answers` sets whether members respond
 * to a ping.
 */
function createFixture(meta: Uint8Array, { answers = false } = {}) {
  const clock = new SimClock()
  const dead: string[] = []
  const state = { meshPeers: new Array<string>(), up: new Set<string>(), hooks: new Array<BfdMeshCallbacks>() }
  const buildMember = (name: string, at: number): MemberView => {
    const identity = { name, address: `10.0.0.${at + 1}`, port: 7946 }
    return { ...identity, meta, state: dead.includes(name) ? 'dead' : 'alive', incarnation: 1, sinceMs: 0 }
  }
  const detector: BfdFailureDetector = new BfdFailureDetector({
    node: 'node-0',
    createSessions(hooks) {
      state.hooks.push(hooks)
      const set = (peers: readonly { name: string }[]) => void (state.meshPeers = peers.map(({ name }) => name))
      const isUp = (name: string) => state.up.has(name)
      return {
        set,
        isUp,
        isSteady: isUp,
        readSilenceMs: () => 0,
        poll: () => false,
        getState: () => undefined,
        close() {},
      }
    },
    getGossip: () => ({
      members: () => NAMES.map(buildMember),
      join: async () => 0,
      pingOverTcp: async () => answers,
      declareDead: (name) => void dead.push(name),
    }),
    link: { state: 'up', probe: () => () => ({ hasPeerReplied: false, hasGatewayReplied: false }) },
    network: { connectStream: () => new Promise(() => {}) },
    onLost() {},
    onSessionExpired() {},
    onReconnected() {},
    onSessionRestored() {},
    clock,
    log: createLog('none'),
  })
  const bringSessionsUp = (): void => {
    state.up = new Set(state.meshPeers)
    for (const name of state.meshPeers) if (!dead.includes(name)) state.hooks[0]?.onUp(name)
  }
  const update = (): void => {
    for (const [at, name] of NAMES.entries()) detector.onMemberUpdate(buildMember(name, at))
    detector.syncSessions()
  }
  update()
  bringSessionsUp()
  const lose = async (count: number): Promise<void> => {
    const lost = state.meshPeers.slice(0, count)
    for (const name of lost) state.up.delete(name)
    for (const name of lost) state.hooks[0]?.onLost(name)
    await clock.advance(60) // One round of the checks.
    update()
  }
  return { clock, dead, state, lose, bringSessionsUp }
}

test('BfdFailureDetector has sessions with 6 neighbors in a memberlist of 60', () => {
  assert.equal(createFixture(METADATA).state.meshPeers.length, 6)
})

const FAILURE_CASES: Readonly<{
  name: string
  scenario: Readonly<{ lost: number; answers?: boolean; bringSessionsUp?: boolean }>
  expected: number
}>[] = [
  {
    name: 'BfdFailureDetector declares unresponsive new neighbors dead after losing three at once',
    scenario: { lost: 3 },
    expected: 6,
  },
  {
    name: 'BfdFailureDetector keeps new neighbors that respond to a ping but not to BFD',
    scenario: { lost: 3, answers: true },
    expected: 3,
  },
  {
    name: 'BfdFailureDetector keeps new neighbors that respond to BFD but not to a ping',
    scenario: { lost: 3, bringSessionsUp: true },
    expected: 3,
  },
  {
    name: 'BfdFailureDetector does not verify new neighbors after losing only two',
    scenario: { lost: 2 },
    expected: 2,
  },
]
for (const {
  name,
  scenario: { lost, answers = false, bringSessionsUp },
  expected,
} of FAILURE_CASES) {
  test(name, async () => {
    const fixture = createFixture(METADATA, { answers })
    const { clock, dead, lose } = fixture
    await lose(lost)
    await clock.advance(1000)
    assert.equal(dead.length, lost)
    if (bringSessionsUp) fixture.bringSessionsUp()
    await clock.advance(1000)
    assert.equal(dead.length, expected)
  })
}

test('BfdFailureDetector declares no member dead after losing all six neighbors at once, since it may be cut off', async () => {
  const { clock, dead, lose } = createFixture(METADATA)
  await lose(6)
  await clock.advance(2000)
  assert.deepEqual(dead, [])
})
