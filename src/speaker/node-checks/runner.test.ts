// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { FindingCode } from '../../findings/catalogue.ts'
import { NodeCheckRunner } from './runner.ts'

/** Creates a check runner whose runs return findings with the codes in `state.found`. */
function createFixture() {
  const clock = new SimClock()
  const state = { found: [] as FindingCode[], peerNodes: [] as string[], runs: 0, reported: '' }
  const check = new NodeCheckRunner({
    clock,
    runChecks: () => {
      state.runs++
      return state.found.map((code) => ({
        code,
        severity: 'warning',
        message: '',
        fix: '',
        peerNodes: state.peerNodes,
      }))
    },
    report: (findings) => (state.reported = findings.map(({ code }) => code).join()),
  })
  return { clock, state, check }
}

test('NodeCheckRunner checks a healthy node once after a burst of changes and then sets no timer', async () => {
  const { clock, state, check } = createFixture()
  for (let at = 0; at < 5; at++) check.trigger()
  await clock.advance(3_600_000)
  assert.deepEqual([state.runs, clock.pendingTimerCount], [1, 0])
})

test('the speaker reports a problem that its node checks found after 10 s, even during continuous changes', async () => {
  for (const changes of [1, 10]) {
    const { clock, state, check } = createFixture()
    state.found = ['interfaceMissing']
    for (let second = 0; second < 10; second++) {
      assert.equal(state.reported, '')
      if (second < changes) check.trigger()
      await clock.advance(1000)
    }
    assert.equal(state.reported, 'interfaceMissing')
  }
})

for (const { cause, delayMs } of [
  { cause: 'NoResponse', delayMs: 2500 },
  { cause: 'NeverHeard', delayMs: 10_000 },
] as const) {
  test(`NodeCheckRunner reports a missing speaker with the cause ${cause} after ${delayMs} ms`, async () => {
    const clock = new SimClock()
    let reported = 0
    const check = new NodeCheckRunner({
      clock,
      runChecks: () => [{ code: 'speakerUnreachable', severity: 'error', message: '', fix: '', cause }],
      report: ({ length }) => (reported = length),
    })

    check.trigger()
    await clock.advance(delayMs - 1)
    assert.equal(reported, 0)
    await clock.advance(1)
    assert.equal(reported, 1)
  })
}

test('NodeCheckRunner ignores a rolling restart of speakers and keeps a finding when another speaker becomes unreachable', async () => {
  const { clock, state, check } = createFixture()
  const losePeers = async (nodes: string, forMs: number) => {
    Object.assign(state, { found: ['speakerUnreachable'], peerNodes: nodes.split(' and ') })
    check.trigger()
    await clock.advance(forMs)
    return state.reported
  }
  for (const node of ['a', 'b', 'c', 'd']) assert.equal(await losePeers(node, 6000), '')
  assert.equal(await losePeers('d', 6000), 'speakerUnreachable')
  assert.equal(await losePeers('d and e', 3000), 'speakerUnreachable')
})

test('NodeCheckRunner keeps polling a node problem whose resolution triggers no event, until the problem clears', async () => {
  const { clock, state, check } = createFixture()
  state.found = ['reversePathFilter']
  check.trigger()
  await clock.advance(60_000)
  assert.equal(state.reported, 'reversePathFilter')
  state.found = []
  await clock.advance(20_000)
  assert.deepEqual([state.reported, clock.pendingTimerCount], ['', 0])
})

test('NodeCheckRunner ends any finding within 30 s after its cause, even if no event tells it', async () => {
  const { clock, state, check } = createFixture()
  state.found = ['speakerUnreachable']
  check.trigger()
  await clock.advance(60_000)
  assert.equal(state.reported, 'speakerUnreachable')
  state.found = []
  await clock.advance(30_000)
  assert.deepEqual([state.reported, clock.pendingTimerCount], ['', 0])
})
